/* SPDX-License-Identifier: Apache-2.0
 *
 * The lists of a backlog.
 *
 * Invariant: `open` and `ended` begin with a change. Any other message joins the list of the message before it.
 */
#include "fs/mount/mirror_copy/backlog.h"

#include <stdlib.h>
#include <utlist.h>

#include "common/base/check.h"
#include "fs/mount/mirror_copy/copy_change.h"

#define EVENT_BYTES (3u * KIB) /* of an unpacked event, without its data */

const Wire__Event *backlog_change_of(const Wire__ToClient *message)
{
    bool is_change = message->body_case == WIRE__TO_CLIENT__BODY_EVENT &&
                     message->event->kind != WIRE__EVENT_KIND__EVENT_LOCK_GRANTED;
    return is_change ? message->event : NULL;
}

static void end_entries(struct backlog *backlog)
{
    if (backlog->open_zxid == 0 && backlog->own_zxid == 0) {
        DL_CONCAT(backlog->ended, backlog->open);
        backlog->open = NULL;
    }
}

void backlog_note_zxid(struct backlog *backlog, uint64_t zxid)
{
    backlog->open_zxid = zxid >= backlog->open_zxid ? 0 : backlog->open_zxid;
    backlog->own_zxid = zxid >= backlog->own_zxid ? 0 : backlog->own_zxid;
    end_entries(backlog);
}

void backlog_add(struct backlog *backlog, Wire__ToClient *message)
{
    const Wire__Event *event = backlog_change_of(message);
    struct backlog_item *item = xmalloc(sizeof *item);
    *item = (struct backlog_item){.message = message,
                                  .bytes = event != NULL ? EVENT_BYTES + event->data.len : 0};
    backlog->bytes += item->bytes;
    if (event != NULL && event->zxid > backlog->open_zxid) {
        backlog->open_zxid = 0;
        end_entries(backlog);
    }
    struct backlog_item **list = event != NULL || backlog->open != NULL ? &backlog->open
                                 : backlog->ended != NULL               ? &backlog->ended
                                                                        : &backlog->applied;
    DL_APPEND(*list, item);
    if (event != NULL) {
        backlog->open_zxid = event->more ? event->zxid : 0;
        backlog->own_zxid = event->own ? event->zxid : backlog->own_zxid;
        end_entries(backlog);
    }
}

void backlog_item_free(struct backlog_item *item)
{
    wire_free(&item->message->base);
    free(item);
}

bool backlog_apply(struct backlog *backlog, struct copy *copy, bool is_current)
{
    bool has_ended = backlog->ended != NULL;
    for (const struct backlog_item *item = backlog->ended; item != NULL; item = item->next) {
        const Wire__Event *event = backlog_change_of(item->message);
        if (event != NULL) {
            copy_apply_event(copy, event, is_current);
            copy_sweep(copy, NULL, NULL);
        }
    }
    DL_CONCAT(backlog->applied, backlog->ended);
    backlog->ended = NULL;
    return has_ended;
}

void backlog_give_up(struct backlog *backlog)
{
    backlog_note_zxid(backlog, UINT64_MAX);
    DL_CONCAT(backlog->applied, backlog->ended);
    backlog->ended = NULL;
}

void backlog_drop_changes(struct backlog *backlog)
{
    struct backlog_item *next = NULL;
    for (struct backlog_item *item = backlog_take(backlog); item != NULL; item = next) {
        next = item->next;
        if (backlog_change_of(item->message) != NULL) {
            backlog_item_free(item);
        } else {
            DL_APPEND(backlog->applied, item);
        }
    }
}

struct backlog_item *backlog_take(struct backlog *backlog)
{
    struct backlog_item *items = backlog->applied;
    backlog->applied = NULL;
    for (const struct backlog_item *item = items; item != NULL; item = item->next) {
        backlog->bytes -= item->bytes;
    }
    return items;
}
