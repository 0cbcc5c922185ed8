/* SPDX-License-Identifier: Apache-2.0
 *
 * Admission checks for the commands of all clients. The tree validates each command again when it applies it.
 */
#include "server/clients/admission.h"

#include <inttypes.h>
#include <string.h>

#include "common/logging.h"
#include "common/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "server/ensemble/upkeep.h"

#define FULL_AGAIN_MS 10000u /* interval between warnings about too many sessions */

bool requests_have_session_left(struct replica *replica, bool is_zookeeper)
{
    uint64_t all = sessions_count(replica->sessions);
    uint64_t zookeeper = tree_zookeeper_sessions(replica->tree);
    if (all < SESSIONS_MAX && (!is_zookeeper || zookeeper < ZK_SESSIONS_MAX)) {
        return true;
    }
    if (replica->now_ms >= replica->clients->sessions_full_due_ms) {
        replica->clients->sessions_full_due_ms = replica->now_ms + FULL_AGAIN_MS;
        log_warn("request", "sessions_full",
                 "sessions=%" PRIu64 " max=%u zookeeper_sessions=%" PRIu64 " zookeeper_max=%u", all,
                 SESSIONS_MAX, zookeeper, ZK_SESSIONS_MAX);
    }
    return false;
}

uint64_t requests_file_bytes_max(const struct replica *replica)
{
    uint64_t bytes = replica->options.file_bytes_max;
    uint64_t packet_bytes = replica->options.zookeeper.packet_bytes_max;
    bytes = packet_bytes > bytes
                ? packet_bytes
                : bytes; /* Mounts must be able to write the nodes that ZooKeeper clients made. */
    bool is_more = bytes > FILE_BYTES_MAX && tree_feature_level(replica->tree) >= FEATURE_FILES;
    return is_more ? bytes : FILE_BYTES_MAX;
}

/* ---- names ---- */

/* Mounts use these names for virtual files. A node with such a name would be unreachable there, and would keep its
 * directory from being removed. */
static bool is_reserved(const Wire__Address *at)
{
    static const char *const names[] = {".znode-data", ".quorumfs"};
    const uint8_t *name = at->name.data;
    size_t len = at->name.len;
    if (at->path.len != 0) {
        const uint8_t *slash = memrchr(at->path.data, '/', at->path.len);
        name = slash != NULL ? slash + 1 : at->path.data;
        len = (size_t)(at->path.data + at->path.len - name);
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (len == strlen(names[i]) && memcmp(name, names[i], len) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- transactions of lower feature levels ---- */

/* An upper bound on the row bytes that a write produces. A write rewrites whole chunks. */
static uint64_t bytes_of_write(struct replica *replica, const Wire__WriteOp *op)
{
    static const struct tree_identity trusted = {.trusted = true};
    const struct tree_address at = {.path = op->at->path.data,
                                    .path_len = op->at->path.len,
                                    .ino = op->at->ino,
                                    .name = op->at->name.data,
                                    .name_len = op->at->name.len};
    struct node_attr attr;
    enum err err = tree_lookup(replica->tree, &at, &trusted, &attr, /* parent */ NULL);
    uint64_t old = err == ERR_OK ? attr.data_bytes : 0;
    uint64_t bytes = op->truncate ? op->truncate_bytes : old;
    uint64_t touched = op->append.len + DATA_CHUNK_BYTES;

    for (size_t i = 0; i < op->n_ranges; i++) {
        const Wire__Range *range = op->ranges[i];
        uint64_t end = range->offset + range->data.len;
        bytes = end > bytes ? end : bytes;
        touched += range->data.len + DATA_CHUNK_BYTES;
    }
    touched += bytes > old ? bytes - old : 0;
    bytes += op->append.len;
    return bytes < touched ? bytes : touched;
}

/* A transaction is held in memory as a whole. From FEATURE_POSIX on, the tree limits its size, identically on all
 * replicas. At lower levels the admitting replica must do so: 4,096 small patches could take 4 GiB. */
static bool is_too_much(struct replica *replica, const Wire__Op *op)
{
    uint64_t bytes = 0;
    if (op->body_case != WIRE__OP__BODY_MULTI ||
        tree_feature_level(replica->tree) >= FEATURE_POSIX) {
        return false;
    }
    for (size_t i = 0; i < op->multi->n_parts && bytes <= MULTI_BYTES_MAX; i++) {
        const Wire__Part *part = op->multi->parts[i];
        bool is_write = part->body_case == WIRE__PART__BODY_WRITE && part->write->at != NULL;
        bytes += is_write ? bytes_of_write(replica, part->write) : 0;
    }
    return bytes > MULTI_BYTES_MAX;
}

enum err requests_check_op(struct replica *replica, const Wire__Op *op)
{
    uint32_t level = tree_feature_level(replica->tree);
    if (tree_op_makes_name(op, is_reserved)) {
        return ERR_BAD_NAME;
    }
    /* From FEATURE_LARGE on, transactions use stages too, and the tree validates the write. */
    if (level >= FEATURE_FILES && level < FEATURE_LARGE && op->body_case == WIRE__OP__BODY_STAGE &&
        !op->stage->drop && requests_file_bytes_max(replica) <= FILE_BYTES_MAX) {
        return ERR_FILE_TOO_BIG;
    }
    if (is_too_much(replica, op)) {
        return ERR_LIMIT;
    }
    return tree_op_grows(op) && upkeep_refuses_growth(replica) ? ERR_DISK_LOW : ERR_OK;
}

enum err requests_check_command(const struct replica *replica, const struct buffer *packed)
{
    uint32_t level = tree_feature_level(replica->tree);
    return tree_command_is_known(packed->data, packed->len, level) ? ERR_OK : ERR_UNSUPPORTED;
}
