/* SPDX-License-Identifier: Apache-2.0
 *
 * The messages that wait for one client. The client's stream gets only one piece of them at a time. So a Pong can
 * overtake them, and clients that read the same data share its memory. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

/* The state that the outboxes of a replica share. Starts zeroed. */
struct outboxes {
    struct body *bodies; /* by their bytes */
    size_t body_bytes;   /* memory of the bodies; each counts once */
    size_t own_bytes;    /* the sum of outbox.own_bytes */
};

struct outbox {
    struct outboxes *all;
    STAILQ_HEAD(, letter) letters;
    size_t unsent_bytes;
    size_t own_bytes; /* memory besides the bodies */
    size_t body_count;
};

/* A packed message. Its body is the part that other clients might get too, such as the data of a file. */
struct outgoing {
    const uint8_t *bytes;
    size_t len;
    size_t body_at;
    size_t body_len; /* 0: the message has no body */
};

void outbox_init(struct outbox *outbox, struct outboxes *all);
void outbox_done(struct outbox *outbox);

static inline bool outbox_is_empty(const struct outbox *outbox)
{
    return STAILQ_EMPTY(&outbox->letters);
}

/* Appends a copy of the message, which must not be empty. */
void outbox_add(struct outbox *outbox, const struct outgoing *message);

/* Moves at most SEND_PIECE_BYTES of the first message to `out`. The outbox must not be empty. With `in_pieces`, a longer
 * message becomes Piece frames, so that `out` always ends with a whole frame. Fails like frame_end. */
enum err outbox_take(struct outbox *outbox, bool in_pieces, struct buffer *out);
