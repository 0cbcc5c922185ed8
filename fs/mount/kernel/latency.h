/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures how long the kernel waits for replies, by request kind, and knows the waiting requests. Loop thread only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/table.h"
#include "common/host/histogram.h"

#define LATENCY_KINDS 64u /* greater than the highest FUSE opcode */

struct fuse_in_header;

struct latency_kind {
    struct histogram time; /* latency of all answered requests */
    uint64_t from_memory;  /* requests answered at once, without asking a replica */
};

struct latency_request {
    uint64_t unique; /* the kernel's number of the request */
    uint64_t since_ns;
    uint32_t opcode;
    uint32_t kind; /* the opcode under which the request is counted */
    pid_t tid;
    uid_t uid;
    uint64_t nodeid;
    const char *name; /* in the directory `nodeid`, or NULL; a waiting request has a copy */
    UT_hash_handle hh;
};

/* A zeroed struct latency is valid and empty. */
struct latency {
    struct latency_kind kinds[LATENCY_KINDS];
    /* The request being handled. Its `unique` is 0 if there is none or it is answered. */
    struct latency_request current;
    struct latency_request *waiting; /* oldest first */
};

void latency_done(struct latency *latency);

/* Call before the handler of a request runs. */
void latency_begin(struct latency *latency, uint32_t opcode, uint64_t unique);
/* Call after latency_begin, to say who asks for what. The request must stay unchanged until latency_end. */
void latency_describe(struct latency *latency, const struct fuse_in_header *header,
                      size_t body_len);
/* Call after the handler has returned. An unanswered request then counts as waiting. */
void latency_end(struct latency *latency);
/* Returns the opcode of the request, or 0 if it was not counted. */
uint32_t latency_answered(struct latency *latency, uint64_t unique);

/* Returns NULL if no request of this kind has been answered. */
const struct latency_kind *latency_of(const struct latency *latency, uint32_t kind);
/* Returns the name of a request kind, or NULL if the kind is unknown. */
const char *latency_name(uint32_t kind);
/* The number of waiting requests. */
size_t latency_waiting(const struct latency *latency);
