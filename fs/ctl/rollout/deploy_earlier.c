/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out what an unfinished deploy has changed, and what others have changed since.
 *
 * A deploy's transaction fails if the path has changed since the pinned state. So it is the first entry after that state,
 * or it was never applied. An entry of somebody else is kept, unless it touches what is undone: it might then contain
 * untested data. Such an entry is undone as a whole, so that no host gets half a transaction.
 */
#include <string.h>

#include "fs/ctl/history/journal.h"
#include "fs/ctl/rollout/deploy.h"

/* The changes of one log entry. */
struct entry {
    const struct log_change *changes;
    size_t count;
};

/* Gets the i-th of the 2 * count paths of an entry, relative to the deploy's path. Returns false if there is none. */
static bool path_at(const struct entry *entry, size_t i, ProtobufCBinaryData *out)
{
    const struct log_change *change = &entry->changes[i / 2];
    ProtobufCBinaryData path = i % 2 == 0 ? change->logged->path : change->logged->to_path;
    size_t top_len = strcmp(change->scope, "/") != 0 ? strlen(change->scope) : 0;

    if (path.len == 0 || !journal_is_within(path, wire_text(change->scope))) {
        return false;
    }
    *out = wire_bytes(path.data + top_len, path.len > 1 ? path.len - top_len : 0);
    return true;
}

/* Adds the entry's paths and their ancestors to `undone`. None of them can be kept any more. */
static enum err undo_entry(const struct entry *entry, struct omap *undone, struct omap *kept)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < 2 * entry->count; i++) {
        ProtobufCBinaryData path = wire_bytes(NULL, 0);
        for (size_t len = path_at(entry, i, &path) ? path.len : 0; err == ERR_OK && len > 0;
             len--) {
            if (len == path.len || path.data[len] == '/') {
                omap_remove(kept, path.data, len);
                err = omap_put(undone, path.data, len, "", 0);
            }
        }
    }
    return err;
}

static enum err keep_entry(const struct entry *entry, struct omap *kept)
{
    ProtobufCBinaryData path;
    enum err err = ERR_OK;

    for (size_t i = 0; err == ERR_OK && i < 2 * entry->count; i++) {
        err = path_at(entry, i, &path) ? omap_put(kept, path.data, path.len, "", 0) : ERR_OK;
    }
    return err;
}

/* The deploy's path itself is always restored. */
static bool touches(const struct entry *entry, const struct omap *undone)
{
    ProtobufCBinaryData path;

    for (size_t i = 0; i < 2 * entry->count; i++) {
        if (path_at(entry, i, &path) &&
            (path.len == 0 || omap_get(undone, path.data, path.len) != NULL)) {
            return true;
        }
    }
    return false;
}

/* A key for one directory does not see the writers that have used another key. */
static bool might_be_deploy(ProtobufCBinaryData writer, bool has_own_key)
{
    return rollout_is_by(writer, DEPLOY_PROGRAM) ||
           (!has_own_key && ctl_is_equal(writer, wire_text("- - -")));
}

enum err deploy_find_kept(const struct deploy *deploy, bool has_own_key, struct omap *kept)
{
    struct journal journal = {.ctl = deploy->ctl, .scope = (const char *)deploy->ctl->path.data};
    struct omap *undone = omap_new();
    size_t count = 0;
    enum err err =
        undone != NULL ? journal_read_since(&journal, deploy->base_zxid, &count) : ERR_MEMORY;

    /* The journal has the oldest change last. */
    for (size_t end = count, begin = count; err == ERR_OK && end > 0; end = begin) {
        const Wire__LoggedChange *logged = journal.changes[end - 1].logged;
        while (begin > 0 && journal.changes[begin - 1].logged->zxid == logged->zxid) {
            begin--;
        }
        const struct entry entry = {journal.changes + begin, end - begin};
        bool is_deploy = end == count && might_be_deploy(logged->writer, has_own_key);
        if (!is_deploy && !touches(&entry, undone)) {
            err = keep_entry(&entry, kept);
            continue;
        }
        if (!is_deploy && !rollout_is_by(logged->writer, ROLLOUT_UNDO_PROGRAM)) {
            (void)fprintf(stderr,
                          "quorumctl: deploy %s: warning: also undoing zxid %" PRIu64
                          " by %s, which builds on an unfinished deploy\n",
                          ESCAPED(deploy->ctl->path), logged->zxid, ESCAPED(logged->writer));
        }
        err = undo_entry(&entry, undone, kept);
    }
    omap_free(undone);
    journal_done(&journal);
    return err;
}
