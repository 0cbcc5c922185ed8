/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the changes at and below a path.
 *
 * Lines are buffered one batch at a time. The next batch is requested only when the reader of stdout has consumed the
 * previous one. So a slow reader needs memory for only one batch. If it falls too far behind, it gets a "gap" line.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/node/word.h"
#include "fs/client/watch_text.h"
#include "fs/ctl/agent/watch/watch.h"

#define HOP_POLL_MS   100u  /* how often a link that may have been switched is looked at again */
#define WRITE_BYTES   4096u /* PIPE_BUF; a pipe that polls as writable accepts this much */
#define WRITE_POLL_MS 50    /* how often the connection is serviced while stdout blocks */

/* Appends an object as one line, and frees it. */
static void append_json(struct buffer *lines, json_t *object)
{
    AUTO_FREE char *text = memory_or_end(json_dumps(object, JSON_COMPACT | JSON_PRESERVE_ORDER));

    buffer_printf(lines, "%s\n", text);
    json_decref(object);
}

static json_t *change_json(const Wire__Change *change)
{
    return OBJECT(FIELD("zxid", change->zxid), FIELD("event", watch_text_event(change)),
                  FIELD("path", change->path),
                  FIELD_IF(change->to_path.len > 0, "to", change->to_path),
                  FIELD("version", change->version), FIELD("kind", word_of_kind(change->node_kind)),
                  FIELD_IF(change->truncated, "truncated", json_true()));
}

static void print_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct watching *watching = arg;

    for (size_t i = 0; i < count && !(watching->once && watching->lines.len != 0); i++) {
        if (watching->ctl->json) {
            append_json(&watching->lines, change_json(changes[i]));
        } else {
            watch_text_change(changes[i], "/", &watching->lines);
        }
    }
}

static void print_gap(void *arg, uint64_t from, uint64_t to)
{
    struct watching *watching = arg;

    if (watching->ctl->json) {
        append_json(&watching->lines, OBJECT(FIELD("zxid", to), FIELD("event", "gap"),
                                             FIELD("from", from), FIELD("to", to)));
    } else {
        watch_text_gap(from, to, &watching->lines);
    }
}

/* Waits up to WRITE_POLL_MS for stdout to become writable, writes up to WRITE_BYTES, and advances *at. On failure,
 * returns false with errno set. */
static bool write_some(const struct buffer *lines, size_t *at)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};
    int ready = poll(&out, 1, WRITE_POLL_MS);

    if (ready <= 0) {
        return ready == 0 || errno == EINTR;
    }
    size_t part = lines->len - *at < WRITE_BYTES ? lines->len - *at : WRITE_BYTES;
    ssize_t count = write(STDOUT_FILENO, lines->data + *at, part);
    if (count < 0) {
        return errno == EINTR || errno == EAGAIN;
    }
    *at += (size_t)count;
    return true;
}

/* Writes the buffered lines, keeping the connection alive meanwhile. */
static enum ctl_exit write_lines(struct watching *watching)
{
    for (size_t at = 0; at < watching->lines.len && !watching_is_over(watching);) {
        if (!write_some(&watching->lines, &at)) {
            message_fail_output(errno);
            return CTL_FAILED;
        }
        (void)uv_run(&watching->ctl->loop, UV_RUN_NOWAIT);
    }
    buffer_clear(&watching->lines);
    return CTL_OK;
}

/* Follows the links after a change that might have switched one. The former target's earlier changes come first. */
static void follow_hop(struct watching *watching)
{
    struct ctl *ctl = watching->ctl;
    uint64_t zxid = watching->turned_zxid;

    if (zxid == 0 || client_watch_zxid(watching->watch) < zxid - 1) {
        return;
    }
    enum err err = watching_follow(watching, zxid);
    if (err != ERR_OK && err == ctl->link_err) {
        (void)ctl_fail(ctl, (const char *)watching->name.data, err);
    } else if (err != ERR_OK) {
        watching->turned_zxid = zxid; /* No replica has answered, so try again. */
    }
}

enum ctl_exit watching_print(struct watching *watching, uint64_t since_zxid)
{
    enum ctl_exit code = CTL_OK;

    watching->changes = print_changes;
    watching->gap = print_gap;
    watching_start(watching, since_zxid);
    while (code == CTL_OK && !watching_is_over(watching)) {
        if (watching->lines.len == 0) {
            client_watch_more(watching->watch);
            ctl_wait(watching->ctl, watching->turned_zxid != 0
                                        ? uv_now(&watching->ctl->loop) + HOP_POLL_MS
                                        : UINT64_MAX);
            follow_hop(watching);
            continue;
        }
        code = write_lines(watching);
        if (watching->once) {
            return code;
        }
    }
    return code;
}
