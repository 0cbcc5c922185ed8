/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the names whose data was cached when they changed. It follows names, not nodes, because editors and package
 * managers replace a file by a rename, or by a removal and a creation. A timer sends the requests, so that a series of
 * changes costs only one.
 */
#include "fs/mount/nodes/refill.h"

#include <stdlib.h>
#include <string.h>

#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/xattr_cache.h"

#define TICK_MS  100u
#define PAUSE_MS 1000u /* between two fetches of one name, however often it changes */
#define ACL_CALLS_MAX \
    128u /* in flight, so that `chmod -R` elsewhere does not hold up programs here */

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
    refill_acl(refill->mount, inode);
}

static void refill_free(struct refill *refill)
{
    release_file(refill);
    HASH_DEL(refill->mount->refills->table,
             refill); // NOLINT(clang-analyzer-core.NullDereference): uthash
    free(refill);
}

/* Frees the oldest entry whose name is gone, as temporary names are, or else the oldest of all. */
static void make_room(struct refills *refills)
{
    struct refill *refill = refills->table;
    while (refill != NULL && (refill->inode != NULL || refill->is_due || refill->is_looked_up)) {
        refill = refill->hh.next;
    }
    if (refill != NULL) {
        refill_free(refill);
    } else if (!refills->table->is_looked_up) {
        refill_free(refills->table);
    }
}

/* Finds the entry of a name. If `make` is set, a missing entry is created, in the place of another if necessary. */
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
    if (HASH_COUNT(mount->refills->table) >= REFILLS_MAX) {
        make_room(mount->refills);
    }
    if (HASH_COUNT(mount->refills->table) >= REFILLS_MAX) {
        return NULL;
    }
    refill = xmalloc(sizeof *refill);
    *refill = (struct refill){.mount = mount, .name_len = name.len, .key = key};
    HASH_ADD_KEYPTR(hh, mount->refills->table, &refill->key, key_len, refill);
    return refill;
}

/* ---- events ---- */

static bool is_followed(const struct mount *mount)
{
    /* With a --no-root key, the replica checks each user. So the mount cannot fetch on their behalf. */
    return mount->copy == NULL && !mount->names_callers;
}

/* True if programs have read this file, or have a path through this directory. `inode` may be NULL. */
static bool is_in_use(const struct inode *inode)
{
    if (inode == NULL) {
        return false;
    }
    /* A followed file has no content between a large change and its fetch. */
    if (inode->refills > 0 || inode->nlookup[FACE_DIR] > 0) {
        return true;
    }
    return inode->is_wanted && inode->content != NULL && inode_has_lookups(inode);
}

/* `has_node` is true if the name still exists. A name is followed from the time when it loses cached data. */
static void note_name(struct mount *mount, uint64_t dir, ProtobufCBinaryData name, uint64_t old_ino,
                      bool has_node)
{
    struct inode *old = inode_find(mount, old_ino);
    bool was_cached = is_in_use(old) && (has_node || inode_face(&old->attr) == FACE_FILE);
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
    if (!is_followed(mount)) {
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
        /* A file stays readable under its new name. */
        note_name(mount, event->to_parent, event->to_name, event->ino, true /* has_node */);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_RESYNC && inode != NULL &&
               inode->name != NULL) {
        note_name(mount, inode->attr.parent, wire_text(inode->name), event->ino,
                  true /* has_node */);
    }
}

void refill_note_own(struct mount *mount, struct inode *dir, const char *name, size_t len)
{
    uint64_t ino = NAMES_NO_NODE;
    const struct inode *old =
        names_find(mount, dir, name, len, &ino) ? inode_find(mount, ino) : NULL;
    bool was_cached = is_followed(mount) && is_in_use(old) && inode_face(&old->attr) == FACE_FILE;
    struct refill *refill = refill_of(mount, dir->ino, wire_bytes(name, len), was_cached);
    if (refill != NULL) {
        release_file(refill);
        refill->is_due = true;
        timer_start(mount, &mount->refills->timer, TICK_MS, on_timer);
    }
}

void refill_note_own_rename(struct mount *mount, const struct inode *inode, const struct inode *dir,
                            const char *name, size_t len)
{
    if (inode != NULL && inode->refills > 0) {
        note_name(mount, dir->ino, wire_bytes(name, len), inode->ino, true /* has_node */);
    }
}

void refill_acl(struct mount *mount, struct inode *inode)
{
    bool is_used = inode->is_wanted || inode->nlookup[FACE_DIR] > 0;
    if (is_used && inode->attr.has_xattrs && !inode->xattrs.is_due && is_followed(mount) &&
        !xattr_cache_has_acl(inode)) {
        ARRAY_APPEND(&mount->refills->acls, inode->ino);
        inode->xattrs.is_due = true;
        timer_start(mount, &mount->refills->timer, TICK_MS, on_timer);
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

/* True if the cache has the name and its data, as after most changes by this host. Then keeps that file. */
static bool keep_if_cached(struct refill *refill, const struct inode *dir)
{
    uint64_t ino = NAMES_NO_NODE;
    if (!names_find(refill->mount, dir, refill->key.name, refill->name_len, &ino)) {
        return false;
    }
    if (ino == NAMES_NO_NODE) {
        return true;
    }
    struct inode *inode = inode_find(refill->mount, ino);
    if (inode == NULL || !inode->promised || inode->gone ||
        (content_current(inode) == NULL && inode_face(&inode->attr) == FACE_FILE)) {
        return false;
    }
    keep_file(refill, inode);
    return true;
}

static void look_up(struct refill *refill)
{
    struct mount *mount = refill->mount;
    const struct inode *dir = inode_find(mount, refill->key.dir);
    refill->is_due = false;
    if (dir != NULL && !dir->gone && !keep_if_cached(refill, dir)) {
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

static void on_acl(void *arg, enum err err)
{
    struct refills *refills = arg;
    (void)err; /* After an error, the next reader fetches the ACL. */
    refills->acl_calls--;
}

static void fetch_acls(struct mount *mount)
{
    struct refills *refills = mount->refills;
    while (refills->acls.count > 0 && refills->acl_calls < ACL_CALLS_MAX) {
        struct inode *inode = inode_find(mount, refills->acls.items[--refills->acls.count]);
        if (inode == NULL) {
            continue;
        }
        inode->xattrs.is_due = false;
        if (xattr_cache_lacks_acl(mount, inode) &&
            xattr_cache_fetch(mount, inode, on_acl, refills) == ERR_OK) {
            refills->acl_calls++;
        }
    }
}

static void on_timer(struct mount *mount)
{
    if (mount->client == NULL) {
        return;
    }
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
    fetch_acls(mount);
    if (!waits && mount->refills->acls.count == 0) {
        timer_stop(&mount->refills->timer);
    }
}

void refills_end(struct mount *mount)
{
    while (mount->refills->table != NULL) {
        refill_free(mount->refills->table);
    }
    ARRAY_DONE(&mount->refills->acls);
    timer_stop(&mount->refills->timer);
}
