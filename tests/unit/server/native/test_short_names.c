/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/native/short_names: the messages to a client that takes only names of 255 bytes, as older mounts
 * do.
 */
#include "common/node/short_name.h"
#include "server/base/state.h"
#include "server/native/native.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"

static uint8_t whole[600];
static char shortened[SHORT_NAME_BYTES_MAX + 1];

/* The names in the last event, or the first names in another message. */
static struct {
    char name[1200];
    char to_name[1200];
} received;

static void keep(char *to, const ProtobufCBinaryData *text)
{
    memcpy(to, text->data, text->len);
    to[text->len] = '\0';
}

static void note_send(UNUSED void *context, UNUSED struct client_conn *conn,
                      const Wire__ToClient *message)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        keep(received.name, &message->event->name);
        keep(received.to_name, &message->event->to_name);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        keep(received.name, &message->answer->entries[0]->name);
        keep(received.to_name, &message->answer->entries[1]->name);
    } else {
        keep(received.name, &message->watch_changes->changes[0]->path);
    }
}

static void send(size_t name_bytes_max, const Wire__ToClient *message)
{
    struct native_client native = {.name_bytes_max = name_bytes_max};
    struct client client = {.own = &native};
    static struct replica replica = {.env.client_send = note_send};

    short_names_send(&replica, &client, message);
}

static int setup(UNUSED void **state)
{
    memset(whole, 'n', sizeof whole);
    (void)short_name_of(whole, sizeof whole, shortened);
    return 0;
}

FIXTURE(void, setup, NULL);

TEST_F(an_event_is_shortened_for_clients_that_need_it)
{
    Wire__ToClient *message = TO_CLIENT(
        EVENT, event,
        WIRE(Event, event, .name = wire_bytes("a", 1), .to_name = wire_bytes(whole, sizeof whole)));
    send(NAME_BYTES_OLD, message);
    assert_string_equal(received.name, "a");
    assert_string_equal(received.to_name, shortened);
    send(NAME_BYTES_SHOWN, message);
    assert_int_equal(strlen(received.to_name), sizeof whole);
}

TEST_F(a_listing_has_the_other_names_as_they_are)
{
    Wire__Entry *pointers[] = {WIRE(Entry, entry, .name = wire_bytes(whole, sizeof whole)),
                               WIRE(Entry, entry, .name = wire_bytes(whole, NAME_BYTES_OLD))};

    send(NAME_BYTES_OLD,
         TO_CLIENT(ANSWER, answer, WIRE(Answer, answer, .n_entries = 2, .entries = pointers)));
    assert_string_equal(received.name, shortened);
    assert_int_equal(strlen(received.to_name), NAME_BYTES_OLD);
}

TEST_F(a_path_is_shortened_name_by_name)
{
    const char *path = formatted("/dir/%.*s/f", (int)sizeof whole, (const char *)whole);
    Wire__Change *change = WIRE(Change, change, .path = wire_text(path));

    send(NAME_BYTES_OLD,
         TO_CLIENT(WATCH_CHANGES, watch_changes,
                   WIRE(WatchChanges, watch_changes, .n_changes = 1, .changes = &change)));
    assert_string_equal(received.name, formatted("/dir/%s/f", shortened));
}
