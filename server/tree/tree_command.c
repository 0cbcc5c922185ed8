/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes the bytes of a log entry into a command.
 *
 * All checks that need only the command happen here, so the operations see only numbers, lengths and addresses within
 * their bounds. A malformed command in the log must not stop a replica from starting: it is refused, never CHECKed.
 */
#include "common/check.h"
#include "server/tree/tree_operation.h"

static bool command_is_valid(const Wire__Command *command, uint32_t level)
{
    if (command->op == NULL || !operation_is_valid(message_of_op(command->op)) ||
        (command->op->body_case == WIRE__OP__BODY_MULTI &&
         !multi_is_of_level(command->op->multi, level))) {
        return false;
    }
    if (!tree_op_has_session(command->op)) {
        return command->session == 0 && command->sequence == 0;
    }
    /* A missing identity would read as zeros, which is root. */
    return command->sequence != 0 && command->identity != NULL &&
           command->identity->n_groups <= GROUPS_MAX &&
           command->identity->writer.len <= WRITER_BYTES_MAX &&
           acl_is_valid(command->identity->zookeeper.data, command->identity->zookeeper.len) &&
           !(command->identity->trusted && command->identity->zookeeper.len != 0);
}

enum err tree_command_decode(const uint8_t *bytes, size_t len, uint32_t feature_level,
                             Wire__Command **out)
{
    ProtobufCMessage *message = NULL;
    enum err err = ERR_MALFORMED;

    *out = NULL;
    if (len <= COMMAND_BYTES_MAX) {
        err = wire_unpack_strict(&wire__command__descriptor, bytes, len, &message);
        CHECK(err != ERR_MEMORY);
    }
    if (err != ERR_OK) {
        return err;
    }
    /* Behave like an older replica: it cannot unpack unknown fields, so it cannot tell the command's session either. */
    if (!tree_command_is_known(bytes, len, feature_level)) {
        wire_free(message);
        return ERR_MALFORMED;
    }
    *out = (Wire__Command *)message;
    return command_is_valid(*out, feature_level) ? ERR_OK : ERR_MALFORMED;
}
