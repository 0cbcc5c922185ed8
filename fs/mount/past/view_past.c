/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up and lists the names in a directory of the past.
 */
#include <string.h>

#include "fs/mount/nodes/listing.h"
#include "fs/mount/past/view_task.h"

/* The approximate size of a directory entry in the replica's answer, divided by its size in a READDIR reply. */
#define PAGE_FACTOR 4u

/* Sets view->path to the path of a child. For DATA_NAME, the file that shows a directory's data, the result is the path
 * of the directory itself. */
static void set_child_path(struct view_task *view, const char *name)
{
    const char *dir = view->node->path;
    buffer_clear(&view->path);
    if (strcmp(name, DATA_NAME) == 0) {
        buffer_printf(&view->path, "%s", dir);
        return;
    }
    buffer_printf(&view->path, "%s/%s", dir[1] != '\0' ? dir : "", name);
}

/* Raises the lookup count of a child and fills in its entry. Returns false if the table of nodes is full. */
static bool fill_child(struct view_task *view, const char *name, const Wire__Attr *attr,
                       struct fuse_entry_param *out)
{
    const struct view_key key = {
        .parent = view->node->nodeid,
        .zxid = view->node->key.zxid,
        .ino = attr->ino,
        .face = strcmp(name, DATA_NAME) == 0 ? FACE_FILE : inode_face(attr),
        .kind = VIEW_PAST,
    };
    set_child_path(view, name);
    return view_fill_entry(view, &key, name, (const char *)view->path.data, attr, out);
}

/* ---- lookup ---- */

static void reply_child(struct view_task *view, const Wire__Attr *attr)
{
    struct fuse_entry_param entry;
    view_reply_entry(view, fill_child(view, view->name, attr, &entry) ? &entry : NULL);
}

static void data_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (!view_task_accept(task, err, answer)) {
        return;
    }
    if (answer->attr->data_bytes == 0) {
        task_fail(task, ERR_NO_NODE);
    } else {
        reply_child(view_of(task), answer->attr);
    }
}

/* True if the replica searched the same directory for which the kernel checked permissions. The two can differ after a
 * rename, because the path can then lead into a different history. */
static bool is_of_directory(const struct view_task *view, const Wire__Answer *answer)
{
    const Wire__Attr *dir = answer->parent_attr;
    return answer->past && (dir == NULL || dir->ino == view->node->key.ino);
}

static void child_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (err == ERR_OK && (answer->attr == NULL || !is_of_directory(view_of(task), answer))) {
        err = ERR_STALE;
    }
    if (err != ERR_OK) {
        /* After ESTALE the kernel looks up the whole path again, and may find the history under its new name. */
        task_fail(task, err == ERR_NO_HISTORY ? ERR_STALE : err);
    } else {
        reply_child(view_of(task), answer->attr);
    }
}

void view_past_look_up(struct view_task *view)
{
    set_child_path(view, view->name);
    task_call(&view->task,
              REQUEST_LOOKUP(AT_PAST(view->path.data, view->path.len, view->node->key.zxid)),
              strcmp(view->name, DATA_NAME) == 0 ? data_answered : child_answered);
}

/* ---- listing ---- */

static void list_child(struct view_task *view, const char *name, const Wire__Attr *attr,
                       enum face face, uint64_t cookie)
{
    struct fuse_entry_param entry;
    if (view->dirents.plus && dirents_has_room(&view->dirents, name) &&
        fill_child(view, name, attr, &entry)) {
        dirents_add(&view->dirents, name, &entry, cookie);
    } else {
        dirents_add_name(&view->dirents, name, view_node_st_ino(view->node, attr->ino, face),
                         inode_type(attr, face), cookie);
    }
}

static bool lists_data(const struct view_task *view, const Wire__Answer *answer)
{
    return view->dirents.offset < COOKIE_DATA && answer->attr->data_bytes > 0;
}

static void page_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct view_task *view = view_of(task);
    if (!view_task_accept(task, err, answer)) {
        return;
    }
    if (!listing_is_well_formed(answer)) {
        task_fail(task, ERR_MALFORMED);
    } else if (!answer->end && answer->n_entries == 0 && view->dirents.offset >= COOKIE_PARENT &&
               !lists_data(view, answer)) {
        /* None of the names in this page existed at the requested moment. Fetch the next page, because an empty reply
         * would end the listing. */
        view->dirents.offset = answer->next_cookie;
        view_past_list(view);
    } else {
        view_list_begin(view);
        if (lists_data(view, answer)) {
            list_child(view, DATA_NAME, answer->attr, FACE_FILE, COOKIE_DATA);
        }
        for (size_t i = 0; i < answer->n_entries && !view->dirents.is_full; i++) {
            const Wire__Entry *entry = answer->entries[i];
            char name[NAME_BYTES_SHOWN + 1];
            memcpy(name, entry->name.data, entry->name.len);
            name[entry->name.len] = '\0';
            list_child(view, name, entry->attr, inode_face(entry->attr), entry->cookie);
        }
        view_list_end(view);
    }
}

void view_past_list(struct view_task *view)
{
    uint64_t cookie = view->dirents.offset > COOKIE_DATA ? view->dirents.offset : 0;
    size_t bytes = view->dirents.plus ? view->dirents.size : PAGE_FACTOR * view->dirents.size;
    task_call(&view->task,
              REQUEST_CHILDREN(AT_VIEW(view->node), .cookie = cookie, .bytes_max = (uint32_t)bytes),
              page_answered);
}
