/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_last.h. A name can end when it is removed, or when it or a directory above it is renamed. The history's log
 * tells these moments, and a lookup tells whether the name existed just before. The newest such moment counts.
 *
 *     zxid 10   d/a is node 7                 the point in time
 *     zxid 20   `sed -i` makes d/a node 8
 *     zxid 30   d is renamed to e             so d/a comes back as it was at zxid 29
 *     zxid 40   e/a is edited                 perhaps in a closed directory, so that must not come back
 *
 * `rm -r` gives each directory above a name a newer end than the name's own. So a name waits for the search of its
 * directory, and skips the ends at which that directory was missing or empty. Otherwise it would need a lookup for each level.
 *
 * Paths count, not nodes. So the log is read without journal.h, which follows a renamed directory.
 */
#include "fs/ctl/copy/restore/restore_last.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/node/posix_acl.h"
#include "fs/ctl/copy/plan/plan_match.h"
#include "fs/ctl/core/node.h"

/* A moment at which a path has lost its node. */
struct end {
    uint64_t zxid;
    uint64_t state_zxid; /* the last state is that of this zxid */
    bool is_removal;
};

/* The state of the search for one name of the past. */
struct name {
    struct end end; /* the one that was tried last */
    /* This name had no children at its own newer ends, or at those of the directories above it. Valid once it is not sought. */
    uint64_t children_zxid_max;
    bool is_missing;
    bool is_sought; /* its last state is not found yet */
    size_t newest;  /* of the names with the same node and state, the one that has ended last */
};

struct search {
    struct subtree *past;
    struct omap *ends; /* keys are the path, a zero byte and be64(~zxid); values are struct end */
    struct omap *removals; /* maps a directory's ino to the zxid of its removal, or to 0 */
    struct name *names;    /* for each node of `past` */
    struct buffer key;
    struct buffer path;
};

/* ---- the log ---- */

static void make_key(struct search *search, ProtobufCBinaryData path, uint64_t zxid)
{
    uint8_t tail[9] = {0};

    put_be64(tail + 1, ~zxid);
    buffer_clear(&search->key);
    buffer_append(&search->key, path.data, path.len);
    buffer_append(&search->key, tail, sizeof tail);
}

static void note_end(struct search *search, ProtobufCBinaryData path, struct end end)
{
    make_key(search, path, end.zxid);
    omap_put(search->ends, search->key.data, search->key.len, &end, sizeof end);
}

/* `rm -r` empties the data of a directory just before it removes the directory, so that change belongs to the removal. */
static void note_emptying(struct search *search, const Wire__LoggedChange *change)
{
    const struct omap_entry *found = omap_get(search->removals, &change->ino, sizeof change->ino);
    uint64_t removal = 0;

    if (found != NULL) {
        memcpy(&removal, found->value, sizeof removal);
    }
    if (removal == 0 || removal == change->zxid) {
        return;
    }
    if (change->kind == WIRE__EVENT_KIND__EVENT_DATA && change->data_bytes == 0 &&
        change->node_kind == WIRE__KIND__KIND_DIR) {
        note_end(search, change->path, (struct end){removal, change->zxid - 1, true});
    }
    removal = 0;
    omap_put(search->removals, &change->ino, sizeof change->ino, &removal, sizeof removal);
}

/* Log entries must come newest first. */
static void note_change(struct search *search, const Wire__LoggedChange *change)
{
    const struct end end = {.zxid = change->zxid,
                            .state_zxid = change->zxid - 1,
                            .is_removal = change->kind == WIRE__EVENT_KIND__EVENT_REMOVED};

    note_emptying(search, change);
    if (end.is_removal || change->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        note_end(search, change->path, end);
    }
    if (change->exchanged) {
        note_end(search, change->to_path, end);
    }
    if (end.is_removal) {
        omap_put(search->removals, &change->ino, sizeof change->ino, &change->zxid,
                 sizeof change->zxid);
    }
}

static enum err read_log(struct search *search)
{
    const struct subtree *past = search->past;
    uint64_t zxid = 0;
    uint32_t skip = 0;

    for (;;) {
        AUTO_ANSWER Wire__Answer *page = NULL;
        TRY(ctl_ask(past->ctl,
                    REQUEST_LOG(AT_PATH(past->top, strlen(past->top)), .zxid = zxid, .skip = skip),
                    &page));
        for (size_t i = 0; i < page->n_changes && page->changes[i]->zxid > past->zxid; i++) {
            note_change(search, page->changes[i]);
        }
        if (page->end || page->next_zxid <= past->zxid) {
            return ERR_OK;
        }
        if (zxid != 0 &&
            (page->next_zxid > zxid || (page->next_zxid == zxid && page->next_skip <= skip))) {
            return ERR_MALFORMED; /* Without progress the loop would never end. */
        }
        zxid = page->next_zxid;
        skip = page->next_skip;
    }
}

/* ---- the last states ---- */

/* Replaces *end by the next older end of search->path, or of a directory above it up to above_zxid_max. Its zxid is 0 if there
 * is none. */
static void find_older_end(struct search *search, uint64_t above_zxid_max, struct end *end)
{
    const struct buffer *path = &search->path;
    const struct buffer *key = &search->key;
    const uint64_t zxid_max = end->zxid - 1;

    *end = (struct end){0};
    for (size_t len = 1; len <= path->len; len++) {
        if (len != path->len && path->data[len] != '/') {
            continue;
        }
        make_key(search, wire_bytes(path->data, len),
                 len == path->len ? zxid_max : MIN(zxid_max, above_zxid_max));
        const struct omap_entry *found = omap_seek(search->ends, key->data, key->len);
        if (found != NULL && found->key_len == key->len &&
            memcmp(found->key, key->data, len + 1) == 0 &&
            ~get_be64(found->key + len + 1) > end->zxid) {
            memcpy(end, found->value, sizeof *end);
        }
    }
}

/* Emptying a directory has changed its date, and makes a ZooKeeper node with data look like a file. */
static void take_attr(struct subtree_node *node, const Wire__Attr *attr)
{
    const struct subtree_node old = *node;

    node->attr = node_copy_attr(attr);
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
        subtree_source(search->past, &search->past->nodes[index], &search->past->path);
    }
    return err;
}

/* A directory is no later state of a file, and the reverse. */
static bool is_later_state(const struct subtree_node *node, const Wire__Attr *attr)
{
    return attr->ino == node->attr.ino ||
           subtree_is_dir(&(struct subtree_node){.attr = *attr}) == subtree_is_dir(node);
}

static enum err take_state(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];
    struct name *name = &search->names[index];

    if (err == ERR_OK && answer->attr != NULL && answer->attr->children != 0) {
        name->children_zxid_max = MAX(name->children_zxid_max, name->end.zxid);
    }
    if (err == ERR_NO_NODE || err == ERR_NOT_DIR || err == ERR_NO_HISTORY ||
        (err == ERR_OK && (answer->attr == NULL || !is_later_state(node, answer->attr)))) {
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return blame(search, index, err);
    }
    name->is_sought = false;
    /* The older ends are not tried for this name. */
    name->children_zxid_max = MAX(name->children_zxid_max, name->end.zxid - 1);
    take_attr(node, answer->attr);
    free(node->source);
    node->source = NULL;
    node->source = xstrdup(subtree_source(search->past, node, &search->past->path));
    node->source_zxid = name->end.state_zxid;
    if (node->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        node->target = xmemdup(answer->data.data, answer->data.len);
    }
    return ERR_OK;
}

/* Looks each sought name up just before its next older end, unless its directory is still sought. */
static enum err try_older_ends(struct search *search, bool *out_is_any)
{
    static const struct name above_top = {.children_zxid_max = UINT64_MAX};
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_state, .arg = search};

    *out_is_any = false;
    for (size_t i = 0; pipeline.err == ERR_OK && i < past->count; i++) {
        struct name *name = &search->names[i];
        const struct name *dir = i != 0 ? &search->names[past->nodes[i].parent] : &above_top;
        if (!name->is_sought || dir->is_sought) {
            continue;
        }
        subtree_join(past->top, past->nodes[i].path, &search->path);
        find_older_end(search, dir->children_zxid_max, &name->end);
        if (name->end.zxid == 0) {
            name->is_sought = false;
        } else {
            *out_is_any = true;
            pipeline_add(
                &pipeline,
                REQUEST_LOOKUP(AT_PAST(search->path.data, search->path.len, name->end.state_zxid)),
                i, 0);
        }
    }
    return pipeline_wait(&pipeline);
}

static enum err keep_acls(struct subtree_node *node, const Wire__Answer *answer)
{
    TRY(subtree_take_acl(answer, POSIX_ACL_ACCESS, &node->acl));
    return subtree_take_acl(answer, POSIX_ACL_DEFAULT, &node->default_acl);
}

static enum err take_acls(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;

    if (err == ERR_ACCESS) {
        return ERR_OK; /* Replicas show an access ACL even without read permission. */
    }
    TRY(blame(search, index, err));
    return blame(search, index, keep_acls(&search->past->nodes[index], answer));
}

#define AT_SOURCE(node) AT_PAST((node)->source, strlen((node)->source), (node)->source_zxid)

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

/* ---- hard links ---- */

/* A link to a node that has changed since would show what the name never had. */
static enum err take_present(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];

    node->has_other_name =
        err == ERR_OK && answer->attr != NULL &&
        memcmp(plan_match_state(answer->attr).fields, plan_match_state(&node->attr).fields,
               sizeof(struct plan_state)) == 0;
    return err == ERR_NO_NODE || err == ERR_STALE || err == ERR_ACCESS ? ERR_OK
                                                                       : blame(search, index, err);
}

static bool is_same_acl(const struct buffer *a, const struct buffer *b)
{
    return ctl_is_equal(wire_bytes(a->data, a->len), wire_bytes(b->data, b->len));
}

static enum err take_present_acl(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];
    AUTO(buffer_done) struct buffer acl = {0};

    node->has_other_name = false;
    if (err == ERR_NO_NODE || err == ERR_STALE || err == ERR_ACCESS) {
        return ERR_OK;
    }
    TRY(blame(search, index, err));
    TRY(blame(search, index, subtree_take_acl(answer, POSIX_ACL_ACCESS, &acl)));
    node->has_other_name = is_same_acl(&acl, &node->acl);
    return ERR_OK;
}

/* A name that was renamed away comes back as a copy. */
static enum err find_other_names(struct search *search)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_present, .arg = search};

    for (size_t i = 0; i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        if (node->attr.links > 1 && !subtree_is_dir(node) && search->names[i].end.is_removal) {
            pipeline_add(&pipeline, REQUEST_LOOKUP(AT_INO(node->attr.ino)), i, 0);
        }
    }
    return pipeline_wait(&pipeline);
}

static enum err compare_present_acls(struct search *search)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_present_acl, .arg = search};

    for (size_t i = 0; i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        if (node->has_other_name) {
            pipeline_add(&pipeline, REQUEST_XATTRS(AT_INO(node->attr.ino)), i, POSIX_ACL_BYTES_MAX);
        }
    }
    return pipeline_wait(&pipeline);
}

/* Sets `newest` of each missing name. */
static void find_newest(struct search *search)
{
    const struct subtree *past = search->past;
    struct omap *states = omap_new();

    /* The first round fills the map. */
    for (size_t step = 0; step < 2 * past->count; step++) {
        size_t i = step % past->count;
        size_t *newest = &search->names[i].newest;
        const struct plan_state state = plan_match_state(&past->nodes[i].attr);
        const struct omap_entry *found = omap_get(states, &state, sizeof state);
        *newest = i;
        if (!search->names[i].is_missing) {
            continue;
        }
        if (found != NULL) {
            memcpy(newest, found->value, sizeof *newest);
        }
        if (found == NULL || subtree_source_zxid(past, &past->nodes[i]) >
                                 subtree_source_zxid(past, &past->nodes[*newest])) {
            omap_put(states, &state, sizeof state, &i, sizeof i);
        }
    }
    omap_free(states);
}

static enum err take_link(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct search *search = arg;
    struct subtree_node *node = &search->past->nodes[index];
    struct subtree_node *newest = &search->past->nodes[search->names[index].newest];

    if (err == ERR_OK && answer->attr != NULL && answer->attr->ino == node->attr.ino &&
        is_same_acl(&node->acl, &newest->acl)) {
        newest->attr.links = node->attr.links;
    } else {
        node->attr.links = 1;
    }
    return err == ERR_NO_NODE || err == ERR_NOT_DIR || err == ERR_NO_HISTORY || err == ERR_ACCESS
               ? ERR_OK
               : blame(search, index, err);
}

/* Two names that a node has had one after the other are no hard links. So a name keeps its links only if, at its end, the node
 * had the newest name too. */
static enum err find_links(struct search *search)
{
    struct subtree *past = search->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_link, .arg = search};
    struct buffer *path = &search->path;

    find_newest(search);
    for (size_t i = 0; pipeline.err == ERR_OK && i < past->count; i++) {
        size_t newest = search->names[i].newest;
        if (newest == i || past->nodes[i].attr.links <= 1) {
            continue;
        }
        subtree_source(past, &past->nodes[newest], path);
        uint64_t zxid = subtree_source_zxid(past, &past->nodes[i]);
        pipeline_add(&pipeline, REQUEST_LOOKUP(AT_PAST(path->data, path->len, zxid)), i, 0);
    }
    return pipeline_wait(&pipeline);
}

/* ---- the search ---- */

static enum err run(struct search *search, const struct subtree *today)
{
    struct subtree *past = search->past;

    TRY(read_log(search));
    for (size_t i = 0; i < past->count; i++) {
        bool is_missing = subtree_find(today, past->nodes[i].path) == SUBTREE_NONE;
        search->names[i] = (struct name){.end.zxid = is_missing ? UINT64_MAX : 0,
                                         .children_zxid_max = is_missing ? 0 : UINT64_MAX,
                                         .is_missing = is_missing,
                                         .is_sought = is_missing};
        past->nodes[i].has_other_name = false;
    }
    for (bool is_any = true; is_any;) {
        TRY(try_older_ends(search, &is_any));
    }
    TRY(read_acls(search));
    if (strcmp(past->top, today->top) == 0) {
        TRY(find_other_names(search));
    }
    TRY(compare_present_acls(search));
    return find_links(search);
}

static void search_done(struct search *search)
{
    omap_free(search->ends);
    omap_free(search->removals);
    free(search->names);
    buffer_done(&search->key);
    buffer_done(&search->path);
}

enum err restore_last_states(struct subtree *past, const struct subtree *today)
{
    AUTO(search_done)
    struct search search = {.past = past,
                            .ends = omap_new(),
                            .removals = omap_new(),
                            .names = xcalloc(past->count + 1, sizeof(struct name))};

    subtree_join(past->top, "", &past->path);
    subtree_drop_answers(past);
    return run(&search, today);
}
