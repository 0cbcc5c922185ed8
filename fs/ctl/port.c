/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks the source tree and copies each node to the target.
 *
 * Parents go before children, with many nodes in flight. Memory is bounded: TASKS_MAX nodes in flight, HELD_BYTES_MAX
 * of their data, and the children's names of the open directories. The deepest directory is finished first.
 *
 * Invariants:
 *   1. A child is created after its parent, and counts in dir->pending until its task ends.
 *   2. A node's sequence number is raised after its last child is created, so that these creates count.
 *   3. A task is pending at a side, in port->ready, or in port->waiting.
 */
#include "fs/ctl/port.h"

#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "common/check.h"
#include "common/clock.h"
#include "fs/ctl/port_own.h"

#define TASKS_MAX      768u
#define HELD_BYTES_MAX (32u * MIB)

/* ---- nodes, tasks, directories ---- */

void port_node_done(struct port_node *node)
{
    buffer_done(&node->names);
    buffer_done(&node->data);
    buffer_done(&node->acl);
}

static void task_free(struct port_task *task)
{
    buffer_done(&task->from);
    buffer_done(&task->to);
    port_node_done(&task->node);
    port_node_done(&task->there);
    free(task);
}

static void dir_free(struct port_dir *dir)
{
    buffer_done(&dir->from);
    buffer_done(&dir->to);
    buffer_done(&dir->names);
    free(dir);
}

static void no_memory(struct port *port)
{
    port_fail(port, NULL, NULL, ERR_MEMORY, NULL);
}

int64_t port_ns_of_ms(int64_t ms)
{
    int64_t ns = 0;

    return __builtin_mul_overflow(ms, 1000000, &ns) ? 0 : ns;
}

uint32_t port_version(int32_t version)
{
    return version > 0 ? (uint32_t)version : 0;
}

void port_done(struct port_task *task, enum err err)
{
    task->err = err;
    STAILQ_INSERT_TAIL(&task->port->ready, task, link);
}

static const char *text(const struct buffer *path)
{
    return (const char *)path->data;
}

/* ---- the end of a node ---- */

static void dir_end(struct port *port, struct port_dir *dir);

static void task_end(struct port *port, struct port_task *task)
{
    struct port_dir *dir = task->dir;
    bool raised = task->step == STEP_RAISE;

    port->held_bytes -= task->node.data.len;
    port->in_flight--;
    task_free(task);
    if (raised) {
        dir_free(dir);
    } else if (dir != NULL) {
        dir->pending--;
        dir_end(port, dir);
    }
}

static void raise_numbers(struct port *port, struct port_dir *dir)
{
    struct port_task *task = calloc(1, sizeof *task);

    if (task == NULL) {
        no_memory(port);
        dir_free(dir);
        return;
    }
    task->port = port;
    task->dir = dir;
    task->step = STEP_RAISE;
    port->in_flight++;
    port->target->raise(port->target, task, text(&dir->to), dir->have, dir->creates);
}

/* Finishes a directory after its last child: only its sequence number remains to be raised. */
static void dir_end(struct port *port, struct port_dir *dir)
{
    bool is_whole = dir->at == dir->names.len && dir->more_names == 0;

    if (dir->pending > 0 || (!is_whole && !port->failed && !port->ctl->hurry)) {
        return;
    }
    SLIST_REMOVE(&port->dirs, dir, port_dir, link);
    if (!port->dry && !port->failed && !port->ctl->hurry && dir->creates > dir->have) {
        raise_numbers(port, dir);
    } else {
        dir_free(dir);
    }
}

/* Queues the children of a node that now exists at the target. */
static void descend(struct port *port, struct port_task *task)
{
    struct port_dir *dir = calloc(1, sizeof *dir);

    if (dir == NULL) {
        no_memory(port);
        task_end(port, task);
        return;
    }
    *dir = (struct port_dir){
        .from = task->from,
        .to = task->to,
        .names = task->node.names,
        .more_names = task->node.more_names,
        .creates = task->node.creates,
        .have = task->there.creates,
    };
    task->from = (struct buffer){0};
    task->to = (struct buffer){0};
    task->node.names = (struct buffer){0};
    SLIST_INSERT_HEAD(&port->dirs, dir, link);
    task_end(port, task);
    dir_end(port, dir);
}

/* Records the node as copied, so that the next import skips it if it is unchanged. */
static void note_copied(struct port *port, const struct port_task *task)
{
    const char *path = text(&task->from);

    if (port->seen != NULL && !(port_seen_add(port->seen, port_hash_path(path, task->from.len)) &&
                                port_seen_add(port->seen, port_hash_node(path, &task->node)) &&
                                port_seen_add(port->seen, port_hash_names(path, &task->node)))) {
        no_memory(port);
    }
}

static void count(struct port *port, struct port_task *task)
{
    struct port_counts *counts = &port->counts;

    counts->bytes += task->node.data.len;
    counts->acls += acl_is_open(task->node.acl.data, task->node.acl.len) ? 0 : 1;
    port_judge(port, text(&task->from), &task->node);
    note_copied(port, task);
    if (!task->was_there || (task->uncertain && !task->changed)) {
        counts->nodes++;
    } else if (task->changed) {
        counts->changed++;
    } else {
        counts->same++;
    }
    descend(port, task);
}

/* ---- the steps of a node ---- */

static void refuse(struct port *port, struct port_task *task)
{
    bool is_mortal = task->err == ERR_UNSUPPORTED && task->node.ttl_ms != 0;

    (void)fprintf(stderr, "quorumctl: %s %s: left out: %s%s (%s)\n", port->ctl->command->name,
                  text(&task->from), err_text(task->err),
                  is_mortal ? ": a time to live needs -Dzookeeper.extendedTypesEnabled=true" : "",
                  err_name(task->err));
    port_lose(port, LOST_NODES, text(&task->from));
    task_end(port, task);
}

static void step_read(struct port *port, struct port_task *task)
{
    port->held_bytes += task->node.data_bytes;
    task->step = STEP_READ;
    port->source->read(port->source, task, text(&task->from), &task->node);
}

static void fail_source(struct port *port, struct port_task *task)
{
    port_fail(port, text(&task->from), port->source->name, task->err,
              task->err == ERR_ACCESS ? "it, or its whole ACL, is hidden: see --auth" : NULL);
    task_end(port, task);
}

static void step_there(struct port *port, struct port_task *task)
{
    task->step = STEP_LOOK_THERE;
    task->was_there = true;
    port->target->look(port->target, task, text(&task->to), &task->there);
}

static bool is_copied(const struct port *port, const struct port_task *task)
{
    return port->seen != NULL &&
           port_seen_has(port->seen, port_hash_node(text(&task->from), &task->node));
}

/* Leaves the target's node as it is and continues with the children. */
static void pass(struct port *port, struct port_task *task)
{
    task->there.creates = task->node.creates;
    descend(port, task);
}

/* Handles a node that is unchanged since it was copied. Later writes to the target are not overwritten. */
static void after_copied(struct port *port, struct port_task *task)
{
    task->is_known = true;
    if (port_seen_has(port->seen, port_hash_names(text(&task->from), &task->node))) {
        pass(port, task);
    } else {
        step_there(port, task);
    }
}

static void after_look(struct port *port, struct port_task *task)
{
    if (task->err == ERR_NO_NODE && (task->dir != NULL || port->part != PART_TREE)) {
        task_end(port, task); /* removed since its parent was read, or a source without quotas */
    } else if (task->err != ERR_OK) {
        fail_source(port, task);
    } else if (port->part == PART_LIMITS && !port_is_limit(&task->to)) {
        pass(port, task);
    } else if (task->node.ephemeral || task->node.special) {
        port_lose(port, task->node.ephemeral ? LOST_EPHEMERALS : LOST_SPECIAL, text(&task->from));
        port_note_gone(port, text(&task->from), task->from.len);
        task_end(port, task);
    } else if (is_copied(port, task)) {
        after_copied(port, task);
    } else if (port->held_bytes > 0 && port->held_bytes + task->node.data_bytes > HELD_BYTES_MAX) {
        task->step = STEP_ROOM;
        STAILQ_INSERT_TAIL(&port->waiting, task, link);
    } else {
        step_read(port, task);
    }
}

static void after_read(struct port *port, struct port_task *task)
{
    if (port_is_open_quota(port, &task->to)) {
        buffer_clear(&task->node.data);
    }
    /* Replaces the reserved bytes by the real number. */
    port->held_bytes += task->node.data.len;
    port->held_bytes -= task->node.data_bytes;
    if (task->err == ERR_OK && task->node.acl.len == 0) {
        task->node.has_mode = true;
        task->err = acl_append(&task->node.acl, &acl_open);
    }
    if (port->failed || (task->err == ERR_NO_NODE && task->dir != NULL)) {
        task_end(port, task);
    } else if (task->err != ERR_OK) {
        fail_source(port, task);
    } else if (!port->target->fits(text(&task->to), &task->node)) {
        task->err = ERR_FILE_TOO_BIG;
        refuse(port, task);
    } else if (port->dry) {
        count(port, task);
    } else if (task->to.len == 1 && !port->target->is_new) { /* The root always exists. */
        step_there(port, task);
    } else {
        task->step = STEP_MAKE;
        port->target->make(port->target, task, text(&task->to), &task->node);
    }
}

static bool is_no_node_for(enum err err)
{
    return err == ERR_FILE_TOO_BIG || err == ERR_INVALID || err == ERR_NAME_TOO_LONG ||
           err == ERR_BAD_NAME || err == ERR_UNSUPPORTED;
}

static bool is_same_stamp(const struct port_stamp *a, const struct port_stamp *b)
{
    return a->version == b->version && a->aversion == b->aversion && a->birth_ns == b->birth_ns &&
           a->mtime_ns == b->mtime_ns;
}

/* The last step of a node. */
static void step_stamp(struct port *port, struct port_task *task)
{
    const struct port_side *target = port->target;

    if (target->stamp == NULL ||
        (!task->changed && is_same_stamp(&task->node.stamp, &task->there.stamp))) {
        count(port, task);
        return;
    }
    task->changed = task->changed || task->was_there;
    task->step = STEP_STAMP;
    port->target->stamp(port->target, task, text(&task->to), &task->node);
}

/* Keeps the node that the target already has. */
static void keep_theirs(struct port *port, struct port_task *task)
{
    if (port_is_quota(&task->to) && task->node.data.len > 0 && !port_is_count(&task->to)) {
        port_lose(port, LOST_OWN, text(&task->to));
    }
    pass(port, task);
}

static void after_make(struct port *port, struct port_task *task)
{
    bool may_be_there =
        port->merge || task->uncertain || task->dir == NULL || port->part == PART_LIMITS;

    if (port_is_open_quota(port, &task->to) && (task->err == ERR_OK || task->err == ERR_EXISTS)) {
        task_end(port, task);
        return;
    }
    if (task->err == ERR_OK) {
        if (task->dir != NULL) {
            task->dir->have++;
        }
        step_stamp(port, task);
    } else if (task->err == ERR_EXISTS &&
               (port_is_system(text(&task->to)) || (port_is_quota(&task->to) && !may_be_there))) {
        keep_theirs(port, task);
    } else if (task->err == ERR_EXISTS && may_be_there) {
        step_there(port, task);
    } else if (is_no_node_for(task->err) || (task->err == ERR_LIMIT && port_is_count(&task->to))) {
        refuse(port, task);
    } else if (task->err == ERR_NO_NODE && (port->seen != NULL || port->part == PART_LIMITS)) {
        /* Its directory was removed from the target, or the source has created the quota since PART_QUOTAS. */
        task_end(port, task);
    } else {
        port_fail(port, text(&task->to), port->target->name, task->err,
                  task->err == ERR_EXISTS ? "somebody else has made it" : NULL);
        task_end(port, task);
    }
}

static bool is_same(const struct buffer *a, const struct buffer *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

static bool is_same_data(const struct port_node *node, const struct port_node *there)
{
    return node->null_data == there->null_data && is_same(&node->data, &there->data);
}

/* Updates data, ACL and stamp in turn, where they differ. */
static void step_change(struct port *port, struct port_task *task)
{
    struct port_side *target = port->target;

    if (task->step < STEP_SET_DATA && !is_same_data(&task->node, &task->there) &&
        !port_is_count(&task->to)) {
        task->step = STEP_SET_DATA;
        task->changed = true;
        target->set_data(target, task, text(&task->to), &task->node);
    } else if (task->step < STEP_SET_ACL && !is_same(&task->node.acl, &task->there.acl)) {
        task->step = STEP_SET_ACL;
        task->changed = true;
        target->set_acl(target, task, text(&task->to), &task->node);
    } else {
        step_stamp(port, task);
    }
}

/* Handles a node of which only the list of children has changed. */
static void after_known_there(struct port *port, struct port_task *task)
{
    if (task->err == ERR_NO_NODE) {
        task_end(port, task); /* It was removed from the target. */
    } else if (task->err != ERR_OK) {
        port_fail(port, text(&task->to), port->target->name, task->err, NULL);
        task_end(port, task);
    } else {
        port_find_gone(port, task);
        if (!port_seen_add(port->seen, port_hash_names(text(&task->from), &task->node))) {
            no_memory(port);
        }
        descend(port, task);
    }
}

static void after_there(struct port *port, struct port_task *task)
{
    if (task->is_known) {
        after_known_there(port, task);
        return;
    }
    if (task->err == ERR_OK && task->step == STEP_LOOK_THERE && port->seen != NULL) {
        port_find_gone(port, task);
    }
    if (is_no_node_for(task->err)) {
        refuse(port, task);
    } else if (task->err != ERR_OK) {
        port_fail(port, text(&task->to), port->target->name, task->err, NULL);
        task_end(port, task);
    } else if (task->step == STEP_LOOK_THERE) {
        task->step = STEP_READ_THERE;
        port->target->read(port->target, task, text(&task->to), &task->there);
    } else if (task->step == STEP_READ_THERE && port->part == PART_LIMITS && !port->merge &&
               task->there.data.len > 0) {
        keep_theirs(port, task);
    } else {
        /* Limits without data were made by PART_QUOTAS. */
        task->was_there = port->part != PART_LIMITS || task->there.data.len > 0;
        step_change(port, task);
    }
}

static void after_stamp(struct port *port, struct port_task *task)
{
    if (task->err == ERR_UNSUPPORTED) {
        if (port->target->stamp != NULL) {
            (void)fprintf(stderr,
                          "quorumctl: %s: versions and times begin anew: not all replicas are of "
                          "this release\n",
                          port->ctl->command->name);
        }
        port->target->stamp = NULL;
    } else if (task->err != ERR_OK && task->err != ERR_NO_NODE) {
        port_fail(port, text(&task->to), port->target->name, task->err, NULL);
        task_end(port, task);
        return;
    }
    count(port, task);
}

/* After a failure, names of future sequential nodes may repeat. The summary reports this. */
static void after_raise(struct port *port, struct port_task *task)
{
    if (task->err != ERR_OK) {
        port_lose(port, LOST_NUMBERS, text(&task->dir->to));
        (void)fprintf(stderr, "quorumctl: %s %s: its sequence numbers stay lower: %s (%s)\n",
                      port->ctl->command->name, text(&task->dir->to), err_text(task->err),
                      err_name(task->err));
    }
    task_end(port, task);
}

static void after_names(struct port *port, struct port_task *task)
{
    struct port_dir *dir = task->dir;

    if (task->err == ERR_OK) {
        buffer_done(&dir->names);
        dir->names = task->node.names;
        dir->more_names = task->node.more_names;
        dir->at = 0;
        task->node.names = (struct buffer){0};
    } else if (task->err != ERR_NO_NODE) {
        port_fail(port, text(&dir->from), port->source->name, task->err, NULL);
    }
    task_end(port, task);
}

static void advance(struct port *port, struct port_task *task)
{
    if (port->failed && task->step != STEP_READ && task->step != STEP_RAISE) {
        task_end(port, task);
        return;
    }
    switch (task->step) {
    case STEP_LOOK:
        after_look(port, task);
        return;
    case STEP_NAMES:
        after_names(port, task);
        return;
    case STEP_READ:
        after_read(port, task);
        return;
    case STEP_MAKE:
        after_make(port, task);
        return;
    case STEP_LOOK_THERE:
    case STEP_READ_THERE:
    case STEP_SET_DATA:
    case STEP_SET_ACL:
        after_there(port, task);
        return;
    case STEP_STAMP:
        after_stamp(port, task);
        return;
    case STEP_RAISE:
        after_raise(port, task);
        return;
    case STEP_ROOM:
        break;
    }
    check_failed(__FILE__, __LINE__, "a step that is asked", (int64_t)task->step, 0);
}

/* ---- starting tasks ---- */

static enum err child_path(const struct buffer *dir, const uint8_t *name, size_t len,
                           struct buffer *out)
{
    const char *slash = dir->len > 1 ? "/" : "";

    return buffer_printf(out, "%s%s%.*s", text(dir), slash, (int)len, (const char *)name);
}

static void begin(struct port *port, struct port_task *task)
{
    task->port = port;
    port->in_flight++;
    port->source->look(port->source, task, text(&task->from), &task->node);
}

static bool takes_path(const struct port_side *side, const struct buffer *path)
{
    return side->path_bytes_max == 0 || path->len <= side->path_bytes_max;
}

/* Starts the next child of a directory. */
static void begin_child(struct port *port, struct port_dir *dir)
{
    struct port_task *task = calloc(1, sizeof *task);
    size_t len = get_be16(dir->names.data + dir->at);
    const uint8_t *name = dir->names.data + dir->at + 2;

    dir->at += 2 + len;
    if (task == NULL || child_path(&dir->from, name, len, &task->from) != ERR_OK ||
        child_path(&dir->to, name, len, &task->to) != ERR_OK) {
        no_memory(port);
        if (task != NULL) {
            task_free(task);
        }
        return;
    }
    bool is_lost = port_is_own(port, text(&task->from), text(&task->to));
    if (is_lost || port_is_elsewhere(port, &task->to)) {
        if (is_lost && port->part != PART_LIMITS) { /* PART_QUOTAS has reported it. */
            port_lose(port, LOST_OWN, text(&task->from));
        }
        task_free(task);
        dir_end(port, dir);
        return;
    }
    task->dir = dir;
    dir->pending++;
    if (takes_path(port->source, &task->from) && takes_path(port->target, &task->to)) {
        begin(port, task);
    } else {
        task->port = port;
        port->in_flight++;
        task->err = ERR_NAME_TOO_LONG;
        refuse(port, task);
    }
}

/* Fetches the next page of names, once all children of the current page have started. */
static void begin_names(struct port *port, struct port_dir *dir)
{
    struct port_task *task = calloc(1, sizeof *task);

    if (task == NULL) {
        no_memory(port);
        return;
    }
    task->port = port;
    task->dir = dir;
    task->step = STEP_NAMES;
    task->node.more_names = dir->more_names;
    dir->more_names = 0;
    dir->pending++;
    port->in_flight++;
    port->source->look_further(port->source, task, text(&dir->from), &task->node);
}

static struct port_dir *next_dir(const struct port *port)
{
    struct port_dir *dir = NULL;

    SLIST_FOREACH(dir, &port->dirs, link)
    {
        if (dir->at < dir->names.len || dir->more_names != 0) {
            return dir;
        }
    }
    return NULL;
}

static void begin_more(struct port *port)
{
    struct port_task *task = STAILQ_FIRST(&port->waiting);

    while (task != NULL &&
           (port->held_bytes == 0 || port->held_bytes + task->node.data_bytes <= HELD_BYTES_MAX)) {
        STAILQ_REMOVE_HEAD(&port->waiting, link);
        step_read(port, task);
        task = STAILQ_FIRST(&port->waiting);
    }
    while (port->in_flight < TASKS_MAX && STAILQ_EMPTY(&port->waiting) && !port->ctl->hurry &&
           !port->failed) {
        struct port_dir *dir = next_dir(port);
        if (dir == NULL) {
            return;
        }
        if (dir->at < dir->names.len) {
            begin_child(port, dir);
        } else {
            begin_names(port, dir);
        }
    }
}

/* Runs until no task is in flight. */
static void run(struct port *port)
{
    while (port->in_flight > 0) {
        struct port_task *task = STAILQ_FIRST(&port->ready);
        while (task != NULL) {
            STAILQ_REMOVE_HEAD(&port->ready, link);
            advance(port, task);
            task = STAILQ_FIRST(&port->ready);
        }
        begin_more(port);
        port_progress(port);
        if (port->in_flight > 0 && STAILQ_EMPTY(&port->ready)) {
            (void)uv_run(&port->ctl->loop, UV_RUN_ONCE);
        }
    }
}

/* ---- before the first node ---- */

/* Waits for the only pending task. */
static enum err wait_for(struct port *port, const struct port_task *task)
{
    while (STAILQ_EMPTY(&port->ready)) {
        (void)uv_run(&port->ctl->loop, UV_RUN_ONCE);
    }
    STAILQ_REMOVE_HEAD(&port->ready, link);
    return task->err;
}

static bool has_names(const struct buffer *names, bool is_root)
{
    static const char system[] = PORT_SYSTEM_PATH;
    size_t system_len = sizeof system - 2;

    for (size_t at = 0; at < names->len;) {
        size_t len = get_be16(names->data + at);
        if (!is_root || len != system_len || memcmp(names->data + at + 2, system + 1, len) != 0) {
            return true;
        }
        at += 2 + len;
    }
    return false;
}

/* Without --merge the target must be missing or empty. */
static void check_target(struct port *port)
{
    struct port_task task = {.port = port};

    port->target->look(port->target, &task, port->to, &task.there);
    enum err err = wait_for(port, &task);
    bool is_full = err == ERR_OK && !port->merge &&
                   (has_names(&task.there.names, port->to[1] == '\0') || task.there.data_bytes > 0);
    if (err != ERR_OK && err != ERR_NO_NODE) {
        port_fail(port, port->to, port->target->name, err, NULL);
    } else if (is_full) {
        port_fail(port, port->to, port->target->name, ERR_NOT_EMPTY,
                  "the target has nodes or data: see --merge");
    }
    port_node_done(&task.there);
}

/* Creates the ancestors of the target. */
static void make_parents(struct port *port)
{
    struct port_task task = {.port = port, .step = STEP_MAKE, .node.creates = 1};
    struct buffer path = {0};

    for (const char *slash = strchr(port->to + 1, '/'); slash != NULL && !port->failed;
         slash = strchr(slash + 1, '/')) {
        buffer_clear(&path);
        enum err err = buffer_printf(&path, "%.*s", (int)(slash - port->to), port->to);
        err = err == ERR_OK ? acl_append(&task.node.acl, &acl_open) : err;
        if (err == ERR_OK) {
            port->target->make(port->target, &task, text(&path), &task.node);
            err = wait_for(port, &task);
        }
        if (err != ERR_OK && err != ERR_EXISTS) {
            port_fail(port, text(&path), port->target->name, err, NULL);
        }
        buffer_clear(&task.node.acl);
    }
    buffer_done(&path);
    port_node_done(&task.node);
}

static void begin_top(struct port *port, const char *from, const char *to)
{
    struct port_task *task = NULL;

    if (port->imports && strcmp(from, to) == 0 && port_is_own(port, from, to)) {
        port_lose(port, LOST_OWN, from);
        return;
    }
    task = calloc(1, sizeof *task);
    if (task == NULL || buffer_printf(&task->from, "%s", from) != ERR_OK ||
        buffer_printf(&task->to, "%s", to) != ERR_OK) {
        no_memory(port);
        if (task != NULL) {
            task_free(task);
        }
        return;
    }
    begin(port, task);
}

static void run_part(struct port *port, enum port_part part, const char *from, const char *to)
{
    port->part = part;
    if (!port->failed && !port->ctl->hurry) {
        begin_top(port, from, to);
    }
    run(port);
    while (!SLIST_EMPTY(&port->dirs)) { /* left over by a failure or a signal */
        struct port_dir *dir = SLIST_FIRST(&port->dirs);
        SLIST_REMOVE_HEAD(&port->dirs, link);
        dir_free(dir);
    }
}

enum ctl_exit port_run(struct port *port)
{
    check_target(port);
    if (!port->failed && !port->dry) {
        make_parents(port);
    }
    if (port_has_parts(port)) {
        run_part(port, PART_QUOTAS, PORT_SYSTEM_PATH, PORT_SYSTEM_PATH);
    }
    run_part(port, PART_TREE, port->from, port->to);
    if (port_has_parts(port) && !port->without_limits) {
        run_part(port, PART_LIMITS, PORT_SYSTEM_PATH, PORT_SYSTEM_PATH);
    }
    return port->failed || port->ctl->hurry || port->lost[LOST_NODES].count > 0 ? CTL_FAILED
                                                                                : CTL_OK;
}
