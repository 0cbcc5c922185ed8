/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves a snapshot to a file for a client, which polls for the result.
 *
 *     IDLE --begin--> CHECKPOINT --done--> WRITES --done--> READY --taken, or timeout--> IDLE
 *                         |                  |
 *                         +------ error -----+--> FAILED --reported, or timeout--> IDLE
 *
 * If the client stops polling, a different client is allowed to take over. The save then starts again for the new
 * client, as soon as the running checkpoint or write has ended.
 */
#include "server/host/saver.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/disk.h"
#include "common/logging.h"
#include "server/host/backup.h"
#include "server/store/snapshot.h"

#define ABANDONED_MS 30000u /* a client that has not polled for this long is gone */
/* If a client has not polled for this long, a different client is allowed to take over the save. Clients normally poll
 * ten times a second. */
#define SILENT_MS 1000u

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
    enum saver_state state;
    uint64_t id;        /* id of the client's request */
    uint64_t now_ms;    /* time of the newest turn */
    uint64_t polled_ms; /* time of the client's last poll */
    enum err err;
    bool with_keys;
    bool must_restart; /* another client has taken over; the running step is discarded */
    atomic_bool stop;
    uv_work_t work;
    char checkpoint[SAVE_PATH_BYTES]; /* folder of the checkpoint */
    char file[SAVE_PATH_BYTES];
};

static void discard(struct saver *saver)
{
    (void)unlink(saver->file);
    (void)disk_remove_folder(saver->checkpoint);
    saver->state = SAVER_IDLE;
}

static void fail(struct saver *saver, enum err err)
{
    log_warn("snapshot", "not_saved", "err=%s", err_name(err));
    discard(saver);
    saver->err = err;
    saver->state = SAVER_FAILED;
}

struct saver *saver_new(uv_loop_t *loop, struct store *store, const char *data)
{
    struct saver *saver = calloc(1, sizeof(*saver));

    if (saver != NULL) {
        saver->loop = loop;
        saver->store = store;
        saver->now_ms = clock_monotonic_ms();
        (void)snprintf(saver->checkpoint, sizeof(saver->checkpoint), "%s/saving", data);
        (void)snprintf(saver->file, sizeof(saver->file), "%s/saved", data);
        discard(saver);
    }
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

static void write_file(uv_work_t *work)
{
    struct saver *saver = work->data;
    const struct backup_work wanted = {.store = saver->checkpoint,
                                       .path = saver->file,
                                       .with_keys = saver->with_keys,
                                       .stop = &saver->stop};

    saver->err = backup_write(&wanted);
    /* Remove the checkpoint on this worker thread. The checkpoint may hold the last hard links to some files, and
     * deleting such files is slow. */
    (void)disk_remove_folder(saver->checkpoint);
}

static void on_written(uv_work_t *work, int status)
{
    struct saver *saver = work->data;

    (void)status;
    if (saver->must_restart) {
        restart(saver);
        return;
    }
    if (saver->err != ERR_OK) {
        fail(saver, saver->err);
        return;
    }
    saver->state = SAVER_READY;
    log_info("snapshot", "saved", "path=\"%s\"", saver->file);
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
    if (err == ERR_OK && uv_queue_work(saver->loop, &saver->work, write_file, on_written) != 0) {
        err = ERR_MEMORY;
    }
    if (err == ERR_OK) {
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
        atomic_store(&saver->stop, true);
        saver->must_restart = true;
    } else {
        /* Deleting the old file is safe. A client that is still copying the file holds an open descriptor. */
        discard(saver);
        err = start(saver);
    }
    if (err == ERR_OK) {
        saver->id = wanted->id;
        saver->with_keys = wanted->with_keys;
    }
    return err;
}

enum err saver_ask(struct saver *saver, const Wire__Save *wanted, struct save_state *out)
{
    enum err err = wanted->begin ? begin(saver, wanted) : ERR_OK;
    struct stat file;

    if (err != ERR_OK) {
        return err;
    }
    if (saver->state == SAVER_IDLE || saver->id != wanted->id) {
        return wanted->taken ? ERR_OK : ERR_NO_NODE;
    }
    saver->polled_ms = saver->now_ms;
    *out = (struct save_state){.is_ready = saver->state == SAVER_READY};
    (void)snprintf(out->path, sizeof(out->path), "%s", saver->file);
    out->bytes = stat(saver->file, &file) == 0 ? (uint64_t)file.st_size : 0;
    if (saver->state == SAVER_FAILED) {
        saver->state = SAVER_IDLE;
        return saver->err;
    }
    if (wanted->taken && saver->state == SAVER_READY) {
        discard(saver);
    }
    return ERR_OK;
}

/* ---- lifecycle ---- */

void saver_turn(struct saver *saver, uint64_t now_ms)
{
    bool is_abandoned = saver->state != SAVER_IDLE && now_ms > saver->polled_ms + ABANDONED_MS;

    saver->now_ms = now_ms;
    if (is_abandoned && saver->state == SAVER_WRITES) {
        atomic_store(&saver->stop, true);
    } else if (is_abandoned && saver->state != SAVER_CHECKPOINT) {
        discard(saver);
    }
}

void saver_stop(struct saver *saver)
{
    atomic_store(&saver->stop, true);
    saver->must_restart = false;
}

void saver_free(struct saver *saver)
{
    free(saver);
}
