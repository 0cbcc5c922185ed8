/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_last.h. The journal answers two questions: which node had a name last, and where and when that node was last
 * seen.
 *
 *     zxid 10   a is node 7                   the point in time
 *     zxid 20   `sed -i` makes a node 8       so node 8 had the name last
 *     zxid 30   a is renamed to b
 *     zxid 40   b is removed                  so a comes back as b was at zxid 39
 *
 * The journal has only the changes below the top. A node that has left that subtree comes back as it was then.
 */
#include "fs/ctl/restore/restore_last.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/node/posix_acl.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/history/journal.h"

/* The last step of one node: its changes in the newest log entry that has any. `rm -r` empties the data of a directory
 * just before it removes the directory, so that change belongs to the step too. */
struct last_entry {
    const Wire__LoggedChange *first;
    const Wire__LoggedChange *last;
    bool is_whole; /* no older change belongs to it */
};

struct search {
    struct subtree *past;
    bool is_in_place;
    struct omap *entries; /* maps an ino to its struct last_entry */
    uint64_t *holders;    /* for each node of `past`: the ino that had its name last, or 0 */
    struct buffer path;
};

/* ---- the journal ---- */

static bool find_entry(const struct search *search, uint64_t ino, struct last_entry *out)
{
    const struct omap_entry *found = omap_get(search->entries, &ino, sizeof ino);

    if (found != NULL) {
        memcpy(out, found->value, sizeof *out);
    }
    return found != NULL;
}

static enum err note_entry(struct search *search, const Wire__LoggedChange *change)
{
    struct last_entry entry = {.last = change};

    (void)find_entry(search, change->ino, &entry);
    if (entry.is_whole) {
        return ERR_OK;
    }
    bool empties_dir = change->kind == WIRE__EVENT_KIND__EVENT_DATA && change->data_bytes == 0 &&
                       change->node_kind == WIRE__KIND__KIND_DIR;
    entry.is_whole = entry.last->zxid != change->zxid;
    if (!entry.is_whole || empties_dir) {
        entry.first = change;
    }
    return omap_put(search->entries, &change->ino, sizeof change->ino, &entry, sizeof entry);
}

/* A directory is no later state of a file, and the reverse. */
static enum err note_holder(struct search *search, const Wire__LoggedChange *change,
                            ProtobufCBinaryData path)
{
    const struct subtree *past = search->past;
    size_t skip = strcmp(past->top, "/") != 0 ? strlen(past->top) : 0;

    if (!journal_is_within(path, wire_text(past->top))) {
        return ERR_OK;
    }
    buffer_clear(&search->path);
    enum err err = buffer_printf(&search->path, "%.*s", (int)(path.len - skip),
                                 (const char *)path.data + skip);
    if (err != ERR_OK) {
        return err;
    }
    size_t index = subtree_find(past, (const char *)search->path.data);
    if (index != SUBTREE_NONE && search->holders[index] == 0 &&
        subtree_is_dir(&past->nodes[index]) == (change->node_kind == WIRE__KIND__KIND_DIR)) {
        search->holders[index] = change->ino;
    }
    return ERR_OK;
}

static enum err note_change(struct search *search, const Wire__LoggedChange *change)
{
    enum err err = note_entry(search, change);

    if (err == ERR_OK) {
        err = note_holder(search, change, change->to_path);
    }
    return err == ERR_OK ? note_holder(search, change, change->path) : err;
}

/* ---- the last states ---- */

static enum err choose_source(struct search *search, size_t index)
{
    struct subtree_node *node = &search->past->nodes[index];
    struct last_entry entry;

    if (search->holders[index] == 0) {
        search->holders[index] = node->attr.ino;
    }
    if (!find_entry(search, search->holders[index], &entry)) {
        return ERR_OK;
    }
    ProtobufCBinaryData path = entry.last->path;
    uint64_t zxid = entry.last->zxid;
    if (entry.last->kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        path = entry.first->path;
        zxid = entry.first->zxid - 1;
    } else if (!search->is_in_place) {
        return ERR_OK;
    } else if (entry.last->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        path = entry.last->to_path;
    }
    free(node->source);
    node->source = strndup((const char *)path.data, path.len);
    node->source_zxid = zxid;
    return node->source != NULL ? ERR_OK : ERR_MEMORY;
}

/* Emptying a directory has changed its date, and makes a ZooKeeper node with data look like a file. */
static void take_attr(struct subtree_node *node, const Wire__Attr *attr)
{
    const struct subtree_node old = *node;

    node->attr = node_copy_attr(attr);
    node->attr.links = MAX(attr->links, old.attr.links);
    if (subtree_is_dir(&old)) {
        node->attr.children = old.attr.children;
        node->attr.children_mtime_ns = old.attr.children_mtime_ns;
        node->attr.atime_ns = old.attr.atime_ns;
    }
    if (!subtree_is_same_version(node, &old)) {
        node->upload = 0;
        node->is_uploaded = false;
    }
    buffer_clear(&node->acl);
    buffer_clear(&node->default_acl);
    free(node->target);
    node->target = NULL;
}

/* Remembers the node of the first error for the message. */
static enum err blame(struct search *search, size_t index, enum err err)
{
    if (err != ERR_OK) {
        (void)subtree_source(search->past, &search->past->nodes[index], &search->past->path);
    }
    return err;
}

static enum err take_state(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];

    /* One transaction can move a directory, and remove a file in it. The journal then lacks the file's path before it. */
    if (err == ERR_NO_NODE || err == ERR_NOT_DIR || err == ERR_NO_HISTORY ||
        (err == ERR_OK && (answer->attr == NULL || answer->attr->ino != search->holders[index]))) {
        message_warn_about(node->source, ERR_OK,
                           "its last state cannot be found, so it comes back as it was at --at");
        free(node->source);
        node->source = NULL;
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return blame(search, index, err);
    }
    take_attr(node, answer->attr);
    if (node->attr.kind != WIRE__KIND__KIND_SYMLINK) {
        return ERR_OK;
    }
    node->target =
        strndup(answer->data.len != 0 ? (const char *)answer->data.data : "", answer->data.len);
    return node->target != NULL ? ERR_OK : ERR_MEMORY;
}

static enum err take_acls(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];

    if (err == ERR_ACCESS) {
        return ERR_OK; /* Replicas show an access ACL even without read permission. */
    }
    if (err == ERR_OK) {
        err = subtree_take_acl(answer, POSIX_ACL_ACCESS, &node->acl);
    }
    if (err == ERR_OK) {
        err = subtree_take_acl(answer, POSIX_ACL_DEFAULT, &node->default_acl);
    }
    return blame(search, index, err);
}

static enum err take_present(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;

    (void)answer;
    search->past->nodes[index].has_other_name = err == ERR_OK;
    return err == ERR_NO_NODE || err == ERR_STALE || err == ERR_ACCESS ? ERR_OK
                                                                       : blame(search, index, err);
}

#define AT_SOURCE(node) AT_PAST((node)->source, strlen((node)->source), (node)->source_zxid)

static enum err read_states(struct search *search, const struct subtree *today)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_state, .arg = search};

    for (size_t i = 0; pipeline.err == ERR_OK && i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        if (subtree_find(today, node->path) != SUBTREE_NONE) {
            continue;
        }
        if (choose_source(search, i) != ERR_OK) {
            pipeline.err = ERR_MEMORY;
        } else if (node->source != NULL) {
            pipeline_add(&pipeline, REQUEST_LOOKUP(AT_SOURCE(node)), i, 0);
        }
    }
    return pipeline_wait(&pipeline);
}

static enum err read_acls(struct search *search)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_acls, .arg = search};

    for (size_t i = 0; i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        if (node->source != NULL && node->attr.has_xattrs) {
            pipeline_add(&pipeline, REQUEST_XATTRS(AT_SOURCE(node)), i, POSIX_ACL_BYTES_MAX);
        }
    }
    return pipeline_wait(&pipeline);
}

static enum err find_other_names(struct search *search, const struct subtree *today)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_present, .arg = search};

    for (size_t i = 0; search->is_in_place && i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        if (node->attr.links > 1 && !subtree_is_dir(node) &&
            subtree_find(today, node->path) == SUBTREE_NONE) {
            pipeline_add(&pipeline, REQUEST_LOOKUP(AT_INO(node->attr.ino)), i, 0);
        }
    }
    return pipeline_wait(&pipeline);
}

static enum err search_journal(struct search *search, struct journal *journal,
                               const struct subtree *today)
{
    size_t count = 0;
    enum err err = journal_read_since(journal, search->past->zxid, &count);

    for (size_t i = 0; err == ERR_OK && i < count; i++) {
        err = note_change(search, journal->changes[i].logged);
    }
    if (err == ERR_OK) {
        err = read_states(search, today);
    }
    if (err == ERR_OK) {
        err = read_acls(search);
    }
    return err == ERR_OK ? find_other_names(search, today) : err;
}

enum err restore_last_states(struct subtree *past, const struct subtree *today)
{
    struct journal journal = {.ctl = past->ctl, .scope = past->top};
    struct search search = {.past = past,
                            .is_in_place = strcmp(past->top, today->top) == 0,
                            .entries = omap_new(),
                            .holders = calloc(past->count + 1, sizeof(uint64_t))};
    enum err err = subtree_join(past->top, "", &past->path);

    subtree_drop_answers(past);
    if (search.entries == NULL || search.holders == NULL) {
        err = ERR_MEMORY;
    } else if (err == ERR_OK) {
        err = search_journal(&search, &journal, today);
    }
    journal_done(&journal);
    omap_free(search.entries);
    free(search.holders);
    buffer_done(&search.path);
    return err;
}
