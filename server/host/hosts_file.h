/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the host records in the file DATA/hosts, so that the hosts that are away outlast a restart of all replicas.
 * The records are only displayed, so no failure here stops the replica. Event loop thread only.
 */
#pragma once

#include <uv.h>

#include "common/base/buffer.h"
#include "server/host/identity.h"

struct replica;

struct hosts_file {
    uv_loop_t *loop;
    struct replica *replica;
    struct data_path path;
    uint64_t saved_changes; /* host_records_changes at the last save */
    uint64_t saved_ms;
    uint64_t pause_ms;
    bool has_failed;
    /* While is_writing is set, the following fields belong to a thread of the pool. */
    bool is_writing;
    uv_work_t work;
    struct buffer bytes;
    int error; /* errno, or 0 */
};

/* Gives the records of the file to the replica. A missing file is no error, and a damaged one is logged. */
void hosts_file_open(struct hosts_file *file, uv_loop_t *loop, struct replica *replica,
                     const char *data);
/* Saves the records in the background if that is due. */
void hosts_file_iteration(struct hosts_file *file, uint64_t now_ms);
/* Saves the records and waits for the disk. Call it after the loop has ended. */
void hosts_file_close(struct hosts_file *file);
