/* SPDX-License-Identifier: Apache-2.0
 *
 * Pipelines the changes of one command, so that they do not each wait for a disk flush. They are
 * applied in the order in which they were started.
 */
#ifndef QUORUMFS_CTL_FLIGHT_H
#define QUORUMFS_CTL_FLIGHT_H

#include "fs/ctl/ctl.h"

struct flight {
    struct ctl *ctl;
    enum err harmless; /* error to ignore: another client has already made the change */
    size_t count;      /* not answered yet */
    uint64_t done;     /* how many changes were made here */
    enum err err;      /* the first error; ERR_TIMEOUT (unknown outcome) overrides any other */
};

/* Sends a change, waiting first if too many are in flight. After an error it was not sent. */
enum err flight_start(struct flight *flight, Wire__Request *request);

/* Waits for all answers. Returns flight->err. */
enum err flight_end(struct flight *flight);

#endif
