/* SPDX-License-Identifier: Apache-2.0
 *
 * Shares the time of an event loop among its streams: urgent ones first, then the admitted ones, and new ones only as
 * fast as the admitted ones are served (docs/internals/replica.md, "Reconnect storms").
 *
 * An iteration has five phases: waiting input of admitted streams, waiting input of new streams, new output, the rest of long
 * outputs, and fresh input. Each phase ends after hub->iteration_ns, and leaves its remaining work to the next iteration. Urgent
 * streams are exempt.
 *
 * New streams are served newest first. In a crowd the oldest are about to give up, so their handshakes would be wasted,
 * and the next ones would be just as old when their turn comes. It also lets an administrator in at once.
 */
#include <stdlib.h>
#include <time.h>

#include "common/base/check.h"
#include "common/net/stream_internal.h"

/* While an admitted stream has waited this long, an iteration admits only one new stream. */
#define LATE_NS 50000000u
#define BULK_ITERATIONS \
    8u /* while short messages wait, long outputs get one iteration in this many */

/* ---- time ---- */

/* Uses a cheap clock with a resolution of a few milliseconds. */
static uint64_t now_ns(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

void stream_hub_start_budget(struct stream_hub *hub)
{
    if (hub->iteration_end_ns == 0) {
        hub->iteration_end_ns = now_ns() + hub->iteration_ns;
    }
}

bool stream_is_time_over(const struct stream *stream)
{
    const struct stream_hub *hub = stream->hub;

    return stream->rank != STREAM_URGENT && hub->iteration_end_ns != 0 &&
           now_ns() >= hub->iteration_end_ns;
}

static bool is_late(const struct stream_hub *hub)
{
    const struct stream *oldest = TAILQ_FIRST(&hub->waiting[STREAM_ADMITTED]);

    return oldest != NULL && now_ns() - oldest->waiting_ns >= LATE_NS;
}

bool stream_has_to_wait(const struct stream *stream)
{
    const struct stream_hub *hub = stream->hub;
    bool has_begun = hub->iteration_end_ns != 0;

    return stream->rank != STREAM_URGENT &&
           (hub->is_suspended || stream_is_time_over(stream) ||
            (stream->rank == STREAM_NEW && has_begun && is_late(hub)));
}

/* ---- queues ---- */

void stream_cancel_flush(struct stream *stream)
{
    if (stream->flush_list != NULL) {
        TAILQ_REMOVE(stream->flush_list, stream, in_changed);
        stream->flush_list = NULL;
    }
}

static void enter_flush_list(struct stream *stream, struct stream_list *list)
{
    if (stream->flush_list == list || stream->life >= LIFE_CLOSING) {
        return;
    }
    stream_cancel_flush(stream);
    stream->flush_list = list;
    if (stream->rank == STREAM_URGENT) {
        TAILQ_INSERT_HEAD(list, stream, in_changed);
    } else {
        TAILQ_INSERT_TAIL(list, stream, in_changed);
    }
}

void stream_schedule_flush(struct stream *stream)
{
    enter_flush_list(stream, &stream->hub->changed);
}

void stream_continue_flush(struct stream *stream)
{
    enter_flush_list(stream, &stream->hub->continued);
}

void stream_set_input(struct stream *stream, enum stream_input input)
{
    struct stream_list *waiting = &stream->hub->waiting[stream->rank];

    if (stream->input == input) {
        return;
    }
    if (stream->input == INPUT_POLLED) {
        (void)uv_read_stop(&stream->uv.stream);
    } else if (stream->input == INPUT_WAITING) {
        TAILQ_REMOVE(waiting, stream, in_waiting);
    }
    stream->input = input;
    if (input != INPUT_WAITING) {
        return;
    }
    stream->waiting_iteration = stream->hub->iteration;
    stream->waiting_ns = now_ns();
    if (stream->rank == STREAM_NEW) {
        TAILQ_INSERT_HEAD(waiting, stream, in_waiting);
    } else {
        TAILQ_INSERT_TAIL(waiting, stream, in_waiting);
    }
}

/* ---- the hub ---- */

void stream_hub_init(struct stream_hub *hub, uv_loop_t *loop)
{
    *hub = (struct stream_hub){.loop = loop,
                               .read_bytes = xmalloc(STREAM_READ_BYTES),
                               .iteration_ns = STREAM_ITERATION_NS};
    TAILQ_INIT(&hub->changed);
    TAILQ_INIT(&hub->continued);
    for (size_t rank = 0; rank < STREAM_RANKS; rank++) {
        TAILQ_INIT(&hub->waiting[rank]);
    }
}

void stream_hub_done(struct stream_hub *hub)
{
    CHECK_OP(hub->count, ==, 0u);
    lookup_list_done(&hub->lookups);
    buffer_done(&hub->plain);
    free(hub->read_bytes);
    hub->read_bytes = NULL;
}

void stream_hub_resume(struct stream_hub *hub)
{
    hub->iteration++;
    for (size_t rank = 0; rank < STREAM_RANKS; rank++) {
        struct stream *stream = NULL;

        hub->iteration_end_ns = 0;
        /* A stream that has begun to wait during this call is left to the next iteration. */
        while ((stream = TAILQ_FIRST(&hub->waiting[rank])) != NULL &&
               stream->waiting_iteration != hub->iteration && !stream_has_to_wait(stream)) {
            stream_set_input(stream, INPUT_STOPPED);
            stream_take_input(stream);
        }
    }
}

static void flush_phase(struct stream_hub *hub, struct stream_list *list)
{
    struct stream *stream = NULL;

    hub->iteration_end_ns = 0;
    while ((stream = TAILQ_FIRST(list)) != NULL && !stream_is_time_over(stream)) {
        stream_cancel_flush(stream);
        stream_hub_start_budget(hub);
        stream_flush(stream);
    }
    hub->iteration_end_ns = 0;
}

bool stream_hub_allows_bulk(const struct stream_hub *hub)
{
    return (TAILQ_EMPTY(&hub->waiting[STREAM_ADMITTED]) && !hub->has_output_backlog) ||
           hub->iteration % BULK_ITERATIONS == 0;
}

bool stream_hub_flush(struct stream_hub *hub)
{
    hub->is_busy = false;
    flush_phase(hub, &hub->changed);
    hub->has_output_backlog = !TAILQ_EMPTY(&hub->changed);
    if (stream_hub_allows_bulk(hub)) {
        flush_phase(hub, &hub->continued);
    }
    bool has_work = hub->is_busy || !TAILQ_EMPTY(&hub->changed) || !TAILQ_EMPTY(&hub->continued);
    for (size_t rank = 0; rank < STREAM_RANKS; rank++) {
        has_work = has_work || !TAILQ_EMPTY(&hub->waiting[rank]);
    }
    return has_work;
}
