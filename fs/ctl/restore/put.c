/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl put: makes a path equal to a local directory or file, in one transaction.
 *
 * The local nodes take the place of the past in a restore (restore_plan.h). Before each plan, a local node gets the ino of
 * the current node with its path, and also that node's mzxid if their data is equal. The plan then treats the local node
 * as an earlier state of the current one.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ctl/core/resolve.h"
#include "fs/ctl/restore/restore_plan.h"

#define DELETE     1 /* id of --delete, which has no short option */
#define CHUNKS_MAX (FILE_BYTES_LIMIT / DATA_CHUNK_BYTES)

/* What a directory of the tree passes on to new nodes. */
struct place {
    const struct buffer *default_acl;
    bool passes_group; /* it has set-group-ID */
    uint32_t gid;
};

/* A local node and the current node with its path. */
struct pair {
    struct subtree_node local;  /* the attributes and the ACL (owned) as folder_read gave them */
    struct subtree_node *today; /* NULL if there is no such node, or none of the same type */
    bool has_same_data;
    struct place inside; /* for a directory */
};

struct put {
    struct ctl *ctl;
    const char *to; /* the target as the user gave it; ctl->path is its path in the tree */
    struct folder folder;
    struct pair *pairs; /* one for each node of the folder */
    struct subtree today;
    struct plan plan;
    struct buffer above_acl; /* the default ACL of plan.above */
    struct buffer chunk;
    uint64_t zxid; /* zxid of the transaction, or 0 if none was applied */
};

/* ---- comparing ---- */

static bool is_same_type(const Wire__Attr *local, const struct subtree_node *today)
{
    if (today->attr.kind != WIRE__KIND__KIND_PLAIN) {
        return local->kind == today->attr.kind && local->rdev == today->attr.rdev;
    }
    return local->kind == (subtree_is_dir(today) ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE);
}

static enum err take_chunk(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    struct put *put = arg;
    struct pair *pair = &put->pairs[item / CHUNKS_MAX];

    if (err == ERR_OK && pair->has_same_data) {
        err = folder_chunk(&put->folder, &put->folder.subtree.nodes[item / CHUNKS_MAX],
                           item % CHUNKS_MAX, &put->chunk);
        pair->has_same_data =
            err == ERR_OK && answer->attr != NULL &&
            answer->attr->mzxid == pair->today->attr.mzxid &&
            ctl_is_equal(answer->data, wire_bytes(put->chunk.data, put->chunk.len));
    }
    /* A file that the user may not read counts as different. The transaction notices one that is gone. */
    pair->has_same_data = pair->has_same_data && err == ERR_OK;
    return err == ERR_ACCESS || err == ERR_STALE ? ERR_OK : err;
}

/* Fills in a pair. If the data might be equal, sends the reads that compare it. */
static void compare(struct put *put, struct pipeline *pipeline, size_t index)
{
    struct subtree_node *node = &put->folder.subtree.nodes[index];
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
    pair->has_same_data = bytes == today->attr.data_bytes;
    for (uint64_t at = 0; node->target == NULL && pair->has_same_data && at < bytes;
         at += DATA_CHUNK_BYTES) {
        pipeline_add(
            pipeline,
            REQUEST_DATA(AT_INO(today->attr.ino), .offset = at, .bytes_max = DATA_CHUNK_BYTES),
            index * CHUNKS_MAX + at / DATA_CHUNK_BYTES, MIN(bytes - at, DATA_CHUNK_BYTES));
    }
}

/* ---- rights ---- */

static struct place place_in(const Wire__Attr *dir, const struct buffer *default_acl)
{
    return (struct place){
        .default_acl = default_acl, .passes_group = (dir->mode & S_ISGID) != 0, .gid = dir->gid};
}

/* Chooses the group of a copy by a user other than root. A group that the tree has chosen stays: that of a directory with
 * set-group-ID, or of a current node. Otherwise the plan sets the local group, or narrows the mode. */
static uint32_t choose_group(const struct restore_user *user, const struct pair *pair,
                             const struct place *place)
{
    const Wire__Attr *today = pair->today != NULL ? &pair->today->attr : NULL;

    if (today != NULL &&
        (place->passes_group || today->uid != user->uid || today->gid != user->gid)) {
        return today->gid;
    }
    return place->passes_group ? place->gid : pair->local.attr.gid;
}

/* Gets the rights that the copy of a local node is to have. `old` are those of pair->today, or NULL. */
static void choose_rights(const struct put *put, const struct pair *pair, const struct place *place,
                          const struct rights *old, struct rights *out)
{
    const struct restore_user *user = &put->plan.user;
    const Wire__Attr *local = &pair->local.attr;
    bool is_dir = local->kind == WIRE__KIND__KIND_DIR;

    if (is_dir && pair == put->pairs && old != NULL) {
        *out = *old;
        return;
    }
    rights_init(out, &pair->local);
    if (local->kind != WIRE__KIND__KIND_SYMLINK) {
        rights_merge(out, old, place->default_acl);
    }
    if (!user->is_root) {
        out->uid = old != NULL ? old->uid : user->uid;
        out->gid = choose_group(user, pair, place);
        /* As with cp -p, a copy does not run with the rights of another user or group than the original. */
        out->mode &= is_dir || local->uid == user->uid ? ALLPERMS : ACCESSPERMS;
        out->mode &= is_dir || local->gid == out->gid ? ALLPERMS : ~(uint32_t)S_ISGID;
    }
}

/* True if a file that differs must be replaced by a new one. A write would change its other names too, or the user
 * lacks the right to change the file itself. */
static bool must_replace(const struct pair *pair, const struct restore_user *user,
                         const struct rights *old, const struct rights *wanted)
{
    bool has_same_rights = pair->today->target != NULL ||
                           (old->mode == wanted->mode && rights_has_same_acl(old, wanted));
    bool has_same_owner = old->uid == wanted->uid && old->gid == wanted->gid;

    if (pair->has_same_data && has_same_rights && (has_same_owner || !user->is_root)) {
        return false;
    }
    return pair->today->attr.links > 1 ||
           (!user->is_root && old->uid != user->uid &&
            !(has_same_rights && rights_grants(old, POSIX_USER(user), W_OK)));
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
    }
}

/* Turns a local node into the state that the plan is to bring about. Call this for its directory first. */
static enum err prepare(struct put *put, size_t index)
{
    const struct restore_user *user = &put->plan.user;
    struct subtree_node *node = &put->folder.subtree.nodes[index];
    struct pair *pair = &put->pairs[index];
    struct subtree_node *today = pair->today;
    const struct place place =
        index != 0 ? put->pairs[node->parent].inside : place_in(&put->plan.above, &put->above_acl);
    struct rights old;
    struct rights wanted;

    if (today != NULL) {
        rights_init(&old, today);
    }
    pair->inside = today != NULL ? place_in(&today->attr, &today->default_acl) : place;
    choose_rights(put, pair, &place, today != NULL ? &old : NULL, &wanted);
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
    return buffer_append(&node->acl, wanted.acl, rights_has_acl(&wanted) ? wanted.acl_len : 0);
}

static enum err compare_all(struct put *put)
{
    struct subtree *local = &put->folder.subtree;
    struct pipeline pipeline = {.ctl = put->ctl, .take = take_chunk, .arg = put};

    for (size_t i = 0; i < local->count; i++) {
        compare(put, &pipeline, i);
    }
    enum err err = pipeline_wait(&pipeline);
    for (size_t i = 0; err == ERR_OK && i < local->count; i++) {
        err = prepare(put, i);
    }
    return err;
}

/* ---- the transaction ---- */

/* Refuses a local file that is larger than the replica allows. */
static enum ctl_exit check_sizes(struct put *put)
{
    struct subtree *local = &put->folder.subtree;
    struct client_status status;

    client_status(put->ctl->client, &status);
    for (size_t i = 0; i < local->count; i++) {
        if (put->pairs[i].local.attr.data_bytes > MIN(status.file_bytes_max, FILE_BYTES_LIMIT)) {
            bool has_path = subtree_join(local->top, local->nodes[i].path, &local->path) == ERR_OK;
            return ctl_fail(put->ctl, has_path ? (const char *)local->path.data : NULL,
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
    Wire__Answer *xattrs = NULL;
    enum err err = node_stat(put->ctl, at, &put->plan.above);

    buffer_clear(&put->above_acl);
    if (err != ERR_OK || !put->plan.above.has_xattrs) {
        return err;
    }
    err = ctl_ask(put->ctl, REQUEST_XATTRS(at), &xattrs);
    if (err == ERR_OK) {
        err = subtree_take_acl(xattrs, POSIX_ACL_DEFAULT, &put->above_acl);
    }
    ctl_free(xattrs);
    return err == ERR_ACCESS ? ERR_OK
                             : err; /* A user may write to a directory without reading it. */
}

/* Checks that the target can take the local top node. Reads its parent, unless the target is an existing directory. */
static enum ctl_exit check_target(struct put *put)
{
    struct ctl *ctl = put->ctl;
    bool is_dir = put->pairs[0].local.attr.kind == WIRE__KIND__KIND_DIR;

    if (put->today.count != 0 && is_dir != subtree_is_dir(&put->today.nodes[0])) {
        return is_dir ? ctl_fail(ctl, put->to, ERR_NOT_DIR)
                      : ctl_fail_because(ctl, put->to, ERR_IS_DIR,
                                         "is a directory: give the whole path of the file");
    }
    if (put->today.count != 0 && is_dir) {
        return CTL_OK;
    }
    enum err err = read_above(put);
    if (err == ERR_OK && put->plan.above.kind != WIRE__KIND__KIND_DIR &&
        put->plan.above.kind != WIRE__KIND__KIND_PLAIN) {
        err = ERR_NOT_DIR;
    }
    return err == ERR_NO_NODE
               ? ctl_fail_because(ctl, put->to, err,
                                  "the parent directory does not exist; create it first")
               : ctl_end(ctl, put->to, err);
}

static enum ctl_exit report(const struct put *put)
{
    size_t count = 0;

    if (put->ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", put->ctl->path), FIELD("zxid", put->zxid),
                              FIELD("changes", plan_json(&put->plan))));
        return CTL_OK;
    }
    if (plan_print(&put->plan, &count) != ERR_OK) {
        return ctl_fail(put->ctl, put->to, ERR_MEMORY);
    }
    if (put->plan.packed.len == 0) {
        (void)printf("Nothing %sdiffers.\n", count != 0 ? "else " : "");
    } else if (put->zxid == 0) {
        (void)printf("This is a dry run. Nothing was changed.\n");
    } else {
        (void)printf("Changed %s as zxid %" PRIu64 ".\n", ESCAPED(put->ctl->path), put->zxid);
    }
    return CTL_OK;
}

static enum err make_and_send(struct put *put)
{
    const struct plan_options options = {.is_forced = put->ctl->given['f']};
    enum err err = compare_all(put);

    if (err == ERR_OK) {
        err = plan_make(&put->plan);
    }
    return err == ERR_OK && put->plan.packed.len != 0 && !put->ctl->given['n']
               ? plan_send(&put->plan, &options, &put->zxid)
               : err;
}

/* Reads the current subtree and changes it. Starts again if somebody else has changed it meanwhile. */
static enum ctl_exit compare_and_send(struct put *put, const struct plan *empty)
{
    for (unsigned tries = 1;; tries++) {
        plan_done(&put->plan);
        put->plan = *empty;
        subtree_done(&put->today);
        enum err err = subtree_read(&put->today);
        if (err == ERR_BAD_VERSION && tries < PLAN_TRIES_MAX) {
            continue;
        }
        enum ctl_exit code = err == ERR_OK ? check_target(put) : subtree_fail(&put->today, err);
        if (code != CTL_OK) {
            return code;
        }
        err = make_and_send(put);
        if (err == ERR_OK) {
            return report(put);
        }
        if (!plan_is_conflict(&put->plan, err) || tries == PLAN_TRIES_MAX) {
            return plan_fail(&put->plan, put->to, err);
        }
    }
}

static enum ctl_exit connect_and_put(struct put *put)
{
    struct ctl *ctl = put->ctl;
    struct plan empty = {.past = &put->folder.subtree,
                         .today = &put->today,
                         .folder = &put->folder,
                         .failed = SUBTREE_NONE};

    if (!ctl_open(ctl, put->to, /* session */ !ctl->given['n'])) {
        return CTL_FAILED;
    }
    /* Like cp(1), copy a directory into the directory to which a link leads. A file replaces the link. */
    enum err err = subtree_is_dir(&put->folder.subtree.nodes[0])
                       ? resolve_now(ctl, FOLLOW_ALL, /* changes */ true, &ctl->path)
                       : ERR_OK;
    if (err == ERR_OK) {
        err = plan_prepare(&empty, ctl);
    }
    if (err != ERR_OK || empty.is_old) {
        return ctl_fail(ctl, put->to, err != ERR_OK ? err : ERR_OLD_REPLICAS);
    }
    put->today = (struct subtree){.ctl = ctl,
                                  .top = (const char *)ctl->path.data,
                                  .marks_unrecorded = true,
                                  .reads_acls = true,
                                  .local = &put->folder.subtree,
                                  .keeps_others = !ctl->given[DELETE]};
    enum ctl_exit code = check_sizes(put);
    return code == CTL_OK ? compare_and_send(put, &empty) : code;
}

static enum ctl_exit read_and_put(struct put *put)
{
    struct ctl *ctl = put->ctl;
    const struct subtree *local = &put->folder.subtree;
    enum err err = folder_read(&put->folder);

    if (err != ERR_OK) {
        return err == ERR_IO ? ctl_fail_because(ctl, (const char *)local->path.data, err, "%s",
                                                put->folder.why)
                             : subtree_fail(local, err);
    }
    if (subtree_is_dir(&local->nodes[0]) ? !ctl->given['r']
                                         : local->nodes[0].attr.kind != WIRE__KIND__KIND_FILE) {
        return ctl_usage(ctl, "'%s' is not a regular file; a directory needs -r", local->top);
    }
    put->pairs = calloc(local->count, sizeof *put->pairs);
    if (put->pairs == NULL) {
        return ctl_fail(ctl, NULL, ERR_MEMORY);
    }
    for (size_t i = 0; i < local->count; i++) {
        put->pairs[i].local.attr = local->nodes[i].attr;
        put->pairs[i].local.acl = local->nodes[i].acl;
        local->nodes[i].acl = (struct buffer){0};
    }
    return connect_and_put(put);
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct put put = {
        .ctl = ctl, .to = ctl->argv[1], .folder.subtree = {.ctl = ctl, .top = ctl->argv[0]}};

    if (ctl->given[DELETE] && !ctl->given['r']) {
        return ctl_usage(ctl, "--delete needs -r");
    }
    enum ctl_exit code = read_and_put(&put);
    plan_done(&put.plan);
    for (size_t i = 0; put.pairs != NULL && i < put.folder.subtree.count; i++) {
        buffer_done(&put.pairs[i].local.acl);
    }
    buffer_done(&put.above_acl);
    subtree_done(&put.today);
    subtree_done(&put.folder.subtree);
    buffer_done(&put.chunk);
    free(put.pairs);
    return code;
}

const struct command command_put = {
    .name = "put",
    .arguments = "LOCAL PATH",
    .summary = "copy a local directory or file into the tree in one transaction",
    .help = "Make PATH equal to the local file or directory LOCAL. One transaction changes\n"
            "only what differs, so others see all of it or nothing. Data, modes, ACLs and\n"
            "symbolic links are copied; root also copies owners. If PATH is an existing\n"
            "directory, it keeps its own rights. ACLs in the tree stay unless LOCAL has one.\n"
            "\n"
            "  -r, --recursive        copy a directory\n"
            "      --delete           remove what LOCAL lacks, except ephemeral nodes and\n"
            "                         directories with their own history setting\n"
            "  -n, --dry-run          only show what would change\n"
            "  -f, --force            copy even if the history has no room for what is\n"
            "                         removed or overwritten; it then loses its past\n",
    .options = {{'r', "recursive", false},
                {DELETE, "delete", false},
                {'n', "dry-run", false},
                {'f', "force", false}},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
