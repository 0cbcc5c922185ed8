/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the log and the service manager when the health of the ensemble changes. Thread of the loop.
 */
#ifndef QUORUMFS_SERVER_HOST_VERDICT_H
#define QUORUMFS_SERVER_HOST_VERDICT_H

#include <stdint.h>

struct replica;

/* All zeros: the ensemble works. */
struct verdict {
    uint64_t seen; /* fingerprints of the health: at the last look, */
    uint64_t told; /* and in the last message */
};

/* To be called once a second. A state is told when two calls in a row have found it, so an election is not. */
void verdict_tell(struct verdict *verdict, const struct replica *replica);

#endif
