/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out the changes of an installation, and keeps its records. See install.h.
 *
 * Invariants:
 *   1. Before a file at the place changes, its former content is durable in ROLLBACK_DIR, and then PENDING is durable.
 *   2. A transaction is open exactly while PENDING exists. It ends by a rename or an unlink, which need no free space.
 *   3. Content that has not come from the tree is also saved permanently (originals.h).
 */
#include "fs/ctl/agent/install/install.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "fs/ctl/agent/install/changes.h"
#include "fs/ctl/agent/install/originals.h"
#include "fs/ctl/agent/install/replace.h"

/* Names in the private directory. */
#define PENDING         "pending"
#define ROLLBACK_DIR    "undo"
#define RETURNING       "returning"
#define RETURNING_OTHER "returning.other"

#define EMPTY_PATH ENOMEDIUM /* the error of check_path; no filesystem of a server gives it */

#define CLOCK_STEP_S 2 /* two changes within this time may leave a file with the same times */

/* One call of install_begin or install_roll_back. */
struct work {
    struct install *install;
    struct manifest *manifest;
    int place;
    int source;
    int returning;
    char rollback_dir[PATH_MAX];
    ARRAY(struct replacement) list;
    struct manifest strays; /* owns the paths in `list` that `manifest` lacks */
};

#define WORK_CLOSED ((struct work){.place = -1, .source = -1, .returning = -1})

static bool fail(struct install *install, const char *dir, const char *path)
{
    install->error = errno;
    (void)snprintf(install->failed, sizeof install->failed, "%s%s", dir, path);
    return false;
}

static bool fail_in_workdir(struct install *install)
{
    return fail(install, install->workdir->path, "");
}

static const char *store_of(const struct install *install)
{
    return install->store != NULL ? install->store : install->workdir->path;
}

/* ---- both directions ---- */

/* `work` must be WORK_CLOSED. The source is ROLLBACK_DIR if `source` is NULL. Call work_close in any case. */
static bool work_open(struct work *work, struct install *install, struct manifest *manifest,
                      const char *source)
{
    work->install = install;
    work->manifest = manifest;
    if (!workdir_path(install->workdir, ROLLBACK_DIR, work->rollback_dir)) {
        return fail_in_workdir(install);
    }
    /* If one of these two is missing, its first use fails with EBADF. */
    work->returning = files_open_root(install->incoming.returning_dir);
    work->source = files_open_root(source != NULL ? source : work->rollback_dir);
    work->place = files_make_root(manifest->root, 0755) ? files_open_root(manifest->root) : -1;
    if (work->place < 0 && errno == ENOENT && lstat(manifest->root, &(struct stat){0}) == 0) {
        errno = ENOLINK;
    }
    return work->place >= 0 || fail(install, manifest->root, "");
}

static void work_close(struct work *work)
{
    (void)disk_close(work->place, 0);
    (void)disk_close(work->source, 0);
    (void)disk_close(work->returning, 0);
    ARRAY_DONE(&work->list);
    manifest_done(&work->strays);
}

/* A file keeps its labels. A saved one that has no successor brings its own, and a new one gets those of its directory. */
static void add_replacement(struct work *work, struct replacement replacement, bool is_saved)
{
    if (replacement.old_type == replacement.new_type) {
        replacement.labels = replacement.new_type == S_IFREG ? work->place : -1;
    } else {
        replacement.labels = is_saved ? replacement.source : -1;
    }
    ARRAY_APPEND(&work->list, replacement);
}

static bool carry_out(struct work *work)
{
    const struct manifest *manifest = work->manifest;
    const char *staging = work->install->staging;

    replace_clean(work->place, staging, "", 0);
    for (size_t i = 0; i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        if (entry->before.type == S_IFDIR || entry->after.type == S_IFDIR) {
            replace_clean(work->place, staging, entry->path, strlen(entry->path));
        }
    }
    const struct replacement *failed =
        replace_all(work->place, staging, work->list.items, work->list.count);
    return failed == NULL || fail(work->install, manifest->root, failed->path);
}

static bool save_permanently(struct work *work, const char *path, uint64_t *out_copy)
{
    return originals_save(store_of(work->install), work->place, path, out_copy) ||
           fail_in_workdir(work->install);
}

/* ---- the plan ---- */

/* A new path that is still empty is more likely a mistake than the wish to remove everything. */
static bool check_path(struct install *install, const struct manifest *plan)
{
    if (!install->incoming.is_empty || install->installed.watched == install->watched) {
        return true;
    }
    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_entry *entry = &plan->entries[i];
        if (entry->ownership == OWNED_BY_HOST && !files_are_same(entry->before, entry->after)) {
            errno = EMPTY_PATH;
            return fail(install, install->place, "");
        }
    }
    return true;
}

/* Opens install->incoming, which the caller closes in any case. */
static bool make_plan(struct install *install, struct manifest *out)
{
    struct incoming *incoming = &install->incoming;
    const char *failed = incoming->top;

    incoming->source = install->source;
    out->watched = install->watched;
    if (!incoming_open(incoming) || !changes_list(incoming, &install->ignored, out, &failed)) {
        return fail(install, incoming->root, failed);
    }
    return check_path(install, out);
}

/* Keeps the host's permissions of a name that goes away, or of a directory that is taken over. */
static bool remember_permissions(struct work *work, const struct manifest_entry *entry,
                                 bool is_taken)
{
    struct install *install = work->install;
    const struct manifest_entry *old = manifest_get(&install->installed, entry->path);
    bool is_dir = entry->before.type == S_IFDIR;
    bool goes = entry->before.type != 0 && entry->before.type != entry->after.type;
    bool is_needed_again =
        install->rules->keeps_permissions || (is_dir && old->takeover.type != S_IFDIR);
    struct file_permissions now;

    if (!(is_dir && is_taken) && !(goes && is_needed_again)) {
        return true;
    }
    if (!files_get_permissions(work->place, entry->path, &now)) {
        return fail(install, work->manifest->root, entry->path);
    }
    return !permissions_of_host(&now, old->share) ||
           originals_remember(store_of(install), entry->path, &now) || fail_in_workdir(install);
}

/* Saves what the entry takes from the host, and what its rollback needs. */
static bool prepare(struct work *work, struct manifest_entry *entry)
{
    struct install *install = work->install;
    enum origin origin = changes_origin(&install->incoming, entry);
    bool changes = !files_are_same(entry->before, entry->after);
    bool is_taken = origin == ORIGIN_HOST && entry->ownership == OWNED;
    bool is_lost = changes && (origin == ORIGIN_HOST || origin == ORIGIN_EDIT);
    uint64_t copy = 0;

    if (!remember_permissions(work, entry, is_taken) ||
        ((is_taken || is_lost) && entry->before.type != S_IFDIR &&
         !save_permanently(work, entry->path, &copy))) {
        return false;
    }
    if (is_taken) {
        entry->takeover.copy = copy;
    }
    if (!changes) {
        return true;
    }
    if (entry->before.type != 0 &&
        !files_copy(work->place, entry->path, work->rollback_dir, /* syncs */ true)) {
        return fail(install, work->rollback_dir, entry->path);
    }
    if (!changes_log(&install->incoming, entry, copy, &install->notes)) {
        return fail(install, work->manifest->root, entry->path);
    }
    bool returns = entry->ownership == OWNED_BY_HOST;
    const struct replacement replacement = {.path = entry->path,
                                            .old_type = entry->before.type,
                                            .new_type = entry->after.type,
                                            .source = returns ? work->returning : work->source};
    add_replacement(work, replacement,
                    /* is_saved */ returns && entry->after.type == S_IFREG);
    return true;
}

static bool note_closed_dirs(struct install *install, const struct manifest *plan)
{
    char dir[PATH_MAX];

    manifest_done(&install->closing);
    for (size_t i = 0; i < plan->count; i++) {
        if (!plan->entries[i].stays_closed) {
            continue;
        }
        if (!files_format(dir, "%s%s", plan->root, plan->entries[i].path)) {
            return fail_in_workdir(install);
        }
        manifest_add(&install->closing, dir, OWNED_BY_HOST);
        buffer_printf(
            &install->notes,
            "warning: %s stays closed: the tree's wider mode would expose this host's own files; "
            "run chmod on the directory if all users may see them%c",
            dir, '\0');
    }
    return true;
}

/* True if the plan changes no file and no record. */
static bool is_idle(const struct work *work)
{
    const struct manifest *plan = work->manifest;
    const struct manifest *installed = &work->install->installed;
    bool is_same = work->list.count == 0 && plan->count == installed->count &&
                   plan->watched == installed->watched &&
                   plan->versions.serial == installed->versions.serial;

    for (size_t i = 0; is_same && i < plan->count; i++) {
        is_same = manifest_has_same_result(&plan->entries[i],
                                           manifest_get(installed, plan->entries[i].path));
    }
    return is_same;
}

static bool plan_and_replace(struct work *work)
{
    struct install *install = work->install;
    struct manifest *plan = work->manifest;
    char file[PATH_MAX];

    files_remove_all(work->rollback_dir);
    bool is_done = make_plan(install, plan) && note_closed_dirs(install, plan);
    for (size_t i = 0; is_done && i < plan->count; i++) {
        is_done = prepare(work, &plan->entries[i]);
    }
    install->accepts_edit = changes_accept_edit(&install->incoming, plan);
    incoming_close(&install->incoming);
    install->changes = work->list.count;
    if (!is_done || (!install->is_open && is_idle(work))) {
        return is_done;
    }
    if (!workdir_path(install->workdir, PENDING, file) || !manifest_save(plan, file)) {
        (void)fail_in_workdir(install);
        if (!install->is_open) {
            /* PENDING exists if only the sync of its directory has failed. */
            (void)unlinkat(install->workdir->fd, PENDING, 0);
        }
        return false;
    }
    manifest_done(&install->pending);
    install->pending = *plan;
    install->is_open = true;
    *plan = (struct manifest){0};
    work->manifest = &install->pending;
    return carry_out(work);
}

/* ---- transactions ---- */

/* A missing file leaves the manifest empty. */
static bool load(struct install *install, const char *name, struct manifest *out)
{
    char file[PATH_MAX];
    AUTO(buffer_done) struct buffer bytes = {0};

    if (!files_format(file, "%s/%s", store_of(install), name)) {
        return fail_in_workdir(install);
    }
    if (!files_read_whole(file, MANIFEST_BYTES_MAX, &bytes)) {
        return errno == ENOENT || fail(install, file, "");
    }
    if (!manifest_parse(bytes.data, bytes.len, out)) {
        return fail(install, file, "");
    }
    if (out->count != 0 && out->versions.serial == 0) {
        return originals_import(store_of(install), out) || fail(install, store_of(install), "");
    }
    return true;
}

/* True if the manifest is about this place. */
static bool is_for(const struct manifest *manifest, const char *place)
{
    char top[PATH_MAX];

    return manifest->count != 0 &&
           files_format(top, "%s%s", strcmp(manifest->root, "/") != 0 ? manifest->root : "",
                        manifest->entries[0].path) &&
           strcmp(top, place) == 0;
}

bool install_open(struct install *install, const char *name)
{
    (void)snprintf(install->staging, sizeof install->staging, REPLACE_PREFIX "%016" PRIx64,
                   XXH3_64bits_withSeed(name, strlen(name),
                                        XXH3_64bits(install->place, strlen(install->place))));
    install->watched = XXH3_64bits(name, strlen(name));
    if (!load(install, WORKDIR_INSTALLED, &install->installed) ||
        !load(install, PENDING, &install->pending)) {
        return false;
    }
    if (!is_for(&install->installed, install->place)) {
        manifest_done(&install->installed);
    }
    install->is_open = install->pending.count != 0;
    return true;
}

/* Returns 0 if that is unknown. */
static int64_t last_commit_ns(const struct install *install)
{
    struct stat status;

    return fstatat(install->workdir->fd, WORKDIR_INSTALLED, &status, 0) == 0
               ? clock_date_ns(&status.st_mtim)
               : 0;
}

static bool prepare_source(struct install *install, bool is_current)
{
    size_t root_len = install->is_file ? files_parent_len(install->place) : strlen(install->place);
    struct incoming *incoming = &install->incoming;

    manifest_done(&install->ignored);
    buffer_clear(&install->problem);
    incoming_done(incoming);
    *incoming =
        (struct incoming){.rules = install->rules,
                          .installed = &install->installed,
                          .store = store_of(install),
                          .source = install->source,
                          .top = install->place + root_len,
                          .taken_back_ns = install->is_rollback ? last_commit_ns(install) : 0,
                          .render = {.is_current = is_current,
                                     .former_host = is_current ? NULL : install->former_host,
                                     .reads_earlier = !install->has_committed,
                                     .given_values = is_current ? NULL : install->given_values,
                                     .lists_unknown = install->store != NULL,
                                     .secrets = install->secrets,
                                     .problem = &install->problem,
                                     .notes = &install->notes}};
    (void)files_format(incoming->root, "%.*s", root_len != 0 ? (int)root_len : 1, install->place);
    if (strcmp(incoming->root, install->installed.root) != 0) {
        manifest_done(&install->installed);
    }
    if (!workdir_path(install->workdir, is_current ? RETURNING_OTHER : RETURNING,
                      incoming->returning_dir)) {
        return fail_in_workdir(install);
    }
    bool is_done = (incoming_open(incoming) && incoming_prepare(incoming)) ||
                   fail(install, install->place, "");
    incoming_close(incoming);
    return is_done;
}

bool install_prepare(struct install *install)
{
    return prepare_source(install, /* is_current */ false);
}

bool install_prepare_other(struct install *install)
{
    install->set_aside = install->incoming;
    install->incoming = (struct incoming){0};
    return prepare_source(install, /* is_current */ true);
}

void install_resume(struct install *install)
{
    incoming_done(&install->incoming);
    install->incoming = install->set_aside;
    install->set_aside = (struct incoming){0};
}

bool install_show(struct install *install, bool has_check)
{
    AUTO(manifest_done) struct manifest plan = {0};
    bool is_done = make_plan(install, &plan) &&
                   (changes_show(&install->incoming, &plan, has_check, &install->notes) ||
                    fail(install, install->place, ""));

    incoming_close(&install->incoming);
    return is_done;
}

bool install_begin(struct install *install)
{
    size_t notes_len = install->notes.len;
    AUTO(manifest_done) struct manifest plan = {0};
    AUTO(work_close) struct work work = WORK_CLOSED;

    memcpy(plan.root, install->incoming.root, sizeof plan.root);
    if (!work_open(&work, install, &plan, install->source) || !plan_and_replace(&work)) {
        install->notes.len = notes_len;
        return false;
    }
    return true;
}

static bool end(struct install *install, bool commits)
{
    char rollback[PATH_MAX];

    if (!install->is_open) {
        return true;
    }
    if (!workdir_path(install->workdir, ROLLBACK_DIR, rollback)) {
        return fail_in_workdir(install);
    }
    int dir = install->workdir->fd;
    int result =
        commits ? renameat(dir, PENDING, dir, WORKDIR_INSTALLED) : unlinkat(dir, PENDING, 0);
    if ((result != 0 && errno != ENOENT) || fsync(dir) != 0) {
        return fail_in_workdir(install);
    }
    if (commits) {
        manifest_done(&install->installed);
        install->installed = install->pending;
        install->pending = (struct manifest){0};
    }
    manifest_done(&install->pending);
    install->is_open = false;
    files_remove_all(rollback);
    return true;
}

bool install_commit(struct install *install)
{
    if (!end(install, /* commits */ true)) {
        return false;
    }
    manifest_done(&install->closed);
    install->closed = install->closing;
    install->closing = (struct manifest){0};
    install->has_committed = true;
    return true;
}

/* Saves a file that the host has written since the transaction began. */
static bool save_newer(struct work *work, const char *path, uint64_t type)
{
    struct install *install = work->install;
    char saved[PATH_MAX];
    uint64_t copy = 0;

    if (type == 0 || type == S_IFDIR) {
        return true;
    }
    if (!save_permanently(work, path, &copy)) {
        return false;
    }
    (void)originals_locate(store_of(install), copy, saved);
    buffer_printf(&install->notes, "rolling back %s%s; the host's edit is saved as %s%s%c",
                  work->manifest->root, path, saved, path, '\0');
    return true;
}

static bool prepare_rollback(struct work *work, const struct manifest_entry *entry)
{
    struct fingerprint now;

    if (!files_fingerprint(work->place, entry->path, &now)) {
        return fail(work->install, work->manifest->root, entry->path);
    }
    if (files_are_same(now, entry->before)) {
        return true;
    }
    if (!files_are_same(now, entry->after) && !save_newer(work, entry->path, now.type)) {
        return false;
    }
    add_replacement(work,
                    (struct replacement){.path = entry->path,
                                         .old_type = now.type,
                                         .new_type = entry->before.type,
                                         .source = work->source,
                                         .may_move = true},
                    /* is_saved */ true);
    return true;
}

static enum walk_step add_stray(void *arg, const char *path, const struct stat *status)
{
    struct work *work = arg;

    if (manifest_find(work->manifest, path) != NULL) {
        return WALK_ON;
    }
    const struct manifest_entry *entry = manifest_add(&work->strays, path, OWNED_BY_HOST);
    if (!save_newer(work, path, status->st_mode & S_IFMT)) {
        return errno == ENOENT ? WALK_SKIP : WALK_FAIL;
    }
    const struct replacement removal = {.path = entry->path, .old_type = status->st_mode & S_IFMT};
    add_replacement(work, removal, /* is_saved */ false);
    return WALK_ON;
}

/* Saves and removes what others have put into a new directory, if a former file needs its name back. Call this after
 * prepare_rollback, so that each directory comes before its content. */
static bool prepare_strays(struct work *work, const struct manifest_entry *entry)
{
    if (entry->after.type != S_IFDIR || entry->before.type == S_IFDIR || entry->before.type == 0) {
        return true;
    }
    return files_walk(work->manifest->root, entry->path, add_stray, work) || errno == ENOENT ||
           fail(work->install, work->manifest->root, entry->path);
}

static bool restore_all(struct work *work)
{
    const struct manifest *pending = work->manifest;

    for (size_t i = 0; i < pending->count; i++) {
        const struct manifest_entry *entry = &pending->entries[i];
        if (!files_are_same(entry->before, entry->after) && !prepare_rollback(work, entry)) {
            return false;
        }
    }
    for (size_t i = 0; i < pending->count; i++) {
        if (!prepare_strays(work, &pending->entries[i])) {
            return false;
        }
    }
    return carry_out(work);
}

bool install_roll_back(struct install *install)
{
    AUTO(work_close) struct work work = WORK_CLOSED;

    if (!install->is_open) {
        return true;
    }
    if (work_open(&work, install, &install->pending, NULL) && restore_all(&work)) {
        return true;
    }
    if (install->error == EBADF) {
        errno = ENOENT;
        return fail(install, work.rollback_dir, "");
    }
    return false;
}

bool install_abort(struct install *install)
{
    /* The next installation would take a leftover directory for the host's own. */
    if (install->installed.count == 0 && manifest_get(&install->pending, "")->share.is_created) {
        (void)rmdir(install->pending.root);
    }
    return end(install, /* commits */ false);
}

/* ---- questions ---- */

bool install_keeps(const struct install *install, const char *path, uint64_t type)
{
    return incoming_excludes(&install->incoming, path, type) ||
           (!install->rules->deletes && !manifest_owns(&install->installed, path));
}

const char *install_explain(int error)
{
    if (error == EMPTY_PATH) {
        return "'path' is new on this host and has no files, so nothing is removed; correct "
               "'path', or deploy to it";
    }
    if (error == ENOLINK) {
        return "it is a link to a missing directory; create that, or remove the link";
    }
    if (error == ENOSPC) {
        return "No space left on device; free some on its filesystem, or on that of 'state'";
    }
    return error == ENOTSUP
               ? "Operation not supported; its filesystem and that of 'state' need ACLs"
               : strerror(error);
}

/* A chmod or chown is no edit if the next installation keeps it. */
static bool is_edited(const struct host_rules *rules, int root, const struct manifest_entry *entry)
{
    struct fingerprint now;
    struct file_permissions host;
    struct file_permissions next;

    if (!files_fingerprint(root, entry->path, &now)) {
        return true;
    }
    if (files_are_same(now, entry->after)) {
        return false;
    }
    if (!rules->keeps_permissions || now.content != entry->after.content ||
        !files_get_permissions(root, entry->path, &host) || host.type == 0) {
        return true;
    }
    const struct permissions_case name = {.type = host.type,
                                          .tree_mode = entry->tree_mode,
                                          .host = &host,
                                          .parent = &host,
                                          .owner = rules->has_owner ? &rules->owner : NULL,
                                          .is_rendered_over_original =
                                              entry->is_rendered && entry->takeover.type != 0};
    (void)permissions_choose(&name, &next);
    return permissions_stamp(&next) != permissions_stamp(&host);
}

/* Reads the file only if its inode or its times have changed. */
static void look_for_edit(const struct host_rules *rules, int root, struct manifest_entry *entry)
{
    struct stat status;
    uint64_t stamp = 0;

    if (fstatat(root, entry->path + 1, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
        labs(time(NULL) - status.st_ctime) > CLOCK_STEP_S) {
        stamp = XXH3_64bits_withSeed(&status.st_ctim, sizeof status.st_ctim, status.st_ino);
    }
    if (stamp == 0 || stamp != entry->stamp) {
        entry->is_edited = is_edited(rules, root, entry);
        entry->stamp = stamp;
    }
}

static void find_closed_dir(struct install *install)
{
    struct stat status;

    install->closed_dir[0] = '\0';
    for (size_t i = 0; i < install->closed.count && install->closed_dir[0] == '\0'; i++) {
        const char *dir = install->closed.entries[i].path;
        if (stat(dir, &status) == 0 && permissions_are_closed(S_IFDIR, status.st_mode)) {
            (void)files_format(install->closed_dir, "%s", dir);
        }
    }
}

bool install_find_edits(struct install *install)
{
    struct manifest *installed = &install->installed;
    struct buffer *names = &install->edited;
    AUTO_CLOSE int root = files_open_root(installed->root);

    find_closed_dir(install);
    buffer_clear(names);
    for (size_t i = 0;
         !install->is_open && i < installed->count && names->len < REPORT_OUTPUT_BYTES_MAX; i++) {
        struct manifest_entry *entry = &installed->entries[i];
        if (entry->ownership != OWNED_BY_HOST && entry->path[0] != '\0') {
            look_for_edit(install->rules, root, entry);
        }
        if (entry->is_edited) {
            buffer_printf(names, "%s%s%s", names->len != 0 ? ", " : "", installed->root,
                          entry->path);
        }
    }
    return true;
}

void install_close(struct install *install)
{
    manifest_done(&install->installed);
    manifest_done(&install->pending);
    manifest_done(&install->ignored);
    manifest_done(&install->closing);
    manifest_done(&install->closed);
    incoming_done(&install->incoming);
    buffer_done(&install->edited);
    buffer_done(&install->notes);
    buffer_done(&install->problem);
}
