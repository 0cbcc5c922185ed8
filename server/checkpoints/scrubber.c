/* SPDX-License-Identifier: Apache-2.0
 *
 * A scrub reads a checkpoint instead of the open store. So it sees one state while the replica goes on, bypasses
 * RocksDB's caches, and verifies the MANIFEST too. It reads with O_DIRECT, and evicts nothing: the page cache may hold
 * the last good copy.
 */
#include "server/checkpoints/scrubber.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/base/logging.h"
#include "server/checkpoints/inspect.h"

struct scrubber {
    uv_loop_t *loop;
    struct store *store;
    struct scrubber_env env;
    bool allows_direct;
    char dir[SAVE_PATH_BYTES];
    Wire__ScrubState state;
    bool awaits_checkpoint;
    bool was_damaged; /* at the start of this scrub */
    struct inspection inspection;
    uv_work_t work;
    enum err err;
    bool has_damaged_file;
};

struct scrubber *scrubber_new(uv_loop_t *loop, struct store *store, const char *data,
                              const struct scrubber_env *env)
{
    char file[SAVE_PATH_BYTES];
    struct scrubber *scrubber = xmalloc(sizeof *scrubber);

    *scrubber = (struct scrubber){.loop = loop, .store = store, .env = *env, .work.data = scrubber};
    (void)snprintf(file, sizeof file, "%s/store/CURRENT", data);
    scrubber->allows_direct = disk_allows_direct(file);
    (void)snprintf(scrubber->dir, sizeof scrubber->dir, "%s/scrubbing", data);
    (void)disk_remove_dir(scrubber->dir);
    return scrubber;
}

static void end(struct scrubber *scrubber, enum err err)
{
    log_info("store", "scrubbed", "index=%" PRIu64 " rows=%" PRIu64 " err=%s",
             scrubber->inspection.index, atomic_load(&scrubber->inspection.rows), err_name(err));
    scrubber->state =
        err == ERR_OK ? WIRE__SCRUB_STATE__SCRUB_INTACT : WIRE__SCRUB_STATE__SCRUB_FAILED;
    if (err == ERR_CORRUPT) {
        store_note_damage(scrubber->store, "a scrub could not read all rows");
    } else if (err == ERR_OK && scrubber->was_damaged) {
        store_forget_damage(scrubber->store);
    }
}

void scrubber_begin(struct scrubber *scrubber, uint64_t index)
{
    if (scrubber->state == WIRE__SCRUB_STATE__SCRUB_RUNNING) {
        return;
    }
    scrubber->state = WIRE__SCRUB_STATE__SCRUB_RUNNING;
    scrubber->inspection = (struct inspection){
        .index = index, .is_gentle = true, .is_direct = scrubber->allows_direct};
    if (!scrubber->allows_direct) {
        log_warn("store", "scrub_cached",
                 "reason=\"the filesystem has no O_DIRECT, so the page cache can hide damage on "
                 "the disk\"");
    }
    scrubber->was_damaged = store_is_damaged(scrubber->store);
    enum err err = store_checkpoint_start(scrubber->store, scrubber->dir);
    scrubber->awaits_checkpoint = err == ERR_OK;
    if (err != ERR_OK) {
        end(scrubber, err);
    }
}

static void inspect(uv_work_t *work)
{
    struct scrubber *scrubber = work->data;

    scrubber->err = inspect_all_rows(scrubber->dir, &scrubber->inspection);
    (void)disk_remove_dir(scrubber->dir);
    scrubber->has_damaged_file =
        scrubber->err == ERR_OK &&
        scrubber->env.has_damaged_file(scrubber->env.context, scrubber->inspection.index,
                                       &scrubber->inspection.stop);
}

static void on_inspected(uv_work_t *work, int status)
{
    struct scrubber *scrubber = work->data;

    (void)status;
    if (scrubber->err == ERR_OK && !scrubber->inspection.stop) {
        scrubber->env.ended(scrubber->env.context, scrubber->inspection.index,
                            scrubber->has_damaged_file);
    }
    end(scrubber, scrubber->has_damaged_file ? ERR_IO : scrubber->err);
}

bool scrubber_checkpointed(struct scrubber *scrubber, enum err err)
{
    if (!scrubber->awaits_checkpoint) {
        return false;
    }
    scrubber->awaits_checkpoint = false;
    if (err == ERR_OK) {
        CHECK(uv_queue_work(scrubber->loop, &scrubber->work, inspect, on_inspected) == 0);
    } else {
        end(scrubber, err);
    }
    return true;
}

struct scrub scrubber_get(const struct scrubber *scrubber)
{
    bool has_hash = scrubber->state == WIRE__SCRUB_STATE__SCRUB_INTACT;

    return (struct scrub){.state = scrubber->state,
                          .index = scrubber->inspection.index,
                          .rows = scrubber->inspection.rows,
                          .hash = has_hash ? scrubber->inspection.hash : 0,
                          .is_cached = !scrubber->allows_direct};
}

void scrubber_stop(struct scrubber *scrubber)
{
    scrubber->inspection.stop = true;
}

void scrubber_free(struct scrubber *scrubber)
{
    free(scrubber);
}
