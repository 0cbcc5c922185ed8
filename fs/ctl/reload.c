/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl watch --exec: runs a command for each new state of a node.
 *
 * A round (reload_round.c) reads the node and runs the commands once. This file starts a round when changes have
 * paused. A change during a round causes another round.
 *
 * Invariants:
 *   1. Commands run one after the other, and none is left running.
 *   2. A round never reads a state older than the newest change that triggered it, unless the host is pinned. This
 *      holds because a client's reads wait for the changes that its watch has delivered.
 *   3. `pending` is cleared only by a state that includes the newest change.
 */
#include <stdlib.h>

#include "common/check.h"
#include "fs/client/jitter.h"
#include "fs/ctl/reload_round.h"

#define WAIT_FACTOR   10u   /* constant changes delay a round by at most this many debounce times */
#define READ_AGAIN_MS 500u  /* after a state could not be read */
#define POLL_MS       5000u /* on average, between two calls of rounds_poll */

/* ---- changes ---- */

static void changed(struct watching *watching, uint64_t zxid)
{
    uint64_t now_ms = uv_now(&watching->ctl->loop);

    watching->changed_zxid = zxid;
    watching->last_ms = now_ms;
    if (!watching->pending) {
        watching->pending = true;
        watching->first_ms = now_ms;
    }
    client_watch_more(watching->watch);
}

void reload_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    changed(arg, changes[count - 1]->zxid);
}

void reload_gap(void *arg, uint64_t from, uint64_t to)
{
    (void)from;
    changed(arg, to);
}

/* ---- rounds ---- */

static uint64_t now_ms_of(struct watching *watching)
{
    uv_update_time(&watching->ctl->loop);
    return uv_now(&watching->ctl->loop);
}

static void wait_for_change(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    uint64_t poll_ms = 0;

    while (!watching->pending && !watching_is_over(watching)) {
        uint64_t now_ms = now_ms_of(watching);
        if (now_ms < poll_ms) {
            watching_wait(watching, poll_ms);
            continue;
        }
        if (poll_ms != 0) {
            rounds_poll(rounds);
        }
        poll_ms = rounds_need_polls(rounds)
                      ? now_ms_of(watching) + POLL_MS / 2 + jitter_below(POLL_MS)
                      : UINT64_MAX;
    }
}

/* Waits until changes pause, at most WAIT_FACTOR times debounce_ms. */
static void debounce(struct watching *watching, uint64_t debounce_ms)
{
    while (!watching_is_over(watching)) {
        uint64_t quiet_ms = watching->last_ms + debounce_ms;
        uint64_t limit_ms = watching->first_ms + WAIT_FACTOR * debounce_ms;
        uint64_t until_ms = quiet_ms < limit_ms ? quiet_ms : limit_ms;
        if (uv_now(&watching->ctl->loop) >= until_ms) {
            return;
        }
        watching_wait(watching, until_ms);
    }
}

static void pause_for(struct watching *watching, uint64_t pause_ms)
{
    uint64_t until_ms = now_ms_of(watching) + pause_ms;

    while (!watching_is_over(watching) && uv_now(&watching->ctl->loop) < until_ms) {
        watching_wait(watching, until_ms);
    }
}

static enum ctl_exit run_rounds(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    const struct reload_options *options = rounds->options;
    /* Skip the --splay delay at startup, when the host needs its configuration at once, and before a retry, which has
     * already waited. */
    bool splays = watching->once;

    for (;;) {
        wait_for_change(rounds);
        debounce(watching, options->debounce_ms);
        pause_for(watching, splays ? jitter_below(options->splay_ms + 1) : 0);
        if (watching_is_over(watching)) {
            return CTL_OK;
        }
        watching->pending = false;
        enum round round = round_run(rounds);
        splays = round != ROUND_FAILED;
        if (round == ROUND_FAILED && !watching_is_over(watching)) {
            pause_for(watching, READ_AGAIN_MS);
            changed(watching, watching->changed_zxid);
        } else if (watching->once) {
            return round == ROUND_RAN ? (enum ctl_exit)rounds->status : CTL_FAILED;
        }
    }
}

enum ctl_exit reload_run(struct watching *watching, const struct reload_options *options)
{
    struct rounds rounds;

    CHECK(setenv("QUORUMFS_HOST", options->host, /* overwrite */ 1) == 0);
    rounds_init(&rounds, watching, options);
    client_watch_more(watching->watch);
    if (!watching->once) {
        changed(watching, 0);
    }
    enum ctl_exit code = run_rounds(&rounds);
    rounds_done(&rounds);
    return code;
}
