/* SPDX-License-Identifier: Apache-2.0
 *
 * The I/O of a record. See record_file.h.
 *
 * A relay passes no write, so a caller without a key sends `set -v` to the mount's `.quorumfs/ctl`. The attribute
 * user.znode.if-version would not do: a mount that cannot see its callers refuses it.
 * A child makes each call on the mount, so that a frozen mount holds up neither the session nor the timeout.
 */
#include "fs/ctl/run/record_file.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/text.h"
#include "common/host/mounted.h"
#include "common/node/path.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/run/mount_writes.h"

#define CHILD_POLL_MS 20u /* only a keeper is woken by SIGCHLD */

/* ---- through the mount ---- */

static enum err err_of_mount(int errno_value)
{
    switch (errno_value) {
    case ESTALE:
        return ERR_BAD_VERSION;
    case EROFS:
        return ERR_NO_LEADER;
    case EDQUOT:
        return ERR_QUOTA;
    case ENOSPC:
        return ERR_DISK_LOW;
    default:
        return err_from_errno(errno_value);
    }
}

/* `child` is a result of fork, and exits with an errno. */
static enum err await_child(struct ctl *ctl, pid_t child)
{
    uint64_t until_ms = uv_now(&ctl->loop) + ctl->timeout_ms;
    int status = 0;

    if (child < 0) {
        return err_from_errno(errno);
    }
    while (waitpid(child, &status, WNOHANG) != child) {
        if (ctl->interrupted || uv_now(&ctl->loop) >= until_ms) {
            (void)kill(child, SIGKILL);
            return ERR_TIMEOUT;
        }
        ctl_wait(ctl, uv_now(&ctl->loop) + CHILD_POLL_MS);
    }
    return WIFEXITED(status) ? err_of_mount(WEXITSTATUS(status)) : ERR_IO;
}

/* Only the root of a mount has `.quorumfs`. Anywhere else, that name could be a stranger's file. */
static enum err check_mount(const struct ctl *ctl)
{
    AUTO(mounted_done) struct mounted mounted = {0};

    if (!mounted_find(mount_writes_mountpoint(ctl), &mounted) || !mounted.is_ours) {
        return ERR_CLOSED;
    }
    return strcmp(mounted.root, "/") == 0 ? ERR_OK : ERR_UNSUPPORTED;
}

static enum err send_to_mount(struct ctl *ctl, const struct buffer *line)
{
    char path[PATH_MAX];

    if (snprintf(path, sizeof path, "%s/.quorumfs/ctl", mount_writes_mountpoint(ctl)) >=
        (int)sizeof path) {
        return ERR_NAME_TOO_LONG;
    }
    pid_t child = mount_writes_fork();
    if (child == 0) {
        int fd = open(path, O_WRONLY | O_CLOEXEC);
        _exit(fd < 0 || write(fd, line->data, line->len) < 0 ? errno : 0);
    }
    return await_child(ctl, child);
}

static enum err write_in_mount(struct ctl *ctl, uint32_t version, const struct buffer *text)
{
    const struct buffer *top = &ctl->subtree;
    AUTO(buffer_done) struct buffer line = {0};

    TRY(check_mount(ctl));
    if (top->len != 0 && !path_is_within(ctl->path.data, ctl->path.len, top->data, top->len)) {
        return ERR_ACCESS;
    }
    buffer_printf(&line, "set -v %" PRIu32 " ", version);
    text_escape(&line, ctl->path.data + top->len, ctl->path.len - top->len,
                /* blanks_too */ true);
    buffer_append_u8(&line, ' ');
    text_escape(&line, text->data, text->len, /* blanks_too */ false);
    buffer_append_u8(&line, '\n');
    return send_to_mount(ctl, &line);
}

static enum err sync_mount(struct ctl *ctl)
{
    (void)signal(SIGCHLD,
                 SIG_DFL); /* A monitor may ignore it, which would discard the child's status. */
    pid_t child = mount_writes_fork();
    if (child == 0) {
        int fd = open(mount_writes_mountpoint(ctl), O_RDONLY | O_CLOEXEC);
        _exit(fd < 0 || fsync(fd) != 0 ? errno : 0);
    }
    return await_child(ctl, child);
}

/* ---- the record ---- */

static enum err write_text(struct ctl *ctl, const struct record_file *file,
                           const struct buffer *text)
{
    struct client_status status;

    client_status(ctl->client, &status);
    if (status.read_only) {
        return ERR_KEY_READ_ONLY; /* The mount's EROFS would look like an outage. */
    }
    if (ctl->relay != NULL && (ctl->servers == NULL || strcmp(status.server, ctl->relay) == 0)) {
        return write_in_mount(ctl, file->version, text);
    }
    /* The path could name a new file by now, which might have the same version. */
    enum err err = ctl_ask(ctl,
                           REQUEST_WRITE(AT_INO(file->ino), .truncate = true,
                                         .append = wire_bytes(text->data, text->len),
                                         .if_version = true, .version = file->version),
                           NULL);
    /* Over TCP without a key, the replica does not know the user. The mount does. */
    if (err == ERR_ACCESS && ctl->relay != NULL) {
        return write_in_mount(ctl, file->version, text);
    }
    return err;
}

/* True if the connection, the session or the mount has failed, which leaves the outcome of a write open. */
static bool is_interruption(enum err err)
{
    return err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_SESSION_EXPIRED ||
           err == ERR_CLOSED || err == ERR_IO || err == ERR_CANCELED;
}

static enum err try_move(struct ctl *ctl, struct tick_caller *caller, struct record_file *file,
                         enum tick_verdict *out_verdict)
{
    AUTO(buffer_done) struct buffer text = {0};

    TRY(record_file_read(ctl, file));
    *out_verdict = tick_move(caller, &file->record);
    if (*out_verdict != TICK_WRITE) {
        return ERR_OK;
    }
    *out_verdict = TICK_WRITTEN;
    record_format(&file->record, &text);
    enum err err = write_text(ctl, file, &text);
    if (is_interruption(err)) {
        caller->is_unsure = true;
    }
    return err;
}

static bool can_be_record(const Wire__Attr *attr)
{
    return (attr->kind == WIRE__KIND__KIND_FILE || attr->kind == WIRE__KIND__KIND_PLAIN) &&
           attr->children == 0 && attr->owner == 0;
}

enum err record_file_read(struct ctl *ctl, struct record_file *out)
{
    AUTO(buffer_done) struct buffer text = {.max = RECORD_BYTES_MAX};
    struct node_version node = {0};
    enum err err = node_read(ctl, AT_TARGET(ctl), &text, &node);

    if (err == ERR_TOO_BIG ||
        (err == ERR_OK &&
         !(can_be_record(&node.attr) && record_parse(text.data, text.len, &out->record)))) {
        err = ERR_INVALID;
    }
    if (err != ERR_OK) {
        out->record.count = 0;
    }
    out->ino = node.attr.ino;
    out->version = node.attr.version;
    return err;
}

enum err record_file_sync(struct ctl *ctl)
{
    enum err err = ctl_ask(ctl, REQUEST_SYNC(), NULL);

    /* A relay may refuse the barrier. It reads from the mount's replica, so the mount's barrier serves too. */
    if (err == ERR_ACCESS && ctl->relay != NULL) {
        return sync_mount(ctl);
    }
    return err;
}

enum err record_file_move(struct ctl *ctl, struct tick_caller *caller, struct record_file *out_file,
                          enum tick_verdict *out_verdict)
{
    uint64_t until_ms = uv_now(&ctl->loop) + ctl->timeout_ms;

    CHECK(ctl->timeout_ms != 0);
    caller->is_unsure = false;
    while (!ctl->interrupted && uv_now(&ctl->loop) < until_ms) {
        enum err err = try_move(ctl, caller, out_file, out_verdict);
        if (is_interruption(err)) {
            /* A mount gives up after its own timeout, which may be shorter than ours. */
            ctl_pause(ctl);
        } else if (err != ERR_BAD_VERSION && err != ERR_STALE) {
            return err;
        }
    }
    return ERR_TIMEOUT;
}

enum ctl_exit record_file_fail(const struct ctl *ctl, enum err err)
{
    const char *path = (const char *)ctl->path.data;

    if (err == ERR_INVALID) {
        return ctl_fail_because(ctl, path, err,
                                "this is no record of runs, and stays as it is; name a new or "
                                "empty file that has no lifetime");
    }
    if (err == ERR_UNSUPPORTED) {
        return ctl_fail_because(ctl, path, err,
                                "a bind mount of a subdirectory has no .quorumfs/ctl to write the "
                                "record; bind the whole mount, or use --key");
    }
    if (err == ERR_NO_NODE) {
        return ctl_fail_because(ctl, path, err,
                                "its directory is missing, or the file was just removed; create "
                                "the directory, and check that its mount runs");
    }
    return ctl_fail(ctl, path, err);
}
