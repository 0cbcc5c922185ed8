/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of promises: grants, FORGETs that cross a newer grant, and the revocation of the oldest at the limit.
 */
#include "common/base/limits.h"
#include "server/native/promises.h"
#include "tests/lib/asserts.h"

static void count_recipient(void *count, UNUSED struct recipient *recipient)
{
    ++*(size_t *)count;
}

/* Returns the number of recipients that a change of these nodes notifies. */
static size_t interested(struct promises *promises, const uint64_t *inos, size_t count)
{
    size_t recipients = 0;
    promises_each_recipient(promises, inos, count, count_recipient, &recipients);
    return recipients;
}

static void grant_ok(struct promises *promises, struct recipient *recipient, uint64_t ino)
{
    assert_true(promise_grant(promises, recipient, ino, ++recipient->last_grant) == UINT64_MAX);
}

TEST(a_change_is_sent_once_to_each_holder_of_a_promise)
{
    struct promises *promises = promises_new();
    struct recipient a = {.count = 0};
    struct recipient b = {.count = 0};
    grant_ok(promises, &a, 7);
    grant_ok(promises, &a, 8);
    grant_ok(promises, &b, 8);
    uint64_t both[2] = {7, 8};
    uint64_t none[1] = {9};
    assert_int_equal(interested(promises, both, 2), 2);
    assert_int_equal(interested(promises, both, 1), 1);
    assert_int_equal(interested(promises, none, 1), 0);
    promises_drop(promises, &a);
    assert_int_equal(interested(promises, both, 2), 1);
    assert_int_equal(promises_count(promises), 1);
    promises_drop(promises, &b);
    promises_free(promises);
}

TEST(a_forget_that_crosses_a_newer_grant_is_ignored)
{
    struct promises *promises = promises_new();
    struct recipient a = {.count = 0};
    uint64_t ino = 5;
    grant_ok(promises, &a, ino);
    uint64_t old = a.last_grant;
    grant_ok(promises, &a, ino);
    promise_forget(promises, &a, ino, old);
    assert_int_equal(interested(promises, &ino, 1), 1);
    promise_forget(promises, &a, ino, a.last_grant);
    assert_int_equal(interested(promises, &ino, 1), 0);
    promises_free(promises);
}

TEST(at_the_limit_the_oldest_promise_is_revoked)
{
    struct promises *promises = promises_new();
    struct recipient a = {.count = 0};
    for (uint64_t ino = 0; ino < PROMISES_PER_SESSION_MAX; ino++) {
        grant_ok(promises, &a, ino);
    }
    grant_ok(promises, &a, 0); /* Renewed: now 1 is the oldest. */
    assert_int_equal(promise_grant(promises, &a, PROMISES_PER_SESSION_MAX, ++a.last_grant), 1);
    assert_int_equal(promises_count(promises), PROMISES_PER_SESSION_MAX);
    promises_drop(promises, &a);
    assert_int_equal(promises_count(promises), 0);
    promises_free(promises);
}
