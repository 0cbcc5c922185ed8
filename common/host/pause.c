/* SPDX-License-Identifier: Apache-2.0
 *
 * The caller's side of a pause. A round is one message with the rows in each direction.
 *
 * Invariant: a row is PAUSE_HOLDS only if each round since the one that has said so has listed its process.
 */
#include "common/host/pause.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/host/children.h"
#include "common/host/pause_tracer.h"

static void start_tracer(struct pause *pause)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return;
    }
    pid_t pid = fork();
    if (pid == 0) {
        pause_tracer_run(ends[1]);
    }
    (void)close(ends[1]);
    if (pid < 0) {
        (void)close(ends[0]);
        return;
    }
    pause->tracer = pid;
    pause->socket = ends[0];
}

static void end_tracer(struct pause *pause)
{
    if (pause->tracer != 0) {
        (void)close(pause->socket);
    }
    pause->tracer = 0;
    pause->is_asking = false;
    for (size_t i = 0; i < pause->rows.count; i++) {
        pause->rows.items[i].state = PAUSE_REFUSED;
    }
}

static size_t message_bytes(const struct pause_rows *rows)
{
    return rows->count * sizeof *rows->items;
}

void pause_collect(struct pause *pause)
{
    if (!pause->is_asking) {
        return;
    }
    size_t bytes = message_bytes(&pause->rows);
    ssize_t len = recv(pause->socket, pause->rows.items, bytes, MSG_DONTWAIT);
    if (len == (ssize_t)bytes) {
        pause->is_asking = false;
    } else if (len >= 0 || errno != EAGAIN) {
        end_tracer(pause);
    }
}

enum pause_state pause_state_of(const struct pause *pause, pid_t pid)
{
    const struct pause_row *row = pause_rows_find(&pause->rows, pid);
    return row != NULL ? row->state : PAUSE_PENDING;
}

/* The first row has the pid 0, because an empty message would look like the end of the connection. */
static void make_rows(const struct pause *pause, const struct pause_row *wanted, size_t count,
                      struct pause_rows *out)
{
    count = MIN(count, PAUSE_PROCESSES_MAX);
    ARRAY_GROW(out->items, out->capacity, count + 1);
    out->items[out->count++] = (struct pause_row){.pid = 0};
    for (size_t i = 0; i < count; i++) {
        const struct pause_row *last = pause_rows_find(&pause->rows, wanted[i].pid);
        struct pause_row row =
            last != NULL ? *last : (struct pause_row){.pid = wanted[i].pid, .state = PAUSE_PENDING};
        row.taker = wanted[i].taker;
        out->items[out->count++] = row;
    }
    pause_rows_sort(out);
}

bool pause_ask(struct pause *pause, const struct pause_row *wanted, size_t count)
{
    struct pause_rows rows = {0};
    if (pause->is_asking) {
        return false;
    }
    make_rows(pause, wanted, count, &rows);
    ARRAY_DONE(&pause->rows);
    pause->rows = rows;
    if (pause->tracer == 0 && count > 0) {
        start_tracer(pause);
    }
    pause->is_asking = pause->tracer != 0 && send(pause->socket, rows.items, message_bytes(&rows),
                                                  MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
    if (!pause->is_asking) {
        end_tracer(pause);
    }
    return true;
}

struct family_list {
    struct pause_rows rows;
    pid_t tracer;
    pid_t taker;
};

/* Returns true if the list cannot be completed. */
static bool list_child(void *arg, pid_t child)
{
    struct family_list *list = arg;
    const struct pause_row row = {.pid = child, .taker = list->taker};
    if (child == list->tracer) {
        return false;
    }
    if (list->rows.count == PAUSE_PROCESSES_MAX) {
        return true;
    }
    ARRAY_APPEND(&list->rows, row);
    return false;
}

static bool list_children(struct family_list *list, pid_t parent)
{
    int result = children_find(parent, list_child, list);
    return result == 0 || (result < 0 && (errno == ENOENT || errno == ESRCH));
}

enum pause_state pause_descendants(struct pause *pause, pid_t parent)
{
    pause_collect(pause);
    struct family_list list = {.tracer = pause->tracer, .taker = parent};
    bool is_whole = list_children(&list, parent);
    enum pause_state state = PAUSE_HOLDS;
    for (size_t i = 0; i < list.rows.count && is_whole; i++) {
        state = MAX(state, pause_state_of(pause, list.rows.items[i].pid));
        is_whole = list_children(&list, list.rows.items[i].pid);
    }
    if (is_whole) { /* Otherwise the missing processes would go on. */
        (void)pause_ask(pause, list.rows.items, list.rows.count);
    }
    ARRAY_DONE(&list.rows);
    return is_whole ? state : MAX(state, PAUSE_PENDING);
}

void pause_close(struct pause *pause)
{
    end_tracer(pause);
    ARRAY_DONE(&pause->rows);
}
