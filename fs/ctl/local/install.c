/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which files an installation changes, and keeps its records. See install.h.
 *
 * Invariants:
 *   1. Before a file at the place changes, its former content is durable in UNDO, and then PENDING is durable.
 *   2. A transaction is open exactly while PENDING exists. It ends by a rename or an unlink, which need no free space.
 *   3. Content that has not come from the tree is also saved in REPLACED, and stays there.
 */
#include "fs/ctl/local/install.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
#include "fs/ctl/local/replace.h"

/* Names in the private folder. */
#define INSTALLED "installed"
#define PENDING   "pending"
#define UNDO      "undo"
#define REPLACED  "replaced"

#define CLOCK_STEP_S 2 /* two changes within this time may leave a file with the same times */

/* One call of install_begin or install_undo. */
struct work {
    struct install *install;
    struct manifest *manifest;
    int place;
    int source;
    int replaced;
    char undo_folder[PATH_MAX];
    char replaced_folder[PATH_MAX];
    struct buffer list;     /* array of struct replacement */
    struct manifest strays; /* owns the paths in `list` that `manifest` lacks */
};

static bool fail(struct install *install, const char *folder, const char *path)
{
    install->error = errno;
    (void)snprintf(install->failed, sizeof install->failed, "%s%s", folder, path);
    return false;
}

static bool fail_in_workdir(struct install *install)
{
    return fail(install, install->workdir->path, "");
}

static bool is_same(struct fingerprint a, struct fingerprint b)
{
    return a.type == b.type && a.hash == b.hash;
}

/* ---- both directions ---- */

/* The source is UNDO if `source` is NULL. Call work_close in any case. */
static bool work_open(struct work *work, struct install *install, struct manifest *manifest,
                      const char *source)
{
    *work = (struct work){
        .install = install, .manifest = manifest, .place = -1, .source = -1, .replaced = -1};
    if (!workdir_path(install->workdir, UNDO, work->undo_folder) ||
        !workdir_path(install->workdir, REPLACED, work->replaced_folder)) {
        return fail_in_workdir(install);
    }
    /* If one of these two is missing, its first use fails with EBADF. */
    work->replaced = files_open_root(work->replaced_folder);
    work->source = files_open_root(source != NULL ? source : work->undo_folder);
    work->place = files_make_root(manifest->root, 0755) ? files_open_root(manifest->root) : -1;
    return work->place >= 0 || fail(install, manifest->root, "");
}

static void work_close(struct work *work)
{
    (void)disk_close(work->place, 0);
    (void)disk_close(work->source, 0);
    (void)disk_close(work->replaced, 0);
    buffer_done(&work->list);
    manifest_done(&work->strays);
}

static bool add_replacement(struct work *work, struct replacement replacement)
{
    return buffer_append(&work->list, &replacement, sizeof replacement) == ERR_OK ||
           fail_in_workdir(work->install);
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
        replace_all(work->place, staging, (struct replacement *)(void *)work->list.data,
                    work->list.len / sizeof *failed);
    return failed == NULL || fail(work->install, manifest->root, failed->path);
}

/* ---- the plan ---- */

static enum walk_step add_wanted(void *arg, const char *path, const struct stat *status)
{
    const struct work *work = arg;
    (void)status;

    if (manifest_find(&work->install->ignored, path) != NULL) {
        return WALK_SKIP;
    }
    struct manifest_entry *entry = manifest_add(work->manifest, path, OWNED);
    return entry != NULL && files_fingerprint(work->source, path, &entry->after) ? WALK_ON
                                                                                 : WALK_FAIL;
}

static enum walk_step add_unwanted(void *arg, const char *path, const struct stat *status)
{
    const struct work *work = arg;
    (void)status;

    if (strncmp(files_name(path), REPLACE_PREFIX, strlen(REPLACE_PREFIX)) == 0) {
        return WALK_SKIP;
    }
    return manifest_find(work->manifest, path) != NULL ||
                   manifest_add(work->manifest, path, OWNED_BY_HOST) != NULL
               ? WALK_ON
               : WALK_FAIL;
}

/* Adds the installed files that the source lacks. If the last change has taken a name over from the host, this change
 * may be the undo of a deploy, so the host gets its file back. */
static bool add_dropped(struct work *work)
{
    const struct manifest *installed = &work->install->installed;

    for (size_t i = 0; i < installed->count; i++) {
        const struct manifest_entry *old = &installed->entries[i];
        if (old->ownership == OWNED_BY_HOST || manifest_find(work->manifest, old->path) != NULL) {
            continue;
        }
        struct manifest_entry *entry = manifest_add(work->manifest, old->path, OWNED_BY_HOST);
        if (entry == NULL || (old->ownership == OWNED_NEWLY && work->replaced >= 0 &&
                              !files_fingerprint(work->replaced, old->path, &entry->after))) {
            return false;
        }
    }
    return true;
}

static bool list_files(struct work *work)
{
    struct install *install = work->install;
    const char *top = install->is_file ? install->place + files_parent_len(install->place) : "";

    if (!files_walk(install->source, top, add_wanted, work)) {
        return fail(install, install->source, top);
    }
    manifest_sort(work->manifest);
    if (!install->is_file && !(install->deletes ? files_walk(install->place, "", add_unwanted, work)
                                                : add_dropped(work))) {
        return fail(install, install->place, "");
    }
    manifest_sort(work->manifest);
    return true;
}

static bool stat_dir(int root, const char *path, struct stat *out)
{
    int dir = files_open_dir(root, path, strlen(path));

    return dir >= 0 && disk_close(dir, fstat(dir, out)) == 0;
}

/* True for a directory whose rights this user cannot change. */
static bool is_dir_of_other(const struct work *work, const char *path)
{
    struct stat status;

    return geteuid() != 0 && stat_dir(work->place, path, &status) && status.st_uid != geteuid();
}

static enum walk_step stop_at_unplanned(void *plan, const char *path, const struct stat *status)
{
    (void)status;

    return manifest_find(plan, path) != NULL ? WALK_ON : WALK_FAIL;
}

/* True if the source's rights would let all users into a private directory that has files of the host. git stores no
 * rights for a directory, so the source's are often nobody's choice. */
static bool would_expose(const struct work *work, const char *path)
{
    struct stat wanted;
    struct stat now;

    return stat_dir(work->source, path, &wanted) && (wanted.st_mode & S_IXOTH) != 0 &&
           stat_dir(work->place, path, &now) && (now.st_mode & S_IXOTH) == 0 &&
           !files_walk(work->manifest->root, path, stop_at_unplanned, work->manifest);
}

static bool save(struct work *work, const char *path, const char *folder)
{
    return files_copy(work->place, path, folder, /* syncs */ true) ||
           fail(work->install, folder, path);
}

/* Looks at the file that is in place, and saves it if it must change. */
static bool prepare(struct work *work, struct manifest_entry *entry)
{
    const struct manifest *installed = &work->install->installed;
    const struct manifest_entry *old = manifest_find(installed, entry->path);
    bool was_owned = old != NULL && old->ownership != OWNED_BY_HOST;

    if (!files_fingerprint(work->place, entry->path, &entry->before)) {
        return fail(work->install, work->manifest->root, entry->path);
    }
    if (entry->after.type == S_IFDIR && is_dir_of_other(work, entry->path)) {
        entry->after = entry->before;
    }
    bool exists = entry->before.type != 0;
    bool changes = !is_same(entry->before, entry->after);
    bool is_from_tree = was_owned && is_same(entry->before, old->after);
    bool is_given_back = entry->ownership == OWNED_BY_HOST && entry->after.type != 0;
    if (exists && !was_owned && entry->ownership == OWNED && installed->count != 0) {
        entry->ownership = OWNED_NEWLY;
    }
    /* The host keeps a newer file of its own, and its private directory. */
    if (exists && !is_from_tree && (is_given_back || would_expose(work, entry->path))) {
        entry->ownership = OWNED_BY_HOST;
        entry->after = entry->before;
        return true;
    }
    if (exists && !is_from_tree && (changes || entry->ownership == OWNED_NEWLY) &&
        !save(work, entry->path, work->replaced_folder)) {
        return false;
    }
    const struct replacement replacement = {.path = entry->path,
                                            .old_type = entry->before.type,
                                            .new_type = entry->after.type,
                                            .source =
                                                is_given_back ? work->replaced : work->source};
    return !changes || ((!exists || save(work, entry->path, work->undo_folder)) &&
                        add_replacement(work, replacement));
}

/* True if the plan changes no file and no ownership. */
static bool is_idle(const struct work *work)
{
    for (size_t i = 0; i < work->manifest->count; i++) {
        const struct manifest_entry *entry = &work->manifest->entries[i];
        const struct manifest_entry *old = manifest_find(&work->install->installed, entry->path);
        if (old == NULL || !is_same(old->after, entry->after) ||
            (old->ownership == OWNED_BY_HOST) != (entry->ownership == OWNED_BY_HOST)) {
            return false;
        }
    }
    return work->list.len == 0;
}

static bool plan_and_replace(struct work *work)
{
    struct install *install = work->install;
    struct manifest *plan = work->manifest;
    char file[PATH_MAX];

    files_remove_all(work->undo_folder);
    bool is_done = list_files(work);
    for (size_t i = 0; is_done && i < plan->count; i++) {
        is_done = prepare(work, &plan->entries[i]);
    }
    install->changes = work->list.len / sizeof(struct replacement);
    if (!is_done || (!install->is_open && is_idle(work))) {
        return is_done;
    }
    if (!workdir_path(install->workdir, PENDING, file) || !manifest_save(plan, file)) {
        return fail_in_workdir(install);
    }
    manifest_done(&install->pending);
    install->pending = *plan;
    install->is_open = true;
    *plan = (struct manifest){0};
    work->manifest = &install->pending;
    return fsync(install->workdir->fd) == 0 ? carry_out(work) : fail_in_workdir(install);
}

/* ---- transactions ---- */

/* A missing file leaves the manifest empty. */
static bool load(struct install *install, const char *name, struct manifest *out)
{
    char file[PATH_MAX];
    struct buffer bytes = {0};

    if (!workdir_path(install->workdir, name, file)) {
        return fail_in_workdir(install);
    }
    bool is_done = (files_read_whole(file, &bytes) && manifest_parse(bytes.data, bytes.len, out)) ||
                   errno == ENOENT || fail(install, file, "");
    buffer_done(&bytes);
    return is_done;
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
    if (install->workdir->is_lasting && (!load(install, INSTALLED, &install->installed) ||
                                         !load(install, PENDING, &install->pending))) {
        return false;
    }
    if (!is_for(&install->installed, install->place)) {
        manifest_done(&install->installed);
    }
    install->is_open = install->pending.count != 0;
    return true;
}

bool install_begin(struct install *install)
{
    size_t root_len = install->is_file ? files_parent_len(install->place) : strlen(install->place);
    struct manifest plan = {0};
    struct work work;

    (void)files_format(plan.root, "%.*s", root_len != 0 ? (int)root_len : 1, install->place);
    if (strcmp(plan.root, install->installed.root) != 0) {
        manifest_done(&install->installed);
    }
    bool is_done = work_open(&work, install, &plan, install->source) && plan_and_replace(&work);
    work_close(&work);
    manifest_done(&plan);
    return is_done;
}

static bool end(struct install *install, bool commits)
{
    char undo[PATH_MAX];

    if (!install->is_open) {
        return true;
    }
    if (!workdir_path(install->workdir, UNDO, undo)) {
        return fail_in_workdir(install);
    }
    int dir = install->workdir->fd;
    int result = commits ? renameat(dir, PENDING, dir, INSTALLED) : unlinkat(dir, PENDING, 0);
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
    files_remove_all(undo);
    return true;
}

bool install_commit(struct install *install)
{
    return end(install, /* commits */ true);
}

static bool prepare_undo(struct work *work, const struct manifest_entry *entry)
{
    struct fingerprint now;

    if (!files_fingerprint(work->place, entry->path, &now)) {
        return fail(work->install, work->manifest->root, entry->path);
    }
    if (is_same(now, entry->before)) {
        return true;
    }
    if (now.type != 0 && !is_same(now, entry->after) &&
        !save(work, entry->path, work->replaced_folder)) {
        return false;
    }
    return add_replacement(work, (struct replacement){.path = entry->path,
                                                      .old_type = now.type,
                                                      .new_type = entry->before.type,
                                                      .source = work->source});
}

static enum walk_step add_stray(void *arg, const char *path, const struct stat *status)
{
    struct work *work = arg;

    if (manifest_find(work->manifest, path) != NULL) {
        return WALK_ON;
    }
    const struct manifest_entry *entry = manifest_add(&work->strays, path, OWNED_BY_HOST);
    if (entry == NULL || !save(work, path, work->replaced_folder)) {
        return errno == ENOENT ? WALK_SKIP : WALK_FAIL;
    }
    const struct replacement removal = {.path = entry->path, .old_type = status->st_mode & S_IFMT};
    return add_replacement(work, removal) ? WALK_ON : WALK_FAIL;
}

/* Saves and removes what others have put into a new directory, if a former file needs its name back. Call this after
 * prepare_undo, so that each directory comes before its content. */
static bool prepare_strays(struct work *work, const struct manifest_entry *entry)
{
    if (entry->after.type != S_IFDIR || entry->before.type == S_IFDIR || entry->before.type == 0) {
        return true;
    }
    return files_walk(work->manifest->root, entry->path, add_stray, work) || errno == ENOENT ||
           fail(work->install, work->manifest->root, entry->path);
}

bool install_undo(struct install *install)
{
    struct work work;

    if (!install->is_open) {
        return true;
    }
    bool is_done = work_open(&work, install, &install->pending, NULL);
    for (size_t i = 0; is_done && i < install->pending.count; i++) {
        const struct manifest_entry *entry = &install->pending.entries[i];
        is_done = is_same(entry->before, entry->after) || prepare_undo(&work, entry);
    }
    for (size_t i = 0; is_done && i < install->pending.count; i++) {
        is_done = prepare_strays(&work, &install->pending.entries[i]);
    }
    is_done = is_done && carry_out(&work);
    if (!is_done && install->error == EBADF) {
        errno = ENOENT;
        (void)fail(install, work.undo_folder, "");
    }
    work_close(&work);
    return is_done;
}

bool install_abort(struct install *install)
{
    return end(install, /* commits */ false);
}

/* ---- questions ---- */

bool install_keeps(struct install *install, const char *path, char out_folder[static PATH_MAX])
{
    const struct manifest_entry *entry = manifest_find(&install->installed, path);

    if (install->deletes || (entry != NULL && entry->ownership == OWNED)) {
        return false;
    }
    return entry != NULL && entry->ownership == OWNED_NEWLY
               ? workdir_path(install->workdir, REPLACED, out_folder)
               : files_format(out_folder, "%s", install->place);
}

/* Reads the file only if its inode or its times have changed. */
static void look_for_edit(int root, struct manifest_entry *entry)
{
    struct stat status;
    struct fingerprint now;
    uint64_t stamp = 0;

    if (fstatat(root, entry->path + 1, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
        labs(time(NULL) - status.st_ctime) > CLOCK_STEP_S) {
        stamp = XXH3_64bits_withSeed(&status.st_ctim, sizeof status.st_ctim, status.st_ino);
    }
    if (stamp == 0 || stamp != entry->stamp) {
        entry->is_edited =
            !files_fingerprint(root, entry->path, &now) || !is_same(now, entry->after);
        entry->stamp = stamp;
    }
}

bool install_find_edits(struct install *install)
{
    struct manifest *installed = &install->installed;
    struct buffer *names = &install->edited;
    int root = files_open_root(installed->root);

    buffer_clear(names);
    for (size_t i = 0;
         !install->is_open && i < installed->count && names->len < REPORT_OUTPUT_BYTES_MAX; i++) {
        struct manifest_entry *entry = &installed->entries[i];
        if (entry->ownership != OWNED_BY_HOST && entry->path[0] != '\0') {
            look_for_edit(root, entry);
        }
        if (entry->is_edited) {
            (void)buffer_printf(names, "%s%s%s", names->len != 0 ? ", " : "", installed->root,
                                entry->path);
        }
    }
    return disk_close(root, true);
}

void install_close(struct install *install)
{
    manifest_done(&install->installed);
    manifest_done(&install->pending);
    manifest_done(&install->ignored);
    buffer_done(&install->edited);
}
