/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a history page by page, with LogRead requests. See journal.h.
 *
 * A replica lists the changes of one log entry oldest first. This file collects all changes of the entry and then
 * reverses their order. The scope is the path whose changes are read. If an entry renames the scope, the entry's older
 * changes are read again under the old path.
 */
#include "fs/ctl/copy/history/journal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/node/path.h"

/* The journal follows at most this number of renames within one log entry. A limit is needed because one log entry can
 * rename a node back and forth many times. */
#define RENAMES_MAX 16u

/* ---- renamed directories ---- */

/* True if the rename is an exchange or the last step of a restore from a snapshot. Both put new content at the target
 * path. The journal does not follow such a rename, because the user wants the history of the path, not that of the new
 * content. */
static bool is_new_content(const Wire__LoggedChange *rename)
{
    static const char staging[] = "/.quorumctl-restore-";
    const ProtobufCBinaryData *from = &rename->path;
    const uint8_t *name = from->len != 0 ? memrchr(from->data, '/', from->len) : NULL;

    return rename->exchanged || (name != NULL && memmem(from->data, (size_t)(name - from->data),
                                                        staging, strlen(staging)) != NULL);
}

/* Checks whether `logged` renamed a directory at or above journal->scope. If so, sets journal->scope to the old path
 * and journal->rename to `logged`. This is needed because the journal reads backwards in time, and older changes were
 * recorded under the old path. */
static void follow_rename(struct journal *journal, const Wire__LoggedChange *logged)
{
    ProtobufCBinaryData scope = wire_text(journal->scope);
    ProtobufCBinaryData from = logged->path;
    ProtobufCBinaryData to = logged->to_path;
    bool is_same_entry = journal->rename != NULL && journal->rename->zxid == logged->zxid;

    if (logged->kind != WIRE__EVENT_KIND__EVENT_RENAMED || !journal_is_within(scope, to) ||
        is_new_content(logged) ||
        (scope.len == to.len && logged->node_kind != WIRE__KIND__KIND_DIR) ||
        (is_same_entry && journal->renames == RENAMES_MAX)) {
        return;
    }
    char *old = xprintf("%.*s%s", (int)from.len, (const char *)from.data, journal->scope + to.len);
    ARRAY_APPEND(&journal->scopes, old);
    journal->scope = old;
    journal->rename = logged;
    journal->renames = is_same_entry ? journal->renames + 1 : 1;
    journal->next_zxid = logged->zxid;
    journal->next_skip = 0;
}

static bool is_same_rename(const Wire__LoggedChange *a, const Wire__LoggedChange *b)
{
    return a->zxid == b->zxid && a->ino == b->ino && ctl_is_equal(a->path, b->path) &&
           ctl_is_equal(a->to_path, b->to_path);
}

/* Call this when all changes of a log entry have been read. Reverses these changes, so that the newest is first, and
 * adds their number to journal->count. If a rename among them changes journal->scope, the changes before that rename
 * are dropped. They must be read again under the old path. */
static void end_entry(struct journal *journal)
{
    struct log_change *entry = journal->changes + journal->count;
    const Wire__LoggedChange *rename = journal->rename;
    size_t count = journal->pending;

    /* This log entry might be read for the second time, now under the old path. In that case, drop the rename and all
     * newer changes. They were already read under the new path. */
    for (size_t i = 0; rename != NULL && i < count; i++) {
        if (is_same_rename(entry[i].logged, rename)) {
            count = i;
        }
    }
    for (size_t i = 0; i < count / 2; i++) {
        struct log_change other = entry[count - 1 - i];
        entry[count - 1 - i] = entry[i];
        entry[i] = other;
    }
    journal->pending = 0;
    for (size_t i = 0; i < count && journal->rename == rename; i++) {
        journal->count++;
        follow_rename(journal, entry[i].logged);
    }
}

/* ---- pages ---- */

static void take_page(struct journal *journal, const Wire__Answer *page)
{
    const char *scope = journal->scope;
    struct log_change *changes = xreallocarray(
        journal->changes, journal->count + journal->pending + page->n_changes + 1, sizeof *changes);

    journal->changes = changes;
    journal->next_zxid = page->next_zxid;
    journal->next_skip = page->next_skip;
    for (size_t i = 0; i < page->n_changes; i++) {
        if (journal->pending != 0 &&
            changes[journal->count].logged->zxid != page->changes[i]->zxid) {
            end_entry(journal);
        }
        if (journal->scope != scope) {
            return;
        }
        changes[journal->count + journal->pending++] =
            (struct log_change){.logged = page->changes[i], .scope = scope};
    }
    if (page->end && journal->pending != 0) {
        end_entry(journal);
    }
    journal->is_complete = page->end && journal->scope == scope;
}

/* True if the page makes progress: the next page starts further back in the history. */
static bool advances(const struct journal *journal, const Wire__Answer *page)
{
    if (page->next_zxid == journal->next_zxid) {
        return page->next_zxid != 0 && page->next_skip > journal->next_skip;
    }
    return page->next_zxid != 0 &&
           (journal->next_zxid == 0 || page->next_zxid < journal->next_zxid);
}

static enum err read_page(struct journal *journal)
{
    Wire__Answer *page = NULL;

    TRY(answers_fetch(&journal->pages, journal->ctl,
                      REQUEST_LOG(AT_PATH(journal->scope, strlen(journal->scope)),
                                  .zxid = journal->next_zxid, .skip = journal->next_skip),
                      &page));
    if (page->history == NULL || (!page->end && !advances(journal, page))) {
        return ERR_MALFORMED;
    }
    if (journal->history == NULL) {
        journal->history = page->history;
    }
    take_page(journal, page);
    return ERR_OK;
}

enum err journal_read(struct journal *journal, size_t count)
{
    enum err err = ERR_OK;

    while (err == ERR_OK && !journal->is_complete && journal->count < count) {
        err = read_page(journal);
    }
    /* After a rename, the journal reads the old path. That path might be unreadable for the user, or might no longer
     * have a history. This is not an error: the journal just ends there. */
    if (journal->rename != NULL && (err == ERR_ACCESS || err == ERR_NO_HISTORY)) {
        journal->is_complete = true;
        return ERR_OK;
    }
    return err;
}

enum err journal_read_since(struct journal *journal, uint64_t zxid, size_t *out_count)
{
    *out_count = 0;
    while (*out_count == journal->count && !journal->is_complete) {
        TRY(journal_read(journal, journal->count + 1));
        while (*out_count < journal->count && journal->changes[*out_count].logged->zxid > zxid) {
            ++*out_count;
        }
    }
    return ERR_OK;
}

void journal_done(struct journal *journal)
{
    char **scopes = journal->scopes.items;

    for (size_t i = 0; i < journal->scopes.count; i++) {
        free(scopes[i]);
    }
    answers_done(&journal->pages);
    ARRAY_DONE(&journal->scopes);
    free(journal->changes);
    *journal = (struct journal){0};
}

bool journal_is_within(ProtobufCBinaryData path, ProtobufCBinaryData dir)
{
    return dir.len != 0 && path.len != 0 && path_is_within(path.data, path.len, dir.data, dir.len);
}
