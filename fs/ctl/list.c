/* SPDX-License-Identifier: Apache-2.0
 *
 * Pages through a directory and keeps the answers that the entries point into. See list.h.
 */
#include "fs/ctl/list.h"

#include <stdlib.h>

#include "common/limits.h"
#include "fs/ctl/node.h"

static enum err keep_page(struct list *list, Wire__Answer *page)
{
    Wire__Answer **pages = realloc(list->pages, (list->page_count + 1) * sizeof *pages);

    if (pages == NULL) {
        ctl_free(page);
        return ERR_MEMORY;
    }
    list->pages = pages;
    list->pages[list->page_count++] = page;
    return ERR_OK;
}

static enum err make_room(struct list *list, size_t count)
{
    if (list->count + count > list->capacity) {
        size_t capacity = 2 * list->capacity + count;
        struct list_entry *entries = realloc(list->entries, capacity * sizeof *entries);
        if (entries == NULL) {
            return ERR_MEMORY;
        }
        list->entries = entries;
        list->capacity = capacity;
    }
    return ERR_OK;
}

static enum err add_entries(struct list *list, const Wire__Answer *page)
{
    enum err err = make_room(list, page->n_entries);

    if (err != ERR_OK) {
        return err;
    }
    for (size_t i = 0; i < page->n_entries; i++) {
        const Wire__Entry *entry = page->entries[i];
        if (entry->attr == NULL) {
            return ERR_MALFORMED;
        }
        list->entries[list->count++] = (struct list_entry){
            .name = entry->name.data, .name_len = entry->name.len, .attr = entry->attr};
    }
    return ERR_OK;
}

/* Returns the cookie after which the next page begins; 0: the page names none. */
static uint64_t next_cookie(const Wire__Answer *page)
{
    if (page->past) {
        return page->next_cookie;
    }
    return page->n_entries != 0 ? page->entries[page->n_entries - 1]->cookie : 0;
}

enum err list_read(struct ctl *ctl, Wire__Address *at, struct list *list)
{
    uint64_t cookie = 0;

    for (;;) {
        Wire__Answer *page = NULL;
        enum err err = ctl_ask(
            ctl, REQUEST_CHILDREN(at, .cookie = cookie, .bytes_max = READDIR_BYTES_MAX), &page);

        if (err != ERR_OK) {
            return err;
        }
        err = keep_page(list, page);
        if (err != ERR_OK) {
            return err;
        }
        err = add_entries(list, page);
        if (err != ERR_OK || page->end) {
            return err;
        }
        if (next_cookie(page) <= cookie) {
            return ERR_MALFORMED; /* Without progress the loop would never end. */
        }
        cookie = next_cookie(page);
    }
}

enum err list_self(struct ctl *ctl, Wire__Address *at, struct list *list)
{
    Wire__Answer *answer = NULL;
    enum err err = node_lookup_at(ctl, at, &answer);

    if (err != ERR_OK) {
        return err;
    }
    err = keep_page(list, answer);
    if (err != ERR_OK) {
        return err;
    }
    err = make_room(list, 1);
    if (err == ERR_OK) {
        list->entries[list->count++] = (struct list_entry){
            .name = at->path.data, .name_len = at->path.len, .attr = answer->attr};
    }
    return err;
}

void list_done(struct list *list)
{
    for (size_t i = 0; i < list->page_count; i++) {
        ctl_free(list->pages[i]);
    }
    free(list->pages);
    free(list->entries);
    *list = (struct list){0};
}
