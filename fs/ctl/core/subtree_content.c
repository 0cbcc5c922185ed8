/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the data and the extended attributes of a subtree's nodes. See subtree.h.
 *
 * Callers go through the nodes one by one, and a round trip for each would make a rollback over a long link take minutes. So
 * the first read of an expected node also fetches the expected nodes around it.
 *
 * Invariant: a kept answer belongs to the version of the node that the listing has shown.
 */
#include "fs/ctl/core/subtree.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/limits.h"
#include "fs/ctl/core/node.h"

#define AHEAD_BYTES_MAX (32u * MIB) /* of one fetch; older answers are dropped above it */
#define ANSWER_BYTES    1024u       /* rough memory of an answer without data */

/* The requests of one node are numbered: one for each chunk, and then one for the attributes. */
#define XATTRS_REQUEST (FILE_BYTES_LIMIT / DATA_CHUNK_BYTES)
#define NODE_REQUESTS  (XATTRS_REQUEST + 1)

/* Call `prepare` first. */
#define AT_SOURCE(subtree, node) \
    AT_PAST((subtree)->path.data, (subtree)->path.len, subtree_source_zxid(subtree, node))

static bool is_kept(const struct subtree_node *node, enum subtree_part part)
{
    return part == SUBTREE_DATA ? node->ahead.data.len == node->attr.data_bytes
                                : node->ahead.xattrs != NULL;
}

static bool is_wanted(const struct subtree_node *node, enum subtree_part part)
{
    return node->ahead.is_expected[part] && !is_kept(node, part);
}

static bool is_listed_version(const struct subtree_node *node, const Wire__Answer *answer)
{
    return answer->attr != NULL && answer->attr->ino == node->attr.ino &&
           answer->attr->mzxid == node->attr.mzxid && answer->attr->azxid == node->attr.azxid;
}

static size_t chunk_bytes(const struct subtree_node *node, uint64_t offset)
{
    return MIN(node->attr.data_bytes - offset, DATA_CHUNK_BYTES);
}

/* An error of one node is reported when that node is read by itself. */
static enum err keep_answer(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    struct subtree_node *node = &((struct subtree *)arg)->nodes[item / NODE_REQUESTS];
    uint64_t offset = item % NODE_REQUESTS * DATA_CHUNK_BYTES;

    if (err != ERR_OK || !is_listed_version(node, answer)) {
        return err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_CANCELED ? err : ERR_OK;
    }
    if (item % NODE_REQUESTS == XATTRS_REQUEST) {
        node->ahead.xattrs = ctl_copy(answer);
    } else if (offset == node->ahead.data.len && answer->data.len == chunk_bytes(node, offset)) {
        buffer_append(&node->ahead.data, answer->data.data, answer->data.len);
    }
    return ERR_OK;
}

/* A pipeline limits the bytes in flight, so that the last request does not time out on a slow link. But each piece of a long
 * answer postpones the deadlines, so only its first piece counts. A relay needs the limit for its own memory. */
static size_t bytes_in_flight(const struct ctl *ctl, size_t data_bytes)
{
    return ANSWER_BYTES + (ctl->is_keyless ? data_bytes : MIN(data_bytes, SEND_PIECE_BYTES / 2));
}

/* Requests the expected parts of a node. Returns their size. */
static uint64_t request_node(struct subtree *subtree, size_t index, struct pipeline *pipeline)
{
    struct subtree_node *node = &subtree->nodes[index];
    AUTO(buffer_done) struct buffer path = {0};
    uint64_t bytes = 0;

    if (!is_wanted(node, SUBTREE_DATA) && !is_wanted(node, SUBTREE_XATTRS)) {
        return 0;
    }
    subtree_source(subtree, node, &path);
    Wire__Address *at = AT_PAST(path.data, path.len, subtree_source_zxid(subtree, node));
    if (is_wanted(node, SUBTREE_DATA)) {
        node->ahead.is_expected[SUBTREE_DATA] = false;
        buffer_clear(&node->ahead.data);
        for (uint64_t offset = 0; offset < node->attr.data_bytes; offset += DATA_CHUNK_BYTES) {
            pipeline_add(pipeline,
                         REQUEST_DATA(at, .offset = offset, .bytes_max = DATA_CHUNK_BYTES),
                         index * NODE_REQUESTS + offset / DATA_CHUNK_BYTES,
                         bytes_in_flight(subtree->ctl, chunk_bytes(node, offset)));
        }
        bytes += ANSWER_BYTES + node->attr.data_bytes;
    }
    if (is_wanted(node, SUBTREE_XATTRS)) {
        node->ahead.is_expected[SUBTREE_XATTRS] = false;
        pipeline_add(pipeline, REQUEST_XATTRS(at), index * NODE_REQUESTS + XATTRS_REQUEST,
                     ANSWER_BYTES);
        bytes += ANSWER_BYTES;
    }
    return bytes;
}

/* Goes both ways from the node, because some callers go backwards. */
static enum err read_around(struct subtree *subtree, size_t index)
{
    struct pipeline pipeline = {.ctl = subtree->ctl, .take = keep_answer, .arg = subtree};
    uint64_t bytes = 0;

    if (subtree->ahead_bytes >= AHEAD_BYTES_MAX) {
        subtree_drop_answers(subtree);
    }
    for (size_t step = 0; step < subtree->count && bytes < AHEAD_BYTES_MAX; step++) {
        if (step <= index) {
            bytes += request_node(subtree, index - step, &pipeline);
        }
        if (index + step < subtree->count) {
            bytes += request_node(subtree, index + step, &pipeline);
        }
    }
    subtree->ahead_bytes += bytes;
    return pipeline_wait(&pipeline);
}

/* Sets subtree->path to the node's path, and reads ahead if this part is expected. */
static enum err prepare(struct subtree *subtree, const struct subtree_node *node,
                        enum subtree_part part)
{
    size_t index = (size_t)(node - subtree->nodes);

    subtree_source(subtree, node, &subtree->path);
    if (is_wanted(node, part)) {
        return read_around(subtree, index);
    }
    if (node->ahead.is_expected[part]) {
        subtree->nodes[index].ahead.is_expected[part] = false;
    }
    return ERR_OK;
}

const char *subtree_source(const struct subtree *subtree, const struct subtree_node *node,
                           struct buffer *out)
{
    if (node->source != NULL) {
        return subtree_join(node->source, "", out);
    }
    return subtree_join(subtree->top, node->path, out);
}

uint64_t subtree_source_zxid(const struct subtree *subtree, const struct subtree_node *node)
{
    return node->source != NULL ? node->source_zxid : subtree->zxid;
}

void subtree_expect(struct subtree *subtree, const struct subtree_node *node,
                    enum subtree_part part)
{
    bool has_chunks = node->attr.data_bytes <= FILE_BYTES_LIMIT && node->target == NULL;

    if (part != SUBTREE_DATA || has_chunks) {
        subtree->nodes[node - subtree->nodes].ahead.is_expected[part] = true;
    }
}

void subtree_drop_answers(struct subtree *subtree)
{
    for (size_t i = 0; i < subtree->count; i++) {
        buffer_done(&subtree->nodes[i].ahead.data);
        ctl_free(subtree->nodes[i].ahead.xattrs);
        subtree->nodes[i].ahead.xattrs = NULL;
    }
    subtree->ahead_bytes = 0;
}

enum err subtree_data(struct subtree *subtree, const struct subtree_node *node, struct buffer *out)
{
    struct node_version version;

    buffer_clear(out);
    TRY(prepare(subtree, node, SUBTREE_DATA));
    if (is_kept(node, SUBTREE_DATA)) {
        buffer_append(out, node->ahead.data.data, node->ahead.data.len);
    } else if (node->target != NULL) {
        buffer_append(out, node->target, strlen(node->target));
    } else {
        return node_read(subtree->ctl, AT_SOURCE(subtree, node), out, &version);
    }
    return ERR_OK;
}

enum err subtree_xattrs(struct subtree *subtree, const struct subtree_node *node,
                        Wire__Answer **out)
{
    *out = NULL;
    TRY(prepare(subtree, node, SUBTREE_XATTRS));
    if (is_kept(node, SUBTREE_XATTRS)) {
        *out = ctl_copy(node->ahead.xattrs);
        return ERR_OK;
    }
    return ctl_ask(subtree->ctl, REQUEST_XATTRS(AT_SOURCE(subtree, node)), out);
}
