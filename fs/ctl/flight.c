/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the changes in flight and collects their errors. See flight.h.
 */
#include "fs/ctl/flight.h"

#define COUNT_MAX 1024u

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct flight *flight = arg;
    (void)answer;

    flight->count--;
    if (err == ERR_OK) {
        flight->done++;
    } else if (err == ERR_TIMEOUT || (err != flight->harmless && flight->err == ERR_OK)) {
        flight->err = err;
    }
}

static void wait_below(const struct flight *flight, size_t limit)
{
    while (flight->count >= limit) {
        (void)uv_run(&flight->ctl->loop, UV_RUN_ONCE);
    }
}

enum err flight_start(struct flight *flight, Wire__Request *request)
{
    struct call_options options = {
        .timeout_ms = flight->ctl->timeout_ms, .done = on_answer, .arg = flight};
    enum err err = ERR_OK;

    wait_below(flight, COUNT_MAX);
    if (client_call(flight->ctl->client, request, &options, &err) == NULL) {
        return err;
    }
    flight->count++;
    return ERR_OK;
}

enum err flight_end(struct flight *flight)
{
    wait_below(flight, 1);
    return flight->err;
}
