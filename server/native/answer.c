/* SPDX-License-Identifier: Apache-2.0
 *
 * The parts that all answers to native clients share, the promises that they grant, and the answers to writes.
 *
 * Invariant: an answer reflects one state of the tree, the applied one, and is sent after the events of all entries
 * up to that state.
 */
#include <stdlib.h>

#include "server/base/state.h"
#include "server/native/native.h"
#include "server/tree/tree_history.h"

void attr_to_wire(const struct node_attr *attr, Wire__Attr *out)
{
    wire__attr__init(out);
    out->ino = attr->ino;
    out->kind = (Wire__Kind)attr->kind;
    out->mode = attr->mode;
    out->uid = attr->uid;
    out->gid = attr->gid;
    out->rdev = attr->rdev;
    out->data_bytes = attr->data_bytes;
    out->atime_ns = attr->atime_ns;
    out->mtime_ns = attr->mtime_ns;
    out->children_mtime_ns = attr->children_mtime_ns;
    out->ctime_ns = attr->ctime_ns;
    out->birth_ns = attr->birth_ns;
    out->czxid = attr->czxid;
    /* Mounts validate cached data by mzxid. A zookeeper_stats node changes without a new mzxid, so send azxid. */
    out->mzxid = attr->counts ? attr->azxid : attr->mzxid;
    out->pzxid = attr->pzxid;
    out->azxid = attr->azxid;
    out->version = attr->version;
    out->cversion = attr->cversion;
    out->aversion = attr->aversion;
    out->children = attr->children;
    out->subdirs = attr->subdirs;
    out->owner = attr->owner;
    out->parent = attr->parent;
    out->has_xattrs = attr->has_xattrs;
    out->lifetime = (Wire__Lifetime)attr->lifetime;
    out->container = attr->container;
    out->ttl_ms = attr->ttl_ms;
    out->links = attr->links > 1 ? attr->links : 0;
    out->face = (Wire__Face)attr->face;
    out->null_data = attr->null_data;
    out->unfinished = attr->unfinished;
    out->rights_set = attr->rights_set;
}

void answer_send(struct replica *replica, struct client *client, Wire__Answer *answer)
{
    answer->histories = tree_has_histories(replica->tree);
    answer->quotas = tree_has_quotas(replica->tree);
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_ANSWER;
    message.answer = answer;
    native_send(replica, client, &message);
}

void answer_error(struct replica *replica, struct client *client, uint64_t call, enum err err)
{
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = call;
    answer.err = (int32_t)err;
    answer.zxid = replica->applied_index;
    answer_send(replica, client, &answer);
}

/* ---- promises ---- */

static void revoke(struct replica *replica, struct client *client, uint64_t ino)
{
    Wire__Event event = WIRE__EVENT__INIT;
    event.kind = WIRE__EVENT_KIND__EVENT_REVOKED;
    event.zxid = replica->applied_index;
    event.ino = ino;
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_EVENT;
    message.event = &event;
    native_send(replica, client, &message);
}

void answer_grant(struct replica *replica, struct client *client, uint64_t ino)
{
    uint64_t revoked = UINT64_MAX;
    if (watch_grant(replica->watches, &native_of(client)->watcher, ino,
                    native_of(client)->watcher.last_grant, &revoked) != ERR_OK) {
        client_end(replica, client, "out of memory for promises");
        return;
    }
    if (revoked != UINT64_MAX) {
        revoke(replica, client, revoked);
    }
}

uint64_t answer_grants(struct client *client)
{
    return native_of(client)->promises && client->phase == CLIENT_ATTACHED
               ? ++native_of(client)->watcher.last_grant
               : 0;
}

void answer_promise(struct replica *replica, struct client *client, const Wire__Answer *answer,
                    uint64_t ino)
{
    if (answer->grant != 0) {
        answer_grant(replica, client, ino);
    }
}

/* ---- writes ---- */

/* The results of a transaction as messages, in one allocation. */
struct parts {
    Wire__PartResult **pointers;
    struct part_row {
        Wire__PartResult part;
        Wire__Attr attr;
    } rows[];
};

/* NULL: no memory. */
static struct parts *parts_to_wire(const struct tree_result *result)
{
    size_t count = result->part_count;
    size_t rows_bytes = count * sizeof(struct part_row);
    struct parts *parts =
        calloc(1, sizeof *parts + rows_bytes + count * sizeof(Wire__PartResult *));
    if (parts == NULL) {
        return NULL;
    }
    parts->pointers = (Wire__PartResult **)(void *)&parts->rows[count];
    for (size_t i = 0; i < count; i++) {
        const struct tree_part *from = &result->parts[i];
        struct part_row *row = &parts->rows[i];
        parts->pointers[i] = &row->part;
        wire__part_result__init(&row->part);
        row->part.err = (int32_t)from->err;
        row->part.name = wire_bytes(from->name.bytes, from->name.len);
        row->part.removed_ino = from->removed ? from->ino : 0;
        if (from->has_attr) {
            attr_to_wire(&from->attr, &row->attr);
            row->part.attr = &row->attr;
        }
    }
    return parts;
}

void answer_write(struct replica *replica, struct client *client, uint64_t call,
                  const struct tree_result *result, bool tell_me)
{
    struct parts *parts = NULL;
    Wire__Answer answer = WIRE__ANSWER__INIT;
    Wire__Attr attr;
    Wire__Attr parent_attr;
    Wire__Attr to_parent_attr;
    Wire__Attr replaced_attr;
    answer.call = call;
    answer.err = (int32_t)result->err;
    answer.zxid = result->zxid;
    /* A client that asked for events does not cache from the answer, so it gets no promises. A transaction is the
     * exception: the client may have to watch the nodes that it created. */
    answer.grant = tell_me && result->part_count == 0 ? 0 : answer_grants(client);
    if (result->has_attr) {
        attr_to_wire(&result->attr, &attr);
        answer.attr = &attr;
        answer_promise(replica, client, &answer, result->attr.ino);
    }
    if (result->has_parent_attr) {
        attr_to_wire(&result->parent_attr, &parent_attr);
        answer.parent_attr = &parent_attr;
        answer_promise(replica, client, &answer, result->parent_attr.ino);
    }
    if (result->has_to_parent_attr) {
        attr_to_wire(&result->to_parent_attr, &to_parent_attr);
        answer.to_parent_attr = &to_parent_attr;
        answer_promise(replica, client, &answer, result->to_parent_attr.ino);
    }
    if (result->has_replaced_attr) {
        attr_to_wire(&result->replaced_attr, &replaced_attr);
        answer.replaced_attr = &replaced_attr;
    }
    answer.name = wire_bytes(result->name.bytes, result->name.len);
    answer.queued = result->queued;
    answer.removed_nodes = result->removed_nodes;
    answer.removed_ino = result->removed ? result->ino : 0;
    if (result->part_count != 0) {
        parts = parts_to_wire(result);
        if (parts == NULL) {
            /* The command is applied; the client resends it on a new connection to get the answer. */
            client_end(replica, client, "out of memory");
            return;
        }
        answer.parts = parts->pointers;
        answer.n_parts = result->part_count;
        for (size_t i = 0; i < result->part_count; i++) {
            if (result->parts[i].has_attr) {
                answer_promise(replica, client, &answer, result->parts[i].attr.ino);
            }
        }
    }
    answer_send(replica, client, &answer);
    free(parts);
}
