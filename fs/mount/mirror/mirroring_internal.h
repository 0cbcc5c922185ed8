/* SPDX-License-Identifier: Apache-2.0
 *
 * State shared by mirroring.c, which explains it, mirroring_compare.c and mirroring_start.c.
 */
#pragma once

#include <string.h>

#include "fs/mount/mirror/mirroring.h"
#include "fs/mount/mirror_copy/fill.h"
#include "fs/mount/mirror_copy/saver.h"

enum mirror_state {
    AWAY,    /* no replica can be followed */
    BEHIND,  /* catching up */
    CURRENT, /* the backlog leads from the mount's state to that of the next copy */
    OFF,     /* the subtree cannot be mirrored; see `refusal` */
};

struct mirror {
    struct mount *mount;
    struct mirroring_start start;
    uint64_t opened_ms;
    uint64_t attached_ms; /* the first attach, or 0 */
    bool was_reached;     /* a server has accepted a connection */
    bool may_show_saved;  /* `next` is the saved copy, and programs have seen nothing newer */
    bool is_stopped;
    uv_timer_t timer;

    enum mirror_state state;
    struct copy *next;         /* or NULL */
    struct copy_origin origin; /* of `next`; saver.origin is that of the copy last shown */
    struct backlog backlog;
    struct fill fill;
    struct saver saver;
    uint64_t fitted_bytes; /* next->bytes at the last copy_fit */
    uint64_t fitted_ms;

    struct call *comparison; /* the MirrorRead in flight, or NULL */
    bool is_canceled;        /* the answer to `comparison` is of no use */
    bool doubts_path;        /* the path might lead to another directory now */
    bool is_probing;         /* a request is in flight whose answer will end the open log entry */
    bool has_tried_alone;    /* the mirror has used this replica while it had no leader */
    uint64_t verified_ms;
    unsigned differences; /* comparisons in a row that found one */
    enum err refusal;     /* the last error that was logged */
    uint64_t off_until_ms;
    uint64_t restores; /* client_status.restores when the copy was last shown */
};

/* True if the next copy gets all events, because it has been compared on this connection. */
static inline bool mirror_is_followed(const struct mirror *mirror)
{
    return mirror->next != NULL && mirror->fill.copy == mirror->next;
}

static inline bool origin_is_other(const struct copy_origin *origin, const uint8_t *ensemble)
{
    return memcmp(origin->ensemble, ensemble, sizeof origin->ensemble) != 0;
}

/* ---- mirroring.c ---- */

/* Does all that is due. */
void mirror_iteration(struct mirror *mirror);
/* Runs an iteration after the messages that have already arrived, so that one switch serves them all. */
void mirror_iteration_soon(struct mirror *mirror);

/* Stops following the events. A mount that shows a copy stays at that state. Its answers wait only in BEHIND. */
void mirror_start_over(struct mirror *mirror, enum mirror_state state);
/* Gives up until the next attempt. */
void mirror_turn_off(struct mirror *mirror, enum err err);
/* Makes the mount ask no replica. Its copy was the newest state so long ago. */
void mirror_go_offline(struct mount *mount, uint64_t age_ms);

void mirror_drop_next(struct mirror *mirror);
void mirror_update_status(struct mirror *mirror);

/* ---- mirroring_compare.c ---- */

/* Sends a comparison if one is due, and none is in flight. */
void mirror_compare(struct mirror *mirror);

/* ---- mirroring_start.c ---- */

/* Lets the start of the mount go on, once it has waited long enough for a replica. */
void mirror_continue_start(struct mirror *mirror);
