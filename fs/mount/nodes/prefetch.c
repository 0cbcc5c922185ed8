/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists directories in anticipation of lookups, and keeps their children cached for a while. As with any listing, the
 * replica promises to report changes to the names and attributes on each page.
 */
#include "fs/mount/nodes/prefetch.h"

#include <stdlib.h>

#include <utlist.h>

#include "common/limits.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/names.h"

#define PAGE_BYTES (64u * KIB)

/* A prefetch starts after MISSES_MIN cache misses, each within MISS_MS of the previous one. A large directory needs
 * more misses: one for every CHILDREN_PER_MISS children. The listing then costs at most about as much as the misses
 * did. */
#define MISSES_MIN        32u
#define MISS_MS           200u
#define CHILDREN_PER_MISS 128u

/* The children stay cached this long after the last page. */
#define KEEP_MS 10000u
#define TICK_MS 1000u

/* Limit on the total number of children in all prefetches. With more, the name cache would evict the prefetched
 * names. */
#define CHILDREN_MAX (NAMES_KNOWN_MAX / 4u * 3u)

struct prefetch {
    struct prefetch *prev;
    struct prefetch *next;
    struct mount *mount;
    struct inode *dir;      /* one reference */
    struct buffer children; /* struct inode *, one reference each */
    uint64_t cookie;
    uint64_t until_ms; /* when the prefetch expires; 0 while a page is being fetched */
};

static void prefetch_free(struct prefetch *prefetch)
{
    struct mount *mount = prefetch->mount;
    struct inode **children = (struct inode **)(void *)prefetch->children.data;
    size_t count = prefetch->children.len / sizeof(struct inode *);
    DL_DELETE(mount->prefetches, prefetch);
    mount->prefetched_children -= count;
    for (size_t i = 0; i < count; i++) {
        inode_unref(mount, children[i]);
    }
    prefetch->dir->misses = 0;
    prefetch->dir->is_prefetched = false;
    inode_unref(mount, prefetch->dir);
    buffer_done(&prefetch->children);
    free(prefetch);
}

static void keep_child(struct prefetch *prefetch, const Wire__Entry *entry, uint64_t grant)
{
    struct mount *mount = prefetch->mount;
    struct inode *child = inode_take(mount, entry->attr, grant, true /* make */);
    if (child == NULL) {
        return;
    }
    inode_ref(child);
    if (buffer_append(&prefetch->children, &child, sizeof(struct inode *)) != ERR_OK) {
        inode_unref(mount, child);
        return;
    }
    mount->prefetched_children++;
    names_learn(mount, prefetch->dir, entry->name.data, entry->name.len, child->ino);
}

static void request_page(struct prefetch *prefetch);

static void on_page(void *arg, enum err err, const Wire__Answer *answer)
{
    struct prefetch *prefetch = arg;
    struct mount *mount = prefetch->mount;
    prefetch->until_ms = uv_now(mount->loop) + KEEP_MS;
    if (err != ERR_OK || answer->grant == 0 || !prefetch->dir->promised) {
        return;
    }
    for (size_t i = 0; i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        if (entry->attr != NULL && entry->name.len > 0 && entry->name.len <= NAME_BYTES_SHOWN) {
            keep_child(prefetch, entry, answer->grant);
            prefetch->cookie = entry->cookie;
        }
    }
    if (!answer->end && answer->n_entries > 0 && mount->prefetched_children < CHILDREN_MAX) {
        request_page(prefetch);
    }
}

static void request_page(struct prefetch *prefetch)
{
    struct mount *mount = prefetch->mount;
    const struct call_options options = {
        .timeout_ms = mount->options->timeo_ms, .done = on_page, .arg = prefetch};
    Wire__Request *request = REQUEST_CHILDREN(AT_INO(prefetch->dir->ino),
                                              .cookie = prefetch->cookie, .bytes_max = PAGE_BYTES);
    enum err err = ERR_OK;
    request->identity = CALLER_IDENTITY(mount, (struct caller *)NULL, &prefetch->dir->attr);
    bool is_sent = client_call(mount->client, request, &options, &err) != NULL;
    prefetch->until_ms = is_sent ? 0 : uv_now(mount->loop) + KEEP_MS;
}

/* Frees the oldest completed prefetches until there is room for `children` more children. */
static void make_room(struct mount *mount, uint64_t children)
{
    struct prefetch *prefetch = NULL;
    struct prefetch *next = NULL;
    DL_FOREACH_SAFE(mount->prefetches, prefetch, next)
    {
        if (mount->prefetched_children + children > CHILDREN_MAX && prefetch->until_ms != 0) {
            prefetch_free(prefetch);
        }
    }
}

void prefetch_note_miss(struct mount *mount, struct inode *dir)
{
    uint64_t now_ms = uv_now(mount->loop);
    dir->misses = now_ms - dir->missed_ms < MISS_MS ? dir->misses + 1 : 1;
    dir->missed_ms = now_ms;
    if (dir->is_prefetched || mount->options->linearizable || dir->misses < MISSES_MIN ||
        dir->misses < dir->attr.children / CHILDREN_PER_MISS) {
        return;
    }
    struct prefetch *prefetch = malloc(sizeof *prefetch);
    if (prefetch == NULL) {
        return;
    }
    make_room(mount, dir->attr.children);
    *prefetch = (struct prefetch){.mount = mount, .dir = dir};
    inode_ref(dir);
    dir->is_prefetched = true;
    DL_APPEND(mount->prefetches, prefetch);
    timer_start(mount->prefetch_timer, TICK_MS);
    request_page(prefetch);
}

static void on_timer(void *arg)
{
    struct mount *mount = arg;
    struct prefetch *prefetch = NULL;
    struct prefetch *next = NULL;
    DL_FOREACH_SAFE(mount->prefetches, prefetch, next)
    {
        if (prefetch->until_ms != 0 && prefetch->until_ms <= uv_now(mount->loop)) {
            prefetch_free(prefetch);
        }
    }
    if (mount->prefetches == NULL) {
        timer_stop(mount->prefetch_timer);
    }
}

enum err prefetches_new(struct mount *mount)
{
    return timer_new(mount->loop, on_timer, mount, &mount->prefetch_timer);
}

void prefetches_end(struct mount *mount)
{
    while (mount->prefetches != NULL) {
        prefetch_free(mount->prefetches);
    }
}
