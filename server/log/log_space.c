/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles a full disk (docs/internals/replica.md, "Disk space"): the reserve is an empty, preallocated file that is
 * removed when a write finds no space. With the freed space, the log can still record commands that make room: the
 * removal of nodes and the closing of sessions. The log reports low space to the replica, which then refuses commands
 * that need more space.
 *
 *                  a write finds the disk full: log_make_room
 *     reserved ------------------------------------------------> released (space is low)
 *        ^                                                            |
 *        +------------------------------------------------------------+
 *                  log_check_space finds room for the reserve again
 *
 * The reserve holds nothing that must be durable; it is recreated if a crash loses it.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "server/log/log_internal.h"

#define RESERVE_NAME "reserve"

static void note_reserve(void *arg, const char *name)
{
    bool *found = arg;

    *found = *found || strcmp(name, RESERVE_NAME) == 0;
}

static enum err fit_to_disk(struct log *log)
{
    uint64_t total = 0;
    uint64_t free_bytes = 0;
    enum err err = log_disk_space(&log->disk, &total, &free_bytes);

    log->reserve_bytes = log->segment_bytes / LOG_RESERVE_PART;
    if (total != 0) {
        log->segment_bytes = MIN(log->segment_bytes, MAX(total / LOG_SEGMENT_PART / MIB, 1) * MIB);
    }
    return err;
}

enum err log_space_open(struct log *log)
{
    bool found = false;
    uint64_t size = 0;
    struct log_file file = {0};
    enum err err = fit_to_disk(log);

    if (err == ERR_OK) {
        err = log_disk_list(&log->disk, note_reserve, &found);
    }
    if (err != ERR_OK || !found) {
        return err;
    }
    err = log_file_open(&log->disk, RESERVE_NAME, O_RDONLY, &file);
    if (err == ERR_OK) {
        err = log_file_size(&file, &size);
    }
    log_file_close(&file);
    log->has_reserve = size > 0;
    return err;
}

static enum err make_reserve(struct log *log, uint64_t bytes)
{
    struct log_file file = {0};
    enum err err = log_file_open(&log->disk, RESERVE_NAME, O_RDWR | O_CREAT | O_TRUNC, &file);

    if (err == ERR_OK) {
        err = log_file_reserve(&file, bytes);
    }
    log_file_close(&file);
    log->has_reserve = err == ERR_OK;
    log->no_reserve = err == ERR_UNSUPPORTED;
    return err == ERR_NO_SPACE || err == ERR_UNSUPPORTED ? ERR_OK : err;
}

enum err log_check_space(struct log *log, bool *out_low)
{
    uint64_t total = 0;
    uint64_t free_bytes = 0;
    enum err err = log_disk_space(&log->disk, &total, &free_bytes);

    *out_low = log->low_space;
    if (err != ERR_OK) {
        return err;
    }
    uint64_t reserve_bytes = MIN(log->reserve_bytes, total / LOG_SPACE_PART);
    uint64_t enough = MIN(LOG_LOW_SPACE_BYTES, total / LOG_SPACE_PART);
    if (log->low_space) {
        enough += enough / 4; /* hysteresis */
    }
    if (!log->has_reserve && !log->no_reserve && free_bytes >= enough + reserve_bytes) {
        err = make_reserve(log, reserve_bytes);
        free_bytes -= reserve_bytes;
    }
    log->low_space = (!log->has_reserve && !log->no_reserve) || free_bytes < enough;
    *out_low = log->low_space;
    return err;
}

bool log_make_room(struct log *log, enum err *err)
{
    if (*err != ERR_NO_SPACE || !log->has_reserve) {
        return false;
    }
    log->has_reserve = false;
    log->low_space = true;
    *err = log_disk_unlink(&log->disk, RESERVE_NAME);
    if (*err == ERR_NO_SPACE) {
        *err = ERR_IO;
    }
    return *err == ERR_OK;
}
