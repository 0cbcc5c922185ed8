/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches the names of directories with at least ZK_ROLL_NAMES_MIN children. Caching starts when a client lists such a
 * directory, or when one reaches that size while ZooKeeper clients are connected. The names are loaded once, one page
 * per turn, and zk_names_told then applies each change. A roll is evicted when it has not been listed for a long time
 * or when memory is needed.
 *
 * Invariant: between two entries, a roll holds exactly the names of its directory with cookies up to roll->cookie.
 */
#include "server/zk/zk_roll.h"

#include <stdlib.h>

#include "common/check.h"
#include "server/zk/zk_internal.h"

static struct zk_roll *find(const struct zk_rolls *rolls, uint64_t ino)
{
    struct zk_roll *roll = NULL;

    HASH_FIND(hh, rolls->by_ino, &ino, sizeof(ino), roll);
    return roll;
}

bool zk_roll_is_whole(const struct zk_roll *roll)
{
    return roll->cookie == UINT64_MAX;
}

static struct zk_roll_list *list_of(struct zk_rolls *rolls, const struct zk_roll *roll)
{
    return zk_roll_is_whole(roll) ? &rolls->whole : &rolls->unread;
}

static void drop(struct zk_rolls *rolls, struct zk_roll *roll)
{
    CHECK(rolls->by_ino != NULL);
    TAILQ_REMOVE(list_of(rolls, roll), roll, link);
    HASH_DEL(rolls->by_ino, roll);
    zk_packed_done(&roll->packed);
    free(roll);
}

/* NULL: no memory. */
static struct zk_roll *begin(struct replica *replica, const struct node_attr *dir)
{
    struct zk_rolls *rolls = &replica->zk->rolls;
    struct zk_roll *roll = calloc(1, sizeof(*roll));

    if (roll == NULL) {
        return NULL;
    }
    roll->ino = dir->ino;
    roll->expected = dir->children;
    roll->used_ms = replica->now_ms;
    HASH_ADD(hh, rolls->by_ino, ino, sizeof(roll->ino), roll);
    if (roll->hh.tbl == NULL) {
        free(roll);
        return NULL;
    }
    zk_packed_init(&roll->packed, &rolls->memory);
    TAILQ_INSERT_TAIL(&rolls->unread, roll, link);
    return roll;
}

/* ---- reading ---- */

struct page {
    struct zk_roll *roll;
    size_t left;
    enum err err;
};

static bool read_name(void *arg, struct node_name name, uint64_t cookie)
{
    struct page *page = arg;
    struct zk_roll *roll = page->roll;

    /* Names with the same cookie are read in the same page. */
    if (page->left == 0 && cookie != roll->cookie) {
        return false;
    }
    page->left -= page->left != 0 ? 1 : 0;
    roll->cookie = cookie;
    page->err = zk_packed_add(&roll->packed, cookie, name.bytes, name.len);
    return page->err == ERR_OK;
}

/* Extrapolates the total size. Names are sorted by hash, so the loaded ones are a fair sample. */
static bool is_too_long(const struct zk_roll *roll)
{
    uint64_t count = roll->packed.count;

    return count != 0 && roll->packed.bytes / count * roll->expected > ZK_ROLLS_BYTES_MAX;
}

/* Loads the next page. Returns false if the roll cannot be kept and was freed. */
static bool read_page(struct replica *replica, struct zk_roll *roll, size_t names)
{
    struct zk_rolls *rolls = &replica->zk->rolls;
    struct page page = {.roll = roll, .left = names};
    bool is_end = tree_child_names(replica->tree, roll->ino, roll->cookie, read_name, &page);

    if (page.err != ERR_OK || (!is_end && is_too_long(roll))) {
        drop(rolls, roll);
        return false;
    }
    if (is_end) {
        TAILQ_REMOVE(&rolls->unread, roll, link);
        roll->cookie = UINT64_MAX;
        TAILQ_INSERT_TAIL(&rolls->whole, roll, link);
    }
    return true;
}

struct zk_roll *zk_roll_find(struct replica *replica, const struct node_attr *dir, bool may_begin)
{
    struct zk_rolls *rolls = &replica->zk->rolls;
    struct zk_roll *roll = find(rolls, dir->ino);

    if (roll == NULL && may_begin && dir->children >= ZK_ROLL_NAMES_MIN &&
        rolls->memory < ZK_ROLLS_BYTES_MAX) {
        roll = begin(replica, dir);
    }
    if (roll != NULL && !zk_roll_is_whole(roll)) {
        /* A client needs this roll now, so load it first. */
        TAILQ_REMOVE(&rolls->unread, roll, link);
        TAILQ_INSERT_HEAD(&rolls->unread, roll, link);
        if (dir->children <= ZK_LISTING_PAGE && !read_page(replica, roll, SIZE_MAX)) {
            return NULL;
        }
    }
    if (roll != NULL && zk_roll_is_whole(roll)) {
        CHECK_OP(roll->packed.count, ==, dir->children);
        roll->used_ms = replica->now_ms;
        TAILQ_REMOVE(&rolls->whole, roll, link);
        TAILQ_INSERT_TAIL(&rolls->whole, roll, link);
    }
    return roll;
}

bool zk_roll_is_awaited(const struct zk_rolls *rolls, uint64_t ino)
{
    const struct zk_roll *roll = find(rolls, ino);

    return roll != NULL && !zk_roll_is_whole(roll);
}

bool zk_rolls_turn(struct replica *replica)
{
    struct zk_rolls *rolls = &replica->zk->rolls;
    struct zk_roll *oldest = TAILQ_FIRST(&rolls->whole);

    if (oldest != NULL && replica->now_ms - oldest->used_ms >= ZK_ROLL_KEPT_MS) {
        drop(rolls, oldest);
    }
    if (!TAILQ_EMPTY(&rolls->unread)) {
        (void)read_page(replica, TAILQ_FIRST(&rolls->unread), ZK_ROLL_PAGE);
    }
    while (rolls->memory > ZK_ROLLS_BYTES_MAX && rolls->by_ino != NULL) {
        oldest = TAILQ_FIRST(&rolls->whole);
        drop(rolls, oldest != NULL ? oldest : TAILQ_FIRST(&rolls->unread));
    }
    return !TAILQ_EMPTY(&rolls->unread);
}

/* ---- changes ---- */

static void follow(struct zk_rolls *rolls, const struct zk_name_step *step)
{
    struct zk_roll *roll = find(rolls, step->dir);
    uint64_t cookie = roll != NULL ? tree_cookie(step->name) : 0;
    enum err err = ERR_OK;

    if (roll == NULL || cookie > roll->cookie) {
        return; /* Not cached, or loading will see the change. */
    }
    err = step->came ? zk_packed_add(&roll->packed, cookie, step->name.bytes, step->name.len)
                     : zk_packed_remove(&roll->packed, cookie, step->name.bytes, step->name.len);
    if (err != ERR_OK || (roll->packed.count == 0 && zk_roll_is_whole(roll))) {
        drop(rolls, roll);
    }
}

void zk_names_told(struct replica *replica, const struct tree_change *change)
{
    struct zk_rolls *rolls = &replica->zk->rolls;
    struct zk_name_step steps[ZK_NAME_STEPS_MAX];
    size_t count = rolls->by_ino != NULL ? zk_name_steps(change, steps) : 0;

    for (size_t i = 0; i < count; i++) {
        follow(rolls, &steps[i]);
    }
    if (change->kind == CHANGE_CREATED && change->parent_attr.children == ZK_ROLL_NAMES_MIN &&
        !LIST_EMPTY(&replica->zk->clients) && rolls->memory < ZK_ROLLS_BYTES_MAX &&
        find(rolls, change->parent) == NULL) {
        (void)begin(replica, &change->parent_attr);
    }
}

/* ---- begin and end ---- */

void zk_rolls_init(struct zk_rolls *rolls)
{
    *rolls = (struct zk_rolls){.by_ino = NULL};
    TAILQ_INIT(&rolls->whole);
    TAILQ_INIT(&rolls->unread);
}

void zk_rolls_done(struct zk_rolls *rolls)
{
    while (!TAILQ_EMPTY(&rolls->whole)) {
        drop(rolls, TAILQ_FIRST(&rolls->whole));
    }
    while (!TAILQ_EMPTY(&rolls->unread)) {
        drop(rolls, TAILQ_FIRST(&rolls->unread));
    }
    CHECK_OP(rolls->memory, ==, 0u);
}
