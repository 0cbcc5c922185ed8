/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/native/short_names: the messages to a client that takes only names of 255 bytes, as older mounts
 * do.
 */
#include "server/base/state.h"
#include "server/native/native.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

static uint8_t whole[600];
static char shortened[SHORT_NAME_BYTES_MAX + 1];

/* The names in the last event, or the first names in another message. */
static struct {
    char name[1200];
    char to_name[1200];
} told;

static void keep(char *to, const ProtobufCBinaryData *text)
{
    memcpy(to, text->data, text->len);
    to[text->len] = '\0';
}

static void note_send(void *context, struct client_conn *conn, const Wire__ToClient *message)
{
    (void)context;
    (void)conn;
    if (message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        keep(told.name, &message->event->name);
        keep(told.to_name, &message->event->to_name);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        keep(told.name, &message->answer->entries[0]->name);
        keep(told.to_name, &message->answer->entries[1]->name);
    } else {
        keep(told.name, &message->watch_changes->changes[0]->path);
    }
}

static void send(size_t name_bytes_max, const Wire__ToClient *message)
{
    struct native_client native = {.name_bytes_max = name_bytes_max};
    struct client client = {.own = &native};
    struct replica *replica = calloc(1, sizeof *replica);

    assert_non_null(replica);
    replica->env.client_send = note_send;
    short_names_send(replica, &client, message);
    free(replica);
}

static int setup(void **state)
{
    const struct node_name name = {.len = sizeof whole, .bytes = whole};

    (void)state;
    memset(whole, 'n', sizeof whole);
    (void)tree_short_name(name, shortened);
    return 0;
}

TEST(an_event_is_shortened_for_clients_that_need_it)
{
    Wire__ToClient *message = TO_CLIENT(
        EVENT, event,
        WIRE(Event, event, .name = wire_bytes("a", 1), .to_name = wire_bytes(whole, sizeof whole)));
    send(NAME_BYTES_OLD, message);
    assert_string_equal(told.name, "a");
    assert_string_equal(told.to_name, shortened);
    send(NAME_BYTES_SHOWN, message);
    assert_int_equal(strlen(told.to_name), sizeof whole);
}

TEST(a_listing_has_the_other_names_as_they_are)
{
    Wire__Entry entries[2] = {WIRE__ENTRY__INIT, WIRE__ENTRY__INIT};
    Wire__Entry *pointers[2] = {&entries[0], &entries[1]};

    entries[0].name = wire_bytes(whole, sizeof whole);
    entries[1].name = wire_bytes(whole, NAME_BYTES_OLD);
    send(NAME_BYTES_OLD,
         TO_CLIENT(ANSWER, answer, WIRE(Answer, answer, .n_entries = 2, .entries = pointers)));
    assert_string_equal(told.name, shortened);
    assert_int_equal(strlen(told.to_name), NAME_BYTES_OLD);
}

TEST(a_path_is_shortened_name_by_name)
{
    uint8_t path[2 * sizeof whole];
    char expected[2 * sizeof whole];
    Wire__Change change = WIRE__CHANGE__INIT;
    Wire__Change *pointer = &change;
    int len =
        snprintf((char *)path, sizeof path, "/dir/%.*s/f", (int)sizeof whole, (const char *)whole);

    change.path = wire_bytes(path, (size_t)len);
    send(NAME_BYTES_OLD,
         TO_CLIENT(WATCH_CHANGES, watch_changes,
                   WIRE(WatchChanges, watch_changes, .n_changes = 1, .changes = &pointer)));
    (void)snprintf(expected, sizeof expected, "/dir/%s/f", shortened);
    assert_string_equal(told.name, expected);
}

int main(void)
{
    return test_run_all(setup, NULL);
}
