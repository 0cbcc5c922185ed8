/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the limit on the sessions of relays.
 */
#include "fs/mount/control/relay_sessions.h"
#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

#define TIMEOUT_MS 60000u

static struct relay_session *list;

/* A user asks for the session `asked`, gets this answer unless it is NULL, and closes the relay. */
static enum err visit(uint32_t uid, uint64_t asked, const Wire__Opened *answer, uint64_t now_ms)
{
    struct relay_session *session = NULL;
    enum err err = relay_sessions_take(
        &list, uid, WIRE(OpenSession, open_session, .session = asked, .timeout_ms = TIMEOUT_MS),
        now_ms, &session);

    if (err == ERR_OK && answer != NULL) {
        relay_session_opened(session, answer);
    }
    relay_session_release(session, now_ms);
    return err;
}

#define OPENED(id)    WIRE(Opened, opened, .session = (id), .timeout_ms = TIMEOUT_MS)
#define REFUSED(code) WIRE(Opened, opened, .err = (code))

static void fill(uint32_t uid)
{
    for (uint64_t id = 1; id <= RELAYS_USER_MAX; id++) {
        assert_ok(visit(uid, 0, OPENED(id), 0));
    }
}

TEST(a_session_counts_until_its_timeout_and_can_be_attached_at_the_limit)
{
    fill(1000);
    assert_int_equal(visit(1000, 0, NULL, TIMEOUT_MS - 1), ERR_LIMIT);
    assert_int_equal(visit(1000, 9999, NULL, 1), ERR_LIMIT);
    assert_ok(visit(1000, 7, OPENED(7), 1));
    assert_ok(visit(1001, 0, NULL, 1));
    assert_ok(visit(1000, 0, NULL, TIMEOUT_MS));
    relay_sessions_expire(&list, UINT64_MAX);
    assert_null(list);
}

TEST(only_the_replica_ends_a_session_early)
{
    fill(1000);
    assert_ok(visit(1000, 7, REFUSED(ERR_BAD_PASSWORD), 1));
    assert_int_equal(visit(1000, 0, NULL, 1), ERR_LIMIT);
    assert_ok(visit(1000, 7, REFUSED(ERR_SESSION_EXPIRED), 1));
    assert_ok(visit(1000, 0, REFUSED(ERR_NO_LEADER), 1));
    assert_ok(visit(1000, 0, NULL, 1)); /* The replica might open this one. */
    assert_int_equal(visit(1000, 0, NULL, 1), ERR_LIMIT);
    relay_sessions_expire(&list, UINT64_MAX);
}

TEST(all_users_together_have_a_limit_too)
{
    for (uint32_t uid = 1; uid <= RELAYS_MAX / RELAYS_USER_MAX; uid++) {
        fill(uid);
    }
    assert_int_equal(visit(1000, 0, NULL, 1), ERR_LIMIT);
    relay_sessions_expire(&list, UINT64_MAX);
}
