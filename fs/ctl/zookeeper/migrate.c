/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks the source tree and copies each node to the target.
 *
 * Parents are copied before children, with many nodes in flight. Memory is bounded: TASKS_MAX nodes in flight,
 * BUFFERED_BYTES_MAX of their data, and the children's names of the open directories. The deepest directory is finished
 * first.
 *
 * Invariants:
 *   1. A child is created after its parent, and counts in dir->pending until its task ends.
 *   2. A node's sequence number is raised after its last child is created, because each create raises it too.
 *   3. Between steps, a task has an operation pending at a side, or is in migration->ready or migration->waiting.
 *
 * The steps of a node, each of which handles the result of one operation:
 *
 *     after_look -> after_read -> after_make -------------------------------------------------> after_stamp
 *          |                          +-> after_look_target -> after_read_target -> update ------^
 *          +-> after_look_copied (--follow: only the list of children has changed)
 */
#include "fs/ctl/zookeeper/migrate.h"

#include <stdlib.h>
#include <string.h>

#include "common/node/acl.h"

#define TASKS_MAX          768u
#define BUFFERED_BYTES_MAX (32u * MIB)

/* A node whose children are being copied. */
struct migrate_dir {
    SLIST_ENTRY(migrate_dir) link;
    struct buffer from; /* source path; `to` is the target path */
    struct buffer to;
    struct buffer names; /* children's names, encoded as in migrate_node */
    size_t at;           /* offset of the next child in `names` */
    /* cursor for the next page of names; 0 if there is none or it is being fetched */
    uint64_t more_names;
    size_t pending;          /* tasks in progress */
    uint64_t creates;        /* next sequence number at the source */
    uint64_t target_creates; /* next sequence number at the target */
    bool needs_seal;
    struct migrate_stamp stamp; /* this and the next three are for OP_SEAL, as in migrate_node */
    uint64_t children;
    uint64_t position;
    bool lacks_children;
    struct buffer acl; /* the final ACL, if the present one also admits this session; else empty */
};

static const char *text(const struct buffer *path)
{
    return (const char *)path->data;
}

/* Returns the buffer and leaves an empty one in its place. */
static struct buffer take(struct buffer *buffer)
{
    struct buffer taken = *buffer;

    *buffer = (struct buffer){0};
    return taken;
}

static bool is_same(const struct buffer *a, const struct buffer *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

/* ---- tasks and directories ---- */

/* Creates a task. `dir` may be NULL. */
static struct migrate_task *task_new(struct migration *migration, struct migrate_dir *dir)
{
    struct migrate_task *task = xcalloc(1, sizeof *task);

    task->migration = migration;
    task->dir = dir;
    migration->in_flight++;
    if (dir != NULL) {
        dir->pending++;
    }
    return task;
}

static void dir_free(struct migration *migration, struct migrate_dir *dir)
{
    SLIST_REMOVE(&migration->dirs, dir, migrate_dir, link);
    buffer_done(&dir->from);
    buffer_done(&dir->to);
    buffer_done(&dir->names);
    buffer_done(&dir->acl);
    free(dir);
}

/* Starts an operation at the source or the target. When the operation has ended, the walk calls `then`. */
static void ask(struct migrate_task *task, struct migrate_side *side, enum migrate_op op,
                void (*then)(struct migrate_task *task))
{
    bool is_target = side == task->migration->target;

    task->side = side;
    task->op = op;
    task->path = text(is_target ? &task->to : &task->from);
    task->subject = is_target && (op == OP_LOOK || op == OP_READ) ? &task->there : &task->node;
    task->err = ERR_OK;
    task->then = then;
    side->start(task);
}

void migrate_done(struct migrate_task *task, enum err err)
{
    task->err = err;
    STAILQ_INSERT_TAIL(&task->migration->ready, task, link);
}

/* ---- the end of a node ---- */

static void dir_end(struct migration *migration, struct migrate_dir *dir);

static void task_end(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    struct migrate_dir *dir = task->dir;

    migration->buffered_bytes -= task->node.data.len;
    migration->in_flight--;
    migrate_task_done(task);
    free(task);
    if (dir != NULL) {
        dir->pending--;
        dir_end(migration, dir);
    }
}

/* Fails the migration with the error of the task's last operation. `hint` may be NULL. */
static void task_fail(struct migrate_task *task, const char *hint)
{
    migrate_fail(task->migration, task->path, task->side->name, task->err, hint);
    task_end(task);
}

/* Ends the task of a node that is not copied. */
static void leave_out(struct migrate_task *task, enum migrate_loss kind)
{
    migrate_note_loss(task->migration, kind, text(&task->from));
    if (task->dir != NULL) {
        task->dir->lacks_children = true;
    }
    task_end(task);
}

/* Skips a node and its subtree, because the target cannot store the node. */
static void refuse(struct migrate_task *task, enum err err)
{
    bool expires = err == ERR_UNSUPPORTED && task->node.ttl_ms != 0;

    message_print(LOG_LEVEL_WARN, text(&task->from), "left out: %s%s (%s)", err_text(err),
                  expires ? ": a time to live needs -Dzookeeper.extendedTypesEnabled=true" : "",
                  err_name(err));
    leave_out(task, LOST_NODES);
}

/* The last step of a directory. */
static void after_seal(struct migrate_task *task)
{
    /* The target removes an empty container or an expired node even now. */
    if (task->err == ERR_OK || task->err == ERR_NO_NODE) {
        task_end(task);
    } else {
        task_fail(task, NULL);
    }
}

/* Sets the final ACL of a directory, if this session needed a wider one for the children. */
static void close_dir(struct migrate_task *task)
{
    if (task->node.acl.len != 0 && !task->migration->failed) {
        ask(task, task->migration->target, OP_SET_ACL, after_seal);
    } else {
        task_end(task);
    }
}

/* Handles the result of OP_RAISE. A failure is only a warning in the summary: future sequential nodes might get names
 * that were used before. */
static void after_raise(struct migrate_task *task)
{
    if (task->err != ERR_OK) {
        migrate_note_loss(task->migration, LOST_NUMBERS, task->path);
        message_print(LOG_LEVEL_WARN, task->path, "cannot raise its sequence number: %s (%s)",
                      err_text(task->err), err_name(task->err));
    }
    close_dir(task);
}

/* If the tasks of all children have ended, frees the directory, and seals it or raises its sequence number at the target. */
static void dir_end(struct migration *migration, struct migrate_dir *dir)
{
    bool is_whole = dir->at == dir->names.len && dir->more_names == 0;

    if (dir->pending > 0 || (!is_whole && !migrate_is_stopped(migration))) {
        return;
    }
    bool changes = !migration->dry && !migrate_is_stopped(migration) &&
                   (dir->needs_seal || dir->creates > dir->target_creates || dir->acl.len != 0);
    if (changes) {
        struct migrate_task *task = task_new(migration, NULL);
        task->to = take(&dir->to);
        task->node = (struct migrate_node){.creates = dir->creates,
                                           .acl = take(&dir->acl),
                                           .stamp = dir->stamp,
                                           .children = dir->children,
                                           .position = dir->position,
                                           .lacks_children = dir->lacks_children};
        task->there.creates = dir->target_creates;
        if (dir->needs_seal) {
            ask(task, migration->target, OP_SEAL, after_seal);
        } else if (dir->creates > dir->target_creates) {
            ask(task, migration->target, OP_RAISE, after_raise);
        } else {
            close_dir(task);
        }
    }
    dir_free(migration, dir);
}

/* Queues the children of a node that now exists at the target. */
static void descend(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    struct migrate_dir *dir = xcalloc(1, sizeof *dir);

    *dir = (struct migrate_dir){
        .from = take(&task->from),
        .to = take(&task->to),
        .names = take(&task->node.names),
        .more_names = task->node.more_names,
        .creates = task->node.creates,
        .target_creates = task->there.creates,
        .needs_seal = task->needs_seal,
        .stamp = task->node.stamp,
        .position = task->node.position,
    };
    if (task->node.admits_session) {
        dir->acl = take(&task->node.acl);
    }
    SLIST_INSERT_HEAD(&migration->dirs, dir, link);
    task_end(task);
    dir_end(migration, dir);
}

/* Leaves the target's node as it is and continues with the children. */
static void skip_node(struct migrate_task *task)
{
    task->there.creates = task->node.creates;
    descend(task);
}

/* Skips a node below /zookeeper that already exists at the target. If the source's node holds quota limits, the summary
 * lists the node as not copied. */
static void keep_system_node(struct migrate_task *task)
{
    task->node.admits_session = false;
    if (migrate_is_quota(text(&task->to)) && task->node.data.len > 0 &&
        !migrate_is_quota_named(text(&task->to), MIGRATE_USAGE_NAME)) {
        migrate_note_loss(task->migration, LOST_SYSTEM, text(&task->to));
    }
    task->needs_seal = task->migration->sessions.are_copied && migrate_is_system(text(&task->to));
    skip_node(task);
}

/* Counts a copied node and continues with its children. Remembers the node, so that --follow can skip it later. */
static void count(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    struct migrate_counts *counts = &migration->counts;
    const char *path = text(&task->from);

    counts->bytes += task->node.data.len;
    counts->acls += acl_is_open(task->node.acl.data, task->node.acl.len) ? 0 : 1;
    migrate_note_losses(migration, path, &task->node);
    if (migration->follows) {
        migrate_seen_add(&migration->seen, migrate_hash_path(path, task->from.len));
        migrate_seen_add(&migration->seen, migrate_hash_node(path, &task->node));
        migrate_seen_add(&migration->seen, migrate_hash_names(path, &task->node));
    }
    if (!task->existed || (task->uncertain && !task->changed)) {
        counts->nodes++;
    } else if (task->changed) {
        counts->changed++;
    } else {
        counts->same++;
    }
    descend(task);
}

/* ---- the steps of a node, from the last to the first ---- */

static void after_stamp(struct migrate_task *task)
{
    if (task->err != ERR_OK && task->err != ERR_NO_NODE) {
        task_fail(task, NULL);
        return;
    }
    count(task);
}

static void stamp(struct migrate_task *task)
{
    const struct migrate_stamp *a = &task->node.stamp;
    const struct migrate_stamp *b = &task->there.stamp;
    bool is_same_stamp = a->version == b->version && a->aversion == b->aversion &&
                         a->birth_ns == b->birth_ns && a->mtime_ns == b->mtime_ns;

    task->needs_seal = task->migration->sessions.are_copied;
    if (task->needs_seal || !task->migration->target->has_stamps ||
        (!task->changed && is_same_stamp)) {
        count(task);
    } else {
        task->changed = task->changed || task->existed;
        ask(task, task->migration->target, OP_STAMP, after_stamp);
    }
}

/* True if the error says that the target cannot store this node. */
static bool is_refusal(enum err err)
{
    return err == ERR_FILE_TOO_BIG || err == ERR_INVALID || err == ERR_NAME_TOO_LONG ||
           err == ERR_BAD_NAME || err == ERR_UNSUPPORTED;
}

/* Starts OP_MAKE or OP_SET_ACL. A mode such as 755 gives an ACL under which nobody could create the children. */
static void ask_with_acl(struct migrate_task *task, enum migrate_op op,
                         void (*then)(struct migrate_task *task))
{
    struct migrate_side *target = task->migration->target;
    struct migrate_node *node = &task->node;

    node->admits_session =
        target->obeys_acls && node->has_mode && (node->names.len != 0 || node->creates != 0);
    ask(task, target, op, then);
}

/* If the task's operation at the target has failed, ends the task and returns true. */
static bool end_on_error(struct migrate_task *task)
{
    enum err err = task->err;

    if (is_refusal(err)) {
        refuse(task, err);
    } else if (err != ERR_OK) {
        task_fail(task, migrate_target_hint(task));
    }
    return err != ERR_OK;
}

/* Updates an existing node in three steps: data, ACL, then versions and times. A step is skipped if the target already
 * has the right values. */
static void update(struct migrate_task *task)
{
    bool is_same_data = task->node.null_data == task->there.null_data &&
                        is_same(&task->node.data, &task->there.data);

    if (end_on_error(task)) {
        return;
    }
    if (task->op == OP_READ && !is_same_data &&
        !migrate_is_quota_named(text(&task->to), MIGRATE_USAGE_NAME)) {
        task->changed = true;
        ask(task, task->side, OP_SET_DATA, update);
    } else if (task->op != OP_SET_ACL && !is_same(&task->node.acl, &task->there.acl)) {
        task->changed = true;
        ask_with_acl(task, OP_SET_ACL, update);
    } else {
        stamp(task);
    }
}

static void after_read_target(struct migrate_task *task)
{
    bool sets_limits = task->migration->pass == PASS_LIMITS;

    /* PASS_QUOTAS has created each MIGRATE_LIMITS_NAME node without data. So PASS_LIMITS counts an empty node as new. */
    task->existed = !sets_limits || task->there.data.len > 0;
    if (task->err == ERR_OK && sets_limits && task->existed && !task->migration->merge) {
        keep_system_node(task);
    } else {
        update(task);
    }
}

static void after_look_target(struct migrate_task *task)
{
    if (task->err == ERR_OK && task->node.owner != task->there.owner &&
        task->migration->sessions.are_copied) {
        refuse(task, ERR_EXISTS);
    } else if (!end_on_error(task)) {
        migrate_find_gone(task);
        ask(task, task->side, OP_READ, after_read_target);
    }
}

static void after_make(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    enum err err = task->err;
    bool may_be_there =
        migration->merge || task->uncertain || task->dir == NULL || migration->pass == PASS_LIMITS;
    /* Skip the node if its parent is missing. Either a client has removed the parent from the target, or the parent is
     * a quota that was created at the source after PASS_QUOTAS. */
    bool lacks_parent =
        err == ERR_NO_NODE && (migration->follows || migration->pass == PASS_LIMITS);
    /* An earlier attempt has made the node, and its ACL may forbid a comparison. */
    bool is_ours = err == ERR_EXISTS && task->uncertain && task->node.has_mode &&
                   !migration->merge && task->dir != NULL;

    if (lacks_parent || (migrate_is_open_quota(task) && (err == ERR_OK || err == ERR_EXISTS))) {
        task_end(task);
    } else if (err == ERR_OK || is_ours) {
        if (task->dir != NULL) {
            task->dir->target_creates++;
        }
        stamp(task);
    } else if (err == ERR_EXISTS && (migrate_is_system(task->path) ||
                                     (migrate_is_quota(text(&task->to)) && !may_be_there))) {
        keep_system_node(task);
    } else if (err == ERR_EXISTS && may_be_there) {
        task->node.admits_session = false;
        ask(task, migration->target, OP_LOOK, after_look_target);
    } else if (is_refusal(err) || (err == ERR_SUBTREE_FULL &&
                                   migrate_is_quota_named(text(&task->to), MIGRATE_USAGE_NAME))) {
        refuse(task, err);
    } else {
        task_fail(task, err == ERR_EXISTS ? "another client has created the node"
                                          : migrate_target_hint(task));
    }
}

static void after_read(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    struct migrate_side *target = migration->target;

    if (migrate_is_open_quota(task)) {
        buffer_clear(&task->node.data);
    }
    if (!migration->imports && task->node.creates > INT32_MAX) {
        task->node.creates = INT32_MAX; /* where ZooKeeper's own counter stops */
        migrate_note_loss(migration, LOST_NUMBERS, text(&task->from));
    }
    /* buffered_bytes includes the expected size of the data. Replace that with the size that was actually read. */
    migration->buffered_bytes += task->node.data.len;
    migration->buffered_bytes -= task->node.data_bytes;
    if (task->err == ERR_OK && task->node.acl.len == 0) {
        task->err = acl_append(&task->node.acl, &acl_open);
    }
    if (migration->failed || (task->err == ERR_NO_NODE && task->dir != NULL)) {
        task_end(task);
    } else if (task->err != ERR_OK && task->err != ERR_FILE_TOO_BIG) {
        task_fail(task, migrate_source_hint(task->err));
    } else if (task->err != ERR_OK ||
               (target->fits != NULL && !target->fits(text(&task->to), &task->node))) {
        refuse(task, ERR_FILE_TOO_BIG);
    } else if (migration->dry) {
        count(task);
    } else if (task->to.len == 1 && !target->is_new) { /* The root always exists. */
        ask(task, target, OP_LOOK, after_look_target);
    } else {
        ask_with_acl(task, OP_MAKE, after_make);
    }
}

/* True if the memory limit allows reading the node's data now. */
static bool has_room(const struct migrate_task *task)
{
    uint64_t bytes = task->migration->buffered_bytes;

    return bytes == 0 || bytes + task->node.data_bytes <= BUFFERED_BYTES_MAX;
}

static void read_source(struct migrate_task *task)
{
    task->migration->buffered_bytes += task->node.data_bytes;
    ask(task, task->migration->source, OP_READ, after_read);
}

/* Handles an already copied node whose only change is in its list of children. */
static void after_look_copied(struct migrate_task *task)
{
    if (task->err == ERR_NO_NODE) {
        task_end(task); /* The node was removed from the target. */
    } else if (task->err != ERR_OK) {
        task_fail(task, NULL);
    } else {
        migrate_find_gone(task);
        migrate_seen_add(&task->migration->seen,
                         migrate_hash_names(text(&task->from), &task->node));
        descend(task);
    }
}

/* ---- PASS_STALE: task->node is in the ensemble, and task->there at the source of the import ---- */

/* Only the nodes of mounts and of quorumctl have no ACL. */
static void after_read_stale(struct migrate_task *task)
{
    if (task->err == ERR_OK && task->node.acl.len != 0) {
        task->migration->has_stale = true;
        task->err = ERR_EXISTS;
    }
    if (task->err == ERR_OK || task->err == ERR_NO_NODE) {
        task_end(task);
    } else {
        task_fail(task, task->err == ERR_EXISTS
                            ? "the source has deleted it since an earlier import"
                            : NULL);
    }
}

static void after_look_original(struct migrate_task *task)
{
    const struct migrate_node *copy = &task->node;
    const struct migrate_node *original = &task->there;
    /* Only the files tell these kinds apart. */
    bool is_other_kind =
        task->migration->image != NULL && (copy->container || copy->ttl_ms != 0) &&
        (copy->container != original->container || copy->ttl_ms != original->ttl_ms);

    if (task->err == ERR_OK && original->owner == 0 && !is_other_kind) {
        skip_node(task);
    } else if (task->err != ERR_OK && task->err != ERR_NO_NODE) {
        task_fail(task, migrate_source_hint(task->err));
    } else if (copy->is_plain && copy->owner == 0 && !migrate_is_system(task->path)) {
        ask(task, task->migration->source, OP_READ, after_read_stale);
    } else {
        task_end(task);
    }
}

/* ---- the first step ---- */

static void after_look(struct migrate_task *task)
{
    struct migration *migration = task->migration;

    if (task->err == ERR_NO_NODE && (task->dir != NULL || migration->pass != PASS_TREE)) {
        /* Either the node was removed after its parent was read, or the source has no quotas. */
        task_end(task);
    } else if (task->err != ERR_OK) {
        task_fail(task, migrate_source_hint(task->err));
    } else if (migration->pass == PASS_STALE) {
        ask(task, migration->target, OP_LOOK, after_look_original);
    } else if (migration->pass == PASS_LIMITS &&
               !migrate_is_quota_named(text(&task->to), MIGRATE_LIMITS_NAME)) {
        skip_node(task);
    } else if (migrate_lacks_owner(migration, &task->node) || task->node.special) {
        migrate_note_gone(migration, task->path, task->from.len);
        leave_out(task, task->node.owner != 0 ? LOST_EPHEMERALS : LOST_SPECIAL);
    } else if (migrate_seen_has(&migration->seen, migrate_hash_node(task->path, &task->node))) {
        /* Do not copy the node again, because it has not changed at the source. A second copy would overwrite what
         * clients have written to the target meanwhile. */
        if (migrate_seen_has(&migration->seen, migrate_hash_names(task->path, &task->node))) {
            skip_node(task);
        } else {
            ask(task, migration->target, OP_LOOK, after_look_copied);
        }
    } else if (has_room(task)) {
        read_source(task);
    } else {
        STAILQ_INSERT_TAIL(&migration->waiting, task, link);
    }
}

/* ---- starting tasks ---- */

static void child_path(const struct buffer *dir, const char *name, size_t len, struct buffer *out)
{
    buffer_printf(out, "%s%s%.*s", text(dir), dir->len > 1 ? "/" : "", (int)len, name);
}

static bool takes_path(const struct migrate_side *side, const struct buffer *path)
{
    return side->path_bytes_max == 0 || path->len <= side->path_bytes_max;
}

/* Starts copying the next child of task->dir. */
static void begin_child(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    struct migrate_dir *dir = task->dir;
    size_t len = 0;
    const char *name = migrate_next_name(&dir->names, &dir->at, &len);

    dir->children++;
    child_path(&dir->from, name, len, &task->from);
    child_path(&dir->to, name, len, &task->to);
    if (migrate_is_per_ensemble(migration, text(&task->from), text(&task->to))) {
        /* PASS_QUOTAS has already recorded this node, so PASS_LIMITS must not record it again. */
        if (migration->pass != PASS_LIMITS) {
            migrate_note_loss(migration, LOST_SYSTEM, text(&task->from));
        }
        task_end(task);
    } else if (migrate_is_in_other_pass(task)) {
        task_end(task);
    } else if (takes_path(migration->source, &task->from) &&
               takes_path(migration->target, &task->to)) {
        ask(task, migration->source, OP_LOOK, after_look);
    } else {
        refuse(task, ERR_NAME_TOO_LONG);
    }
}

static void after_list(struct migrate_task *task)
{
    struct migrate_dir *dir = task->dir;

    if (task->err == ERR_OK) {
        buffer_done(&dir->names);
        dir->names = take(&task->node.names);
        dir->more_names = task->node.more_names;
        dir->at = 0;
    } else if (task->err != ERR_NO_NODE) {
        migrate_fail(task->migration, task->path, task->side->name, task->err, NULL);
    }
    task_end(task);
}

/* Fetches the next page of names for task->dir. Called when all children of the current page have a task. */
static void begin_list(struct migrate_task *task)
{
    task->node.more_names = task->dir->more_names;
    task->dir->more_names = 0;
    buffer_printf(&task->from, "%s", text(&task->dir->from));
    ask(task, task->migration->source, OP_LIST, after_list);
}

static void begin_more(struct migration *migration)
{
    struct migrate_task *task = NULL;

    while ((task = STAILQ_FIRST(&migration->waiting)) != NULL && has_room(task)) {
        STAILQ_REMOVE_HEAD(&migration->waiting, link);
        read_source(task);
    }
    while (migration->in_flight < TASKS_MAX && STAILQ_EMPTY(&migration->waiting) &&
           !migrate_is_stopped(migration)) {
        struct migrate_dir *dir = SLIST_FIRST(&migration->dirs);
        while (dir != NULL && dir->at == dir->names.len && dir->more_names == 0) {
            dir = SLIST_NEXT(dir, link);
        }
        if (dir == NULL) {
            return;
        }
        task = task_new(migration, dir);
        if (dir->at < dir->names.len) {
            begin_child(task);
        } else {
            begin_list(task);
        }
    }
}

static void begin_top(struct migration *migration, const char *from, const char *to)
{
    if (migrate_skips_top(migration, from, to)) {
        migrate_note_loss(migration, LOST_SYSTEM, from);
        return;
    }
    struct migrate_task *task = task_new(migration, NULL);
    buffer_printf(&task->from, "%s", from);
    buffer_printf(&task->to, "%s", to);
    ask(task, migration->source, OP_LOOK, after_look);
}

/* Copies the subtree, and returns when no task is in flight. */
static void run_pass(struct migration *migration, enum migrate_pass pass, const char *from,
                     const char *to)
{
    migration->pass = pass;
    if (!migrate_is_stopped(migration)) {
        begin_top(migration, from, to);
    }
    while (migration->in_flight > 0) {
        struct migrate_task *task = NULL;
        while ((task = STAILQ_FIRST(&migration->ready)) != NULL) {
            STAILQ_REMOVE_HEAD(&migration->ready, link);
            /* Run these two steps even after a failure. after_read must release the memory that was reserved for the
             * read, and after_raise must record its error. */
            if (!migration->failed || task->then == after_read || task->then == after_raise) {
                task->then(task);
            } else {
                task_end(task);
            }
        }
        begin_more(migration);
        migrate_progress(migration);
        /* Run the loop even if nothing waits for it, because it takes the signals. */
        bool waits = migration->in_flight > 0 && STAILQ_EMPTY(&migration->ready);
        (void)uv_run(&migration->ctl->loop, waits ? UV_RUN_ONCE : UV_RUN_NOWAIT);
    }
    /* Directories remain only after a failure or a signal. */
    while (!SLIST_EMPTY(&migration->dirs)) {
        dir_free(migration, SLIST_FIRST(&migration->dirs));
    }
}

/* ---- before the first node ---- */

enum err migrate_ask_now(struct migrate_task *task, struct migrate_side *side, enum migrate_op op,
                         size_t len)
{
    struct migration *migration = task->migration;
    bool is_target = side == migration->target;
    struct buffer *path = is_target ? &task->to : &task->from;

    buffer_clear(path);
    buffer_printf(path, "%.*s", (int)len, is_target ? migration->to : migration->from);
    ask(task, side, op, NULL);
    while (STAILQ_EMPTY(&migration->ready)) {
        (void)uv_run(&migration->ctl->loop, UV_RUN_ONCE);
    }
    STAILQ_REMOVE_HEAD(&migration->ready, link);
    return task->err;
}

static void change_places(struct migration *migration)
{
    struct migrate_side *source = migration->source;
    const char *from = migration->from;

    migration->source = migration->target;
    migration->target = source;
    migration->from = migration->to;
    migration->to = from;
}

void migrate_find_stale(struct migration *migration)
{
    change_places(migration);
    run_pass(migration, PASS_STALE, migration->from, migration->to);
    change_places(migration);
    migrate_lost_done(migration);
}

enum ctl_exit migrate_run(struct migration *migration)
{
    migration->has_begun = true;
    migrate_make_ancestors(migration);
    if (migrate_has_passes(migration)) {
        run_pass(migration, PASS_QUOTAS, MIGRATE_SYSTEM_PATH, MIGRATE_SYSTEM_PATH);
    }
    run_pass(migration, PASS_TREE, migration->from, migration->to);
    if (migrate_has_passes(migration) && !migration->without_limits) {
        run_pass(migration, PASS_LIMITS, MIGRATE_SYSTEM_PATH, MIGRATE_SYSTEM_PATH);
    }
    return migrate_is_stopped(migration) || migration->lost[LOST_NODES].count > 0 ? CTL_FAILED
                                                                                  : CTL_OK;
}
