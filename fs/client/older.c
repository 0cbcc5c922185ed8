/* SPDX-License-Identifier: Apache-2.0
 *
 * Downgrades or refuses requests for older replicas, which a client meets during an upgrade.
 *
 * A replica below feature level 7 forwards fields that it does not know. No replica can then read the entry, so the
 * caller would get no answer until that replica is upgraded. Newer replicas refuse such an operation themselves.
 */
#include "fs/client/call.h"

#include "common/version.h"

/* True if an operation, or a part of a transaction, uses fields that old replicas do not know. */
static bool is_new(const ProtobufCMessage *message)
{
    if (message->descriptor == &wire__create_op__descriptor) {
        const Wire__CreateOp *op = (const void *)message;
        return op->stage != 0 || op->content != NULL || op->n_xattrs != 0;
    }
    if (message->descriptor == &wire__write_op__descriptor) {
        return ((const Wire__WriteOp *)(const void *)message)->from != NULL;
    }
    if (message->descriptor == &wire__xattr_op__descriptor) {
        const Wire__XattrOp *op = (const void *)message;
        return op->beyond_user || op->kill_sgid;
    }
    return message->descriptor == &wire__rename_op__descriptor &&
           ((const Wire__RenameOp *)(const void *)message)->whiteout;
}

static enum err downgrade(Wire__Op *op)
{
    if (op->body_case == WIRE__OP__BODY__NOT_SET) {
        return ERR_OK;
    }
    if (op->body_case == WIRE__OP__BODY_CREATE) {
        /* Dropping these fields hardly changes the result. */
        op->create->umasked = 0;
        op->create->null_data = false;
    } else if (op->body_case == WIRE__OP__BODY_WRITE) {
        op->write->null_data = false;
    }
    for (size_t i = 0; op->body_case == WIRE__OP__BODY_MULTI && i < op->multi->n_parts; i++) {
        const Wire__Part *part = op->multi->parts[i];
        if (part->body_case == WIRE__PART__BODY_LINK || is_new(&part->create->base)) {
            return ERR_OLD_REPLICAS;
        }
    }
    return is_new(&op->create->base) ? ERR_OLD_REPLICAS : ERR_OK;
}

/* A replica below FEATURE_HISTORY would close the connection. */
static bool needs_history(const Wire__Request *request)
{
    Wire__Request__BodyCase body = request->body_case;

    if (body == WIRE__REQUEST__BODY_OP) {
        return request->op->body_case >= WIRE__OP__BODY_HISTORY;
    }
    return body >= WIRE__REQUEST__BODY_HISTORY;
}

enum err older_downgrade(const struct client *client, Wire__Request *request)
{
    if (client->replica_level < FEATURE_HISTORY && needs_history(request)) {
        return ERR_OLD_REPLICAS;
    }
    return client->replica_level == 0 && request->body_case == WIRE__REQUEST__BODY_OP
               ? downgrade(request->op)
               : ERR_OK;
}
