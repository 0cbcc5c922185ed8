/* SPDX-License-Identifier: Apache-2.0
 *
 * The requests of the kernel in the view of the past, and the helpers that their handlers share. Private to
 * fs/mount/view.
 *
 * The mount caches nothing of the past, and the replica grants no promises for it. So no answer waits for invalidations.
 */
#pragma once

#include "fs/mount/tasks/task.h"
#include "fs/mount/view/view.h"

/* The kernel caches names and attributes this long, and checks the attributes before it uses cached pages or listings.
 * So a moment that has expired stays readable no longer than this. */
#define VIEW_CACHE_SECONDS 1.0

struct view_task {
    struct task task;
    struct view_node *node; /* the subject, or the directory of a lookup; one reference, or NULL */

    size_t size;     /* size of the kernel's buffer */
    uint64_t offset; /* position in a listing */
    bool plus;       /* READDIRPLUS */
    char *reply;     /* the reply to READDIR while it is filled */
    size_t reply_len;
    bool is_full; /* an entry did not fit into `reply` */

    /* view_moments.c; DIR is the directory whose past is shown (view.h). */
    uint64_t dir;        /* ino of DIR */
    struct buffer path;  /* current path of DIR, with a NUL */
    uint64_t zxid;       /* the moment's zxid */
    int64_t time_ns;     /* the moment's time; 0: the moment is named by a zxid */
    bool checks_parents; /* the replica checks the past permissions above DIR */
    void (*found)(struct view_task *view, const Wire__History *history);

    char name[]; /* name of an entry or an extended attribute; else empty */
};

static inline struct view_task *view_of(struct task *task)
{
    return (void *)task;
}

/* The address of a VIEW_PAST node, for the macros of request.h. */
#define AT_VIEW(node) AT_PAST((node)->path, strlen((node)->path), (node)->key.zxid)

/* Begins a request about a node, which need not be in the view. NULL: the request was answered with ESTALE or
 * ENOMEM. */
struct view_task *view_task_new(fuse_req_t req, fuse_ino_t nodeid, const char *name);

/* Checks that an answer describes the task's VIEW_PAST node. False: the task has failed; with ESTALE if the moment is
 * gone, or if the path now leads into another history. */
bool view_task_accept(struct task *task, enum err err, const Wire__Answer *answer);

/* The attributes of a node. `attr`: of a VIEW_PAST node; else NULL. */
struct stat view_stat(const struct mount *mount, const struct view_node *node,
                      const Wire__Attr *attr);

/* Finds or adds a child of the task's node, raises its lookup count and fills in its entry. `attr` as in view_stat.
 * False: no memory. */
bool view_fill_entry(struct view_task *view, const struct view_key *key, const char *name,
                     const char *path, const Wire__Attr *attr, struct fuse_entry_param *out);

/* Answers a LOOKUP with the entry and ends the task. NULL: the entry could not be filled, and the answer is ENOMEM. */
void view_reply_entry(struct view_task *view, const struct fuse_entry_param *entry);

/* ---- listings ---- */

#define VIEW_COOKIE_PARENT 2u /* cookie of ".."; other entries have higher cookies */

/* Begins the reply, with "." and ".." if they are due. False: the task has failed. */
bool view_list_begin(struct view_task *view);
/* True if an entry with this name fits. Once it is false, it stays false. */
bool view_list_has_room(struct view_task *view, const char *name);
/* Adds an entry if it fits. The kernel counts it as a lookup if entry->ino is not 0. */
void view_list_add(struct view_task *view, const char *name, const struct fuse_entry_param *entry,
                   uint64_t cookie);
/* Adds an entry that does not count as a lookup, if it fits. */
void view_list_add_name(struct view_task *view, const char *name, uint64_t st_ino, mode_t type,
                        uint64_t cookie);
/* Sends the reply and ends the task. */
void view_list_end(struct view_task *view);

/* ---- view_moments.c: requests about VIEW_FOLDER and VIEW_MOMENTS ---- */

void view_moments_look_up(struct view_task *view);
void view_moments_list(struct view_task *view);

/* ---- view_past.c: requests about VIEW_PAST directories ---- */

void view_past_look_up(struct view_task *view);
void view_past_list(struct view_task *view);
