/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the children of a node, page by page.
 */
#pragma once

#include "fs/ctl/ctl.h"

struct list_entry {
    const uint8_t *name; /* all pointers point into the pages of the list */
    size_t name_len;
    const Wire__Attr *attr;
};

struct list {
    struct list_entry *entries;
    size_t count;
    size_t capacity;
    Wire__Answer **pages; /* owned */
    size_t page_count;
};

/* Appends all children of a node, in the order of the replica. */
enum err list_read(struct ctl *ctl, Wire__Address *at, struct list *list);
/* Appends the node itself as a single entry, with the path of the address as its name. */
enum err list_self(struct ctl *ctl, Wire__Address *at, struct list *list);
void list_done(struct list *list);
