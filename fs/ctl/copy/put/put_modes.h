/* SPDX-License-Identifier: Apache-2.0
 *
 * The modes that `put` and `deploy` give to their files, and their warnings about permissions and links
 * (docs/reference/deploys.md, "Modes and owners").
 *
 * Without --modes, `put` keeps a node's owner and group if the local file has a reader that the node lacks. --at keeps the
 * ACL, ZooKeeper ACL, owner and group if the earlier ones would open the name, and always the default ACL. A name stays
 * closed if a directory takes the place of a file, or the reverse, and also if only a stopped or dead deploy has closed it.
 *
 * If a local file has no ACL, its mode sets the node's entries for the owner, the owning group and others, and the mask
 * gains and loses what the owning group does. So 600 shuts out user:alice:r. The mask does not become empty while others
 * have a permission, because Linux would then ignore the ACL. Nor does such a file ever add a permission that the default
 * ACL of its directory withholds.
 */
#pragma once

#include "fs/ctl/core/permissions.h"

enum put_warning {
    PUT_STAYS_CLOSED,
    PUT_STAYS_OPEN,
    PUT_NARROWS,
    PUT_CLOSES_BACKUP,
    PUT_DROPS_GROUP,
    PUT_DROPS_OWNER,
    PUT_LINK_LEAVES,
    PUT_WARNINGS,
};

/* The caller sets the fields before `top`, and zeroes the rest. */
struct put_modes {
    const struct subtree *local;
    const char *const
        *privates; /* patterns as in subtree_excludes of the files that get mode 600; may be NULL */
    const char *const *publics;       /* backups that keep their mode; may be NULL */
    const struct omap *withheld;      /* see local_tree.withheld; may be NULL */
    const struct subtree *unfinished; /* see put_options.unfinished */
    bool is_deploy;
    bool is_limited;          /* no existing name may open further */
    bool is_from_git;         /* see put_modes_is_work_tree */
    bool is_secrets;          /* the target is a single file with the name .qsecrets */
    Wire__Attr top;           /* the local attributes of the top */
    const char *first_closed; /* the path of a name for put_modes_check_closings */
    size_t closed_count;
    size_t counts[PUT_WARNINGS];
    struct buffer warnings; /* each ends with a NUL */
};

/* True if the local file or directory is in a work tree of git. */
bool put_modes_is_work_tree(const char *path);

/* For a top that is an existing directory, whose own `permissions` these are. Adds what --modes opens. */
void put_modes_repair_top(struct put_modes *modes, uint32_t local_mode,
                          struct permissions *permissions);

/* Call these four for each other node that is no link. The first two come before its permissions are merged with the ACLs of the
 * tree, and the others afterwards. `permissions` begin as the local ones, with the chosen owner and group.
 * `old` are those of the node of the same type in the tree, or NULL.
 * `path` is below the top. */
void put_modes_limit_owners(struct put_modes *modes, const char *path, bool is_dir,
                            const struct permissions *old, struct permissions *permissions);
void put_modes_limit(struct put_modes *modes, const char *path, bool is_dir,
                     const struct permissions *old, struct permissions *permissions);
void put_modes_keep_closed(struct put_modes *modes, const struct subtree *today, const char *path,
                           bool is_dir, struct permissions *permissions);
void put_modes_hide(struct put_modes *modes, const char *path, bool is_dir,
                    struct permissions *permissions);

/* Notes the warnings for a node, whose local attributes are `local`. Call this for the top first. */
void put_modes_examine(struct put_modes *modes, const struct subtree_node *node,
                       const Wire__Attr *local, const struct permissions *old,
                       const struct permissions *wanted);

/* True if a pattern covers the file with this path. */
bool put_modes_match(const struct subtree *subtree, const char *const *patterns, const char *path);

/* True if the pattern selects the file by its name, as *.pem does, and not by its directory. */
bool put_modes_selects_by_name(const char *pattern, const char *path);

/* Prints an error and returns false if a pattern is empty, or has a comma and matches no file. */
bool put_modes_check_privates(const struct put_modes *modes);

/* Returns the first pattern that matches no file of `wanted`, or NULL. */
const char *put_modes_find_unmatched(const struct subtree *wanted, const char *const *privates);

/* Prints an error and returns false if a pattern matches no file, but nearly matches one that others can read in
 * modes->local and not in `today`. Call this once the modes are chosen. Any other pattern may match nothing, because a
 * pipeline gives the same patterns for all its directories. */
bool put_modes_check_typos(const struct put_modes *modes, const struct subtree *today);

/* Prints an error and returns false if a deploy from a closed source would close a name, or create a closed one. Call this
 * once the modes are chosen. */
bool put_modes_check_closings(const struct put_modes *modes);

/* True for a file that others can read, as far as the modes in the subtree decide. `index` may be SUBTREE_NONE. */
bool put_modes_is_public_file(const struct subtree *subtree, size_t index);

/* Prints the warnings on stderr. */
void put_modes_print(const struct put_modes *modes);

/* Forgets the warnings, and frees their memory. */
void put_modes_clear(struct put_modes *modes);

/* ---- for --at, where modes->local is an earlier version ---- */

/* Applies the same rules to that version, and notes the warnings. */
void put_modes_choose_earlier(struct put_modes *modes, struct subtree *earlier,
                              const struct subtree *today);

/* Notes the warning that a name keeps today's ACL of this kind, such as "default ACL". */
void put_modes_note_kept(struct put_modes *modes, const char *path, const char *acl);
