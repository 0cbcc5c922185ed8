/* SPDX-License-Identifier: Apache-2.0
 *
 * Manages the worker processes: requests them from the zygote, gives them queued operations and abandons those that
 * hang. The code of the zygote and the workers is in injector.c.
 */
#include "fs/mount/inject/inject_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/logging.h"
#include "common/node/short_name.h"
#include "fs/mount/mirror_copy/copy.h"
#include "fs/mount/nodes/name_cache.h"

#define STUCK_MS      5000u /* a worker is abandoned if one operation takes this long */
#define CLONE_MS      2000u /* a new mount waits this long for its workers, usually for a millisecond */
#define WATCH_TICK_MS 1000u
#define GREETING_NAME "worker-%016" PRIx64

static void free_owner(uv_handle_t *handle)
{
    free(handle->data);
}

/* Disconnects the worker; the timer starts a replacement. */
static void worker_end(struct worker *worker)
{
    struct injection *injection = worker->injection;
    struct inject_op *op = worker->op;
    for (size_t i = 0; i < INJECT_WORKERS; i++) {
        if (injection->worker[i] == worker) {
            injection->worker[i] = NULL;
        }
    }
    worker->op = NULL;
    uv_close((uv_handle_t *)&worker->poll, free_owner);
    (void)close(worker->fd);
    process_close(&worker->process);
    if (op != NULL) {
        inject_answered(injection, op, (struct inject_result){.error = EIO});
    }
}

/* Receives a worker's first message, its pidfd. */
static void take_process(struct worker *worker)
{
    worker->process.pidfd = injector_receive(worker->fd);
    if (worker->process.pidfd < 0) {
        worker_end(worker);
    } else {
        inject_workers_start(worker->injection);
    }
}

static void on_result(uv_poll_t *poll, int status, int events)
{
    struct worker *worker = poll->data;
    struct injection *injection = worker->injection;
    struct inject_result result = {.error = EIO};
    (void)status, (void)events;
    if (worker->process.pidfd < 0) {
        take_process(worker);
        return;
    }
    ssize_t got = recv(worker->fd, &result, sizeof result, MSG_DONTWAIT);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    struct inject_op *op = worker->op;
    if (got != (ssize_t)sizeof result || (op == NULL && !worker->greets)) {
        worker_end(worker);
        return;
    }
    worker->op = NULL;
    worker->greets = false;
    if (op != NULL) {
        inject_answered(injection, op, result);
        name_cache_progress(injection->mount);
    }
    inject_workers_start(injection);
}

/* Asks the zygote to fork a worker process. */
static void worker_request(struct injection *injection, size_t slot)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return;
    }
    struct worker *worker = xcalloc(1, sizeof *worker);
    bool is_sent = injector_send(injection->control, ends[1]);
    if (!is_sent && errno == EPIPE) {
        log_error("replay", "zygote_gone", "%s", "no more events are replayed");
        injection->has_zygote = false;
    }
    (void)close(ends[1]);
    if (!is_sent || uv_poll_init(injection->mount->loop, &worker->poll, ends[0]) != 0) {
        (void)close(ends[0]);
        free(worker);
        return;
    }
    worker->injection = injection;
    worker->fd = ends[0];
    worker->process.pidfd = -1;
    worker->poll.data = worker;
    injection->worker[slot] = worker;
    CHECK(uv_poll_start(&worker->poll, UV_READABLE, on_result) == 0);
}

/* Records an abandoned worker, and forgets earlier ones that have exited. */
static void note_abandoned(struct injection *injection, const struct process *process)
{
    size_t count = 0;
    for (size_t i = 0; i < injection->abandoned_count; i++) {
        if (process_is_gone(&injection->abandoned[i])) {
            process_close(&injection->abandoned[i]);
        } else {
            injection->abandoned[count++] = injection->abandoned[i];
        }
    }
    injection->abandoned_count = count;
    int pidfd = count < INJECT_ABANDONED_MAX ? dup(process->pidfd) : -1;
    if (pidfd >= 0) {
        injection->abandoned[injection->abandoned_count++] =
            (struct process){.tgid = process->tgid, .pidfd = pidfd};
    }
}

/* Kills a stuck worker. The worker is blocked in the kernel, waiting for a lock that another process holds. The
 * worker's requests fail with EIO until it has exited (inject_op_of). */
static void worker_abandon(struct worker *worker)
{
    struct injection *injection = worker->injection;
    log_warn("replay", "worker_stuck", "pid=%d kind=%d", (int)worker->process.tgid,
             worker->op != NULL ? (int)worker->op->what.kind : (int)INJECT_GREETING);
    note_abandoned(injection, &worker->process);
    if (worker->op != NULL && worker->op->failures < INJECT_TRIES - 2) {
        /* After this failure the operation gets only one more try. */
        worker->op->failures = INJECT_TRIES - 2;
    }
    process_kill(&worker->process);
    worker_end(worker);
}

static void on_timer(uv_timer_t *timer)
{
    struct injection *injection = timer->data;
    uint64_t now_ms = uv_now(injection->mount->loop);
    inject_advance(injection);
    inject_rescan(injection);
    for (size_t i = 0; i < INJECT_WORKERS; i++) {
        struct worker *worker = injection->worker[i];
        bool is_busy = worker != NULL && (worker->op != NULL || worker->greets);
        if (is_busy && now_ms - worker->since_ms > STUCK_MS) {
            worker_abandon(worker);
        } else if (worker != NULL && !is_busy && worker->process.tgid == 0) {
            /* The worker's first lookup did not reach the mount, so request it again. */
            worker->greeting = 0;
        }
        if (injection->worker[i] == NULL && injection->has_zygote) {
            worker_request(injection, i);
        }
    }
    inject_workers_start(injection);
}

static void send_order(struct worker *worker)
{
    worker->since_ms = uv_now(worker->injection->mount->loop);
    if (send(worker->fd, &worker->order, sizeof worker->order, MSG_NOSIGNAL | MSG_DONTWAIT) < 0) {
        worker_end(worker);
    }
}

/* Cloning makes the mount busy for a moment. So it happens at the start, and not with the first change of another host. */
static void order_clone(struct worker *worker)
{
    memset(&worker->order, 0, sizeof worker->order);
    worker->order.what.kind = INJECT_CLONE;
    worker->order.device = worker->injection->device;
    worker->has_cloned = worker->greets = true;
    send_order(worker);
}

static void greet(struct worker *worker)
{
    struct inject_order *greeting = &worker->order;
    if (getrandom(&worker->greeting, sizeof worker->greeting, 0) < 0 || worker->greeting == 0) {
        return; /* The timer retries. */
    }
    memset(greeting, 0, sizeof *greeting);
    greeting->what.kind = INJECT_GREETING;
    greeting->device = worker->injection->device;
    greeting->at.nodeid = OWN_NODEID;
    memcpy(greeting->at.path, OWN_NAME, sizeof OWN_NAME);
    (void)snprintf(greeting->at.name, sizeof greeting->at.name, GREETING_NAME, worker->greeting);
    worker->greets = true;
    send_order(worker);
}

/* Drops the operations that are ready to start. Called if the worker's greeting revealed no pid. Without the pid, the
 * mount could not distinguish the worker's requests from those of other programs. */
static void drop_startable(struct injection *injection)
{
    struct inject_op *op = NULL;
    while ((op = inject_next(injection)) != NULL) {
        inject_op_drop(injection, op, "no_worker");
    }
}

void inject_workers_start(struct injection *injection)
{
    if (injection->device == 0 || injection->is_closing || injection->source == INJECT_RESUMING) {
        return;
    }
    for (size_t i = 0; i < INJECT_WORKERS; i++) {
        struct worker *worker = injection->worker[i];
        if (worker == NULL || worker->process.pidfd < 0 || worker->op != NULL || worker->greets) {
            continue;
        }
        if (!worker->has_cloned) {
            order_clone(worker);
            continue;
        }
        if (worker->greeting == 0) {
            /* Delay the worker's first lookup (the greeting) until there is work, because an unmount during that lookup
             * would find a user's mount busy. */
            if (inject_next(injection) != NULL) {
                greet(worker);
            }
            continue;
        }
        if (worker->process.tgid == 0) {
            drop_startable(injection);
            return;
        }
        struct inject_op *op = inject_next(injection);
        if (op != NULL) {
            inject_order_fill(injection, op, &worker->order);
            op->order = &worker->order;
            worker->op = op;
            send_order(worker);
        }
    }
}

static bool is_starting(const struct worker *worker)
{
    return worker != NULL && worker->greeting == 0 && (worker->process.pidfd < 0 || worker->greets);
}

void inject_workers_await_clones(struct injection *injection)
{
    uint64_t until_ms = clock_monotonic_ms() + CLONE_MS;
    for (size_t i = 0; i < INJECT_WORKERS; i++) {
        uint64_t now_ms = 0;
        while (is_starting(injection->worker[i]) && (now_ms = clock_monotonic_ms()) < until_ms) {
            struct worker *worker = injection->worker[i];
            struct pollfd result = {.fd = worker->fd, .events = POLLIN};
            if (poll(&result, 1, (int)(until_ms - now_ms)) > 0) {
                on_result(&worker->poll, 0, UV_READABLE);
            }
        }
    }
}

bool inject_is_busy(const struct mount *mount)
{
    for (size_t i = 0; mount->injection != NULL && i < INJECT_WORKERS; i++) {
        const struct worker *worker = mount->injection->worker[i];
        if (worker != NULL && worker->op != NULL) {
            return true;
        }
    }
    return mount->injection != NULL && mount->injection->source == INJECT_RESUMING;
}

void inject_progress(struct mount *mount)
{
    if (mount->injection != NULL) {
        inject_workers_start(mount->injection);
    }
}

/* ---- open, close ---- */

void inject_open(struct mount *mount, int control)
{
    struct injection *injection = xmalloc(sizeof *injection);
    *injection = (struct injection){
        .mount = mount, .control = control, .has_zygote = true, .timer.data = injection};
    const struct handover_head *head = mount->handover->head;
    if (head->injected.session == head->session) {
        injection->position = head->injected;
    }
    mount->injection = injection;
    CHECK(uv_timer_init(mount->loop, &injection->timer) == 0);
    CHECK(uv_timer_start(&injection->timer, on_timer, 0, WATCH_TICK_MS) == 0);
}

void inject_close(struct mount *mount)
{
    struct injection *injection = mount->injection;
    if (injection == NULL) {
        return;
    }
    injection->is_closing = true;
    for (size_t i = 0; i < INJECT_WORKERS; i++) {
        if (injection->worker[i] != NULL) {
            worker_end(injection->worker[i]);
        }
    }
    for (size_t i = 0; i < injection->abandoned_count; i++) {
        process_close(&injection->abandoned[i]);
    }
    (void)close(injection->control);
    uv_close((uv_handle_t *)&injection->timer, free_owner);
    while (injection->queue != NULL) {
        inject_op_drop(injection, injection->queue, "closing");
    }
    inject_rescan(injection);
    copy_free(injection->former);
    mount->injection = NULL;
}

/* ---- identifying workers ---- */

void inject_greeted(const struct mount *mount, const char *name, pid_t pid)
{
    char expected[NAME_BYTES_SHOWN + 1];
    for (size_t i = 0; mount->injection != NULL && i < INJECT_WORKERS; i++) {
        struct worker *worker = mount->injection->worker[i];
        if (worker != NULL && worker->greets) {
            (void)snprintf(expected, sizeof expected, GREETING_NAME, worker->greeting);
            worker->process.tgid = strcmp(name, expected) == 0 ? pid : worker->process.tgid;
            mount->handover->head->workers[i] = worker->process.tgid;
        }
    }
}

/* True if the request from `pid` comes from `process`. If `process` has exited, the result is false, because the caller
 * must be a new process with the same pid. `pid` is 0 for a caller in another pid namespace. */
static bool is_caller(const struct process *process, pid_t pid)
{
    return pid != 0 && process->tgid == pid && !process_is_gone(process);
}

static const struct worker *worker_of(const struct injection *injection, pid_t pid)
{
    for (size_t i = 0; injection != NULL && i < INJECT_WORKERS; i++) {
        const struct worker *worker = injection->worker[i];
        if (worker != NULL && is_caller(&worker->process, pid)) {
            return worker;
        }
    }
    return NULL;
}

bool inject_is_worker(const struct mount *mount, pid_t pid)
{
    const struct injection *injection = mount->injection;
    bool found = worker_of(injection, pid) != NULL;
    for (size_t i = 0; injection != NULL && !found && i < injection->abandoned_count; i++) {
        found = is_caller(&injection->abandoned[i], pid);
    }
    return found;
}

struct inject_op *inject_op_of(const struct mount *mount, pid_t pid)
{
    const struct worker *worker = worker_of(mount->injection, pid);
    return worker != NULL && worker->op != NULL && !worker->op->changed_here ? worker->op : NULL;
}

static bool is_short_form_at(const struct inject_place *place, const struct inject_name *whole,
                             uint64_t parent_nodeid, const char *name)
{
    return place->nodeid == parent_nodeid &&
           short_name_matches(whole->name, strlen(whole->name), name, strlen(name));
}

const char *inject_whole_name(const struct mount *mount, pid_t pid, uint64_t parent_nodeid,
                              const char *name)
{
    const struct inject_op *op = inject_op_of(mount, pid);
    if (op != NULL && is_short_form_at(&op->order->at, &op->at, parent_nodeid, name)) {
        return op->at.name;
    }
    if (op != NULL && is_short_form_at(&op->order->to, &op->to, parent_nodeid, name)) {
        return op->to.name;
    }
    return name;
}

struct inode *inject_parked_in(const struct mount *mount, uint64_t parent_nodeid)
{
    for (size_t i = 0; mount->injection != NULL && i < INJECT_WORKERS; i++) {
        const struct worker *worker = mount->injection->worker[i];
        if (worker != NULL && worker->op != NULL && worker->order.parks &&
            worker->order.at.nodeid == parent_nodeid) {
            return worker->op->node;
        }
    }
    return NULL;
}
