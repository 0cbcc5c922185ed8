/* SPDX-License-Identifier: Apache-2.0
 *
 * Diagnostic reads for operators: who holds the locks of a node, and which changes were slow. The client's
 * permission is checked before, in read.c.
 */
#include <stdlib.h>
#include <string.h>

#include "server/base/state.h"
#include "server/native/read.h"

/* ---- locks ---- */

/* The locks of a node being collected. */
struct page {
    size_t count;
    Wire__Lock *pointers[LOCKS_PAGE_MAX];
    Wire__Lock rows[LOCKS_PAGE_MAX];
    Wire__ClientName names[LOCKS_PAGE_MAX];
    struct tree_session sessions[LOCKS_PAGE_MAX];
};

static bool page_add(void *arg, enum lock_space space, bool waits, const struct tree_lock *lock)
{
    struct page *page = arg;
    Wire__Lock *row = &page->rows[page->count];

    wire__lock__init(row);
    row->space = (Wire__LockSpace)space;
    row->type = (Wire__LockType)lock->type;
    row->waits = waits;
    row->start = lock->start;
    row->end = lock->end;
    row->session = lock->session;
    row->pid = lock->pid;
    row->since_ns = lock->since_ns;
    page->pointers[page->count++] = row;
    return page->count < LOCKS_PAGE_MAX;
}

/* Adds the names of the clients, which the tree's lock listing lacks. An asker whose key is bound to a directory
 * sees only clients with the same key. */
static void name_clients(struct replica *replica, const struct client *asker, struct page *page)
{
    for (size_t i = 0; i < page->count; i++) {
        struct tree_session *session = &page->sessions[i];
        if (tree_session_get(replica->tree, page->rows[i].session, session) &&
            (!asker->origin.is_bound || session->key == asker->origin.key)) {
            const struct client_name *client = &session->client;
            wire__client_name__init(&page->names[i]);
            page->names[i].host = wire_bytes(client->host, strlen(client->host));
            page->names[i].program = wire_bytes(client->program, strlen(client->program));
            page->rows[i].client = &page->names[i];
        }
    }
}

void read_locks(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_answer(replica, request, 0);
    struct tree_address at = read_address(request->locks->at);
    struct tree_identity who = read_identity(client, request->identity);
    struct page *page = calloc(1, sizeof *page);
    struct buffer data = {0};
    struct node_attr attr;
    Wire__Attr wire_attr;
    enum err err =
        page != NULL ? tree_read(replica->tree, &at, &who, 0, 0, &attr, &data) : ERR_MEMORY;

    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        answer.attr = &wire_attr;
        tree_locks_of_node(replica->tree, attr.ino, page_add, page);
        name_clients(replica, client, page);
        answer.n_locks = page->count;
        answer.locks = page->pointers;
        answer_send(replica, client, &answer);
    } else {
        answer_error(replica, client, request->call, err);
    }
    buffer_done(&data);
    free(page);
}

/* ---- slow changes ---- */

void read_slow(struct replica *replica, struct client *client, const Wire__Request *request)
{
    const struct stats *stats = &replica->stats;
    Wire__Answer answer = read_answer(replica, request, 0);
    Wire__SlowChange rows[STATS_SLOW];
    Wire__SlowChange *pointers[STATS_SLOW];
    struct buffer paths[STATS_SLOW] = {{0}};

    for (uint32_t i = 0; i < STATS_SLOW; i++) {
        const struct stats_slow *slow = stats_slow(stats, i);
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(&wire__op__descriptor, slow->operation);
        Wire__SlowChange *row = &rows[answer.n_slow];
        if (slow->at_ms == 0 || field == NULL) {
            continue;
        }
        wire__slow_change__init(row);
        row->operation = wire_bytes(field->name, strlen(field->name));
        if (tree_path(replica->tree, slow->ino, &paths[i]) == ERR_OK) {
            row->path = wire_bytes(paths[i].data, paths[i].len);
        }
        row->client = wire_bytes(slow->client, strlen(slow->client));
        row->ago_ms = replica->now_ms - slow->at_ms;
        row->us = slow->us;
        row->offered_us = slow->offered_us;
        row->agreed_us = slow->agreed_us;
        pointers[answer.n_slow++] = row;
    }
    answer.slow = pointers;
    answer_send(replica, client, &answer);
    for (size_t i = 0; i < STATS_SLOW; i++) {
        buffer_done(&paths[i]);
    }
}
