/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the changes in flight and collects their errors. See pipeline.h.
 */
#include "fs/ctl/pipeline.h"

#define COUNT_MAX 1024u

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct pipeline *pipeline = arg;
    (void)answer;

    pipeline->count--;
    if (err == ERR_OK) {
        pipeline->done++;
    } else if (err == ERR_TIMEOUT || (err != pipeline->harmless && pipeline->err == ERR_OK)) {
        pipeline->err = err;
    }
}

static void wait_below(const struct pipeline *pipeline, size_t limit)
{
    while (pipeline->count >= limit) {
        (void)uv_run(&pipeline->ctl->loop, UV_RUN_ONCE);
    }
}

enum err pipeline_send(struct pipeline *pipeline, Wire__Request *request)
{
    struct call_options options = {
        .timeout_ms = pipeline->ctl->timeout_ms, .done = on_answer, .arg = pipeline};
    enum err err = ERR_OK;

    wait_below(pipeline, COUNT_MAX);
    if (client_call(pipeline->ctl->client, request, &options, &err) == NULL) {
        return err;
    }
    pipeline->count++;
    return ERR_OK;
}

enum err pipeline_wait(struct pipeline *pipeline)
{
    wait_below(pipeline, 1);
    return pipeline->err;
}
