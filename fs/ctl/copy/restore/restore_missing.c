/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_missing.h. There are three steps:
 *
 *   1. Compare the directories that both sides have. Each name that only the snapshot has there is a "gap".
 *   2. Copy all gaps, with their subtrees, into staging directories.
 *   3. Rename each copy into its gap. The rename replaces nothing, so a name that has appeared meanwhile stays.
 *
 * Each gap is filled atomically. After an interruption, the same command fills the rest.
 */
#include "fs/ctl/copy/restore/restore_missing.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "fs/ctl/copy/restore/restore_settings.h"
#include "fs/ctl/copy/restore/snapshot_nodes.h"
#include "fs/ctl/copy/restore/staging.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/subtree.h"

/* A directory that both sides have. */
struct shared_dir {
    char *path;     /* in the ensemble; owned */
    uint64_t saved; /* inode number in the snapshot */
    uint64_t ino;   /* inode number in the ensemble */
};

struct staging {
    uint64_t place; /* see staging_choose */
    uint64_t ino;
};

struct missing {
    struct restore_copy copy;
    bool is_dry_run;
    ARRAY(struct shared_dir) dirs;
    ARRAY(struct staging) stagings;
    ARRAY(struct restore_copy_top) tops; /* one for each gap */
    ARRAY(char *) paths;                 /* of the gaps, in the same order; owned */
    ARRAY(char *) filled;                /* those of `paths` whose copy is in place */
};

/* The comparison of one directory. */
struct comparison {
    struct missing *missing;
    struct shared_dir dir;
    struct list present; /* sorted */
    uint64_t staging;    /* 0 until the first gap */
};

/* ---- comparing ---- */

/* Directories under the same quota and history share a staging directory, so that hard links can join their gaps. */
static enum err find_staging(struct comparison *comparison)
{
    struct missing *missing = comparison->missing;
    struct ctl *ctl = missing->copy.ctl;
    struct staging staging = {.ino = 0};

    TRY(staging_choose(ctl, wire_text(comparison->dir.path), comparison->dir.ino, &staging.place));
    for (size_t i = 0; i < missing->stagings.count; i++) {
        if (missing->stagings.items[i].place == staging.place) {
            comparison->staging = missing->stagings.items[i].ino;
            return ERR_OK;
        }
    }
    TRY(staging_make(ctl, staging.place, &staging.ino));
    comparison->staging = staging.ino;
    ARRAY_APPEND(&missing->stagings, staging);
    return ERR_OK;
}

static enum err add_gap(struct comparison *comparison, const char *path,
                        const struct node_attr *attr)
{
    struct missing *missing = comparison->missing;
    struct restore_copy_top top = {.from = *attr};

    if (comparison->staging == 0 && !missing->is_dry_run) {
        TRY(find_staging(comparison));
    }
    ARRAY_APPEND(&missing->paths, xstrdup(path));
    top.to = comparison->staging;
    (void)snprintf(top.name, sizeof top.name, "%zu", missing->tops.count);
    ARRAY_APPEND(&missing->tops, top);
    return ERR_OK;
}

/* `present` is the node that has the path now, or NULL. */
static enum err compare_node(struct comparison *comparison, const char *path,
                             const struct node_attr *attr, const Wire__Attr *present)
{
    if (saved_is_ephemeral(attr)) {
        comparison->missing->copy.counts.ephemerals += present == NULL;
        return ERR_OK;
    }
    if (present == NULL) {
        return add_gap(comparison, path, attr);
    }
    if (attr->children == 0) {
        return ERR_OK;
    }
    if (!subtree_is_dir(&(struct subtree_node){.attr = *present}) || present->owner != 0) {
        message_warn_about(path, ERR_OK, "it stays, and is in the way of a directory");
        return ERR_OK;
    }
    const struct shared_dir dir = {.path = xstrdup(path), .saved = attr->ino, .ino = present->ino};
    ARRAY_APPEND(&comparison->missing->dirs, dir);
    return ERR_OK;
}

static int compare_name(const void *name, const void *entry)
{
    return ctl_compare(wire_text(name), (*(Wire__Entry *const *)entry)->name);
}

static enum err compare_child(void *arg, const char *name, const struct node_attr *attr)
{
    struct comparison *comparison = arg;
    const struct list *present = &comparison->present;
    const char *dir = comparison->dir.path;
    Wire__Entry **found = NULL;

    if (present->count != 0) {
        found =
            bsearch(name, present->entries, present->count, sizeof(Wire__Entry *), compare_name);
    }
    AUTO_FREE char *path = xprintf("%s/%s", dir[1] != '\0' ? dir : "", name);
    return compare_node(comparison, path, attr, found != NULL ? (*found)->attr : NULL);
}

static void comparison_done(struct comparison *comparison)
{
    list_done(&comparison->present);
}

static enum err compare_dir(struct missing *missing, struct shared_dir dir)
{
    AUTO(comparison_done) struct comparison comparison = {.missing = missing, .dir = dir};

    TRY(list_read(missing->copy.ctl, AT_INO(dir.ino), &comparison.present));
    list_sort(&comparison.present);
    return saved_each_child(missing->copy.tree, dir.saved, compare_child, &comparison);
}

static enum err find_gaps(struct missing *missing, const struct node_attr *from, uint64_t parent)
{
    struct ctl *ctl = missing->copy.ctl;
    const char *top = ctl_target(ctl);
    size_t parent_len = (size_t)(strrchr(top, '/') - top);
    AUTO_FREE char *parent_path = xstrndup(top, parent_len != 0 ? parent_len : 1);
    struct comparison above = {.missing = missing, .dir = {.path = parent_path, .ino = parent}};
    Wire__Attr present;
    enum err err = node_stat(ctl, AT_TARGET(ctl), &present);

    if (err != ERR_OK && err != ERR_NO_NODE) {
        return err;
    }
    TRY(compare_node(&above, top, from, err == ERR_OK ? &present : NULL));
    for (size_t i = 0; i < missing->dirs.count; i++) {
        TRY(compare_dir(missing, missing->dirs.items[i]));
    }
    return ERR_OK;
}

/* ---- filling ---- */

static void print_gap(const struct missing *missing, size_t gap)
{
    if (!missing->copy.ctl->json) {
        (void)printf("%s%s\n", ctl_quote(missing->paths.items[gap]),
                     saved_is_dir(&missing->tops.items[gap].from) ? "/" : "");
    }
}

static enum err take_renamed(void *arg, size_t gap, enum err err, const Wire__Answer *answer)
{
    struct missing *missing = arg;

    (void)answer;
    if (err == ERR_EXISTS) {
        message_warn_about(missing->paths.items[gap], ERR_OK,
                           "it has appeared meanwhile, and stays");
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return err;
    }
    print_gap(missing, gap);
    ARRAY_APPEND(&missing->filled, missing->paths.items[gap]);
    return ERR_OK;
}

static enum err fill_gaps(struct missing *missing)
{
    struct pipeline pipeline = {.ctl = missing->copy.ctl, .take = take_renamed, .arg = missing};
    enum err err = restore_copy_run(&missing->copy, missing->tops.items, missing->tops.count);

    ctl_progress_end();
    if (err != ERR_OK) {
        return err;
    }
    for (size_t i = 0; i < missing->tops.count; i++) {
        const struct restore_copy_top *top = &missing->tops.items[i];
        const char *path = missing->paths.items[i];
        Wire__Request *request =
            REQUEST_RENAME(AT_NAME(top->to, top->name, strlen(top->name)),
                           .to = AT_PATH(path, strlen(path)), .no_replace = true);
        request->restores = wire_text(path);
        pipeline_add(&pipeline, request, i, 0);
    }
    return pipeline_wait(&pipeline);
}

static void print_dry_run(const struct missing *missing)
{
    if (missing->copy.ctl->json) {
        json_t *paths = json_array();
        for (size_t i = 0; i < missing->paths.count; i++) {
            (void)json_array_append_new(paths,
                                        OBJECT(FIELD("path", wire_text(missing->paths.items[i]))));
        }
        ctl_json_print(OBJECT(FIELD("missing", paths)));
        return;
    }
    for (size_t i = 0; i < missing->paths.count; i++) {
        print_gap(missing, i);
    }
    (void)printf("This is a dry run. Nothing was changed.\n");
}

static void missing_done(struct missing *missing)
{
    for (size_t i = 0; i < missing->dirs.count; i++) {
        free(missing->dirs.items[i].path);
    }
    for (size_t i = 0; i < missing->paths.count; i++) {
        free(missing->paths.items[i]);
    }
    ARRAY_DONE(&missing->dirs);
    ARRAY_DONE(&missing->stagings);
    ARRAY_DONE(&missing->tops);
    ARRAY_DONE(&missing->paths);
    ARRAY_DONE(&missing->filled);
}

enum ctl_exit restore_missing(struct ctl *ctl, struct tree *tree, const char *path,
                              const struct node_attr *from, uint64_t parent, bool is_dry_run)
{
    AUTO(missing_done)
    struct missing missing = {.copy = {.ctl = ctl, .tree = tree}, .is_dry_run = is_dry_run};
    const char *to = ctl->argv[ctl->argc - 1];
    enum err err = find_gaps(&missing, from, parent);

    ctl_progress_end();
    if (err != ERR_OK) {
        return ctl_fail(ctl, to, err);
    }
    if (is_dry_run) {
        print_dry_run(&missing);
        return CTL_OK;
    }
    err = fill_gaps(&missing);
    /* Even after an error, some gaps may be filled. */
    bool has_settings = restore_settings(
        &missing.copy, path, (const char *const *)missing.filled.items, missing.filled.count);
    if (err != ERR_OK) {
        return ctl_fail(ctl, to, err);
    }
    if (!has_settings) {
        return CTL_FAILED;
    }
    restore_copy_print(ctl, &missing.copy.counts);
    return CTL_OK;
}
