/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore: atomically restores one directory or file of a snapshot into the running ensemble. For --at, see
 * restore_past.h; for --missing, restore_missing.h; for --into, restore_local.h.
 *
 * The copy is built in a staging directory (server/tree/ops/subtree.c) and then renamed into place. If the copy
 * replaces a node, the old node moves into the staging directory. The ensemble removes the staging directory when our
 * session ends, so nothing is left behind even if this command is killed.
 *
 * Data, modes, owners, times, ACLs, attributes, quotas, lifetimes, versions and hard links are restored. Zxids and change
 * times are new. With --replace, sequential names continue after those of the target, and a replaced file gets a higher
 * version, so that its watches report an edit. In a directory, both need a target that can be read (carry_over).
 *
 * If the target has too many nodes to read, or keeps changing, its secrets are removed with a warning. The command fails
 * instead if the snapshot has secrets there.
 */
#include <string.h>

#include "common/base/limits.h"
#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/restore/restore_copy.h"
#include "fs/ctl/copy/restore/restore_local.h"
#include "fs/ctl/copy/restore/restore_missing.h"
#include "fs/ctl/copy/restore/restore_past.h"
#include "fs/ctl/copy/restore/restore_settings.h"
#include "fs/ctl/copy/restore/snapshot_nodes.h"
#include "fs/ctl/copy/restore/staging.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/secrets.h"
#include "fs/ctl/core/subtree.h"

#define NEW_NAME "new" /* name of the copy in the staging directory */

#define OPTIONS struct restore_options

struct restore {
    struct ctl *ctl;
    const struct restore_options *options;
    struct buffer from; /* path in the snapshot */
    const char *to;     /* the target as the user gave it; ctl->path is its path in the ensemble */
    uint64_t parent;    /* inode number of the target's directory */
    uint64_t staging;   /* inode number of the staging directory */
};

static enum ctl_exit fail_at(const char *path, enum err err, const char *why)
{
    message_keep_failure(path, err, why, /* details */ NULL);
    message_print(LOG_LEVEL_ERROR, NULL, "%s: %s", ctl_quote(path), why);
    return CTL_FAILED;
}

/* Shows the progress and runs the loop, which keeps the session alive. */
static void on_read(void *arg)
{
    static uint64_t mib;
    struct ctl *ctl = arg;

    mib++;
    if (ctl->loop_open) {
        (void)uv_run(&ctl->loop, UV_RUN_NOWAIT);
    }
    ctl_progress("reading the snapshot: %" PRIu64 " MiB", mib);
}

/* ---- the target ---- */

/* The length of the path of the target's directory. */
static size_t parent_len(const struct ctl *ctl)
{
    const char *path = (const char *)ctl->path.data;
    const char *slash = strrchr(path, '/');

    return slash != path ? (size_t)(slash - path) : 1;
}

/* Fails with ERR_HAS_HISTORY if the target has a history setting of its own. */
static enum err check_no_setting(struct ctl *ctl, uint64_t ino)
{
    uint64_t setting = 0;

    TRY(staging_find_setting(ctl, wire_text(ctl_target(ctl)), &setting));
    return setting == ino ? ERR_HAS_HISTORY : ERR_OK;
}

/* Ends a step before the copy. The target is unchanged then, even after a timeout. */
static enum ctl_exit end_preparation(const struct restore *restore, enum err err)
{
    return ctl_end(restore->ctl, restore->to, err == ERR_TIMEOUT ? ERR_NO_LEADER : err);
}

/* Checks everything about the target that can be checked before the copy, and sets restore->parent. */
static enum ctl_exit check_target(struct restore *restore)
{
    struct ctl *ctl = restore->ctl;
    Wire__Attr attr;
    enum err err = node_stat(ctl, AT_PATH(ctl->path.data, parent_len(ctl)), &attr);

    if (err == ERR_NO_NODE) {
        return fail_at(restore->to, err, "the parent directory does not exist; create it first");
    }
    if (err != ERR_OK) {
        return end_preparation(restore, err);
    }
    restore->parent = attr.ino;
    if (restore->options->only_missing) {
        return CTL_OK;
    }
    err = node_stat(ctl, AT_TARGET(ctl), &attr);
    if (err != ERR_OK) {
        return err == ERR_NO_NODE ? CTL_OK : end_preparation(restore, err);
    }
    if (!restore->options->replaces) {
        return fail_at(restore->to, ERR_EXISTS,
                       "already exists; restore to another path, or use --missing or --replace");
    }
    err = check_no_setting(ctl, attr.ino);
    if (err == ERR_HAS_HISTORY) {
        return fail_at(
            restore->to, ERR_HAS_HISTORY,
            "cannot be replaced, because its history would be lost; restore its contents "
            "separately, or remove the setting with quorumctl history --inherit");
    }
    return err == ERR_NO_NODE ? CTL_OK : end_preparation(restore, err);
}

static enum err make_staging(struct restore *restore)
{
    struct ctl *ctl = restore->ctl;
    uint64_t place = 0;

    TRY(staging_choose(ctl, wire_bytes(ctl->path.data, parent_len(ctl)), restore->parent, &place));
    return staging_make(ctl, place, &restore->staging);
}

/* ---- the atomic step ---- */

/* A directory of the target might be missing in the copy, or be a file there. */
static enum err take_counted(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    (void)arg, (void)item, (void)answer;
    return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_OK : err;
}

/* Lets each directory of the copy continue the sequence numbers of the directory that it replaces, and each file the
 * versions, so that ZooKeeper clients see an edit. */
static enum err continue_counters(const struct subtree *today, const char *copy)
{
    struct pipeline pipeline = {.ctl = today->ctl, .take = take_counted};
    AUTO(buffer_done) struct buffer path = {0};

    for (size_t i = 0; i < today->count; i++) {
        const struct subtree_node *node = &today->nodes[i];
        subtree_join(copy, node->path, &path);
        if (path.len > PATH_BYTES_MAX) {
            continue;
        }
        Wire__Address *at = AT_PATH(path.data, path.len);
        uint32_t creates = node_creates(&node->attr);
        if (creates != 0) {
            pipeline_add(&pipeline, REQUEST_SETATTR(at, .creates_min = creates), i, 0);
        }
        if (i != 0 && !subtree_is_dir(node)) {
            pipeline_add(&pipeline, REQUEST_SETATTR(at, .version_min = node->attr.version + 1), i,
                         0);
        }
    }
    return pipeline_wait(&pipeline);
}

/* Puts a link to a present file of secrets at its place in the copy. Does nothing if the copy lacks its directory. */
static enum err keep_secrets(const struct subtree *today, const struct subtree_node *node,
                             const char *copy)
{
    AUTO(buffer_done) struct buffer path = {0};

    subtree_join(copy, node->path, &path);
    Wire__Address *place = AT_PATH(path.data, path.len);
    enum err err = ctl_ask(today->ctl, REQUEST_REMOVE(place), NULL);
    if (err == ERR_OK || err == ERR_NO_NODE) {
        err = ctl_ask(today->ctl, REQUEST_LINK(AT_INO(node->attr.ino), .to = place), NULL);
    }
    if (err != ERR_OK) {
        return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_OK : err;
    }
    message_warn(PLAN_SECRETS_STAY, ctl_quote(subtree_join(today->top, node->path, &path)));
    return ERR_OK;
}

static enum err carry_nodes_over(const struct subtree *today, ProtobufCBinaryData staging)
{
    char copy[PATH_BYTES_MAX + sizeof "/" NEW_NAME];

    (void)snprintf(copy, sizeof copy, "%.*s/" NEW_NAME, (int)staging.len,
                   (const char *)staging.data);
    TRY(continue_counters(today, copy));
    for (size_t i = 1; i < today->count; i++) {
        const struct subtree_node *node = &today->nodes[i];
        if (secrets_is_path(node->path) && !subtree_is_dir(node)) {
            TRY(keep_secrets(today, node, copy));
        }
    }
    return ERR_OK;
}

/* Gives the copy what must outlast the target. A target that is too large to read, or that keeps changing, is still replaced,
 * with a warning. But that fails with ERR_EXISTS if the copy has secrets, which may have been revoked. */
static enum err carry_over(const struct restore *restore, const struct restore_copy *copy)
{
    struct ctl *ctl = restore->ctl;
    AUTO(subtree_done) struct subtree today = {.ctl = ctl, .top = (const char *)ctl->path.data};
    Wire__Answer *staging = NULL;
    enum err err = subtree_read_settled(&today);

    if (err == ERR_TOO_BIG || err == ERR_BAD_VERSION) {
        if (copy->has_secrets) {
            return ERR_EXISTS;
        }
        message_print(LOG_LEVEL_WARN, NULL,
                      "%s: warning: its sequence numbers are reset to those of the snapshot, and "
                      "any secrets in it are removed",
                      ctl_quote(restore->to));
        return ERR_OK;
    }
    TRY(err);
    TRY(ctl_fetch(ctl, REQUEST_STATFS(AT_INO(restore->staging)), &staging));
    return carry_nodes_over(&today, staging->name);
}

static enum err put_in_place(const struct restore *restore)
{
    struct ctl *ctl = restore->ctl;
    Wire__Address *from = AT_NAME(restore->staging, NEW_NAME, strlen(NEW_NAME));
    Wire__Address *to = AT_TARGET(ctl);
    Wire__Request *request = REQUEST_RENAME(from, .to = to, .exchange = true);
    enum err err = ERR_NO_NODE;

    if (restore->options->replaces) {
        request->restores = to->path;
        err = ctl_ask(ctl, request, NULL);
    }
    if (err != ERR_NO_NODE) {
        return err;
    }
    request = REQUEST_RENAME(from, .to = to, .no_replace = true);
    request->restores = to->path;
    return ctl_ask(ctl, request, NULL);
}

/* Sets *out_has_secrets if the error is that of carry_over for a copy with secrets. */
static enum err copy_into_place(const struct restore *restore, struct restore_copy *copy,
                                const struct node_attr *attr, bool *out_has_secrets)
{
    const struct restore_copy_top top = {.from = *attr, .to = restore->staging, .name = NEW_NAME};

    TRY(restore_copy_run(copy, &top, 1));
    if (restore->options->replaces) {
        enum err err = carry_over(restore, copy);
        *out_has_secrets = err == ERR_EXISTS;
        TRY(err);
    }
    return put_in_place(restore);
}

static enum ctl_exit copy_subtree(const struct restore *restore, struct tree *tree,
                                  const struct node_attr *attr)
{
    struct restore_copy copy = {.ctl = restore->ctl, .tree = tree};
    bool has_secrets = false;
    enum err err = copy_into_place(restore, &copy, attr, &has_secrets);

    ctl_progress_end();
    if (has_secrets) {
        return fail_at(restore->to, err,
                       "is too large or too busy to keep its secrets, and those of the "
                       "snapshot may have been revoked; restore its contents separately, or "
                       "move it away first");
    }
    if (err == ERR_HAS_HISTORY) {
        return fail_at(restore->to, err,
                       "cannot be replaced, because a directory in it would lose its history; "
                       "restore its contents separately, or remove that history");
    }
    if (err != ERR_OK) {
        return ctl_fail(restore->ctl, restore->to, err);
    }
    const char *const made[] = {ctl_target(restore->ctl)};
    if (!restore_settings(&copy, (const char *)restore->from.data, made, 1)) {
        return CTL_FAILED;
    }
    restore_copy_print(restore->ctl, &copy.counts);
    return CTL_OK;
}

/* ---- the command ---- */

static enum ctl_exit restore_from(const struct restore *restore, struct tree *tree)
{
    const struct tree_identity everything = {.trusted = true};
    const struct tree_address from = {.path = restore->from.data, .path_len = restore->from.len};
    const char *path = (const char *)restore->from.data;
    struct ctl *ctl = restore->ctl;
    struct node_attr attr;
    enum err err = tree_lookup(tree, &from, &everything, &attr, /* parent */ NULL);

    if (err != ERR_OK) {
        return fail_at(path, err, err == ERR_NO_NODE ? "is not in the snapshot" : err_text(err));
    }
    if (saved_is_ephemeral(&attr)) {
        return fail_at(path, ERR_INVALID,
                       "is ephemeral and cannot be restored without its session");
    }
    if (restore->options->into != NULL) {
        return restore_local(ctl, tree, &attr, strrchr(path, '/') + 1, restore->options->into);
    }
    if (restore->options->only_missing) {
        return restore_missing(ctl, tree, path, &attr, restore->parent,
                               restore->options->is_dry_run);
    }
    return copy_subtree(restore, tree, &attr);
}

/* Connects, and finds the errors that need no snapshot, because reading that can take long. */
static enum ctl_exit prepare_target(struct restore *restore)
{
    struct ctl *ctl = restore->ctl;

    if (ctl_path(ctl, restore->to, &ctl->path) == ERR_OK) {
        ctl_prefer_socket(ctl);
    }
    if (!ctl_open(ctl, restore->to, /* session */ true)) {
        return CTL_FAILED;
    }
    if (ctl->path.len == 1 && !restore->options->only_missing) {
        return fail_at(restore->to, ERR_INVALID,
                       "the root cannot be replaced: restore to another path, or use --missing");
    }
    ctl_catch_signals(ctl);
    if (check_target(restore) != CTL_OK) {
        return CTL_FAILED;
    }
    return restore->options->only_missing ? CTL_OK
                                          : end_preparation(restore, make_staging(restore));
}

static enum ctl_exit run_to(struct restore *restore, const char *file)
{
    struct ctl *ctl = restore->ctl;
    AUTO(buffer_done) struct buffer error = {0};
    struct saved *saved = NULL;

    if (restore->options->into == NULL && prepare_target(restore) != CTL_OK) {
        return CTL_FAILED;
    }
    enum err err = saved_open(file, on_read, ctl, &saved, &error);
    if (err != ERR_OK) {
        saved_close(saved);
        (void)message_fail(NULL, err, "%s", ctl_quote((const char *)error.data));
        return CTL_FAILED;
    }
    enum ctl_exit code = restore_from(restore, saved_tree(saved));
    saved_close(saved);
    return code;
}

static void restore_done(struct restore *restore)
{
    buffer_done(&restore->from);
}

/* Returns what is wrong with the options and the number of arguments, or NULL. */
static const char *find_misuse(const struct ctl *ctl, const struct restore_options *options)
{
    if (options->only_missing && options->replaces) {
        return "--missing and --replace exclude each other";
    }
    if (options->into != NULL &&
        (options->at.is_given || options->only_missing || options->replaces || ctl->argc != 2)) {
        return "--into takes only a snapshot FILE and PATH, and no other option";
    }
    if (options->at.is_given) {
        return ctl->argc > 2
                   ? "--at restores from the history: give only PATH [TO], and no snapshot FILE"
                   : NULL;
    }
    if (ctl->argc < 2) {
        return "missing argument: give either --at WHEN PATH, or a snapshot FILE and PATH";
    }
    if (options->is_dry_run && !options->only_missing) {
        return "--dry-run needs --at or --missing";
    }
    return options->is_forced ? "--force needs --at" : NULL;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct restore_options options = {.into = NULL};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    const char *misuse = find_misuse(ctl, &options);
    if (misuse != NULL) {
        return ctl_usage(ctl, "%s", misuse);
    }
    if (options.at.is_given) {
        return restore_past(ctl, &options);
    }
    AUTO(restore_done)
    struct restore restore = {.ctl = ctl, .options = &options, .to = ctl->argv[ctl->argc - 1]};
    enum err err = ctl_path(ctl, ctl->argv[1], &restore.from);
    if (err != ERR_OK) {
        return ctl_fail(ctl, ctl->argv[1], err);
    }
    return run_to(&restore, ctl->argv[0]);
}

static const struct option_row rows[] = {
    MOMENT_OPTION(at),
    {"missing", 'm', NULL,
     "only bring back the names that are missing, with their old dates; change and remove nothing. "
     "With --at, each comes back as it was before its removal or rename",
     AS_FLAG(only_missing)},
    {"dry-run", 'n', NULL, "with --at or --missing: only show what would change",
     AS_FLAG(is_dry_run)},
    {"force", 'f', NULL,
     "with --at: restore even if the history has no room for what is removed or overwritten; it is "
     "then emptied",
     AS_FLAG(is_forced)},
    {"replace", 'r', NULL, "if TO exists, replace it atomically", AS_FLAG(replaces)},
    {"into", 0, "DIR",
     "write PATH of the snapshot into the local directory DIR; this needs no replica and no root",
     AS_TEXT(into)},
    {0},
};

const struct command command_restore = {
    .name = "restore",
    .arguments = "{--at WHEN | FILE} PATH [TO]",
    .summary = "restore a file or directory from its history or from a snapshot",
    .help = "Restore PATH, a directory or a file, to the same path or to TO. Others see\n"
            "nothing of it until it is complete. Existing .qsecrets in a directory stay as\n"
            "they are. To undo an 'rm -r', use --missing.\n"
            "\n"
            "With --at, PATH is restored from its history, as a new change. Only what differs\n"
            "is changed, and names created since then are removed. Ephemeral nodes stay, and\n"
            "so do directories with their own history setting. Users can restore files that\n"
            "they may write, on the host of a replica or with a key.\n"
            "\n"
            "Otherwise PATH is restored from the snapshot FILE. Ephemeral nodes and locks are\n"
            "left out and counted. This needs root on the host of a replica, or a key with\n"
            "--admin.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 3,
    .run = run,
};
