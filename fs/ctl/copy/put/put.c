/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a path equal to a local directory or file, in one transaction. See put.h.
 *
 * The local nodes take the place of the past in a restore (plan.h). Before each plan, a local node gets the ino of
 * the current node with its path, and also that node's mzxid if their data is equal. The plan then treats the local node
 * as an earlier state of the current one.
 */
#include "fs/ctl/copy/put/put.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/put/put_clone.h"
#include "fs/ctl/copy/put/put_modes.h"
#include "fs/ctl/copy/put/submodule.h"
#include "fs/ctl/core/secrets.h"

#define CHUNKS_MAX (FILE_BYTES_LIMIT / DATA_CHUNK_BYTES)

/* The permissions that a directory of the tree passes on to new nodes. */
struct place {
    const struct buffer *default_acl;
    bool passes_group; /* it has set-group-ID */
    uint32_t uid;
    uint32_t gid;
};

/* A local node and the current node with its path. */
struct pair {
    struct subtree_node local; /* the attributes and the ACL (owned) as local_tree_read gave them */
    struct subtree_node *today; /* NULL if there is no such node, or none of the same type */
    bool has_same_data;
    struct place inside; /* for a directory */
};

struct put {
    struct ctl *ctl;
    struct put_options options;
    struct local_tree local;
    struct pair *pairs; /* one for each node of the directory */
    struct subtree today;
    struct plan plan;
    struct put_modes modes;
    struct buffer above_acl; /* the default ACL of plan.above */
    struct buffer chunk;
    uint64_t base_zxid; /* see put_compare */
    uint64_t zxid;      /* zxid of the transaction, or 0 if none was applied */
};

/* ---- comparing ---- */

static bool is_same_type(const Wire__Attr *local, const struct subtree_node *today)
{
    if (today->attr.kind != WIRE__KIND__KIND_PLAIN) {
        return local->kind == today->attr.kind && local->rdev == today->attr.rdev;
    }
    return local->kind == (subtree_is_dir(today) ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE);
}

/* Takes each blank node for a file if the local node with its path is one. */
static void take_blanks_for_files(struct put *put)
{
    const struct subtree *local = &put->local.subtree;

    for (size_t i = 0; i < put->today.count; i++) {
        struct subtree_node *today = &put->today.nodes[i];
        size_t found = subtree_is_blank(today) ? subtree_find(local, today->path) : SUBTREE_NONE;
        if (found != SUBTREE_NONE && put->pairs[found].local.attr.kind == WIRE__KIND__KIND_FILE) {
            today->attr.face = WIRE__FACE__FACE_FILE;
        }
    }
}

static enum err take_chunk(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    struct put *put = arg;
    struct pair *pair = &put->pairs[item / CHUNKS_MAX];

    if (err != ERR_OK) {
        /* A file that the user may not read counts as different. The transaction notices one that is gone. */
        pair->has_same_data = false;
        return err == ERR_ACCESS || err == ERR_STALE ? ERR_OK : err;
    }
    /* After a local error, the directory must keep the path of that file. */
    if (!pair->has_same_data || put->local.why != NULL) {
        return ERR_OK;
    }
    pair->has_same_data = false;
    TRY(local_tree_chunk(&put->local, &put->local.subtree.nodes[item / CHUNKS_MAX],
                         item % CHUNKS_MAX, &put->chunk));
    pair->has_same_data = answer->attr != NULL && answer->attr->mzxid == pair->today->attr.mzxid &&
                          ctl_is_equal(answer->data, wire_bytes(put->chunk.data, put->chunk.len));
    return ERR_OK;
}

/* Fills in a pair. If the data might be equal, sends the reads that compare it. */
static void compare(struct put *put, struct pipeline *pipeline, size_t index)
{
    struct subtree_node *node = &put->local.subtree.nodes[index];
    struct pair *pair = &put->pairs[index];
    size_t found = subtree_find(&put->today, node->path);
    struct subtree_node *today = found != SUBTREE_NONE ? &put->today.nodes[found] : NULL;
    uint64_t bytes = pair->local.attr.data_bytes;

    node->attr = pair->local.attr;
    if (today == NULL || today->is_unrecorded || !is_same_type(&pair->local.attr, today) ||
        (node->target != NULL && strcmp(node->target, today->target) != 0)) {
        pair->today = NULL;
        return;
    }
    pair->today = today;
    pair->has_same_data = bytes == today->attr.data_bytes && !today->attr.stays_open;
    Wire__Address address = *AT_INO(today->attr.ino);
    if (put->today.zxid != 0) {
        struct buffer *path = &put->today.path;
        subtree_join(put->today.top, today->path, path);
        address = *AT_PAST(path->data, path->len, put->today.zxid);
    }
    for (uint64_t at = 0; node->target == NULL && pair->has_same_data && at < bytes;
         at += DATA_CHUNK_BYTES) {
        pipeline_add(pipeline, REQUEST_DATA(&address, .offset = at, .bytes_max = DATA_CHUNK_BYTES),
                     index * CHUNKS_MAX + at / DATA_CHUNK_BYTES, MIN(bytes - at, DATA_CHUNK_BYTES));
    }
}

/* ---- permissions ---- */

static struct place place_in(const Wire__Attr *dir, const struct buffer *default_acl)
{
    return (struct place){.default_acl = default_acl,
                          .passes_group = (dir->mode & S_ISGID) != 0,
                          .uid = dir->uid,
                          .gid = dir->gid};
}

/* Chooses the group of a copy by a user other than root. A group that the tree has chosen stays: that of a directory with
 * set-group-ID, or of a current node. Otherwise the plan sets the local group, or narrows the mode. */
static uint32_t choose_group(const struct plan_user *user, const struct pair *pair,
                             const struct place *place)
{
    const Wire__Attr *today = pair->today != NULL ? &pair->today->attr : NULL;

    if (today != NULL &&
        (place->passes_group || today->uid != user->uid || today->gid != user->gid)) {
        return today->gid;
    }
    return place->passes_group ? place->gid : pair->local.attr.gid;
}

/* Chooses the owner and group of a copy without regard to the local ones. Only root can give a node away. */
static void keep_owners(const struct plan_user *user, const struct place *place,
                        const struct permissions *old, struct permissions *out)
{
    bool may_take_group =
        user->is_root || place->passes_group || posix_user_is_member(POSIX_USER(user), place->gid);

    if (old != NULL) {
        out->uid = old->uid;
        out->gid = old->gid;
    } else {
        out->uid = user->is_root ? place->uid : user->uid;
        out->gid = may_take_group ? place->gid : user->gid;
    }
}

/* Gets the permissions that the copy of a local node is to have. `old` are those of pair->today, or NULL. */
static void choose_permissions(struct put *put, const struct pair *pair, const struct place *place,
                               const struct permissions *old, struct permissions *out)
{
    const struct plan_user *user = &put->plan.user;
    const Wire__Attr *local = &pair->local.attr;
    const char *path = put->local.subtree.nodes[pair - put->pairs].path;
    bool is_dir = local->kind == WIRE__KIND__KIND_DIR;

    if (is_dir && pair == put->pairs && old != NULL) {
        *out = *old;
        put_modes_repair_top(&put->modes, local->mode, out);
        return;
    }
    permissions_init(out, &pair->local);
    if (put->options.keeps_owners) {
        keep_owners(user, place, old, out);
    } else if (!user->is_root) {
        out->uid = old != NULL ? old->uid : user->uid;
        out->gid = choose_group(user, pair, place);
    }
    if (local->kind != WIRE__KIND__KIND_SYMLINK) {
        put_modes_limit_owners(&put->modes, path, is_dir, old, out);
        put_modes_limit(&put->modes, path, is_dir, old, out);
        permissions_merge(out, old, place->default_acl);
        put_modes_keep_closed(&put->modes, &put->today, path, is_dir, out);
        put_modes_hide(&put->modes, path, is_dir, out);
    }
    /* As with cp -p, a copy does not run with the permissions of another user or group than the original. */
    uint32_t uid = user->is_root ? out->uid : user->uid;
    out->mode &= is_dir || local->uid == uid ? ALLPERMS : ACCESSPERMS;
    out->mode &= is_dir || local->gid == out->gid ? ALLPERMS : ~(uint32_t)S_ISGID;
}

/* True if a file that differs must be replaced by a new one. A write would change its other names too, or the user
 * lacks the right to change the file itself. */
static bool must_replace(const struct pair *pair, const struct plan_user *user,
                         const struct permissions *old, const struct permissions *wanted)
{
    bool has_same_permissions =
        pair->today->target != NULL ||
        (old->mode == wanted->mode && permissions_has_same_acl(old, wanted));
    bool has_same_owner = old->uid == wanted->uid && old->gid == wanted->gid;

    if (pair->has_same_data && has_same_permissions && (has_same_owner || !user->is_root)) {
        return false;
    }
    return pair->today->attr.links > 1 ||
           (!user->is_root && old->uid != user->uid &&
            !(has_same_permissions && permissions_grants(old, POSIX_USER(user), W_OK)));
}

/* Makes a local node an earlier state of its current node. */
static void adopt(const struct put *put, const struct pair *pair, struct subtree_node *node)
{
    const struct subtree_node *today = pair->today;
    bool is_dir = subtree_is_dir(node);
    Wire__Attr *attr = &node->attr;

    attr->ino = today->attr.ino;
    attr->kind = today->attr.kind;
    attr->face = is_dir ? WIRE__FACE__FACE_DIR : WIRE__FACE__FACE_FILE;
    if (attr->mode == subtree_shown_mode(today) || node->target != NULL) {
        attr->mode = today->attr.mode;
    }
    /* The data of a directory is like a file in it, which only --delete removes. */
    if (pair->has_same_data || (is_dir && attr->data_bytes == 0 && put->today.keeps_others)) {
        attr->data_bytes = today->attr.data_bytes;
        attr->mzxid = today->attr.mzxid;
        attr->stays_open = today->attr.stays_open;
    }
}

/* Turns a local node into the state that the plan is to bring about. Call this for its directory first. */
static void prepare(struct put *put, size_t index)
{
    const struct plan_user *user = &put->plan.user;
    struct subtree_node *node = &put->local.subtree.nodes[index];
    struct pair *pair = &put->pairs[index];
    struct subtree_node *today = pair->today;
    const struct place place =
        index != 0 ? put->pairs[node->parent].inside : place_in(&put->plan.above, &put->above_acl);
    struct permissions old;
    struct permissions wanted;

    if (today != NULL) {
        permissions_init(&old, today);
    }
    pair->inside = today != NULL ? place_in(&today->attr, &today->default_acl) : place;
    choose_permissions(put, pair, &place, today != NULL ? &old : NULL, &wanted);
    put_modes_examine(&put->modes, node, &pair->local.attr, today != NULL ? &old : NULL, &wanted);
    node->attr.mode = wanted.mode;
    node->attr.uid = wanted.uid;
    node->attr.gid = wanted.gid;
    if (today != NULL && !subtree_is_dir(node) && must_replace(pair, user, &old, &wanted)) {
        today->is_replaced = true;
        node->attr.uid = user->is_root ? wanted.uid : user->uid;
    } else if (today != NULL) {
        adopt(put, pair, node);
    }
    buffer_clear(&node->acl);
    buffer_append(&node->acl, wanted.acl, permissions_has_acl(&wanted) ? wanted.acl_len : 0);
}

static enum err compare_all(struct put *put)
{
    struct subtree *local = &put->local.subtree;
    struct pipeline pipeline = {.ctl = put->ctl, .take = take_chunk, .arg = put};

    for (size_t i = 0; i < local->count; i++) {
        compare(put, &pipeline, i);
    }
    enum err err = pipeline_wait(&pipeline);
    put_modes_clear(&put->modes);
    TRY(err);
    for (size_t i = 0; i < local->count; i++) {
        prepare(put, i);
    }
    return ERR_OK;
}

/* ---- the transaction ---- */

/* Refuses a local file that is larger than the replica allows. */
static enum ctl_exit check_sizes(struct put *put)
{
    struct subtree *local = &put->local.subtree;
    struct client_status status;

    client_status(put->ctl->client, &status);
    for (size_t i = 0; i < local->count; i++) {
        if (put->pairs[i].local.attr.data_bytes > MIN(status.file_bytes_max, FILE_BYTES_LIMIT)) {
            return ctl_fail(put->ctl, subtree_join(local->top, local->nodes[i].path, &local->path),
                            ERR_FILE_TOO_BIG);
        }
    }
    return CTL_OK;
}

/* Gets the attributes and the default ACL of the target's parent. */
static enum err read_above(struct put *put)
{
    const char *top = put->today.top;
    Wire__Address *at = AT_PATH(top, MAX((size_t)(strrchr(top, '/') - top), 1));
    AUTO_ANSWER Wire__Answer *xattrs = NULL;

    buffer_clear(&put->above_acl);
    TRY(node_stat(put->ctl, at, &put->plan.above));
    if (!put->plan.above.has_xattrs) {
        return ERR_OK;
    }
    enum err err = ctl_ask(put->ctl, REQUEST_XATTRS(at), &xattrs);
    if (err == ERR_ACCESS) {
        return ERR_OK; /* A user may write to a directory without reading it. */
    }
    TRY(err);
    return subtree_take_acl(xattrs, POSIX_ACL_DEFAULT, &put->above_acl);
}

/* Checks that the target can take the local top node. Reads its parent, unless the target is an existing directory. */
static enum ctl_exit check_target(struct put *put)
{
    struct ctl *ctl = put->ctl;
    bool is_dir = put->pairs[0].local.attr.kind == WIRE__KIND__KIND_DIR;

    if (put->today.count != 0 && is_dir != subtree_is_dir(&put->today.nodes[0])) {
        return is_dir ? ctl_fail(ctl, put->options.to, ERR_NOT_DIR)
                      : ctl_fail_because(ctl, put->options.to, ERR_IS_DIR,
                                         "is a directory: give the whole path of the file");
    }
    if (put->today.count != 0 && is_dir) {
        return CTL_OK;
    }
    enum err err = read_above(put);
    if (err == ERR_NO_NODE) {
        return ctl_fail_because(ctl, put->options.to, err,
                                "the parent directory does not exist; create it first");
    }
    if (err != ERR_OK) {
        return ctl_fail(ctl, put->options.to, err);
    }
    if (put->plan.above.kind != WIRE__KIND__KIND_DIR &&
        put->plan.above.kind != WIRE__KIND__KIND_PLAIN) {
        return ctl_fail(ctl, put->options.to, ERR_NOT_DIR);
    }
    return CTL_OK;
}

static bool has_children(const struct subtree *subtree, size_t index)
{
    for (size_t i = index + 1; i < subtree->count && subtree->nodes[i].parent == index; i++) {
        if (!subtree->nodes[i].is_unrecorded) {
            return true;
        }
    }
    return false;
}

/* The artifacts of a pipeline often lack empty directories. */
static bool is_empty_or_absent(const struct put *put, const char *path)
{
    const struct subtree *local = &put->local.subtree;
    size_t index = subtree_find(local, path);

    return index == SUBTREE_NONE || (put->pairs[index].local.attr.kind == WIRE__KIND__KIND_DIR &&
                                     !has_children(local, index));
}

/* Refuses a deploy that would empty a directory only because its submodule was not checked out. */
static enum ctl_exit check_submodules(const struct put *put)
{
    char dir[PATH_MAX];

    if (!put->options.is_deploy || put->options.allows_empty) {
        return CTL_OK;
    }
    for (size_t i = 1; i < put->today.count; i++) {
        const char *path = put->today.nodes[i].path;
        if (!has_children(&put->today, i) || !is_empty_or_absent(put, path)) {
            continue;
        }
        (void)snprintf(dir, sizeof dir, "%s%s", put->local.real_top, path);
        if (submodule_is_missing(dir)) {
            return ctl_fail_because(
                put->ctl, put->options.to, ERR_INVALID,
                "the submodule %s is not checked out, so this would remove its files; run 'git "
                "submodule update --init --recursive', or give --allow-empty",
                ctl_quote(path + 1));
        }
    }
    return CTL_OK;
}

/* These two print an error if they return false. */
static bool check_trees(struct put *put)
{
    const struct put_options *options = &put->options;

    plan_secrets_keep(&put->local.subtree, &put->today,
                      options->is_deploy ? SECRETS_STAY_WITH_DIR : SECRETS_STAY_UNLESS_GIVEN);
    return check_target(put) == CTL_OK && check_submodules(put) == CTL_OK &&
           (options->guard == NULL ||
            options->guard(options->arg, &put->local.subtree, &put->today)) &&
           (!options->asks_git || put_clone_check_removals(&put->local, &put->today));
}

static bool check_plan(const struct put *put)
{
    const struct put_options *options = &put->options;

    return options->review == NULL || options->review(options->arg, &put->plan);
}

/* Sets *out_is_refused, and fails with ERR_INVALID, if a check has printed why the plan must not be sent. */
static enum err plan_and_send(struct put *put, const struct plan_options *options,
                              bool *out_is_refused)
{
    TRY(compare_all(put));
    *out_is_refused =
        !put_modes_check_typos(&put->modes, &put->today) || !put_modes_check_closings(&put->modes);
    if (*out_is_refused) {
        return ERR_INVALID;
    }
    TRY(plan_make(&put->plan));
    *out_is_refused = !check_plan(put);
    if (*out_is_refused) {
        return ERR_INVALID;
    }
    if (put->plan.packed.len == 0 || options == NULL) {
        return ERR_OK;
    }
    return plan_send(&put->plan, options, &put->zxid);
}

/* Reads the current subtree and changes it. Starts again if somebody else has changed it meanwhile. */
static enum err compare_and_send(struct put *put, const struct plan *empty,
                                 const struct plan_options *options)
{
    for (unsigned tries = 1;; tries++) {
        plan_done(&put->plan);
        put->plan = *empty;
        subtree_done(&put->today);
        enum err err = subtree_read(&put->today);
        if (err == ERR_BAD_VERSION && tries < PLAN_TRIES_MAX) {
            continue;
        }
        if (err != ERR_OK) {
            (void)subtree_fail(&put->today, err);
            return err;
        }
        take_blanks_for_files(put);
        if (!check_trees(put)) {
            return ERR_INVALID;
        }
        bool is_refused = false;
        err = plan_and_send(put, options, &is_refused);
        if (err == ERR_OK || is_refused) {
            return err;
        }
        if (!plan_is_conflict(&put->plan, err) || tries == PLAN_TRIES_MAX) {
            (void)plan_fail(&put->plan, put->options.to, err);
            return err;
        }
    }
}

/* ---- the interface ---- */

static enum err read_local(struct put *put)
{
    struct subtree *local = &put->local.subtree;

    TRY(local_tree_read(&put->local));
    put->modes.withheld = put->local.withheld;
    put->pairs = xcalloc(local->count, sizeof *put->pairs);
    for (size_t i = 0; i < local->count; i++) {
        put->pairs[i].local.attr = local->nodes[i].attr;
        put->pairs[i].local.acl = local->nodes[i].acl;
        local->nodes[i].acl = (struct buffer){0};
    }
    return ERR_OK;
}

/* This is no error, because a script may pass an optional pattern that way. */
static void warn_of_empty_pattern(const char *const *excludes)
{
    for (size_t i = 0; excludes != NULL && excludes[i] != NULL; i++) {
        if (excludes[i][0] == '\0') {
            message_warn(
                "--exclude has an empty pattern, which leaves nothing out; is a variable unset?");
        }
    }
}

bool put_open(struct ctl *ctl, const struct put_options *options, struct put **out)
{
    struct put *put = xmalloc(sizeof *put);

    *out = put;
    *put = (struct put){
        .ctl = ctl,
        .options = *options,
        .local = {.subtree = {.ctl = ctl, .top = options->local, .excludes = options->excludes},
                  .left_out = options->is_deploy ? subtree_left_out : NULL,
                  .key_file = ctl->key_file != NULL ? ctl->key_file : ctl->host_conf.key,
                  .extra = {.path = options->secrets != NULL ? "/" SECRETS_NAME : NULL,
                            .data = options->secrets,
                            .original = options->given_secrets,
                            .option = "--secrets"}},
        .modes = {.local = &put->local.subtree,
                  .privates = options->privates,
                  .publics = options->publics,
                  .unfinished = options->unfinished,
                  .is_deploy = options->is_deploy,
                  .is_limited = !options->copies_modes,
                  .is_from_git = options->is_deploy && put_modes_is_work_tree(options->local)}};
    warn_of_empty_pattern(options->excludes);
    const struct subtree *local = &put->local.subtree;
    enum err err = read_local(put);
    if (err == ERR_IO) {
        (void)ctl_fail_because(ctl, (const char *)local->path.data, err, "%s", put->local.why);
        return false;
    }
    if (err != ERR_OK) {
        (void)subtree_fail(local, err);
        return false;
    }
    return put_modes_check_privates(&put->modes) &&
           (!options->asks_git ||
            put_clone_check_source(&put->local, options->privates, options->publics)) &&
           (!options->is_deploy || put_clone_check_placeholders(&put->local));
}

void put_close(struct put *put)
{
    if (put == NULL) {
        return;
    }
    plan_done(&put->plan);
    for (size_t i = 0; put->pairs != NULL && i < put->local.subtree.count; i++) {
        buffer_done(&put->pairs[i].local.acl);
    }
    put_modes_clear(&put->modes);
    buffer_done(&put->above_acl);
    subtree_done(&put->today);
    local_tree_done(&put->local);
    buffer_done(&put->chunk);
    free(put->pairs);
    free(put);
}

Wire__Kind put_local_kind(const struct put *put)
{
    return put->pairs[0].local.attr.kind;
}

const struct subtree *put_source(const struct put *put)
{
    return &put->local.subtree;
}

enum err put_send(struct put *put, const struct plan_options *options, Wire__CheckOp *condition,
                  uint64_t *out_zxid)
{
    struct ctl *ctl = put->ctl;
    struct plan empty = {.wanted = &put->local.subtree,
                         .current = &put->today,
                         .local = &put->local,
                         .condition = condition,
                         .shows_modes = put->options.is_deploy && options == NULL,
                         .failed = SUBTREE_NONE};
    enum err err = plan_prepare(&empty, ctl);

    *out_zxid = 0;
    if (ctl_end(ctl, put->options.to, err) != CTL_OK) {
        return err;
    }
    if (check_sizes(put) != CTL_OK) {
        return ERR_FILE_TOO_BIG;
    }
    put->modes.is_secrets = secrets_is_path((const char *)ctl->path.data);
    subtree_done(&put->today);
    put->today = (struct subtree){.ctl = ctl,
                                  .top = (const char *)ctl->path.data,
                                  .zxid = put->base_zxid,
                                  .marks_unrecorded = true,
                                  .reads_acls = true,
                                  .local = put->options.is_deploy ? NULL : &put->local.subtree,
                                  .keeps_others = !put->options.deletes,
                                  .excludes = put->options.excludes};
    err = compare_and_send(put, &empty, options);
    *out_zxid = put->zxid;
    return err;
}

enum err put_compare(struct put *put, uint64_t base_zxid)
{
    uint64_t zxid = 0;

    put->base_zxid = base_zxid;
    enum err err = put_send(put, /* options */ NULL, /* condition */ NULL, &zxid);
    put->base_zxid = 0;
    return err;
}

void put_warn(const struct put *put)
{
    put_modes_print(&put->modes);
}

const struct plan *put_plan(const struct put *put)
{
    return &put->plan;
}
