/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture for tests of clients whose key is bound to a directory.
 */
#include "tests/lib/bound_client.h"

#include "server/base/state.h"
#include "server/clients/client.h"

struct bound bound;

const char *const bound_paths[NODES] = {
    [IN_DIR] = "/in",
    [OUT_DIR] = OUTSIDE,
    [IN_FILE] = "/in/file",
    [IN_BELOW] = "/in/dir",
    [OUT_FILE] = OUTSIDE "/" OUT_MARK "-file",
};

void bound_make(enum bound_node node)
{
    bool is_dir = node != IN_FILE && node != OUT_FILE;
    enum err err = conn_ask(
        bound.root,
        REQUEST_CREATE(AT(bound_paths[node]),
                       .kind = is_dir ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE, .mode = 0777,
                       .data = wire_bytes(OUT_MARK, node == OUT_FILE ? strlen(OUT_MARK) : 0)));

    assert_true(err == ERR_OK || err == ERR_EXISTS);
    ROOT_DOES(REQUEST_LOOKUP(AT(bound_paths[node])));
    bound.ino[node] = bound.root->answer->attr->ino;
}

void bound_restore(void)
{
    (void)conn_ask(bound.root, REQUEST_REMOVE(AT("/in/new")));
    bound_make(IN_FILE);
    bound_make(IN_BELOW);
}

/* ---- messages to the bound client ---- */

static bool is_outside(uint64_t ino)
{
    return ino == bound.ino[OUT_DIR] || ino == bound.ino[OUT_FILE];
}

/* Fails if the message reveals attributes, inos or names of nodes outside /in. */
static void check_message(const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    struct buffer bytes = {0};

    if (type == &wire__attr__descriptor) {
        const Wire__Attr *attr = (const void *)message;
        assert_false(is_outside(attr->ino) || attr->ino == ROOT_INO || is_outside(attr->parent));
    }
    if (type == &wire__event__descriptor) {
        const Wire__Event *event = (const void *)message;
        assert_false(is_outside(event->parent) || is_outside(event->to_parent));
    }
    assert_ok(wire_pack(message, &bytes));
    if (memmem(bytes.data, bytes.len, OUT_MARK, strlen(OUT_MARK)) != NULL) {
        fail_msg("%s reveals a name or data from outside", type->name);
    }
    buffer_done(&bytes);
}

/* Visits all nested messages by their descriptors. */
static void check_all(const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;

    check_message(message);
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const char *at = (const char *)message + field->offset;
        bool is_other = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
                        *(const uint32_t *)(const void *)((const char *)message +
                                                          field->quantifier_offset) != field->id;
        if (field->type != PROTOBUF_C_TYPE_MESSAGE || is_other) {
            continue;
        }
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t count =
                *(const size_t *)(const void *)((const char *)message + field->quantifier_offset);
            ProtobufCMessage *const *all = *(ProtobufCMessage *const *const *)(const void *)at;
            for (size_t k = 0; k < count; k++) {
                check_all(all[k]);
            }
        } else if (*(const ProtobufCMessage *const *)(const void *)at != NULL) {
            check_all(*(const ProtobufCMessage *const *)(const void *)at);
        }
    }
}

static void on_message(const struct client_conn *conn, const Wire__ToClient *message)
{
    if (conn != bound.conn) {
        return;
    }
    check_all(&message->base);
    if (message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        assert_true(bound.event_count < BOUND_EVENTS_MAX);
        bound.events[bound.event_count++] = (struct bound_event){
            .kind = message->event->kind,
            .ino = message->event->ino,
            .parent = message->event->parent,
            .has_attr = message->event->attr != NULL,
        };
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_WATCH_CHANGES) {
        bound.watch_err = err_from_number(message->watch_changes->err);
        for (size_t i = 0; i < message->watch_changes->n_changes; i++) {
            const Wire__Change *change = message->watch_changes->changes[i];
            const char *kind = protobuf_c_enum_descriptor_get_value(&wire__event_kind__descriptor,
                                                                    (int)change->kind)
                                   ->name +
                               strlen("EVENT_");
            buffer_printf(&bound.changes, "%s %.*s; ", kind, (int)change->path.len,
                          (const char *)change->path.data);
        }
    }
}

/* ---- setup ---- */

struct client_origin bound_add_key(const char *name, const char *path, bool read_only)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {1};
    struct client_origin origin = {.address = "host"};

    ROOT_DOES(REQUEST_KEY(wire_text(name), .secret = wire_bytes(secret, sizeof secret),
                          .path = wire_text(path), .read_only = read_only));
    assert_true(client_origin_of_key(the_fixture->replica, name, &origin));
    return origin;
}

struct node_attr bound_attr(const char *path)
{
    const struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    const struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;

    assert_ok(tree_lookup(the_fixture->replica->tree, &at, &trusted, &attr, NULL));
    return attr;
}

REPLICA_SETUP(setup_replica, .file_bytes_max = FILE_BYTES_LIMIT)

static int begin(void **state, bool read_only)
{
    (void)setup_replica(state);
    bound = (struct bound){.is_read_only = read_only, .root = conn_with_session(&admin_origin)};
    for (enum bound_node node = IN_DIR; node < NODES; node++) {
        bound_make(node);
    }
    struct client_origin origin = bound_add_key("web", "/in", read_only);
    bound.conn = conn_with_session(&origin);
    the_fixture->on_message = on_message;
    return 0;
}

int bound_setup(void **state)
{
    return begin(state, /* read_only */ false);
}

int bound_setup_read_only(void **state)
{
    return begin(state, /* read_only */ true);
}

int bound_teardown(void **state)
{
    buffer_done(&bound.changes);
    return replica_fixture_teardown(state);
}
