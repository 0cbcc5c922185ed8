/* SPDX-License-Identifier: Apache-2.0
 *
 * Repeats the command of --health in the keeper's loop, and judges the service by the agent's rules. It never waits for a
 * probe, because the keeper must guard its lease meanwhile. Without --health, the functions do nothing.
 *
 * Only one probe runs at a time. Until the first one passes, the pause between two is at most a second. A probe that
 * cannot be killed, as behind sudo or on a hung disk, counts as a failure every 3 s until it ends. After SIGINT or
 * SIGTERM, `elect` runs no more probes, so a slow shutdown is not cut short.
 */
#pragma once

#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/local/descendants.h"
#include "fs/ctl/core/local/health.h"

#define PROBER_FAILURE_BYTES 80u  /* for our own words about a failed probe */
#define PROBER_TAIL_BYTES    200u /* of a probe's output; enough for one line of a message */

#define PROBER_RETRY_MS_DEFAULT 60000u    /* a start takes longer than the agent's reload */
#define PROBER_OPTION_MS_MAX    86400000u /* a day, as for the agent */

/* For the rows of a command whose OPTIONS has a `keeper`. The times require --health. */
#define AS_PROBER_COMMAND AS(prober_take_command, const char *, keeper.prober.command)
#define AS_PROBER_TIME(member, low)                       \
    AS(prober_take_time, uint64_t, keeper.prober.member), \
        .min = (low), .max = PROBER_OPTION_MS_MAX, .unit_ms = SECOND_MS
#define PROBER_INTERVAL_OPTION                                              \
    {                                                                       \
        "health-interval", 0, "TIME", "repeat CMD this often (default 5s)", \
            AS_PROBER_TIME(interval_ms, HEALTH_INTERVAL_MS_MIN)             \
    }
#define PROBER_TIMEOUT_OPTION                                                                      \
    {                                                                                              \
        "command-timeout", 0, "TIME",                                                              \
            "CMD fails if it runs longer (default and maximum: the interval, but from 5s to 30s)", \
            AS_PROBER_TIME(limit_ms, 1)                                                            \
    }

/*  OFF ---> PAUSING <---> PROBING ---> ENDING ---> PAUSING.  Each state can also lead to OFF. */
enum prober_state {
    PROBER_OFF,
    PROBER_PAUSING,
    PROBER_PROBING,
    PROBER_ENDING, /* the probe has timed out, and gets no successor until it is gone */
};

struct prober {
    /* Set by the command. `judged` is called after each probe, and must not run the loop. */
    void (*judged)(void *arg);
    void *arg;

    /* Set by keeper_take_options. */
    const char *command; /* NULL without --health */
    uint64_t interval_ms;
    uint64_t limit_ms; /* for one probe */
    uint64_t retry_ms; /* the time for a start */

    /* About the last failed probe. The first is empty before that. */
    char failure[PROBER_FAILURE_BYTES]; /* such as "exited with status 7" */
    struct buffer sentence;             /* see prober_why */

    /* Private to prober.c. */
    enum prober_state state;
    struct health health;
    struct family *family; /* reaps the probe; NULL unless the handles are open */
    uv_timer_t timer;      /* ends the state */
    uv_poll_t output;
    int ends[2]; /* the pipe for the output of all probes */
    size_t tail_len;
    char tail[PROBER_TAIL_BYTES];
};

bool prober_take_command(const struct ctl *ctl, struct option_use use, void *field);
bool prober_take_time(const struct ctl *ctl, struct option_use use, void *field);

/* Fails if descriptors run out. */
enum err prober_open(struct prober *prober, uv_loop_t *loop, struct family *family);

/* Starts the first probe, and the time of --retry. */
void prober_start(struct prober *prober);

/* Call after family_reap. */
void prober_collect(struct prober *prober);

/* Asks a running probe to end, and starts no other. */
void prober_stop(struct prober *prober);

/* Waits a moment for the last probe, and warns if that remains. Call after prober_stop. */
void prober_close(struct prober *prober, struct ctl *ctl);

/* Both are false while the service is starting: no probe has passed yet, and the time of --retry is not over. */
bool prober_is_healthy(const struct prober *prober);
bool prober_is_unhealthy(const struct prober *prober);

/* Describes the last failed probe with the last line of its output, which is escaped. Valid until the loop runs. */
const char *prober_why(const struct prober *prober);
