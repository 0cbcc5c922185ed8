/* SPDX-License-Identifier: Apache-2.0
 *
 * Notes the changes for watch --exec, and waits between its rounds.
 */
#include "fs/ctl/watch/watch.h"

#define WAIT_FACTOR 10u /* a round is delayed by at most this many debounce intervals */

uint64_t watching_now_ms(struct watching *watching)
{
    uv_update_time(&watching->ctl->loop);
    return uv_now(&watching->ctl->loop);
}

void watching_note_change(struct watching *watching, uint64_t zxid)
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
    watching_note_change(arg, changes[count - 1]->zxid);
}

void reload_gap(void *arg, uint64_t from, uint64_t to)
{
    (void)from;
    watching_note_change(arg, to);
}

void watching_debounce(struct watching *watching, uint64_t debounce_ms)
{
    while (!watching_is_over(watching)) {
        uint64_t quiet_ms = watching->last_ms + debounce_ms;
        uint64_t limit_ms = watching->first_ms + WAIT_FACTOR * debounce_ms;
        uint64_t until_ms = quiet_ms < limit_ms ? quiet_ms : limit_ms;
        if (uv_now(&watching->ctl->loop) >= until_ms) {
            return;
        }
        ctl_wait(watching->ctl, until_ms);
    }
}

void watching_pause(struct watching *watching, uint64_t pause_ms)
{
    uint64_t until_ms = watching_now_ms(watching) + pause_ms;

    while (!watching_is_over(watching) && uv_now(&watching->ctl->loop) < until_ms) {
        ctl_wait(watching->ctl, until_ms);
    }
}
