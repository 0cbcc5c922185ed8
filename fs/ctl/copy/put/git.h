/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks git which files of a clone it tracks, and which it ignores. Each path is absolute and has no links. The questions
 * block, and fail with ERR_IO.
 *
 * Of git's variables, only GIT_CONFIG_GLOBAL, GIT_CONFIG_SYSTEM and GIT_CONFIG_NOSYSTEM apply, and only in the user's own
 * clone. .git/info/exclude and the user's global list of ignored names count too. git gets two minutes.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "common/base/buffer.h"
#include "common/base/omap.h"

#define GIT_NAME_PREFIX "./" /* keeps git from reading a leading colon as its own syntax */

/* A directory in the work tree of a clone. The caller sets the first two fields, zeroes `problem`, and frees it. */
struct git_dir {
    const char *path;
    const char *clone;     /* the top of that work tree */
    struct buffer problem; /* after ERR_IO: the cause, as a C string that is not escaped */
};

/* True if the directory is the top of a clone, of a submodule or of a further work tree. */
bool git_is_clone(const char *dir);

/* Sets `out` to the nearest clone at or above the path. Returns false if there is none. */
bool git_find_clone(const char *path, char out[static PATH_MAX]);

/* A name of the index. */
struct git_entry {
    bool is_sparse; /* a sparse checkout leaves it out */
    bool is_submodule;
};

/* Reads one record of `git ls-files -z -t --stage`. *out_name points into it. Returns false if it has another form. */
bool git_parse_entry(const char *record, const char **out_name, struct git_entry *out);

/* Adds the tracked names below the directory. A key is such a name, relative and with its NUL, and its value a git_entry. */
enum err git_read_index(struct git_dir *dir, struct omap *out);

/* Appends a relative name to a list: GIT_NAME_PREFIX, the name, and a NUL. */
void git_add_name(struct buffer *names, const char *name);

/* Fills an empty list with those of the `names` that git ignores. They need not exist, but must be neither tracked, nor in a
 * submodule, nor behind a link. */
enum err git_list_ignored(struct git_dir *dir, const struct buffer *names, struct buffer *out);

/* Sets *out if git ignores each of such `names`. The directory must have no tracked name. */
enum err git_ignores_all(struct git_dir *dir, const struct buffer *names, bool *out);

/* Sets *out if git ignores the directory itself, and tracks nothing in it. */
enum err git_ignores_dir(struct git_dir *dir, bool *out);
