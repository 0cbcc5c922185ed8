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

#include "common/base/limits.h"
#include "fs/ctl/core/node.h"

#define AHEAD_FILE_BYTES_MAX (256u * KIB) /* a larger file takes longer than its round trip */
#define AHEAD_BYTES_MAX      (32u * MIB)  /* of one fetch; older answers are dropped above it */
#define ANSWER_BYTES         1024u        /* rough memory of an answer without data */

/* Call `prepare` first. */
#define AT_SOURCE(subtree, node) \
    AT_PAST((subtree)->path.data, (subtree)->path.len, subtree_source_zxid(subtree, node))

static uint64_t bytes_of(const struct subtree_node *node, enum subtree_part part)
{
    return ANSWER_BYTES + (part == SUBTREE_DATA ? node->attr.data_bytes : 0);
}

static bool is_listed_version(const struct subtree_node *node, enum subtree_part part,
                              const Wire__Answer *answer)
{
    return answer->attr != NULL && answer->attr->ino == node->attr.ino &&
           answer->attr->mzxid == node->attr.mzxid && answer->attr->azxid == node->attr.azxid &&
           (part != SUBTREE_DATA || answer->data.len == node->attr.data_bytes);
}

/* An error of one node is reported when that node is read by itself. */
static enum err keep_answer(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    struct subtree_node *node = &((struct subtree *)arg)->nodes[item / SUBTREE_PARTS];
    enum subtree_part part = (enum subtree_part)(item % SUBTREE_PARTS);

    if (err == ERR_OK && is_listed_version(node, part, answer)) {
        node->ahead[part].answer = ctl_copy(answer);
    }
    return err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_CANCELED ? err : ERR_OK;
}

/* Requests the expected parts of a node. Returns their size. */
static uint64_t request_node(struct subtree *subtree, size_t index, struct pipeline *pipeline,
                             struct buffer *path)
{
    struct subtree_node *node = &subtree->nodes[index];
    uint64_t bytes = 0;

    for (enum subtree_part part = 0; part < SUBTREE_PARTS; part++) {
        if (!node->ahead[part].is_expected) {
            continue;
        }
        subtree_source(subtree, node, path);
        Wire__Address *at = AT_PAST(path->data, path->len, subtree_source_zxid(subtree, node));
        node->ahead[part].is_expected = false;
        pipeline_add(pipeline,
                     part == SUBTREE_DATA ? REQUEST_DATA(at, .bytes_max = AHEAD_FILE_BYTES_MAX)
                                          : REQUEST_XATTRS(at),
                     index * SUBTREE_PARTS + part, bytes_of(node, part));
        bytes += bytes_of(node, part);
    }
    return bytes;
}

/* Goes both ways from the node, because some callers go backwards. */
static enum err read_around(struct subtree *subtree, size_t index)
{
    struct pipeline pipeline = {.ctl = subtree->ctl, .take = keep_answer, .arg = subtree};
    struct buffer path = {0};
    uint64_t bytes = 0;

    if (subtree->ahead_bytes >= AHEAD_BYTES_MAX) {
        subtree_drop_answers(subtree);
    }
    for (size_t step = 0; step < subtree->count && bytes < AHEAD_BYTES_MAX; step++) {
        if (step <= index) {
            bytes += request_node(subtree, index - step, &pipeline, &path);
        }
        if (index + step < subtree->count) {
            bytes += request_node(subtree, index + step, &pipeline, &path);
        }
    }
    subtree->ahead_bytes += bytes;
    buffer_done(&path);
    return pipeline_wait(&pipeline);
}

/* Sets subtree->path to the node's path, and reads ahead if this part is expected. */
static enum err prepare(struct subtree *subtree, const struct subtree_node *node,
                        enum subtree_part part)
{
    subtree_source(subtree, node, &subtree->path);
    if (!node->ahead[part].is_expected) {
        return ERR_OK;
    }
    return read_around(subtree, (size_t)(node - subtree->nodes));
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
    const uint64_t bytes = node->attr.data_bytes;
    bool is_small = bytes != 0 && bytes <= AHEAD_FILE_BYTES_MAX && node->target == NULL;

    if (node->ahead[part].answer == NULL && (part != SUBTREE_DATA || is_small)) {
        subtree->nodes[node - subtree->nodes].ahead[part].is_expected = true;
    }
}

void subtree_drop_answers(struct subtree *subtree)
{
    for (size_t i = 0; i < subtree->count; i++) {
        for (enum subtree_part part = 0; part < SUBTREE_PARTS; part++) {
            ctl_free(subtree->nodes[i].ahead[part].answer);
            subtree->nodes[i].ahead[part].answer = NULL;
        }
    }
    subtree->ahead_bytes = 0;
}

enum err subtree_data(struct subtree *subtree, const struct subtree_node *node, struct buffer *out)
{
    enum err err = prepare(subtree, node, SUBTREE_DATA);
    const Wire__Answer *kept = node->ahead[SUBTREE_DATA].answer;
    struct node_version version;

    buffer_clear(out);
    if (err != ERR_OK || node->attr.data_bytes == 0) {
        return err;
    }
    if (node->target != NULL) {
        return buffer_append(out, node->target, strlen(node->target));
    }
    if (kept != NULL) {
        return buffer_append(out, kept->data.data, kept->data.len);
    }
    return node_read(subtree->ctl, AT_SOURCE(subtree, node), out, &version);
}

enum err subtree_xattrs(struct subtree *subtree, const struct subtree_node *node,
                        Wire__Answer **out)
{
    enum err err = prepare(subtree, node, SUBTREE_XATTRS);
    const Wire__Answer *kept = node->ahead[SUBTREE_XATTRS].answer;

    *out = NULL;
    if (err != ERR_OK) {
        return err;
    }
    if (kept != NULL) {
        *out = ctl_copy(kept);
        return ERR_OK;
    }
    return ctl_ask(subtree->ctl, REQUEST_XATTRS(AT_SOURCE(subtree, node)), out);
}
