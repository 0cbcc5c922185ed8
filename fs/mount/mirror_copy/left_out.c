/* SPDX-License-Identifier: Apache-2.0
 *
 * The reasons for which a mirror's file lacks the data of a node, and their warnings.
 */
#include "fs/mount/mirror_copy/left_out.h"

#include <inttypes.h>

#include "common/base/logging.h"
#include "common/base/text.h"

#define NAMED_MAX 10u    /* nodes in one warning, for each reason */
#define DEPTH_MAX 16u    /* names in a path */
#define PAUSE_MS  10000u /* between two warnings */

enum reason {
    PRIVATE,
    TOO_LARGE,
    NOT_FETCHED,
    SAVED
};

static const char *const explanations[SAVED] = {
    [PRIVATE] = "not every user may read them; mirror_private saves them too",
    [TOO_LARGE] = "the subtree is larger than cache=; raise that option",
    [NOT_FETCHED] = "they are not fetched yet, or change faster than this host can fetch them",
};

static enum reason reason_for(const struct copy_file *file, const struct copy_node *node)
{
    if (node->is_left_out && copy_lacks_data(node)) {
        return TOO_LARGE;
    }
    if (copy_file_withholds(file, node)) {
        return PRIVATE;
    }
    return copy_lacks_data(node) || copy_lacks_xattrs(node) ? NOT_FETCHED : SAVED;
}

static void log_node(const struct mount *mount, const struct copy_node *node)
{
    const struct copy_name *names[DEPTH_MAX];
    struct buffer path = {0};
    size_t depth = 0;
    for (; node->names != NULL && depth < DEPTH_MAX; node = node->names->dir) {
        names[depth++] = node->names;
    }
    buffer_printf(&path, "%s%s", mount->options->mountpoint, node->names != NULL ? "/..." : "");
    while (depth > 0) {
        const struct copy_name *name = names[--depth];
        buffer_printf(&path, "/");
        text_escape(&path, name->text, name->len, true /* blanks_too */);
    }
    log_warn("mirror", "left_out", "path=%.*s", (int)path.len, (const char *)path.data);
    buffer_done(&path);
}

static void log_reason(const struct mount *mount, const struct copy_file *file,
                       const struct copy *copy, enum reason reason, uint64_t count)
{
    size_t named = 0;
    log_warn("mirror", "partial", "files=%" PRIu64 " reason=\"%s\"", count, explanations[reason]);
    for (const struct copy_node *node = copy->nodes; node != NULL && named < NAMED_MAX;
         node = node->hh.next) {
        if (reason_for(file, node) == reason) {
            log_node(mount, node);
            named++;
        }
    }
}

void left_out_count(struct left_out *left_out, struct mount *mount, const struct copy_file *file,
                    const struct copy *copy)
{
    uint64_t counts[SAVED + 1] = {0};
    uint64_t sum = 0;
    for (const struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        enum reason reason = reason_for(file, node);
        counts[reason]++;
        sum += reason != SAVED ? XXH3_64bits(&node->ino, sizeof node->ino) + reason : 0;
    }
    mount->mirror_status.left_out = HASH_COUNT(copy->nodes) - counts[SAVED];
    if (sum == left_out->logged_sum || uv_now(mount->loop) < left_out->due_ms) {
        return;
    }
    *left_out = (struct left_out){.logged_sum = sum, .due_ms = uv_now(mount->loop) + PAUSE_MS};
    for (enum reason reason = PRIVATE; reason < SAVED; reason++) {
        if (counts[reason] > 0) {
            log_reason(mount, file, copy, reason, counts[reason]);
        }
    }
}
