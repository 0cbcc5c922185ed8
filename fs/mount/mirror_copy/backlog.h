/* SPDX-License-Identifier: Apache-2.0
 *
 * The messages of the replica that the mount has not got yet, because the mirror's next state is not whole. They stay in
 * their order, and pass three lists:
 *
 *     open ---their log entry has ended---> ended ---backlog_apply---> applied ---backlog_take---> the mount
 *
 * So the next copy is always at the end of a log entry, and stands still while its data is fetched.
 */
#pragma once

#include "fs/mount/mirror_copy/copy.h"

struct backlog_item {
    struct backlog_item *prev;
    struct backlog_item *next;
    Wire__ToClient *message; /* owned */
    size_t bytes;
};

/* Starts zeroed. */
struct backlog {
    struct backlog_item *open;
    struct backlog_item *ended;
    struct backlog_item *applied;
    size_t bytes;       /* the memory of the changes, roughly */
    uint64_t open_zxid; /* the log entry of which more events might follow, or 0 */
    /* The mount's own change whose answer is still to come, or 0. The mount must get both at once, or it would apply a
     * pending append twice. */
    uint64_t own_zxid;
};

static inline bool backlog_is_empty(const struct backlog *backlog)
{
    return backlog->open == NULL && backlog->ended == NULL && backlog->applied == NULL;
}

/* Appends a message, and takes it over. */
void backlog_add(struct backlog *backlog, Wire__ToClient *message);

/* Call for each pong and each answer. A replica sends those after all events up to their zxid. */
void backlog_note_zxid(struct backlog *backlog, uint64_t zxid);

/* Applies the ended log entries to the copy. For `is_current`, see copy_apply_event. Returns false if there were none. */
bool backlog_apply(struct backlog *backlog, struct copy *copy, bool is_current);

/* Makes all messages count as applied, although the copy has not got them. */
void backlog_give_up(struct backlog *backlog);

/* Frees the applied changes, which the mount must learn of in another way. The other messages stay. */
void backlog_drop_changes(struct backlog *backlog);

/* Removes the applied messages, and returns them as a list. Free each with backlog_item_free. */
struct backlog_item *backlog_take(struct backlog *backlog);
void backlog_item_free(struct backlog_item *item);

/* Returns the message's event, unless it is the grant of a lock. Otherwise returns NULL. */
const Wire__Event *backlog_change_of(const Wire__ToClient *message);
