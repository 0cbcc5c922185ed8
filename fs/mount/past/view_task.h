/* SPDX-License-Identifier: Apache-2.0
 *
 * Tasks for kernel requests in the view of the past, and the helpers that their handlers share. Private to past/.
 *
 * The mount caches nothing of the past, and the replica reports no changes for it. So no reply waits for invalidations.
 */
#pragma once

#include "fs/mount/past/view.h"
#include "fs/mount/tasks/reply.h"

/* How long the kernel caches names and attributes. The kernel checks the attributes before using cached pages or
 * listings. So an expired part of the history stays readable for at most this time. */
#define VIEW_CACHE_SECONDS 1.0

struct view_task {
    struct task task;
    /* The node of the request, or the directory for a lookup. One reference, or NULL. */
    struct view_node *node;

    size_t size; /* size of the kernel's buffer for an extended attribute */
    struct dirents dirents;

    /* The following fields belong to view_moments.c. DIR is the directory whose past is shown (view.h). view_past.c
     * also uses `path`, for the path of a child. */
    uint64_t dir;        /* ino of DIR */
    struct buffer path;  /* current path of DIR, with a NUL */
    uint64_t zxid;       /* the moment's zxid */
    int64_t time_ns;     /* the moment's time, or 0 if a zxid names the moment */
    bool checks_parents; /* the replica checks the past permissions of DIR's ancestors */
    void (*found)(struct view_task *view, const Wire__History *history);

    char name[]; /* name of an entry or an extended attribute; else empty */
};

static inline struct view_task *view_of(struct task *task)
{
    return (void *)task;
}

/* The address of a VIEW_PAST node, for the macros of request.h. */
#define AT_VIEW(node) AT_PAST((node)->path, strlen((node)->path), (node)->key.zxid)

/* Creates the task for a request about a node, which need not be in the view. If the view has forgotten the node, replies with ESTALE
 * and returns NULL. */
struct view_task *view_task_new(fuse_req_t req, fuse_ino_t nodeid, const char *name);

/* Makes the replica check the task's requests against the caller's permissions, from the directory `top` down. If that
 * is impossible, fails the task and returns false. */
bool view_task_name_caller(struct view_task *view, uint64_t top);

/* Checks that an answer describes the task's VIEW_PAST node. If it does not, fails the task and returns false. The
 * error is ESTALE if the moment has expired, or if the path now belongs to another history. */
bool view_task_accept(struct task *task, enum err err, const Wire__Answer *answer);

/* Returns the attributes of a node. `attr` holds the replica's attributes for a VIEW_PAST node, and is NULL for other
 * nodes. */
struct stat view_stat(const struct mount *mount, const struct view_node *node,
                      const Wire__Attr *attr);

/* Finds or adds a child of the task's node, raises its lookup count and fills in its entry. `attr` has the same meaning
 * as in view_stat. Returns false if the table of nodes is full. */
bool view_fill_entry(struct view_task *view, const struct view_key *key, const char *name,
                     const char *path, const Wire__Attr *attr, struct fuse_entry_param *out);

/* Replies to a LOOKUP with the entry and ends the task. If `entry` is NULL because it could not be filled in, replies
 * with ENOMEM. */
void view_reply_entry(struct view_task *view, const struct fuse_entry_param *entry);

/* ---- listings ---- */

/* Adds "." and ".." to view->dirents. */
void view_list_begin(struct view_task *view);
/* Sends the reply and ends the task. */
void view_list_end(struct view_task *view);

/* ---- view_moments.c: requests about VIEW_DIR and VIEW_MOMENTS ---- */

void view_moments_look_up(struct view_task *view);
void view_moments_list(struct view_task *view);

/* ---- view_past.c: requests about VIEW_PAST directories ---- */

void view_past_look_up(struct view_task *view);
void view_past_list(struct view_task *view);
