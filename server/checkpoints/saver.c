/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a backup for a client, which polls for it. A thread writes the backup into a pipe, and each answer carries what
 * the pipe holds. So the backup needs no space, and a slow client slows the thread down. A client that does not ask for
 * such a stream gets the name of a file instead.
 *
 *     IDLE --begin--> CHECKPOINT --done--> WRITES --done--> READY --taken, or timeout--> IDLE
 *                         |                  |
 *                         +------ error -----+--> FAILED --reported, or timeout--> IDLE
 *
 * If the client stops polling, a different client is allowed to take over. The save then starts again for the new
 * client, as soon as the running checkpoint or write has ended.
 */
#include "server/checkpoints/saver.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "server/checkpoints/backup.h"
#include "server/store/snapshot.h"

#define ABANDONED_MS 30000u /* a client that has not polled for this long is gone */
/* If a client has not polled for this long, a different client is allowed to take over the save. Clients normally poll
 * ten times a second. */
#define SILENT_MS 1000u
/* A client that polls, but takes no data for this long, is abandoned too, because the checkpoint keeps garbage. */
#define STALLED_MS 600000u
#define PIPE_BYTES (1u * MIB) /* the largest pipe that any user may have */

enum saver_state {
    SAVER_IDLE,
    SAVER_CHECKPOINT,
    SAVER_WRITES,
    SAVER_READY,
    SAVER_FAILED,
};

struct saver {
    uv_loop_t *loop;
    struct store *store;
    const uint8_t *ensemble;
    enum saver_state state;
    uint64_t id;        /* id of the client's request */
    uint64_t now_ms;    /* time of the newest iteration */
    uint64_t polled_ms; /* time of the client's last poll */
    uint64_t read_ms;   /* time of the last poll that asked for data */
    enum err err;
    bool with_keys;
    bool streams;
    int write_fd;       /* the pipe or the file; belongs to the thread */
    int read_fd;        /* the pipe; -1: none */
    struct buffer sent; /* the data of the last answer */
    uint64_t sent_offset;
    bool must_restart; /* another client has taken over; the running step is discarded */
    atomic_bool stop;
    uv_work_t work;
    char checkpoint[SAVE_PATH_BYTES]; /* directory of the checkpoint */
    char file[SAVE_PATH_BYTES];
};

/* Makes the writing thread end soon, even if it waits for the pipe. */
static void interrupt(struct saver *saver)
{
    atomic_store(&saver->stop, true);
    (void)disk_close(saver->read_fd, 0);
    saver->read_fd = -1;
}

static void discard(struct saver *saver)
{
    interrupt(saver);
    buffer_done(&saver->sent);
    saver->sent_offset = 0;
    (void)unlink(saver->file);
    (void)disk_remove_dir(saver->checkpoint);
    saver->state = SAVER_IDLE;
}

static void fail(struct saver *saver, enum err err)
{
    log_warn("snapshot", "not_saved", "err=%s", err_name(err));
    discard(saver);
    saver->err = err;
    saver->state = SAVER_FAILED;
}

struct saver *saver_new(uv_loop_t *loop, struct store *store, const char *data,
                        const uint8_t *ensemble)
{
    struct saver *saver = xcalloc(1, sizeof(*saver));

    saver->loop = loop;
    saver->store = store;
    saver->ensemble = ensemble;
    saver->read_fd = -1;
    saver->now_ms = clock_monotonic_ms();
    (void)snprintf(saver->checkpoint, sizeof(saver->checkpoint), "%s/saving", data);
    (void)snprintf(saver->file, sizeof(saver->file), "%s/saved", data);
    discard(saver);
    return saver;
}

/* ---- the work ---- */

static enum err start(struct saver *saver)
{
    enum err err = store_checkpoint_start(saver->store, saver->checkpoint);

    saver->must_restart = false;
    if (err == ERR_OK) {
        atomic_store(&saver->stop, false);
        saver->state = SAVER_CHECKPOINT;
    }
    return err;
}

/* Starts the save again for a new client. Call when the last step of the abandoned save has ended. */
static void restart(struct saver *saver)
{
    discard(saver);
    enum err err = start(saver);
    if (err != ERR_OK) {
        fail(saver, err);
    }
}

/* Returns 0, or -1 with errno. */
static int open_output(struct saver *saver)
{
    int ends[2];

    if (!saver->streams) {
        saver->write_fd = open(saver->file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        return saver->write_fd >= 0 ? 0 : -1;
    }
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -1;
    }
    saver->read_fd = ends[0];
    saver->write_fd = ends[1];
    (void)fcntl(saver->read_fd, F_SETPIPE_SZ, PIPE_BYTES); /* A smaller pipe is only slower. */
    CHECK(fcntl(saver->read_fd, F_SETFL, O_NONBLOCK) == 0);
    return 0;
}

static void write_backup(uv_work_t *work)
{
    struct saver *saver = work->data;
    const struct backup_work wanted = {.store = saver->checkpoint,
                                       .ensemble = saver->ensemble,
                                       .fd = saver->write_fd,
                                       .with_keys = saver->with_keys,
                                       .stop = &saver->stop};

    saver->err = backup_write(&wanted);
    (void)close(saver->write_fd);
    /* Remove the checkpoint on this worker thread. The checkpoint may hold the last hard links to some files, and
     * deleting such files is slow. */
    (void)disk_remove_dir(saver->checkpoint);
}

static void on_written(uv_work_t *work, int status)
{
    struct saver *saver = work->data;

    (void)status;
    if (saver->err == ERR_CORRUPT) {
        store_note_damage(saver->store, "a backup could not read all rows");
    }
    if (saver->must_restart) {
        restart(saver);
        return;
    }
    if (saver->err != ERR_OK || atomic_load(&saver->stop)) {
        fail(saver, atomic_load(&saver->stop) ? ERR_CANCELED : saver->err);
        return;
    }
    saver->state = SAVER_READY;
    log_info("snapshot", "saved", "path=\"%s\"", saver->streams ? "-" : saver->file);
}

bool saver_checkpointed(struct saver *saver, enum err err)
{
    if (saver->state != SAVER_CHECKPOINT) {
        return false;
    }
    if (saver->must_restart) {
        restart(saver);
        return true;
    }
    saver->work.data = saver;
    if (err == ERR_OK) {
        err = disk_err(open_output(saver));
    }
    if (err == ERR_OK) {
        CHECK(uv_queue_work(saver->loop, &saver->work, write_backup, on_written) == 0);
        saver->state = SAVER_WRITES;
    } else {
        fail(saver, err);
    }
    return true;
}

/* ---- requests ---- */

static enum err begin(struct saver *saver, const Wire__Save *wanted)
{
    bool is_running = saver->state == SAVER_CHECKPOINT || saver->state == SAVER_WRITES;
    enum err err = ERR_OK;

    if (saver->state != SAVER_IDLE && saver->id == wanted->id) {
        return ERR_OK;
    }
    if (saver->state != SAVER_IDLE && saver->now_ms <= saver->polled_ms + SILENT_MS) {
        return ERR_BUSY;
    }
    if (is_running) {
        interrupt(saver);
        saver->must_restart = true;
    } else {
        /* Deleting the old file is safe. A client that is still copying the file holds an open descriptor. */
        discard(saver);
        err = start(saver);
    }
    if (err == ERR_OK) {
        saver->id = wanted->id;
        saver->with_keys = wanted->with_keys;
        saver->streams = wanted->streams;
        saver->read_ms = saver->now_ms;
    }
    return err;
}

/* Replaces the data of the last answer with what the pipe holds. Sets *out_is_end if no more will follow. */
static enum err read_pipe(struct saver *saver, bool *out_is_end)
{
    saver->sent_offset += saver->sent.len;
    buffer_clear(&saver->sent);
    ssize_t len = read(saver->read_fd, buffer_reserve(&saver->sent, PIPE_BYTES), PIPE_BYTES);
    saver->sent.len = len > 0 ? (size_t)len : 0;
    /* The pipe also ends after a failure, so only the state tells that the backup is complete. */
    *out_is_end = len == 0 && saver->state == SAVER_READY;
    return len >= 0 || errno == EAGAIN ? ERR_OK : ERR_IO;
}

static enum err answer_with_data(struct saver *saver, uint64_t offset, struct save_state *out)
{
    enum err err = ERR_OK;

    saver->read_ms = saver->now_ms;
    if (saver->read_fd < 0) {
        return ERR_OK; /* The thread has not begun, or is being stopped. */
    }
    if (offset == saver->sent_offset + saver->sent.len) {
        err = read_pipe(saver, &out->is_ready);
    } else if (offset != saver->sent_offset) {
        err = ERR_INVALID;
    }
    out->data = wire_bytes(saver->sent.data, saver->sent.len);
    return err;
}

static void answer_with_file(const struct saver *saver, struct save_state *out)
{
    struct stat file;

    out->is_ready = saver->state == SAVER_READY;
    (void)snprintf(out->path, sizeof(out->path), "%s", saver->file);
    out->bytes = stat(saver->file, &file) == 0 ? (uint64_t)file.st_size : 0;
}

enum err saver_ask(struct saver *saver, const Wire__Save *wanted, struct save_state *out)
{
    bool is_known = saver->state != SAVER_IDLE && saver->id == wanted->id;
    enum err err = wanted->begin ? begin(saver, wanted) : ERR_OK;

    if (err != ERR_OK) {
        return err;
    }
    if (saver->state == SAVER_IDLE || saver->id != wanted->id) {
        return wanted->taken ? ERR_OK : ERR_NO_NODE;
    }
    saver->polled_ms = saver->now_ms;
    *out = (struct save_state){.is_new = !is_known, .streams = saver->streams};
    if (saver->state == SAVER_FAILED) {
        saver->state = SAVER_IDLE;
        return saver->err;
    }
    if (wanted->taken && saver->state == SAVER_READY) {
        out->is_stored = !wanted->failed;
        discard(saver);
    } else if (wanted->taken) {
        saver->polled_ms = 0; /* The client has given up. */
    } else if (!saver->streams) {
        answer_with_file(saver, out);
    } else if (wanted->reads) {
        return answer_with_data(saver, wanted->offset, out);
    }
    return ERR_OK;
}

/* ---- lifecycle ---- */

void saver_iteration(struct saver *saver, uint64_t now_ms)
{
    bool is_abandoned =
        saver->state != SAVER_IDLE && (now_ms > saver->polled_ms + ABANDONED_MS ||
                                       (saver->streams && now_ms > saver->read_ms + STALLED_MS));

    saver->now_ms = now_ms;
    if (is_abandoned && saver->state == SAVER_WRITES) {
        interrupt(saver);
    } else if (is_abandoned && saver->state != SAVER_CHECKPOINT) {
        discard(saver);
    }
}

void saver_stop(struct saver *saver)
{
    interrupt(saver);
    saver->must_restart = false;
}

void saver_free(struct saver *saver)
{
    if (saver != NULL) {
        (void)disk_close(saver->read_fd, 0);
        buffer_done(&saver->sent);
    }
    free(saver);
}
