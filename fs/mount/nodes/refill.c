/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the names whose data was cached when another host changed them. It follows names, not nodes, because editors
 * and package managers replace a file by a rename, or by a removal and a creation.
 */
#include "fs/mount/nodes/refill.h"

#include <stdlib.h>
#include <string.h>

#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/names.h"

#define TICK_MS  100u
#define PAUSE_MS 1000u /* between two fetches of one name, however often it changes */

struct refill_key {
    uint64_t dir;
    char name[SHORT_NAME_BYTES_MAX];
};

struct refill {
    struct fetch_waiter waiter;
    UT_hash_handle hh; /* keeps insertion order */
    struct mount *mount;
    /* The file that had the name last, or NULL. One reference, because the kernel can forget a file that has changed. */
    struct inode *inode;
    bool is_due;
    bool is_looked_up; /* the lookup is in flight */
    uint64_t not_before_ms;
    size_t name_len;
    struct refill_key key;
};

static void on_timer(struct mount *mount);

static void release_file(struct refill *refill)
{
    content_fetch_cancel(&refill->waiter);
    if (refill->inode != NULL) {
        refill->inode->refills--;
        inode_unref(refill->mount, refill->inode);
        refill->inode = NULL;
    }
}

static void keep_file(struct refill *refill, struct inode *inode)
{
    inode_ref(inode);
    inode->refills++;
    inode->is_wanted = true;
    release_file(refill);
    refill->inode = inode;
}

static void refill_free(struct refill *refill)
{
    release_file(refill);
    HASH_DEL(refill->mount->refills->table,
             refill); // NOLINT(clang-analyzer-core.NullDereference): uthash
    free(refill);
}

/* Finds the entry of a name. If `make` is set, a missing entry is created, in the place of the oldest if necessary. */
static struct refill *refill_of(struct mount *mount, uint64_t dir, ProtobufCBinaryData name,
                                bool make)
{
    struct refill_key key = {.dir = dir};
    size_t key_len = offsetof(struct refill_key, name) + name.len;
    struct refill *refill = NULL;
    if (name.len == 0 || name.len > sizeof key.name) {
        return NULL;
    }
    memcpy(key.name, name.data, name.len);
    HASH_FIND(hh, mount->refills->table, &key, key_len, refill);
    if (refill != NULL || !make) {
        return refill;
    }
    if (HASH_COUNT(mount->refills->table) >= REFILLS_MAX && !mount->refills->table->is_looked_up) {
        refill_free(mount->refills->table);
    }
    if (HASH_COUNT(mount->refills->table) >= REFILLS_MAX ||
        (refill = malloc(sizeof *refill)) == NULL) {
        return NULL;
    }
    *refill = (struct refill){.mount = mount, .name_len = name.len, .key = key};
    HASH_ADD_KEYPTR(hh, mount->refills->table, &refill->key, key_len, refill);
    if (refill->hh.tbl == NULL) {
        free(refill);
        return NULL;
    }
    return refill;
}

/* ---- events ---- */

/* `has_node` is true if the name still exists. A name is followed from the time when it loses cached data. */
static void note_name(struct mount *mount, uint64_t dir, ProtobufCBinaryData name, uint64_t old_ino,
                      bool has_node)
{
    struct inode *old = inode_find(mount, old_ino);
    bool was_cached =
        old != NULL && old->is_wanted && old->content != NULL && inode_has_lookups(old);
    if (was_cached) {
        inode_ref(old); /* refill_of can release the last reference. */
    }
    struct refill *refill = refill_of(mount, dir, name, was_cached);
    if (refill != NULL) {
        refill->is_due = has_node;
        timer_start(mount, &mount->refills->timer, TICK_MS, on_timer);
    }
    if (refill != NULL && was_cached && has_node) {
        keep_file(refill, old);
    }
    inode_unref(mount, was_cached ? old : NULL);
}

void refill_note_event(struct mount *mount, const Wire__Event *event)
{
    /* With a --no-root key, the replica checks each user. So the mount cannot fetch on their behalf. */
    if (mount->copy != NULL || mount->names_callers) {
        return;
    }
    uint64_t left_ino = event->left_attr != NULL ? event->left_attr->ino : NAMES_NO_NODE;
    const struct inode *inode = inode_find(mount, event->ino);
    if (event->kind == WIRE__EVENT_KIND__EVENT_CREATED) {
        note_name(mount, event->parent, event->name, NAMES_NO_NODE, true /* has_node */);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_DATA) {
        note_name(mount, event->parent, event->name, event->ino, true /* has_node */);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        note_name(mount, event->parent, event->name, inode != NULL ? event->ino : left_ino,
                  false /* has_node */);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        note_name(mount, event->parent, event->name, event->ino, event->exchanged);
        note_name(mount, event->to_parent, event->to_name,
                  event->replaced_ino != 0 ? event->replaced_ino : left_ino, true /* has_node */);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_RESYNC && inode != NULL &&
               inode->name != NULL) {
        note_name(mount, inode->attr.parent, wire_text(inode->name), event->ino,
                  true /* has_node */);
    }
}

void refill_forget(struct mount *mount, uint64_t dir, const char *name, size_t len)
{
    struct refill *refill = refill_of(mount, dir, wire_bytes(name, len), false /* make */);
    if (refill != NULL) {
        release_file(refill);
    }
}

/* ---- fetching ---- */

static void on_fetched(struct fetch_waiter *waiter, enum err err)
{
    (void)waiter, (void)err; /* After an error, the next reader fetches the file. */
}

static void on_looked_up(void *arg, enum err err, const Wire__Answer *answer)
{
    struct refill *refill = arg;
    struct mount *mount = refill->mount;
    refill->is_looked_up = false;
    if (answer == NULL || answer->parent_attr == NULL) {
        return;
    }
    struct inode *dir = inode_take(mount, answer->parent_attr, answer->grant, false /* make */);
    bool is_found = err == ERR_OK && answer->attr != NULL;
    struct inode *inode =
        is_found ? inode_take(mount, answer->attr, answer->grant, true /* make */) : NULL;
    if (inode == NULL) {
        return;
    }
    if (dir != NULL && dir->promised) {
        names_learn(mount, dir, refill->key.name, refill->name_len, inode->ino);
        inode_set_name(inode, dir->ino, refill->key.name, refill->name_len);
    }
    keep_file(refill, inode);
    content_take_small(mount, inode, answer);
    bool is_read = kinodes_have_readers(inode) || inode->mappable_handles > 0;
    if (content_current(inode) == NULL && (is_read || inode->attr.data_bytes <= REFILL_BYTES_MAX) &&
        inode_face(&inode->attr) == FACE_FILE) {
        refill->waiter.done = on_fetched;
        (void)content_fetch(mount, inode, &refill->waiter);
    }
}

static bool is_cached(const struct refill *refill, const struct inode *dir)
{
    uint64_t ino = NAMES_NO_NODE;
    struct inode *inode = names_find(refill->mount, dir, refill->key.name, refill->name_len, &ino)
                              ? inode_find(refill->mount, ino)
                              : NULL;
    return inode != NULL && inode == refill->inode && content_current(inode) != NULL;
}

static void look_up(struct refill *refill)
{
    struct mount *mount = refill->mount;
    const struct inode *dir = inode_find(mount, refill->key.dir);
    refill->is_due = false;
    if (dir != NULL && !dir->gone && !is_cached(refill, dir)) {
        Wire__Address *at = AT_NAME(dir->ino, refill->key.name, refill->name_len);
        refill->not_before_ms = uv_now(mount->loop) + PAUSE_MS;
        const struct call_options options = {.timeout_ms = mount->options->timeo_ms,
                                             .is_upkeep = true,
                                             .done = on_looked_up,
                                             .arg = refill};
        enum err err = ERR_OK;
        refill->is_looked_up =
            client_call(mount->client, REQUEST_LOOKUP(at), &options, &err) != NULL;
    }
}

static void on_timer(struct mount *mount)
{
    bool waits = false;
    for (struct refill *refill = mount->refills->table; refill != NULL; refill = refill->hh.next) {
        if (refill->inode != NULL && refill->inode->gone) {
            release_file(refill);
        }
        if (refill->is_due && !refill->is_looked_up &&
            uv_now(mount->loop) >= refill->not_before_ms) {
            look_up(refill);
        }
        waits = waits || refill->is_due;
    }
    if (!waits) {
        timer_stop(&mount->refills->timer);
    }
}

void refills_end(struct mount *mount)
{
    while (mount->refills->table != NULL) {
        refill_free(mount->refills->table);
    }
    timer_stop(&mount->refills->timer);
}
