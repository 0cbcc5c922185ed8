/* SPDX-License-Identifier: Apache-2.0
 *
 * Executes the ctl lines that change the tree. Every change is a transaction: a single line, or the lines between
 * `multi` and `commit`.
 *
 * A new node gets the lifetime policy of its directory, as if the writer had created it there
 * (docs/filesystem.md, "Lifetimes"). The policies are fetched before the transaction is sent.
 */
#include "fs/mount/own/ctl_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/text.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/own/subtree.h"

void ctl_lines_clear(struct ctl *ctl)
{
    for (size_t i = 0; i < ctl->line_count; i++) {
        lifetime_drop(ctl->mount, ctl->lines[i].owned);
        ctl_line_done(&ctl->lines[i]);
    }
    ctl->line_count = 0;
    ctl->line_bytes = 0;
    ctl->executing = false;
    ctl->multi = false;
    ctl->refused = false;
}

/* ---- answers ---- */

/* Appends the path of a new node: the requested directory and the name that the node got. */
static enum err append_created(struct ctl *ctl, const struct ctl_line *line,
                               const Wire__PartResult *result)
{
    const uint8_t *inside = line->path.data + line->root_len;
    const uint8_t *slash = memrchr(inside, '/', line->path.len - line->root_len);
    CHECK(slash != NULL);
    enum err err = text_escape(&ctl->answer, inside, (size_t)(slash - inside) + 1, true);
    return err == ERR_OK ? text_escape(&ctl->answer, result->name.data, result->name.len, true)
                         : err;
}

/* Appends ` RESULT` for an executed line. */
static enum err append_result(struct ctl *ctl, const struct ctl_line *line,
                              const Wire__PartResult *result)
{
    enum err err = ERR_OK;
    switch (line->verb) {
    case CTL_CREATE:
        err = buffer_append(&ctl->answer, " ", 1);
        return err == ERR_OK ? append_created(ctl, line, result) : err;
    case CTL_SET:
    case CTL_CHECK:
        /* A repeated answer has no attributes for a node that was removed since. */
        if (result->attr != NULL) {
            return buffer_printf(&ctl->answer, " %u", result->attr->version);
        }
        break;
    case CTL_DELETE:
    case CTL_LINK:
    case CTL_SYNC:
    case CTL_MULTI:
    case CTL_COMMIT:
    case CTL_ABORT:
    case CTL_READ_ONLY:
    case CTL_READ_WRITE:
        break;
    }
    return ctl->multi ? buffer_append(&ctl->answer, " -", 2) : ERR_OK;
}

static enum err append_results(struct ctl *ctl, const Wire__Answer *answer)
{
    if (answer->n_parts != ctl->line_count) {
        return ERR_MALFORMED;
    }
    enum err err = buffer_append(&ctl->answer, "ok", 2);
    for (size_t i = 0; i < ctl->line_count && err == ERR_OK; i++) {
        err = append_result(ctl, &ctl->lines[i], answer->parts[i]);
    }
    return err == ERR_OK ? buffer_append(&ctl->answer, "\n", 1) : err;
}

/* Returns the number, from 1, of the part that caused the failure; 0: none. */
static size_t failed_part(const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_parts; i++) {
        int32_t err = answer->parts[i]->err;
        if (err != ERR_OK && err != ERR_ROLLED_BACK && err != ERR_NOT_TRIED) {
            return i + 1;
        }
    }
    return 0;
}

/* ---- calls ---- */

/* Records a node that a line created or changed. If the node's lifetime is tied to an owner, the mount keeps its inode
 * and promise, in order to learn when others remove the node. */
static void take_node(struct ctl *ctl, struct ctl_line *line, const Wire__Attr *attr,
                      uint64_t grant)
{
    struct inode *inode = inode_take(ctl->mount, attr, grant, line->owned != NULL /* make */);
    if (inode != NULL) {
        inode_ref(inode);
        lifetime_made(ctl->mount, inode, line->owned);
        line->owned = NULL;
        inode_unref(ctl->mount, inode);
    }
}

static void take_nodes(struct ctl *ctl, const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_parts && i < ctl->line_count; i++) {
        const Wire__PartResult *part = answer->parts[i];
        if (part->attr != NULL) {
            take_node(ctl, &ctl->lines[i], part->attr, answer->grant);
        }
        /* No event reports the removal of a node that an earlier line created. */
        lifetime_removed(ctl->mount, part->removed_ino);
    }
}

static void changed(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct ctl *ctl = ctl_of(&task->fi);
    if (err == ERR_OK) {
        take_nodes(ctl, answer);
        err = append_results(ctl, answer);
    } else if (answer != NULL && ctl->multi) {
        ctl->failed_part = failed_part(answer);
    }
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
    } else {
        ctl_lines_clear(ctl);
        ctl_go_on(ctl);
    }
}

/* Sends ctl->lines as one transaction. */
static void send_lines(struct ctl *ctl)
{
    struct task *task = ctl->task;
    const struct fuse_ctx *caller = fuse_req_ctx(task->req);
    struct ctl_maker maker = {.uid = caller->uid, .gid = caller->gid};
    CHECK_OP(ctl->line_count, >, 0);
    struct ctl_part *parts = calloc(ctl->line_count, sizeof *parts);
    Wire__Part **pointers = calloc(ctl->line_count, sizeof(Wire__Part *));
    if (parts == NULL || pointers == NULL) {
        task_fail(task, ERR_MEMORY);
        goto out;
    }
    for (size_t i = 0; i < ctl->line_count; i++) {
        process_describe(ctl->lines[i].holder, ctl->mount->options->name, parts[i].holder,
                         sizeof parts[i].holder);
        ctl_line_part(&ctl->lines[i], &maker, &parts[i]);
        pointers[i] = &parts[i].part;
    }
    Wire__Request *request = REQUEST_MULTI(pointers, ctl->line_count);
    request->identity = &ctl->caller->identity;
    /* The change bypasses the kernel, so the kernel must be notified as for a remote change. */
    request->tell_me = true;
    task_call(task, request, changed);
out:
    free(pointers);
    free(parts);
}

/* ---- lifetimes ---- */

static void policy_answered(struct task *task, enum err err, const Wire__Answer *answer);

static void ask_policy(struct ctl *ctl)
{
    const struct buffer *path = &ctl->lines[ctl->policy_at].path;
    const uint8_t *slash = memrchr(path->data, '/', path->len);
    CHECK(slash != NULL);
    size_t len = slash == path->data ? 1 : (size_t)(slash - path->data);
    Wire__Request *request = REQUEST_LOOKUP(AT_PATH(path->data, len));
    request->identity = &ctl->caller->identity;
    task_call(ctl->task, request, policy_answered);
}

/* Fetches the policy for the next line that needs one. Sends the transaction when all are known. */
static void ask_policies(struct ctl *ctl)
{
    for (; ctl->policy_at < ctl->line_count; ctl->policy_at++) {
        struct ctl_line *line = &ctl->lines[ctl->policy_at];
        line->holder = fuse_req_ctx(ctl->task->req)->pid;
        if (line->verb == CTL_CREATE && !line->ephemeral) {
            ask_policy(ctl);
            return;
        }
    }
    send_lines(ctl);
}

static enum err take_policy(struct ctl *ctl, Wire__Lifetime policy)
{
    struct ctl_line *line = &ctl->lines[ctl->policy_at];
    struct lifetime_choice choice;
    enum err err = lifetime_choose(ctl->mount, policy, false /* opens */, line->holder, &choice);
    if (err == ERR_OK) {
        line->ephemeral = choice.ephemeral;
        line->holder = choice.holder;
        line->owned = choice.owned;
    }
    return err;
}

static void policy_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct ctl *ctl = ctl_of(&task->fi);
    if (err == ERR_OK) {
        (void)task_take_answer(ctl->mount, answer, false /* make */);
        err = answer->attr != NULL ? take_policy(ctl, answer->attr->lifetime) : ERR_MALFORMED;
    } else if (err == ERR_NO_NODE) {
        /* Either an earlier line creates the directory, and the node shares its lifetime, or the create will fail. */
        err = ERR_OK;
    } else if (err == ERR_TIMEOUT) {
        err = ERR_NO_LEADER; /* Nothing changed: report a refusal, not a timeout. */
    }
    if (err != ERR_OK) {
        ctl->failed_part = ctl->multi ? ctl->policy_at + 1 : 0;
        task_fail_in_order(task, err);
        return;
    }
    ctl->policy_at++;
    ask_policies(ctl);
}

/* Converts the paths of the lines from mount paths to tree paths. */
static void placed(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct ctl *ctl = ctl_of(&task->fi);
    const ProtobufCBinaryData root = subtree_path(task->mount, answer);
    for (size_t i = 0; i < ctl->line_count && err == ERR_OK; i++) {
        err = ctl_line_place(&ctl->lines[i], (const char *)root.data, root.len);
    }
    if (err != ERR_OK) {
        /* Nothing changed: report a refusal, not a timeout. */
        task_fail_in_order(task, err == ERR_TIMEOUT ? ERR_NO_LEADER : err);
    } else {
        ask_policies(ctl);
    }
}

void ctl_change(struct ctl *ctl)
{
    ctl->executing = true;
    ctl->policy_at = 0;
    if (subtree_is_whole(ctl->mount)) {
        ask_policies(ctl);
    } else {
        task_call(ctl->task, REQUEST_STATFS(AT_INO(ctl->mount->root_ino)), placed);
    }
}
