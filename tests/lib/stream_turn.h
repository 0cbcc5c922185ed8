/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs turns of the loop of a fixture that has a `loop` and a `hub` of streams. An error fails the cmocka test.
 */
#pragma once

#include "net/stream.h"

#define TURNS_MAX 200000

static inline void turn_streams(uv_loop_t *loop, struct stream_hub *hub)
{
    stream_hub_resume(hub);
    (void)stream_hub_flush(hub);
    (void)uv_run(loop, UV_RUN_NOWAIT);
}

#define TURN(fixture) turn_streams(&(fixture)->loop, &(fixture)->hub)

#define TURN_UNTIL(fixture, condition)                                    \
    do {                                                                  \
        for (int count = 0; count < TURNS_MAX && !(condition); count++) { \
            TURN(fixture);                                                \
        }                                                                 \
        assert_true(condition);                                           \
    } while (0)
