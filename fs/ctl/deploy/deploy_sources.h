/* SPDX-License-Identifier: Apache-2.0
 *
 * The templates and values of one watched path, before and after a deploy, as its agents would read them. A name that the
 * deploy leaves alone is in both versions. No function prints an error.
 */
#pragma once

#include "fs/ctl/agent/template/template.h"
#include "fs/ctl/deploy/deploy_context.h"

enum sources_side {
    SOURCES_OLD,
    SOURCES_NEW,
    SOURCES_SIDES
};

/* The template of a result, or the plain file that one version has in its place. */
struct source_file {
    struct subtree *subtree;
    const struct subtree_node *node; /* NULL if this version has neither */
    struct buffer text;
};

struct source_pair {
    char *result; /* owned; below the deploy's path */
    struct source_file files[SOURCES_SIDES];
};

/* The caller sets the fields before `values`, and zeroes the rest. Each file of the tree costs a round trip. */
struct sources {
    const struct plan *plan;
    const char *dir; /* below the deploy's path, as subtree_node.path */
    bool reads_old_values;
    bool reads_templates[SOURCES_SIDES];
    const char *given_path; /* NULL, or a node of the plan whose content is `given` */
    const struct buffer *given;

    struct values values[SOURCES_SIDES];
    ARRAY(struct source_pair) pairs;
    bool is_invalid; /* every host refuses the new version */
    bool
        is_incomplete; /* a file could not be read, so the values or the templates are not all known */
    const char *unread; /* NULL, or the path of such a file; .qsecrets only if it is the only one */
};

/* Returns the path of a row below that of the deploy, in `out`, or NULL if it is not there. */
const char *sources_dir(const struct deploy *deploy, const Wire__Rollout *row,
                        char out[static PATH_BYTES_MAX + 1]);

/* True if the path is below the directory. */
bool sources_is_below(const char *path, const char *dir);

/* True if an agent of this directory renders or reads the file, and installs none with its name. */
bool sources_is_source(const char *path, const char *dir);

/* True if others cannot read the file, by its own mode or by that of a directory in the subtree. */
bool sources_is_private(const struct subtree *subtree, const struct subtree_node *node);

void sources_read(struct sources *sources);
void sources_done(struct sources *sources);

/* Selects the host in both versions. A used name without a value gets a text that says so. */
void sources_select(struct sources *sources, const struct value_host *host);

/* Sets `out` to the file that the selected host gets, and *out_mode to its mode, or to 0 if there is none. Fails with
 * ERR_CONFIG. */
enum err sources_render(struct sources *sources, const struct source_pair *pair,
                        enum sources_side side, struct buffer *out, uint32_t *out_mode);
