/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rm: removes nodes or, with -r, their whole subtrees, children first.
 *
 * Normally the replicas remove the subtree themselves, one batch of nodes for each log entry. Replicas below the
 * feature level FEATURE_SUBTREES cannot do that, so this command then lists the subtree and removes the nodes one by
 * one. The requests for one directory are pipelined, so that they can share a disk flush.
 */
#include <string.h>

#include "common/base/limits.h"
#include "common/base/version.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/resolve.h"

#define DEPTH_MAX (PATH_BYTES_MAX / 2) /* maximum number of names in a path */

struct removal {
    struct pipeline pipeline;
    struct buffer where;  /* the path of the first failure, as a C string */
    uint64_t before_zxid; /* the state before the first batch, or 0 if nothing was removed */
};

static void show_progress(const struct removal *removal)
{
    ctl_progress("removing: %" PRIu64 " nodes", removal->pipeline.done);
}

/* ---- in batches ---- */

static enum err remove_batches(struct removal *removal)
{
    struct ctl *ctl = removal->pipeline.ctl;
    enum err err = ERR_OK;

    for (bool is_done = false; !is_done;) {
        Wire__Answer *answer = NULL;
        err = ctl_ask_details(ctl, REQUEST_REMOVE(AT_TARGET(ctl), .recursive = true), &answer);
        is_done = err != ERR_OK || answer->removed_ino != 0 || answer->removed_nodes == 0;
        if (err == ERR_OK) {
            removal->before_zxid =
                removal->before_zxid != 0 ? removal->before_zxid : answer->zxid - 1;
            removal->pipeline.done += answer->removed_nodes;
            show_progress(removal);
        } else if (answer != NULL && answer->name.len != 0) {
            /* answer->name is the path of the refused node, relative to ctl->path. */
            (void)buffer_printf(&removal->where, "%s%.*s",
                                ctl->path.len > 1 ? (const char *)ctl->path.data : "",
                                (int)answer->name.len, (const char *)answer->name.data);
        }
        ctl_free(answer);
    }
    return err;
}

/* ---- one by one ---- */

static enum err remove_children(struct removal *removal, struct buffer *path, unsigned depth);

/* Removes a child after its own children. */
static enum err remove_child(struct removal *removal, struct buffer *path, const Wire__Entry *child,
                             unsigned depth)
{
    size_t len = path->len;
    enum err err = buffer_printf(path, "%s%.*s", len == 1 ? "" : "/", (int)child->name.len,
                                 (const char *)child->name.data);

    if (err == ERR_OK && child->attr->children > 0) {
        err = depth < DEPTH_MAX ? remove_children(removal, path, depth + 1) : ERR_LOOP;
    }
    if (err == ERR_OK) {
        err = pipeline_send(&removal->pipeline, REQUEST_REMOVE(AT_PATH(path->data, path->len)));
    }
    if (err != ERR_OK && removal->where.len == 0) {
        (void)buffer_printf(&removal->where, "%.*s", (int)path->len, (const char *)path->data);
    }
    path->len = len;
    return err;
}

/* Returns when all children are gone or a removal has failed. `path` is restored on return. */
static enum err remove_children(struct removal *removal, struct buffer *path, unsigned depth)
{
    struct list list = {0};
    enum err err = list_read(removal->pipeline.ctl, AT_PATH(path->data, path->len), &list);

    if (err == ERR_NOT_DIR || err == ERR_NO_NODE) {
        /* The node is a file or was removed by another client, so it has no children. */
        err = ERR_OK;
    }
    for (size_t i = 0; err == ERR_OK && removal->pipeline.err == ERR_OK && i < list.count; i++) {
        err = remove_child(removal, path, list.entries[i], depth);
    }
    enum err failed = pipeline_wait(&removal->pipeline);
    list_done(&list);
    show_progress(removal);
    if (failed != ERR_OK && removal->where.len == 0) {
        (void)buffer_printf(&removal->where, "%.*s", (int)path->len, (const char *)path->data);
    }
    return err != ERR_OK ? err : failed;
}

/* Removes ctl->path with one request per node. `remove` is the request for the top node. This function fills in its
 * address. */
static enum err remove_singly(struct removal *removal, Wire__Request *remove)
{
    struct ctl *ctl = removal->pipeline.ctl;
    struct buffer *path = &ctl->path;
    bool is_root = path->len == 1;
    enum err err = ctl->given['r'] ? remove_children(removal, path, 0) : ERR_OK;

    /* `rm -r /` removes the root's children, but not the root itself. */
    if (err == ERR_OK && !(is_root && ctl->given['r'])) {
        remove->op->remove->at = AT_PATH(path->data, path->len);
        err = ctl_ask(ctl, remove, NULL);
        removal->pipeline.done += err == ERR_OK ? 1 : 0;
    }
    return err;
}

/* ---- the command ---- */

/* Explains why a directory with a history stays, and how to get back what was removed from it. */
static void explain_history(const struct removal *removal, const char *where)
{
    struct ctl *ctl = removal->pipeline.ctl;
    const struct buffer *path = removal->where.len > 0 ? &removal->where : &ctl->path;
    Wire__Answer *answer = NULL;

    if (removal->before_zxid == 0 ||
        ctl_fetch(ctl, REQUEST_HISTORY_READ(AT_PATH(path->data, path->len)), &answer) != ERR_OK ||
        answer->history == NULL) {
        (void)ctl_fail_because(ctl, where, ERR_HAS_HISTORY,
                               "stays, because it has a history, which may hold the only copy of "
                               "its files: see quorumctl log");
    } else if (answer->history->since_zxid <= removal->before_zxid) {
        (void)ctl_fail_because(
            ctl, where, ERR_HAS_HISTORY,
            "is empty now, but stays, because its history holds the only copy of "
            "its files: quorumctl restore --at %" PRIu64 " brings them back",
            removal->before_zxid);
    } else {
        (void)ctl_fail_because(ctl, where, ERR_HAS_HISTORY,
                               "is empty now, but stays, because it has a history. That was too "
                               "small for all its files: quorumctl restore --at %" PRIu64
                               " brings back some of them",
                               answer->history->since_zxid);
    }
}

/* Removes ctl->path, and prints the result or the error. */
static enum err remove_all(struct ctl *ctl, const char *argument, Wire__Request *remove)
{
    struct removal removal = {.pipeline = {.ctl = ctl, .harmless = ERR_NO_NODE}};
    enum err err = ctl->given['r'] ? ctl_require_level(ctl, FEATURE_SUBTREES) : ERR_OK;

    if (!ctl->given['r'] || err == ERR_OLD_REPLICAS) {
        err = remove_singly(&removal, remove);
    } else if (err == ERR_OK) {
        err = remove_batches(&removal);
    }
    ctl_progress_end();
    const char *where = removal.where.len > 0 ? (const char *)removal.where.data : argument;
    if (err == ERR_HAS_HISTORY) {
        explain_history(&removal, where);
    } else if (err != ERR_OK) {
        (void)ctl_fail(ctl, where, err);
    } else if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("removed", removal.pipeline.done)));
    }
    buffer_done(&removal.where);
    return err;
}

/* Removes each argument, and goes on after an error that concerns only that one. */
static enum ctl_exit remove_arguments(struct ctl *ctl, Wire__Request *remove)
{
    enum ctl_exit code = CTL_OK;
    enum err err = ERR_OK;

    for (int i = 0; i < ctl->argc && err != ERR_TIMEOUT && err != ERR_NO_LEADER; i++) {
        err = resolve_argument(ctl, ctl->argv[i], &ctl->path);
        if (err == ERR_OK) {
            err = remove_all(ctl, ctl->argv[i], remove);
        } else {
            (void)ctl_fail(ctl, ctl->argv[i], err);
        }
        message_flush(); /* Each argument has its own object. */
        code = err != ERR_OK ? CTL_FAILED : code;
    }
    return code;
}

/* Finds a wrong argument before the first removal. A file in a mount selects the ensemble for all arguments, so a path
 * in the tree beside it could name a node of the wrong ensemble, or outside the mount's subtree. */
static enum ctl_exit check_arguments(struct ctl *ctl)
{
    const char *outside = NULL;

    for (int i = 0; i < ctl->argc; i++) {
        enum err err = ctl_path(ctl, ctl->argv[i], &ctl->path);
        if (err != ERR_OK) {
            return ctl_fail(ctl, ctl->argv[i], err);
        }
        outside = ctl->is_path_in_mount ? outside : ctl->argv[i];
    }
    if (outside != NULL && ctl->mountpoint.len != 0) {
        return ctl_usage(ctl, "%s is not in the mount %s: remove it with a command of its own",
                         outside, (const char *)ctl->mountpoint.data);
    }
    return CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    Wire__Request *request = REQUEST_REMOVE(NULL);
    Wire__RemoveOp *remove = request->op->remove;

    if (!ctl_version(ctl, &remove->if_version, &remove->version)) {
        return CTL_USAGE;
    }
    if (remove->if_version && ctl->given['r']) {
        return ctl_usage(ctl, "-r and -v cannot be used together");
    }
    if (remove->if_version && ctl->argc > 1) {
        return ctl_usage(ctl, "-v needs exactly one PATH");
    }
    enum ctl_exit code = check_arguments(ctl);
    if (code != CTL_OK) {
        return code;
    }
    return ctl_connect(ctl, /* session */ true) ? remove_arguments(ctl, request) : CTL_FAILED;
}

const struct command command_rm = {
    .name = "rm",
    .arguments = "PATH...",
    .summary = "remove nodes",
    .help = "Remove nodes without children. 'rm -r' removes a batch of nodes with each log\n"
            "entry. It stops at the first node that it may not remove, names that node, and\n"
            "leaves the rest in place.\n"
            "\n"
            "  -r, --recursive        remove everything below it first; for /, everything\n"
            "                         except / itself\n"
            "  -v, --if-version N     fail with BAD_VERSION unless the data has version N\n",
    .options = {{'r', "recursive", false}, {'v', "if-version", true}},
    .arguments_min = 1,
    .arguments_max = CTL_ARGUMENTS_MAX,
    .run = run,
};
