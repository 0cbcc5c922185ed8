/* SPDX-License-Identifier: Apache-2.0
 *
 * The copy of a subtree that a mirror keeps in memory: all names, attributes, data and extended attributes. This module
 * does no I/O. It keeps the digests of the directories current (common/wire/digest.h), and lists what is still missing
 * and what has changed.
 *
 * The mount's ordinary cache cannot do this job. It has only what programs have used, so in an outage it cannot tell a
 * missing name from one that it has never asked for. A copy knows when it is whole. For example, an event says that a
 * directory was moved into the subtree (copy_change.h). The copy lists that directory as missing until fill.h has
 * fetched everything below it. Only then may the copy answer reads (answers.h) and be saved (saver.h).
 *
 * If there is no memory for the data or the extended attributes of a node, copy->has_failed is set. The copy must then be freed.
 */
#pragma once

#include "common/base/array.h"
#include "common/wire/digest.h"
#include "fs/mount/nodes/content.h"

struct copy_name {
    struct copy_node *dir;
    struct copy_node *node;
    struct copy_name *next; /* another name of the same node */
    uint64_t cookie;
    uint64_t share; /* in the digest of `dir` */
    size_t len;
    char text[];
};

struct copy_node {
    uint64_t ino;
    UT_hash_handle hh;
    Wire__Attr attr;
    struct copy_name *names;
    ARRAY(struct copy_name *) children; /* ascending by cookie */
    uint64_t digest;
    struct content
        *content; /* one reference; NULL if the data is missing or empty; can lack chunks */
    struct content *xattrs; /* a packed MirrorNode; NULL if they are missing or there are none */
    uint8_t acl_perms;      /* the permission bits that every entry of the access ACL has */
    bool has_only_acls;     /* the node has no other extended attributes */

    bool needs_listing; /* the names in this directory might be wrong or incomplete */
    bool is_fetched;    /* fill.c is working on the node, so it is not in copy->wanted */
    bool is_left_out;   /* the copy has no room for the data (copy_fit) */
    struct copy_node *wanted_previous;
    struct copy_node *wanted_next;
    struct copy_node *next_orphan;
    bool is_orphan; /* in copy->orphans */

    struct copy_node *changed_previous; /* NULL unless the node is in copy->changed */
    struct copy_node *changed_next;
    uint64_t changed_from; /* the changed names have cookies in this range */
    uint64_t changed_to;

    bool is_public; /* copy_file.c */
};

struct copy {
    struct copy_node *nodes; /* by ino */
    struct copy_node *root;
    struct copy_node *wanted;  /* nodes that lack something; those that need a listing come first */
    struct copy_node *orphans; /* nodes that might have no name; copy_sweep frees them */
    struct copy_node *changed; /* nodes that have changed since copy_forget_changes */
    size_t unfinished;         /* nodes with Attr.unfinished */
    uint64_t bytes;            /* sum of Attr.data_bytes */
    uint64_t left_out_bytes;   /* the part of `bytes` in nodes with is_left_out */
    uint64_t zxid;             /* the newest log entry that the copy reflects */
    bool has_failed;
};

struct copy *copy_new(const Wire__Attr *root);
void copy_free(struct copy *copy); /* accepts NULL */

/* ---- reading ---- */

/* Returns NULL if the copy has no such node. */
struct copy_node *copy_find(const struct copy *copy, uint64_t ino);

static inline size_t copy_child_count(const struct copy_node *dir)
{
    return dir->children.count;
}

static inline struct copy_name *copy_child_at(const struct copy_node *dir, size_t index)
{
    return dir->children.items[index];
}

/* Returns the index of the first child whose cookie is at least `cookie`. */
size_t copy_child_from(const struct copy_node *dir, uint64_t cookie);
/* Returns NULL if the directory has no such name. */
struct copy_name *copy_child(const struct copy_node *dir, uint64_t cookie,
                             ProtobufCBinaryData name);

/* True if the node has data, or extended attributes, that belong to the subtree and that the copy does not hold. */
bool copy_lacks_data(const struct copy_node *node);
bool copy_lacks_xattrs(const struct copy_node *node);

/* Unpacks node->xattrs, which must be set. Free the result with wire_free. */
Wire__MirrorNode *copy_xattrs(const struct copy_node *node);

/* True if the attributes belong to different nodes, or to different states of one node. */
bool copy_attrs_differ(const Wire__Attr *a, const Wire__Attr *b);

/* ---- changing ---- */

/* Adds a node or replaces its attributes. Drops its data if that has another version. A new node must get a name before
 * the next copy_sweep. */
struct copy_node *copy_put(struct copy *copy, const Wire__Attr *attr);

/* Sets the node's data, and takes over the reference. NULL drops the data. */
void copy_set_content(struct copy *copy, struct copy_node *node, struct content *content);
/* Sets the node's extended attributes. A count of 0 drops them. */
void copy_set_xattrs(struct copy *copy, struct copy_node *node, Wire__Xattr **xattrs, size_t count);
/* Gives the node the extended attributes of a node in another copy. */
void copy_share_xattrs(struct copy *copy, struct copy_node *node, const struct copy_node *original);

/* Leaves out the data of the largest nodes, so that the rest takes at most bytes_max. Wants all other data again. */
void copy_fit(struct copy *copy, uint64_t bytes_max);
void copy_set_left_out(struct copy *copy, struct copy_node *node, bool is_left_out);

/* Adds the node to copy->changed, with its names in this range of cookies. The functions above and below call this. */
void copy_note_change(struct copy *copy, struct copy_node *node, uint64_t from, uint64_t to);
void copy_forget_changes(struct copy *copy);

void copy_set_needs_listing(struct copy *copy, struct copy_node *dir, bool needs_listing);
void copy_set_fetched(struct copy *copy, struct copy_node *node, bool is_fetched);

/* Makes the name refer to `node`. A directory loses its other name. Returns false and changes nothing if the name is
 * invalid, if `dir` holds no children, or if `node` is the root or an ancestor of `dir`. */
bool copy_link(struct copy *copy, struct copy_node *dir, uint64_t cookie, ProtobufCBinaryData name,
               struct copy_node *node);
/* Removes and frees a name. `name` may be NULL. */
void copy_unlink(struct copy *copy, struct copy_name *name);

/* Frees the nodes that have no name, with their subtrees. Calls leaves() for each of them first, unless it is NULL. */
void copy_sweep(struct copy *copy, void (*leaves)(void *arg, const struct copy_node *node),
                void *arg);
