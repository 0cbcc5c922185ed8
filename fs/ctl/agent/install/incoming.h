/* SPDX-License-Identifier: Apache-2.0
 *
 * The version that is about to be installed: gives its private copy the permissions that the host will have, and collects
 * the originals that return with it. Only reads the place and the store.
 *
 * On failure the functions return false, and set errno.
 */
#pragma once

#include "fs/ctl/agent/install/render.h"

/* The watch file's rules for the host's files. All zeros are the defaults. */
struct host_rules {
    bool deletes;           /* also remove the host's own files */
    bool keeps_permissions; /* permissions = host */
    bool has_owner;
    struct owner owner;
    const char *excludes[CTL_LIST_MAX + 1]; /* patterns as in subtree.h, and then NULL */
    const char *host;                       /* the agent's name */
    const char *values_file;                /* the host's values for templates; may be NULL */
    const char *template_name; /* if not NULL, only this template of the path is installed */
};

/* The caller sets the fields before `version`, and zeroes the rest. */
struct incoming {
    const struct host_rules *rules;
    const struct manifest *installed;
    const char *store;            /* see originals.h */
    const char *source;           /* the root of the private copy */
    char root[PATH_MAX];          /* its counterpart on the host */
    const char *top;              /* the path of a single file below both, or else "" */
    char returning_dir[PATH_MAX]; /* a private directory that need not exist */
    /* For a rollback: when the host installed the version that it takes back, in ns since 1970. Else 0. */
    int64_t taken_back_ns;
    /* The caller sets its fields from is_current to `notes`. `problem` also gets the other mistakes of a version. */
    struct render render;

    uint64_t version;
    bool is_empty; /* the version has no files, or only hidden ones */
    bool is_root_new;
    struct manifest names; /* the tree's, as they were before the check */
    /* The content of returning_dir. An entry that is OWNED_BY_HOST stands for a directory that stays as it is. */
    struct manifest returning;
    int place_fd; /* these two are valid between incoming_open and incoming_close; -1 for a missing root */
    int source_fd;
};

/* The next two functions need open roots. Call incoming_close in any case. */
bool incoming_open(struct incoming *incoming);
void incoming_close(struct incoming *incoming);

/* Call this once, before the check. Renders the templates, and removes the excluded names from the copy. */
bool incoming_prepare(struct incoming *incoming);

/* Call this after the check, for each directory before its content. Gives a name of the copy its final permissions, and
 * sets `after`, `share` and is_rendered. */
bool incoming_settle(const struct incoming *incoming, struct manifest_entry *entry);

bool incoming_excludes(const struct incoming *incoming, const char *path, uint64_t type);

void incoming_done(struct incoming *incoming);
