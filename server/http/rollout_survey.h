/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the state of all rollouts for the status page and the metrics. Counting thousands of hosts would take too
 * long for one HTTP request, so a background task (a "survey") reads one page per iteration. Event loop thread only.
 */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "common/base/buffer.h"

struct replica;

/* Must start zeroed. `result` and `partial` are JSON objects with one row per path, in the format of /status. The row
 * with the key "" sums up the paths that are not shown. A path is not shown if it exceeds a limit or is unreadable for
 * anonymous clients. */
struct rollout_survey {
    json_t *result;  /* the last complete survey; NULL: none */
    json_t *partial; /* the survey in progress; NULL: none */
    uint64_t after;  /* cookie of the next page of `partial` */
    void *next_row;  /* after the last page: the iterator of the row whose history comes next */
    size_t page_count;
    size_t refusal_count;
    uint64_t zxid; /* zxid at which the latest survey began */
};

/* Reads the next page of the survey. A new survey begins only if the tree has changed since the previous one began.
 * Returns the milliseconds until the next call. */
uint64_t rollout_survey_step(struct rollout_survey *survey, struct replica *replica);
void rollout_survey_done(struct rollout_survey *survey);

/* Returns the rows of the survey as a new JSON array. */
json_t *rollout_survey_json(const struct rollout_survey *survey);
/* Appends the metrics of hosts and pins. */
void rollout_survey_metrics(const struct rollout_survey *survey, struct buffer *out);
