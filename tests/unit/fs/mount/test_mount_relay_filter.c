/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/control/relay_filter: the messages of user 1000 in a relay of the directory /team.
 */
#include "common/wire/frame.h"
#include "fs/mount/control/relay_filter.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define LOCKABLE 7u

static Wire__Identity identity;
static struct relay_scope scope;
static ProtobufCMessage *result;

static int setup(void **state)
{
    (void)state;
    identity = *WIRE(Identity, identity, .uid = 1000, .gid = 100);
    scope = (struct relay_scope){.identity = &identity,
                                 .host = "node1",
                                 .top = wire_text("/team"),
                                 .lockable_ino = LOCKABLE};
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    wire_free(result);
    result = NULL;
    return 0;
}

FIXTURE(void, setup, teardown);

/* Filters the message, and leaves the frame for the replica or for the caller in `result`. */
static enum err filter(const Wire__ToReplica *message)
{
    struct buffer to_replica = {0};
    struct buffer to_caller = {0};
    enum err err = relay_filter(&scope, message, &to_replica, &to_caller);
    bool has_passed = to_replica.len != 0;
    const struct buffer *out = has_passed ? &to_replica : &to_caller;
    struct frame frame;

    (void)teardown(NULL);
    assert_int_equal(has_passed + (to_caller.len != 0), err == ERR_OK);
    if (err == ERR_OK) {
        assert_int_equal(frame_parse(out->data, out->len, &frame), FRAME_WHOLE);
        assert_int_equal(
            wire_unpack(has_passed ? &wire__to_replica__descriptor : &wire__to_client__descriptor,
                        frame.message, frame.message_len, &result),
            ERR_OK);
    }
    buffer_done(&to_replica);
    buffer_done(&to_caller);
    return err;
}

static const Wire__ToReplica *passed(const Wire__ToReplica *message)
{
    assert_int_equal(filter(message), ERR_OK);
    assert_ptr_equal(result->descriptor, &wire__to_replica__descriptor);
    return (const Wire__ToReplica *)result;
}

static const Wire__Request *passed_request(Wire__Request *request)
{
    return passed(TO_REPLICA(REQUEST, request, request))->request;
}

static void expect_refused_change(Wire__Request *request, enum err err)
{
    request->sequence = 5;
    const Wire__Request *sent = passed_request(request);
    assert_int_equal(sent->sequence, 5);
    assert_int_equal(sent->op->body_case, WIRE__OP__BODY_REFUSED);
    assert_int_equal(sent->op->refused->err, err);
}

static void expect_refused_read(Wire__Request *request)
{
    request->call = 9;
    assert_int_equal(filter(TO_REPLICA(REQUEST, request, request)), ERR_OK);
    assert_ptr_equal(result->descriptor, &wire__to_client__descriptor);
    assert_int_equal(((const Wire__ToClient *)result)->answer->call, 9);
    assert_int_equal(((const Wire__ToClient *)result)->answer->err, ERR_ACCESS);
}

#define CREATE_FILE(...) REQUEST_CREATE(__VA_ARGS__, .kind = WIRE__KIND__KIND_FILE)

TEST_F(a_change_gets_the_identity_of_the_caller_and_loses_other_fields)
{
    Wire__Request *request = CREATE_FILE(AT("/team/f"), .mode = 04755, .from = AT("/secret"));
    request->identity = WIRE(Identity, identity, .trusted = true);
    const Wire__Request *sent = passed_request(request);

    assert_false(sent->identity->trusted);
    assert_int_equal(sent->identity->uid, 1000);
    assert_int_equal(sent->op->create->uid, 1000);
    assert_int_equal(sent->op->create->mode, 0755);
    assert_null(sent->op->create->from);
}

TEST_F(nothing_outside_the_directory_is_read_or_made)
{
    Wire__Address *outside[] = {AT("/teams"),       AT("/"), AT("/team/../x"), AT_INO(3),
                                AT_NAME(0, "x", 1), NULL};

    for (size_t i = 0; i < sizeof outside / sizeof outside[0]; i++) {
        expect_refused_read(REQUEST_LOOKUP(outside[i]));
        expect_refused_read(REQUEST_DATA(outside[i]));
        expect_refused_change(CREATE_FILE(outside[i]), ERR_ACCESS);
    }
    expect_refused_change(CREATE_FILE(AT("/team")), ERR_ACCESS);
    assert_int_equal(passed_request(REQUEST_DATA(AT_PAST("/team/f", 7, 3)))->data->at->zxid, 0);
}

TEST_F(only_the_node_found_last_is_locked_but_any_is_released)
{
    const Wire__LockType write = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;

    assert_int_equal(passed_request(REQUEST_LOCK(LOCKABLE, .type = write))->op->lock->type, write);
    expect_refused_change(REQUEST_LOCK(LOCKABLE + 1, .type = write), ERR_STALE);
    assert_int_equal(passed_request(REQUEST_LOCK(LOCKABLE + 1))->op->body_case,
                     WIRE__OP__BODY_LOCK);
}

TEST_F(a_read_only_mount_makes_no_node)
{
    scope.is_read_only = true;
    expect_refused_change(CREATE_FILE(AT("/team/f")), ERR_PERM);
}

TEST_F(the_powers_of_the_key_are_not_passed_on)
{
    const Wire__ToReplica *refused[] = {
        TO_REPLICA(REQUEST, request, REQUEST_WRITE(AT("/team/f"))),
        TO_REPLICA(REQUEST, request, REQUEST_REMOVE(AT("/team/f"))),
        TO_REPLICA(REQUEST, request, REQUEST_ZXID(99)),
        TO_REPLICA(WATCH, watch, WIRE(Watch, watch, .path = wire_text("/team"))),
    };

    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_int_equal(filter(refused[i]), ERR_MALFORMED);
    }
    expect_refused_read(REQUEST_SESSION_KILL(1));
    expect_refused_read(REQUEST_STATUS());
    assert_false(passed(TO_REPLICA(OPEN, open, WIRE(OpenSession, open_session, .promises = true)))
                     ->open->promises);
}
