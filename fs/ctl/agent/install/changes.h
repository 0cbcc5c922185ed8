/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists what an installation does to each name, and puts that into words. Only reads the place and the store, so an
 * installation and its dry run share this code.
 *
 * The functions need an open `incoming`. On failure they return false, and set errno.
 */
#pragma once

#include "fs/ctl/agent/install/incoming.h"

/* Where the file at the place has come from. */
enum origin {
    ORIGIN_NONE, /* there is none */
    ORIGIN_TREE,
    ORIGIN_EDIT, /* the host has changed an installed file */
    ORIGIN_HOST,
};

/* Fills an empty manifest, except `watched` and the copies of new takeovers. `ignored` are files of the private copy that
 * only stand for the host's own. On failure, may set *out_failed to the path at fault. */
bool changes_list(const struct incoming *incoming, const struct manifest *ignored,
                  struct manifest *out, const char **out_failed);

enum origin changes_origin(const struct incoming *incoming, const struct manifest_entry *entry);

/* True if the list accepts a file that the host has written or removed since the last installation. Such a file needs no
 * replacement, but the service may never have loaded it. A first installation takes over what the service runs. */
bool changes_accept_edit(const struct incoming *incoming, const struct manifest *list);

/* Appends the log lines for one entry, each with a zero byte. `copy` is the number under which the file at the place was
 * saved, or 0. */
bool changes_log(const struct incoming *incoming, const struct manifest_entry *entry, uint64_t copy,
                 struct buffer *out);

/* Appends the lines of a dry run in the same form. A check, which has not run, may render names that the list drops. */
bool changes_show(const struct incoming *incoming, const struct manifest *list, bool has_check,
                  struct buffer *out);
