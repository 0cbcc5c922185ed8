/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore: atomically restores one directory or file of a snapshot into the running ensemble. The copy is
 * built in a staging directory (server/tree/tree_staging.c) and then renamed into place. A replaced node moves to the
 * staging directory, which is removed with the session, however this command ends. For --at, see restore_past.h.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/limits.h"
#include "common/path.h"
#include "common/version.h"
#include "fs/ctl/moment.h"
#include "fs/ctl/node.h"
#include "fs/ctl/restore_copy.h"
#include "fs/ctl/restore_past.h"

#define NEW_NAME "new" /* name of the copy in the staging directory */

struct restore {
    struct ctl *ctl;
    struct buffer from; /* path in the snapshot */
    const char *to;     /* the target as the user gave it; ctl->path is its path in the ensemble */
    uint64_t parent;    /* inode number of the target's directory */
    uint64_t place;     /* inode number of the staging directory */
    bool replaces;
};

static enum ctl_exit complain(const char *path, const char *why)
{
    (void)fprintf(stderr, "quorumctl: restore: %s: %s\n", path, why);
    return CTL_FAILED;
}

/* ---- progress ---- */

/* Runs the loop, which keeps the session alive. */
static void on_read(void *arg)
{
    static uint64_t mib;
    struct ctl *ctl = arg;

    mib++;
    (void)uv_run(&ctl->loop, UV_RUN_NOWAIT);
    ctl_progress("reading the snapshot: %" PRIu64 " MiB", mib);
}

static void on_made(const struct restore_copy_counts *counts)
{
    ctl_progress("restoring: %" PRIu64 " nodes, %" PRIu64 " MiB", counts->nodes,
                 counts->bytes / MIB);
}

/* ---- the target ---- */

static size_t parent_len(const struct ctl *ctl)
{
    const char *name = NULL;
    size_t name_len = 0;
    size_t len = 0;

    path_split((const char *)ctl->path.data, ctl->path.len, &len, &name, &name_len);
    return len;
}

/* Finds the nearest directory with a history setting at or above the first `len` bytes of the target's path. *out is 0
 * if there is none. */
static enum err find_setting(struct ctl *ctl, size_t len, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    enum err err =
        ctl_ask_details(ctl, REQUEST_HISTORY_READ(AT_PATH(ctl->path.data, len)), &answer);

    *out = answer != NULL && answer->history != NULL ? answer->history->ino : 0;
    ctl_free(answer);
    return err == ERR_NO_HISTORY || err == ERR_OLD_REPLICAS ? ERR_OK : err;
}

/* Checks the target as far as possible in advance. False: reported on stderr. */
static bool check_target(struct restore *restore)
{
    struct ctl *ctl = restore->ctl;
    const struct buffer parent = {.data = ctl->path.data, .len = parent_len(ctl)};
    Wire__Answer *answer = NULL;
    enum err err = node_lookup(ctl, &parent, &answer);

    if (err != ERR_OK) {
        (void)complain(restore->to, err == ERR_NO_NODE
                                        ? "the parent directory does not exist; create it first"
                                        : err_text(err));
        return false;
    }
    restore->parent = answer->attr->ino;
    ctl_free(answer);
    err = node_lookup(ctl, &ctl->path, &answer);
    uint64_t ino = err == ERR_OK ? answer->attr->ino : 0;
    uint64_t setting = 0;
    ctl_free(answer);
    if (err == ERR_OK && !restore->replaces) {
        (void)complain(restore->to, "already exists; restore to another path, or use --replace");
        return false;
    }
    if (err == ERR_OK) {
        err = find_setting(ctl, ctl->path.len, &setting);
    }
    if (err == ERR_OK && setting == ino) {
        (void)complain(restore->to,
                       "has a history setting, which would go with it; restore what it "
                       "contains, or remove the setting with quorumctl history --inherit");
        return false;
    }
    if (err != ERR_OK && err != ERR_NO_NODE) {
        (void)ctl_fail(ctl, restore->to, err);
        return false;
    }
    return true;
}

/* Finds the nearest directory with a quota at or above a directory. *out is 0, the root, if there is none. */
static enum err find_quota(struct ctl *ctl, uint64_t directory, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_ask(ctl, REQUEST_STATFS(AT_INO(directory)), &answer);

    *out = err == ERR_OK && answer->quota != NULL ? answer->quota->ino : 0;
    ctl_free(answer);
    return err;
}

/* Finds the nearest directory above the target that has a quota or a history setting, or else the root. */
static enum err find_border(const struct restore *restore, uint64_t *out)
{
    uint64_t setting = 0;
    uint64_t quota_of_setting = 0;
    enum err err = find_quota(restore->ctl, restore->parent, out);

    if (err == ERR_OK) {
        err = find_setting(restore->ctl, parent_len(restore->ctl), &setting);
    }
    if (err != ERR_OK || setting == 0) {
        return err;
    }
    err = find_quota(restore->ctl, setting, &quota_of_setting);
    if (err == ERR_OK && quota_of_setting == *out) {
        *out = setting; /* There is no quota between that directory and the target. */
    }
    return err;
}

/* Chooses the parent of the staging directory. This is the nearest directory with a quota or a history setting, because
 * a rename cannot cross such a border. If ZooKeeper quotas exist, it is the target's parent, because they count by
 * path. */
static enum err choose_directory(const struct restore *restore, uint64_t *out)
{
    static const char limits[] = "/zookeeper/quota";
    struct ctl *ctl = restore->ctl;
    Wire__Answer *answer = NULL;
    enum err err = find_border(restore, out);

    if (err == ERR_OK &&
        ctl_ask(ctl, REQUEST_LOOKUP(AT_PATH(limits, strlen(limits))), &answer) == ERR_OK) {
        *out = answer->attr != NULL && answer->attr->children != 0 ? restore->parent : *out;
        ctl_free(answer);
    }
    return err;
}

static enum err make_place(struct restore *restore)
{
    Wire__Answer *answer = NULL;
    uint64_t directory = 0;
    uint64_t random = 0;
    char name[64];
    enum err err = choose_directory(restore, &directory);

    if (err == ERR_OK && getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
        err = ERR_IO;
    }
    (void)snprintf(name, sizeof name, ".quorumctl-restore-%016" PRIx64, random);
    if (err == ERR_OK) {
        err = ctl_ask(restore->ctl,
                      REQUEST_CREATE(AT_NAME(directory, name, strlen(name)),
                                     .kind = WIRE__KIND__KIND_DIR, .mode = 0700, .ephemeral = true,
                                     .staging = true),
                      &answer);
    }
    if (err == ERR_OK) {
        restore->place = answer->attr != NULL ? answer->attr->ino : 0;
        err = restore->place != 0 ? ERR_OK : ERR_MALFORMED;
        ctl_free(answer);
    }
    return err == ERR_PERM || err == ERR_ACCESS ? ERR_NOT_ADMIN : err;
}

/* ---- the atomic step ---- */

static enum err put_in_place(const struct restore *restore)
{
    struct ctl *ctl = restore->ctl;
    Wire__Address *from = AT_NAME(restore->place, NEW_NAME, strlen(NEW_NAME));
    Wire__Address *to = AT_PATH(ctl->path.data, ctl->path.len);
    enum err err = ERR_NO_NODE;

    if (restore->replaces) {
        err = ctl_ask(ctl, REQUEST_RENAME(from, .to = to, .exchange = true), NULL);
    }
    return err == ERR_NO_NODE
               ? ctl_ask(ctl, REQUEST_RENAME(from, .to = to, .no_replace = true), NULL)
               : err;
}

static void print_counts(const struct ctl *ctl, const struct restore_copy_counts *counts)
{
    if (ctl->json) {
        json_t *object = json_object();
        ctl_json_number(object, "nodes", counts->nodes);
        ctl_json_number(object, "bytes", counts->bytes);
        ctl_json_number(object, "ephemeral_nodes_left_out", counts->ephemerals);
        ctl_json_number(object, "locked_nodes_without_locks", counts->locked);
        ctl_json_print(object);
        return;
    }
    (void)printf("%" PRIu64 " nodes with %" PRIu64 " bytes restored\n", counts->nodes,
                 counts->bytes);
    if (counts->ephemerals != 0) {
        (void)printf("left out: %" PRIu64 " ephemeral nodes\n", counts->ephemerals);
    }
    if (counts->locked != 0) {
        (void)printf("left out: the locks on %" PRIu64 " nodes\n", counts->locked);
    }
}

static enum ctl_exit copy_subtree(const struct restore *restore, struct tree *tree)
{
    const struct tree_identity everything = {.trusted = true};
    const struct tree_address from = {.path = restore->from.data, .path_len = restore->from.len};
    struct restore_copy copy = {.ctl = restore->ctl, .tree = tree, .progress = on_made};
    const char *path = (const char *)restore->from.data;
    struct node_attr attr;
    enum err err = tree_lookup(tree, &from, &everything, &attr, /* parent */ NULL);

    if (err != ERR_OK) {
        return complain(path, err == ERR_NO_NODE ? "is not in the snapshot" : err_text(err));
    }
    if (attr.owner != 0 || attr.within != 0) {
        return complain(path, "is ephemeral and cannot be restored without its session");
    }
    err = restore_copy_run(&copy, &attr, restore->place, NEW_NAME);
    if (err == ERR_OK) {
        err = put_in_place(restore);
    }
    ctl_progress_end();
    if (err == ERR_OK) {
        print_counts(restore->ctl, &copy.counts);
    }
    if (err == ERR_HAS_HISTORY) {
        return complain(restore->to, "contains a directory with a history, which would go with it; "
                                     "restore its parts, or end that history");
    }
    return ctl_end(restore->ctl, restore->to, err);
}

static enum ctl_exit run_to(struct restore *restore, const char *file)
{
    struct ctl *ctl = restore->ctl;
    struct buffer error = {0};
    struct saved *saved = NULL;
    enum ctl_exit code = CTL_FAILED;
    enum err err = ERR_OK;

    if (!ctl_open(ctl, restore->to, /* session */ true)) {
        return CTL_FAILED;
    }
    if (ctl->path.len == 1) {
        return complain(restore->to, "the root cannot be replaced: restore to another path");
    }
    ctl_catch_signals(ctl);
    err = ctl_require_level(ctl, FEATURE_WRITERS);
    if (err == ERR_OK && !check_target(restore)) {
        return CTL_FAILED;
    }
    if (err == ERR_OK) {
        err = make_place(restore);
    }
    if (err != ERR_OK) {
        return ctl_fail(ctl, restore->to, err);
    }
    if (saved_open(file, on_read, ctl, &saved, &error) == ERR_OK) {
        code = copy_subtree(restore, saved_tree(saved));
    } else {
        ctl_progress_end();
        (void)fprintf(stderr, "quorumctl: restore: %s\n", (const char *)error.data);
    }
    saved_close(saved);
    buffer_done(&error);
    return code;
}

static enum ctl_exit restore_snapshot(struct ctl *ctl, int argc, char **argv)
{
    struct restore restore = {.ctl = ctl, .to = argv[argc - 1], .replaces = ctl->given['r']};
    enum err err = ctl_path(ctl, argv[1], &restore.from);
    enum ctl_exit code = err == ERR_OK ? run_to(&restore, argv[0]) : ctl_fail(ctl, argv[1], err);

    buffer_done(&restore.from);
    return code;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    if (ctl->given[MOMENT_AT]) {
        return argc <= 2 ? restore_past(ctl, argc, argv)
                         : ctl_usage(ctl, "--at takes PATH [TO], and no FILE");
    }
    if (argc < 2) {
        return ctl_usage(ctl, "--at WHEN PATH or FILE PATH needed");
    }
    if (ctl->given['n']) {
        return ctl_usage(ctl, "--dry-run needs --at");
    }
    return restore_snapshot(ctl, argc, argv);
}

const struct command command_restore = {
    .name = "restore",
    .arguments = "{--at WHEN | FILE} PATH [TO]",
    .summary = "restore a file or directory from its history or from a snapshot",
    .help = "Restore PATH, a directory or a file, to the same path or to TO. Others see\n"
            "nothing of it until it is complete.\n"
            "\n"
            "With --at, PATH is restored from its history, as a new change. Only what differs\n"
            "is changed, and names created since then are removed. Ephemeral nodes stay, and\n"
            "so do directories with their own history setting. Users can restore what they\n"
            "may write.\n"
            "\n"
            "Otherwise PATH is restored from the snapshot FILE. Ephemeral nodes and locks are\n"
            "left out and counted. This needs root on the host of a replica, or a key with\n"
            "--admin.\n"
            "\n" MOMENT_HELP "  -n, --dry-run          with --at: only show what would change\n"
            "  -r, --replace          if TO exists, replace it in the same step\n",
    .options = {MOMENT_OPTION, {'n', "dry-run", false}, {'r', "replace", false}},
    .arguments_min = 1,
    .arguments_max = 3,
    .run = run,
};
