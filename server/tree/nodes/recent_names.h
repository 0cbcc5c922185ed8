/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the names that have changed in a history since a zxid, for listings of past directories. They are taken from the
 * journal, because a directory can have 'H' rows for any number of older names. Private to server/tree.
 *
 * One search serves all pages and directories of a version. Otherwise reading a version would cost its directories times its
 * changes. The searches of several versions are kept, so that their readers do not displace each other.
 */
#pragma once

#include "common/base/omap.h"

#define RECENT_SEARCHES_MAX 64u /* more versions than are ever read at once */

struct tree;

/* What a history's journal has after past_zxid, up to the next row to read. */
struct recent_search {
    uint64_t history; /* ino of its directory */
    uint64_t past_zxid;
    uint64_t next_zxid;
    uint32_t next_number;
    size_t parts;      /* rows of the journal that were read */
    struct omap *keys; /* owned */
};

/* tree->recent_names. It is no part of the replicated state. */
struct recent_names {
    struct recent_search searches[RECENT_SEARCHES_MAX]; /* the most recently used first */
    size_t count;
};

/* Returns keys of 'H' 'N' rows that include each name which the history's directories have lost after past_zxid, up to
 * last_zxid. The keys are valid until the next call. Returns NULL if the search has not got
 * that far. It goes on with each call, up to a limit. */
const struct omap *recent_names_find(struct tree *tree, uint64_t history, uint64_t past_zxid,
                                     uint64_t last_zxid);

void recent_names_done(struct recent_names *names);
