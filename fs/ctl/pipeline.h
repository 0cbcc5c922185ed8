/* SPDX-License-Identifier: Apache-2.0
 *
 * Pipelines the changes of one command, so that they do not each wait for a disk flush. They are
 * applied in the order in which they were started.
 */
#pragma once

#include "fs/ctl/ctl.h"

struct pipeline {
    struct ctl *ctl;
    enum err harmless; /* error to ignore: another client has already made the change */
    size_t count;      /* changes not answered yet */
    uint64_t done;     /* how many changes were made here */
    enum err err;      /* the first error; ERR_TIMEOUT (unknown outcome) overrides any other */
};

/* Sends a change, waiting first if too many are in flight. If this returns an error, the change was not sent. */
enum err pipeline_send(struct pipeline *pipeline, Wire__Request *request);

/* Waits for all answers. Returns pipeline->err. */
enum err pipeline_wait(struct pipeline *pipeline);
