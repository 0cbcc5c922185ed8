/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers KeysRead: the keys of clients, without their secrets, and the number of sessions of each.
 */
#include <stdlib.h>
#include <string.h>

#include "server/native/read.h"

/* A page of keys being collected. */
struct page {
    size_t count;
    bool is_full; /* more keys follow */
    Wire__Key *pointers[KEYS_PAGE_MAX];
    Wire__Key rows[KEYS_PAGE_MAX];
    struct tree_client_key keys[KEYS_PAGE_MAX];
};

static bool page_add(void *arg, const struct tree_client_key *key)
{
    struct page *page = arg;

    page->is_full = page->count == KEYS_PAGE_MAX;
    if (page->is_full) {
        return false;
    }
    struct tree_client_key *own = &page->keys[page->count];
    Wire__Key *row = &page->rows[page->count];
    *own = *key;
    wire__key__init(row);
    row->id = own->id;
    row->name = wire_bytes(own->name, strlen(own->name));
    row->path = wire_bytes(own->path, own->path_len);
    row->read_only = own->read_only;
    row->no_root = own->no_root;
    row->admin = own->admin;
    row->added_ns = own->added_ns;
    page->pointers[page->count++] = row;
    return true;
}

static int compare(const void *a, const void *b)
{
    uint64_t left = ((const Wire__Key *)a)->id;
    uint64_t right = ((const Wire__Key *)b)->id;

    return left < right ? -1 : left > right;
}

static bool count_session(void *arg, const struct tree_session *session)
{
    struct page *page = arg;
    const Wire__Key wanted = {.id = session->key};
    Wire__Key *row = session->key != 0
                         ? bsearch(&wanted, page->rows, page->count, sizeof page->rows[0], compare)
                         : NULL;

    if (row != NULL) {
        row->sessions++;
    }
    return true;
}

void read_keys(struct replica *replica, struct client *client, const Wire__Request *request)
{
    struct page *page = calloc(1, sizeof *page);

    if (page == NULL) {
        answer_error(replica, client, request->call, ERR_MEMORY);
        return;
    }
    tree_client_keys(replica->tree, request->keys->after, page_add, page);
    tree_sessions(replica->tree, 0, count_session, page);
    Wire__Answer answer = read_answer(replica, request, 0);
    answer.n_keys = page->count;
    answer.keys = page->pointers;
    answer.end = !page->is_full;
    answer_send(replica, client, &answer);
    free(page);
}
