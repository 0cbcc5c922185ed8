/* SPDX-License-Identifier: Apache-2.0
 *
 * The receiving side of snapshots.
 *
 * Invariants:
 *   1. At most one chunk is in flight: requested, or being written. Everything before (file, offset) is written.
 *   2. is_busy is true exactly while a thread pool request is in progress; nothing is freed then.
 *   3. `snapshot` is set from the offer until its files are removed or the process restarts. During that time the log
 *      entries after the snapshot are kept (snapshot_receiver_index).
 */
#include "server/net/snapshot_receive.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "server/store/snapshot.h"

#define DIAL_AGAIN_MS 500u /* delay before redialing a lost connection */
/* If the sender is silent this long, the receiver waits for another offer. */
#define SENDER_SILENT_MS 30000u
#define PATH_BYTES       700u

struct snapshot_receiver {
    uv_loop_t *loop;
    struct peer_conns *peers;
    const char *data;
    struct snapshot_receiver_env env;
    uint64_t from;            /* the sender; 0: no transfer in progress */
    struct snapshot snapshot; /* as offered */
    struct peer_conn *conn;
    bool is_open; /* the connection's handshake is done */
    uint64_t dial_ms;
    uint64_t heard_ms;
    uint32_t file; /* index of the current file; equals file_count when all are complete */
    uint64_t offset;
    uv_file fd; /* descriptor of `file`; -1: not open */
    bool is_busy;
    bool stopped;
    bool is_complete;
    uv_fs_t request;
    uv_work_t work;
    enum err work_err;
    uint8_t *bytes; /* buffer of SNAPSHOT_CHUNK_BYTES, allocated during a transfer */
    size_t len;
};

/* ---- ending a transfer ---- */

static void close_file(struct snapshot_receiver *receiver)
{
    if (receiver->fd >= 0) {
        (void)close(receiver->fd);
        receiver->fd = -1;
    }
}

static void close_conn(struct snapshot_receiver *receiver)
{
    if (receiver->conn != NULL) {
        peer_conn_close_bulk(receiver->conn);
        receiver->conn = NULL;
    }
    receiver->is_open = false;
}

static void reset(struct snapshot_receiver *receiver)
{
    CHECK(!receiver->is_busy);
    close_conn(receiver);
    close_file(receiver);
    snapshot_done(&receiver->snapshot);
    free(receiver->bytes);
    receiver->bytes = NULL;
    receiver->from = 0;
}

/* Tells the sender that the transfer is over. `result` is ERR_OK if this replica has, or will have, the snapshot's
 * content. */
static void send_end(struct snapshot_receiver *receiver, uint64_t to, uint64_t snapshot,
                     enum err result)
{
    Wire__SnapshotEnd *end =
        WIRE(SnapshotEnd, snapshot_end, .snapshot = snapshot, .installed = result == ERR_OK,
             .is_damaged = result == ERR_CORRUPT);

    peer_conns_send(receiver->peers, to, WIRE_TO_PEER(SNAPSHOT_END, .snapshot_end = end));
}

/* Closes the current file, and runs `work` on the thread pool. */
static void start_work(struct snapshot_receiver *receiver, uv_work_cb work, uv_after_work_cb after)
{
    close_file(receiver);
    receiver->work.data = receiver;
    CHECK(uv_queue_work(receiver->loop, &receiver->work, work, after) == 0);
    receiver->is_busy = true;
}

static void remove_files(uv_work_t *work)
{
    const struct snapshot_receiver *receiver = work->data;
    char dir[PATH_BYTES];

    (void)snprintf(dir, sizeof(dir), "%.600s/incoming", receiver->data);
    (void)snapshot_receive_begin(receiver->data);
    (void)rmdir(dir);
}

static void on_removed(uv_work_t *work, int status)
{
    struct snapshot_receiver *receiver = work->data;

    (void)status;
    receiver->is_busy = false;
    reset(receiver);
}

/* Removes the received files. The removal runs on the thread pool because it is slow. It includes incoming.complete,
 * which a failed sync might have left behind. That file would make a later start install the snapshot, even if the log
 * no longer has the entries that follow the snapshot. */
static void discard(struct snapshot_receiver *receiver)
{
    close_conn(receiver);
    start_work(receiver, remove_files, on_removed);
}

static void give_up(struct snapshot_receiver *receiver, const char *why, enum err err)
{
    log_warn("snapshot", "not_taken", "peer=%" PRIu64 " index=%" PRIu64 " reason=\"%s\" err=%s",
             receiver->from, receiver->snapshot.index, why, err_name(err));
    send_end(receiver, receiver->from, receiver->snapshot.id, err);
    discard(receiver);
}

/* ---- verifying and syncing the files ---- */

static void sync_all(uv_work_t *work)
{
    struct snapshot_receiver *receiver = work->data;
    char dir[PATH_BYTES];

    (void)snprintf(dir, sizeof(dir), "%.600s/incoming", receiver->data);
    receiver->work_err = receiver->env.verify(dir, receiver->snapshot.index);
    if (receiver->work_err == ERR_OK) {
        receiver->work_err = snapshot_receive_end(receiver->data, &receiver->snapshot);
    }
}

static void on_synced(uv_work_t *work, int status)
{
    struct snapshot_receiver *receiver = work->data;

    receiver->is_busy = false;
    if (receiver->stopped) {
        reset(receiver);
    } else if (status != 0 || receiver->work_err != ERR_OK) {
        give_up(receiver, "verifying and syncing", status != 0 ? ERR_CANCELED : receiver->work_err);
    } else {
        log_info("snapshot", "taken", "peer=%" PRIu64 " index=%" PRIu64 " files=%zu",
                 receiver->from, receiver->snapshot.index, receiver->snapshot.file_count);
        send_end(receiver, receiver->from, receiver->snapshot.id, ERR_OK);
        receiver->is_complete = true;
        close_conn(receiver);
        receiver->env.complete(receiver->env.context);
    }
}

/* ---- chunks ---- */

/* Opens the next file that still needs data. Empty files are created and skipped. */
static enum err advance(struct snapshot_receiver *receiver)
{
    for (; receiver->file < receiver->snapshot.file_count; receiver->file++) {
        if (receiver->fd < 0) {
            char path[PATH_BYTES + SNAPSHOT_NAME_BYTES + 12];
            (void)snprintf(path, sizeof(path), "%.600s/incoming/%s", receiver->data,
                           receiver->snapshot.files[receiver->file].name);
            receiver->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        }
        if (receiver->fd < 0) {
            return ERR_IO;
        }
        if (receiver->offset < receiver->snapshot.files[receiver->file].bytes) {
            break;
        }
        close_file(receiver);
        receiver->offset = 0;
    }
    return ERR_OK;
}

/* Requests the next chunk, or syncs the files if all are complete. */
static void ask(struct snapshot_receiver *receiver)
{
    if (receiver->is_busy || !receiver->is_open) {
        return;
    }
    enum err err = advance(receiver);
    if (err != ERR_OK) {
        give_up(receiver, "opening a file", err);
    } else if (receiver->file == receiver->snapshot.file_count) {
        start_work(receiver, sync_all, on_synced);
    } else {
        Wire__SnapshotRead *read =
            WIRE(SnapshotRead, snapshot_read, .snapshot = receiver->snapshot.id,
                 .file = receiver->file, .offset = receiver->offset);
        peer_conn_send_bulk(receiver->conn, WIRE_TO_PEER(SNAPSHOT_READ, .snapshot_read = read),
                            NULL, 0);
    }
}

static void on_written(uv_fs_t *request)
{
    struct snapshot_receiver *receiver = request->data;
    ssize_t result = request->result;

    uv_fs_req_cleanup(request);
    receiver->is_busy = false;
    if (receiver->stopped) {
        reset(receiver);
    } else if (result < 0 || (size_t)result != receiver->len) {
        give_up(receiver, "writing", result < 0 ? err_from_errno((int)-result) : ERR_NO_SPACE);
    } else {
        receiver->offset += receiver->len;
        ask(receiver);
    }
}

enum err snapshot_receiver_chunk(struct snapshot_receiver *receiver, struct peer_conn *conn,
                                 const Wire__SnapshotChunk *chunk, const uint8_t *bytes, size_t len)
{
    if (conn != receiver->conn) {
        return ERR_CLOSED;
    }
    if (receiver->is_busy || receiver->file >= receiver->snapshot.file_count ||
        chunk->snapshot != receiver->snapshot.id || chunk->file != receiver->file ||
        chunk->offset != receiver->offset) {
        return ERR_MALFORMED;
    }
    uint64_t left = receiver->snapshot.files[receiver->file].bytes - receiver->offset;
    if (len != (left < SNAPSHOT_CHUNK_BYTES ? left : SNAPSHOT_CHUNK_BYTES)) {
        return ERR_MALFORMED;
    }
    receiver->heard_ms = clock_monotonic_ms();
    memcpy(receiver->bytes, bytes, len);
    receiver->len = len;
    receiver->request.data = receiver;
    uv_buf_t written = uv_buf_init((char *)receiver->bytes, (unsigned)len);
    /* With one buffer and a callback, the call allocates nothing and cannot fail. */
    CHECK(uv_fs_write(receiver->loop, &receiver->request, receiver->fd, &written, 1,
                      (int64_t)receiver->offset, on_written) == 0);
    receiver->is_busy = true;
    return ERR_OK;
}

/* ---- connections ---- */

static void connect_now(struct snapshot_receiver *receiver)
{
    receiver->is_open = false;
    receiver->conn = peer_conns_dial_bulk(receiver->peers, receiver->from);
    receiver->dial_ms = clock_monotonic_ms() + DIAL_AGAIN_MS;
}

void snapshot_receiver_opened(struct snapshot_receiver *receiver, struct peer_conn *conn)
{
    if (conn == receiver->conn) {
        receiver->is_open = true;
        ask(receiver);
    }
}

void snapshot_receiver_closed(struct snapshot_receiver *receiver, struct peer_conn *conn)
{
    if (conn == receiver->conn) {
        receiver->conn = NULL;
        receiver->is_open = false;
        receiver->dial_ms = clock_monotonic_ms() + DIAL_AGAIN_MS;
    }
}

void snapshot_receiver_iteration(struct snapshot_receiver *receiver, uint64_t applied,
                                 uint64_t now_ms)
{
    if (receiver->from == 0 || receiver->is_busy || receiver->stopped || receiver->is_complete) {
        return;
    }
    if (applied >= receiver->snapshot.index) {
        log_info("snapshot", "not_needed", "peer=%" PRIu64 " index=%" PRIu64 " applied=%" PRIu64,
                 receiver->from, receiver->snapshot.index, applied);
        send_end(receiver, receiver->from, receiver->snapshot.id, ERR_OK);
        discard(receiver);
    } else if (now_ms > receiver->heard_ms + SENDER_SILENT_MS) {
        give_up(receiver, "no answer", ERR_TIMEOUT);
    } else if (receiver->conn == NULL && now_ms >= receiver->dial_ms) {
        connect_now(receiver);
    }
}

/* ---- offers ---- */

static enum err copy_offer(struct snapshot *to, const Wire__SnapshotOffer *offer)
{
    if (offer->n_files == 0 || offer->n_files > SNAPSHOT_FILES_MAX || offer->index == 0) {
        return ERR_MALFORMED;
    }
    *to = (struct snapshot){.id = offer->snapshot, .index = offer->index, .term = offer->term};
    to->files = xcalloc(offer->n_files, sizeof(to->files[0]));
    for (size_t i = 0; i < offer->n_files; i++) {
        const Wire__SnapshotOffer__File *file = offer->files[i];
        if (!snapshot_name_is_good((const char *)file->name.data, file->name.len) ||
            file->bytes > INT64_MAX) {
            snapshot_done(to);
            return ERR_MALFORMED;
        }
        memcpy(to->files[i].name, file->name.data, file->name.len);
        to->files[i].bytes = file->bytes;
    }
    to->file_count = offer->n_files;
    return ERR_OK;
}

static enum err begin(struct snapshot_receiver *receiver, uint64_t from,
                      const Wire__SnapshotOffer *offer)
{
    struct snapshot snapshot;
    TRY(copy_offer(&snapshot, offer));
    if (receiver->from != 0) {
        /* The files of the older snapshot must go first. The sender repeats its offer. */
        snapshot_done(&snapshot);
        discard(receiver);
        return ERR_OK;
    }
    if (!receiver->env.fits(receiver->env.context, snapshot.index, snapshot.term,
                            snapshot_bytes(&snapshot))) {
        send_end(receiver, from, snapshot.id, ERR_NO_SPACE);
        snapshot_done(&snapshot);
        return ERR_OK;
    }
    receiver->snapshot = snapshot;
    receiver->from = from;
    receiver->file = 0;
    receiver->offset = 0;
    receiver->heard_ms = clock_monotonic_ms();
    receiver->bytes = xmalloc(SNAPSHOT_CHUNK_BYTES);
    enum err err = snapshot_receive_begin(receiver->data);
    if (err != ERR_OK) {
        give_up(receiver, "preparing the directory", err);
        return ERR_OK; /* the failure is local; the offer was valid */
    }
    log_info("snapshot", "taking", "peer=%" PRIu64 " index=%" PRIu64 " files=%zu", from,
             receiver->snapshot.index, receiver->snapshot.file_count);
    connect_now(receiver);
    return ERR_OK;
}

enum err snapshot_receiver_offer(struct snapshot_receiver *receiver, uint64_t from,
                                 const Wire__SnapshotOffer *offer, uint64_t applied)
{
    /* Switch to the new sender if the current sender is unreachable. The current sender might have died. */
    bool is_other = receiver->from != from && !receiver->is_open;
    bool is_newer = receiver->from == 0 || is_other || offer->index > receiver->snapshot.index;

    /* Ignore the offer if it cannot be handled now. Nothing is lost, because the sender repeats it. */
    if (receiver->stopped || receiver->is_complete || receiver->is_busy) {
        return ERR_OK;
    }
    if (offer->index <= applied) {
        send_end(receiver, from, offer->snapshot, ERR_OK);
        return ERR_OK;
    }
    return is_newer ? begin(receiver, from, offer) : ERR_OK;
}

uint64_t snapshot_receiver_index(const struct snapshot_receiver *receiver)
{
    return receiver->from != 0 ? receiver->snapshot.index : UINT64_MAX;
}

/* ---- lifecycle ---- */

struct snapshot_receiver *snapshot_receiver_new(uv_loop_t *loop, struct peer_conns *peers,
                                                const char *data,
                                                const struct snapshot_receiver_env *env)
{
    struct snapshot_receiver *receiver = xmalloc(sizeof(*receiver));

    *receiver = (struct snapshot_receiver){
        .loop = loop, .peers = peers, .data = data, .env = *env, .fd = -1};
    return receiver;
}

void snapshot_receiver_stop(struct snapshot_receiver *receiver)
{
    receiver->stopped = true;
    if (!receiver->is_busy) {
        reset(receiver);
    } else {
        close_conn(receiver);
    }
}

bool snapshot_receiver_is_idle(const struct snapshot_receiver *receiver)
{
    return !receiver->is_busy;
}

void snapshot_receiver_free(struct snapshot_receiver *receiver)
{
    if (receiver != NULL) {
        CHECK(snapshot_receiver_is_idle(receiver));
        reset(receiver);
        free(receiver);
    }
}
