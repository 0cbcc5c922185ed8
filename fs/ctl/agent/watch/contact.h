/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the log and systemd when a watch loses and regains its contact with the ensemble.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

#define CONTACT_TEXT_BYTES 400u

/* The struct must not move. */
struct contact {
    struct ctl *ctl;
    const char *path;
    bool notifies; /* the watch may be the main process of a unit */
    uv_timer_t timer;
    uint64_t seen_ms;               /* the last time with contact, or that of the start */
    bool is_lost;                   /* and logged */
    char shown[CONTACT_TEXT_BYTES]; /* in `systemctl status` */
};

/* Looks at ctl->client once a second, until contact_close. */
void contact_open(struct contact *contact, struct ctl *ctl, const char *path, bool notifies);
void contact_close(struct contact *contact);
