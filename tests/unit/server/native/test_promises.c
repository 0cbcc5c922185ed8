/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of promises: grants, FORGETs that cross a newer grant, and the revocation of the oldest at the limit.
 */
#include "common/base/limits.h"
#include "server/native/promises.h"
#include "tests/lib/asserts.h"

static void count_watcher(void *count, UNUSED struct watcher *watcher)
{
    ++*(size_t *)count;
}

/* Returns the number of watchers that a change of these nodes notifies. */
static size_t interested(struct watches *watches, const uint64_t *inos, size_t count)
{
    size_t watchers = 0;
    watch_each(watches, inos, count, count_watcher, &watchers);
    return watchers;
}

static void grant_ok(struct watches *watches, struct watcher *watcher, uint64_t ino)
{
    uint64_t revoked = 0;
    assert_ok(watch_grant(watches, watcher, ino, ++watcher->last_grant, &revoked));
    assert_true(revoked == UINT64_MAX);
}

TEST(a_change_is_sent_once_to_each_holder_of_a_promise)
{
    struct watches *watches = watches_new();
    struct watcher a = {.count = 0};
    struct watcher b = {.count = 0};
    grant_ok(watches, &a, 7);
    grant_ok(watches, &a, 8);
    grant_ok(watches, &b, 8);
    uint64_t both[2] = {7, 8};
    uint64_t none[1] = {9};
    assert_int_equal(interested(watches, both, 2), 2);
    assert_int_equal(interested(watches, both, 1), 1);
    assert_int_equal(interested(watches, none, 1), 0);
    watch_drop(watches, &a);
    assert_int_equal(interested(watches, both, 2), 1);
    assert_int_equal(watches_count(watches), 1);
    watch_drop(watches, &b);
    watches_free(watches);
}

TEST(a_forget_that_crosses_a_newer_grant_is_ignored)
{
    struct watches *watches = watches_new();
    struct watcher a = {.count = 0};
    uint64_t ino = 5;
    grant_ok(watches, &a, ino);
    uint64_t old = a.last_grant;
    grant_ok(watches, &a, ino);
    watch_forget(watches, &a, ino, old);
    assert_int_equal(interested(watches, &ino, 1), 1);
    watch_forget(watches, &a, ino, a.last_grant);
    assert_int_equal(interested(watches, &ino, 1), 0);
    watches_free(watches);
}

TEST(at_the_limit_the_oldest_promise_is_revoked)
{
    struct watches *watches = watches_new();
    struct watcher a = {.count = 0};
    for (uint64_t ino = 0; ino < PROMISES_PER_SESSION_MAX; ino++) {
        grant_ok(watches, &a, ino);
    }
    grant_ok(watches, &a, 0); /* Renewed: now 1 is the oldest. */
    uint64_t revoked = 0;
    assert_ok(watch_grant(watches, &a, PROMISES_PER_SESSION_MAX, ++a.last_grant, &revoked));
    assert_int_equal(revoked, 1);
    assert_int_equal(watches_count(watches), PROMISES_PER_SESSION_MAX);
    watch_drop(watches, &a);
    assert_int_equal(watches_count(watches), 0);
    watches_free(watches);
}
