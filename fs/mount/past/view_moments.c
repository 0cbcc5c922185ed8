/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements the directories DIR/.quorumfs and DIR/.quorumfs/at. A "moment" is a point in the history of DIR. Its name
 * is a zxid or a time in UTC. Each zxid and each time has exactly one valid spelling. This file finds the history that
 * applies to DIR, resolves the names of moments, and lists some of the moments.
 *
 * Each request first fetches the current path of DIR, because the replica looks up past states by path.
 */
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/host/parse.h"
#include "fs/mount/past/view_task.h"

#define TIME_FORMAT     "%Y-%m-%dT%H:%M:%SZ"
#define TIME_NAME_BYTES sizeof "2026-12-20T18:00:00Z"

#define NS_PER_S    1000000000
#define NS_PER_HOUR (3600ll * NS_PER_S)
#define DAY_HOURS   24

/* A replica might not have applied a change yet if the change is younger than this. */
#define RECENT_NS (60ll * NS_PER_S)

/* ---- names of moments ---- */

static void name_time(int64_t time_ns, char out[static TIME_NAME_BYTES])
{
    const time_t seconds = (time_t)(time_ns / NS_PER_S);
    struct tm date;
    if (gmtime_r(&seconds, &date) == NULL ||
        strftime(out, TIME_NAME_BYTES, TIME_FORMAT, &date) == 0) {
        out[0] = '\0';
    }
}

/* Parses view->name into view->zxid or view->time_ns. Returns false if the name is neither a zxid nor a time. */
static bool parse_moment(struct view_task *view)
{
    char spelling[TIME_NAME_BYTES];
    struct tm date = {0};
    if (strptime(view->name, TIME_FORMAT, &date) == NULL) {
        return view->name[0] != '0' && parse_u64(view->name, 1, UINT64_MAX, &view->zxid) == ERR_OK;
    }
    view->time_ns = clock_date_ns(&(struct timespec){.tv_sec = timegm(&date)});
    name_time(view->time_ns, spelling);
    return view->time_ns > 0 && strcmp(spelling, view->name) == 0;
}

/* ---- finding the history ---- */

static void history_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (err != ERR_OK || answer->history == NULL) {
        task_fail(task, err != ERR_OK ? err : ERR_MALFORMED);
    } else {
        view_of(task)->found(view_of(task), answer->history);
    }
}

static void path_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct view_task *view = view_of(task);
    if (err == ERR_STALE || (err == ERR_OK && (!answer->histories || answer->name.len == 0))) {
        err = ERR_NO_HISTORY;
    }
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    buffer_printf(&view->path, "%.*s", (int)answer->name.len, (const char *)answer->name.data);
    task_call(
        task,
        REQUEST_HISTORY_READ(AT_PATH(view->path.data, view->path.len), .time_ns = view->time_ns),
        history_answered);
}

/* Asks the replica whether a history applies to view->dir. If one applies, sets view->path and calls view->found. */
static void find_history(struct task *task)
{
    task_call(task, REQUEST_STATFS(AT_INO(view_of(task)->dir)), path_answered);
}

/* ---- lookups ---- */

static void reply_directory(struct view_task *view, uint64_t parent, enum view_kind kind)
{
    const struct view_key key = {
        .parent = parent, .ino = view->dir, .face = FACE_DIR, .kind = kind};
    const char *name = kind == VIEW_DIR ? OWN_NAME : VIEW_MOMENTS_NAME;
    struct fuse_entry_param entry;
    view_reply_entry(view, view_fill_entry(view, &key, name, "", NULL, &entry) ? &entry : NULL);
}

static void entered(struct view_task *view, const Wire__History *history)
{
    const struct mount *mount = view->task.mount;
    (void)history;
    if (view->dir == mount->root_ino) {
        reply_directory(view, OWN_NODEID, VIEW_MOMENTS);
    } else {
        reply_directory(view, inode_nodeid(mount, view->dir, FACE_DIR), VIEW_DIR);
    }
}

void view_enter(fuse_req_t req, fuse_ino_t dir)
{
    const struct mount *mount = task_mount(req);
    struct view_task *view = view_task_new(req, dir, "");
    if (view != NULL) {
        view->dir = dir == FUSE_ROOT_ID ? mount->root_ino : kinode_ino(mount, dir);
        view->found = entered;
        find_history(&view->task);
    }
}

static void moment_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct view_task *view = view_of(task);
    const Wire__Attr *attr = err == ERR_OK && answer->past ? answer->attr : NULL;
    if (attr == NULL || !inode_may_be_dir(attr)) {
        task_fail(task, err == ERR_OK || err == ERR_NOT_DIR ? ERR_NO_NODE : err);
        return;
    }
    const struct view_key key = {.parent = view->node->nodeid,
                                 .zxid = view->zxid,
                                 .ino = attr->ino,
                                 .face = FACE_DIR,
                                 .kind = VIEW_PAST};
    struct fuse_entry_param entry;
    bool is_filled =
        view_fill_entry(view, &key, view->name, (const char *)view->path.data, attr, &entry);
    if (view->checks_parents) {
        /* Do not cache the directory entry, because the next user might have different permissions. */
        entry.entry_timeout = 0.0;
    }
    view_reply_entry(view, is_filled ? &entry : NULL);
}

/* Looks up DIR as it was at the moment. The user must have had access to DIR at that moment. The kernel cannot check
 * this fully, because it sees only today's permissions of DIR's ancestors. So the replica checks the user's past access
 * to the directories between the root of the history and DIR. */
static void look_up_moment(struct view_task *view, const Wire__History *history)
{
    struct task *task = &view->task;
    view->zxid = view->time_ns != 0 ? history->found_zxid : view->zxid;
    view->checks_parents = view->dir != history->ino && view->dir != task->mount->root_ino;
    if (view->checks_parents && !view_task_name_caller(view, task->mount->root_ino)) {
        return;
    }
    task_call(task, REQUEST_LOOKUP(AT_PAST(view->path.data, view->path.len, view->zxid)),
              moment_answered);
}

/* True if the moment is so recent that the replica might still lack changes from before it. Such a moment needs a read
 * barrier, and therefore a leader. */
static bool is_recent(const struct view_task *view)
{
    return view->time_ns != 0 ? view->time_ns > clock_realtime_ns() - RECENT_NS
                              : view->zxid > client_zxid_seen(view->task.mount->client);
}

void view_moments_look_up(struct view_task *view)
{
    const struct view_node *parent = view->node;
    view->dir = parent->key.ino;
    view->found = look_up_moment;
    if (parent->key.kind == VIEW_DIR && strcmp(view->name, VIEW_MOMENTS_NAME) == 0) {
        reply_directory(view, parent->nodeid, VIEW_MOMENTS);
    } else if (parent->key.kind == VIEW_DIR || !parse_moment(view)) {
        task_fail(&view->task, ERR_NO_NODE);
    } else if (is_recent(view)) {
        task_barrier(&view->task, find_history);
    } else {
        find_history(&view->task);
    }
}

/* ---- listings ---- */

/* Returns the earliest time for which a past state of DIR is available. */
static int64_t first_time_ns(const struct view_task *view, const Wire__History *history)
{
    const struct inode *dir = inode_find(view->task.mount, view->dir);
    bool is_younger =
        dir != NULL && dir->ino != history->ino && dir->attr.birth_ns > history->since_ns;
    return is_younger ? dir->attr.birth_ns : history->since_ns;
}

/* Lists one moment for each full hour of the last day. For earlier days, lists only midnight. The cookie of a directory
 * entry is the number of hours since 1970. */
static void list_times(struct view_task *view, const Wire__History *history)
{
    const int64_t last = clock_realtime_ns() / NS_PER_HOUR;
    const int64_t first = (first_time_ns(view, history) - 1) / NS_PER_HOUR + 1;
    view_list_begin(view);
    int64_t after = view->dirents.offset < (uint64_t)last ? (int64_t)view->dirents.offset : last;
    for (int64_t hour = after < first ? first : after + 1; hour <= last && !view->dirents.is_full;
         hour++) {
        if (hour % DAY_HOURS == 0 || hour > last - DAY_HOURS) {
            char name[TIME_NAME_BYTES];
            name_time(hour * NS_PER_HOUR, name);
            /* Make up an st_ino, because finding the real one would cost a request for each moment. */
            uint64_t st_ino = view_node_st_ino(view->node, (uint64_t)hour, FACE_FILE);
            dirents_add_name(&view->dirents, name, st_ino, S_IFDIR, (uint64_t)hour);
        }
    }
    view_list_end(view);
}

void view_moments_list(struct view_task *view)
{
    const struct view_node *node = view->node;
    if (node->key.kind == VIEW_MOMENTS) {
        view->dir = node->key.ino;
        view->found = list_times;
        find_history(&view->task);
    } else {
        view_list_begin(view);
        dirents_add_name(&view->dirents, VIEW_MOMENTS_NAME, view_node_st_ino(node, 0, FACE_FILE),
                         S_IFDIR, COOKIE_PARENT + 1);
        view_list_end(view);
    }
}
