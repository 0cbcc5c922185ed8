/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl locks: shows who holds a node's locks (flock, fcntl, `quorumctl lock`) and who waits for them. Also shows
 * the node's creator, because mkdir can serve as a lock too. For a directory of locks, it shows the same of each lock in it.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/node.h"

#define ROW "%-5s  %-5s  %-5s  %-19.19s  "

/* The answers live until the command ends. */
struct holders {
    ProtobufCBinaryData
        name; /* owned; the path below the node that was asked for, so empty for that */
    Wire__Answer *node;
    Wire__Answer *locks;
};

NAMED_ARRAY(entries, struct holders);

static const char *state_of(const Wire__Lock *lock)
{
    return lock->waits ? "waits" : "holds";
}

static const char *kind_of(const Wire__Lock *lock)
{
    if (lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE) {
        return "fcntl";
    }
    return lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS ? "slot" : "flock";
}

static const char *type_of(const Wire__Lock *lock)
{
    return lock->type == WIRE__LOCK_TYPE__LOCK_TYPE_READ ? "read" : "write";
}

static struct ctl_text since_text(int64_t since_ns)
{
    return since_ns != 0 ? ctl_time_text(since_ns) : (struct ctl_text){"unknown"};
}

static void print_lock(const Wire__Lock *lock)
{
    bool is_range = lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;

    (void)printf(ROW, state_of(lock), kind_of(lock), type_of(lock),
                 since_text(lock->since_ns).text);
    if (lock->client != NULL && lock->client->host.len != 0) {
        (void)printf("%s %u %s", ESCAPED(lock->client->host), lock->pid,
                     ESCAPED(lock->client->program));
    } else {
        (void)printf("session %" PRIu64 ", pid %u", lock->session, lock->pid);
    }
    if (is_range && lock->end == UINT64_MAX) {
        (void)printf(" (from byte %" PRIu64 ")", lock->start);
    } else if (is_range) {
        (void)printf(" (bytes %" PRIu64 " to %" PRIu64 ")", lock->start, lock->end);
    }
    (void)putchar('\n');
}

/* A file in a directory of locks outlives its creator, unless it is a lock itself. */
static bool shows_maker(const struct holders *holders)
{
    return holders->node->holder.len != 0 &&
           (holders->name.len == 0 || holders->node->attr->owner != 0);
}

static void print_name(const char *name, int width)
{
    if (width > 0) {
        (void)printf("%-*s  ", width, name);
    }
}

static void print_holders(const struct holders *holders, int width)
{
    if (shows_maker(holders)) {
        print_name(ESCAPED(holders->name), width);
        (void)printf(ROW "%s\n", "made", "node", "-",
                     since_text(holders->node->attr->birth_ns).text,
                     ESCAPED(holders->node->holder));
    } else if (holders->name.len != 0 && holders->node->attr->owner != 0) {
        print_name(ESCAPED(holders->name), width);
        (void)printf(ROW "session %" PRIu64 "\n", "made", "node", "-",
                     since_text(holders->node->attr->birth_ns).text, holders->node->attr->owner);
    }
    for (size_t i = 0; i < holders->locks->n_locks; i++) {
        print_name(ESCAPED(holders->name), width);
        print_lock(holders->locks->locks[i]);
    }
}

static void print_text(const struct holders *self, const struct entries *entries)
{
    int width = (int)strlen("NAME");

    if (entries == NULL || shows_maker(self) || self->locks->n_locks > 0) {
        (void)printf(ROW "HOST PID PROGRAM\n", "STATE", "KIND", "TYPE", "SINCE (UTC)");
        print_holders(self, 0);
    }
    if (entries == NULL) {
        return;
    }
    for (size_t i = 0; i < entries->count; i++) {
        width = ctl_widen(width, strlen(ESCAPED(entries->items[i].name)));
    }
    print_name("NAME", width);
    (void)printf(ROW "HOST PID PROGRAM\n", "STATE", "KIND", "TYPE", "SINCE (UTC)");
    for (size_t i = 0; i < entries->count; i++) {
        print_holders(&entries->items[i], width);
    }
}

static json_t *lock_json(const Wire__Lock *lock)
{
    bool is_range = lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;

    return OBJECT(FIELD("state", state_of(lock)), FIELD("kind", kind_of(lock)),
                  FIELD("type", type_of(lock)), FIELD("since_ns", lock->since_ns),
                  FIELD_IF(is_range, "start", lock->start), FIELD_IF(is_range, "end", lock->end),
                  FIELD("session", lock->session), FIELD("pid", lock->pid),
                  FIELD_IF(lock->client != NULL, "host", lock->client->host),
                  FIELD_IF(lock->client != NULL, "program", lock->client->program));
}

static json_t *holders_json(const struct holders *holders)
{
    const Wire__Answer *node = holders->node;
    json_t *list = json_array();

    for (size_t i = 0; i < holders->locks->n_locks; i++) {
        (void)json_array_append_new(list, lock_json(holders->locks->locks[i]));
    }
    return OBJECT(FIELD_IF(holders->name.len != 0, "name", holders->name),
                  FIELD_IF(shows_maker(holders), "maker", node->holder),
                  FIELD("made_ns", node->attr->birth_ns), FIELD("session", node->attr->owner),
                  FIELD("locks", list));
}

static void print_json(const struct holders *self, const struct entries *entries)
{
    json_t *object = holders_json(self);

    if (entries != NULL) {
        json_t *list = json_array();
        for (size_t i = 0; i < entries->count; i++) {
            (void)json_array_append_new(list, holders_json(&entries->items[i]));
        }
        OBJECT_ADD(object, FIELD("entries", list));
    }
    ctl_json_print(object);
}

static enum err read_holders(struct ctl *ctl, Wire__Address *at, struct holders *out)
{
    enum err err = ctl_fetch(ctl, REQUEST_XATTRS(at), &out->node);
    if (err == ERR_OK) {
        err = ctl_fetch(ctl, REQUEST_LOCKS(at), &out->locks);
    }
    return err == ERR_OK && out->node->attr == NULL ? ERR_MALFORMED : err;
}

/* ---- the nodes below ---- */

struct walk {
    struct ctl *ctl;
    struct buffer path; /* of the current node; a C string */
    struct entries entries;
};

/* Makes a child the current node. The first dir_len bytes of the path name its directory. */
static enum err enter(struct walk *walk, size_t dir_len, const Wire__Entry *child)
{
    walk->path.len = dir_len > 1 ? dir_len : 0;
    return buffer_printf(&walk->path, "/%.*s", (int)child->name.len,
                         (const char *)child->name.data);
}

#define AT_CURRENT(walk) AT_PATH((walk)->path.data, (walk)->path.len)

/* Appends the current node if somebody holds it. */
static enum err add_if_held(struct walk *walk)
{
    size_t top_len = walk->ctl->path.len > 1 ? walk->ctl->path.len : 0;
    struct holders holders = {.node = NULL};
    enum err err = read_holders(walk->ctl, AT_CURRENT(walk), &holders);

    if (err != ERR_OK || (holders.node->attr->owner == 0 && holders.locks->n_locks == 0)) {
        return err;
    }
    char *name = strdup((const char *)walk->path.data + top_len + 1);
    if (name == NULL) {
        return ERR_MEMORY;
    }
    holders.name = wire_text(name);
    err = ARRAY_APPEND(&walk->entries, holders);
    if (err != ERR_OK) {
        free(name);
    }
    return err;
}

static enum err note_idle(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    bool *is_idle = arg;

    is_idle[item] =
        err == ERR_OK && answer->n_locks == 0 && answer->attr != NULL && answer->attr->owner == 0;
    return err == ERR_TIMEOUT ? err : ERR_OK;
}

/* Most nodes have no lock, so all children are asked at once. The others are then read one by one. */
static enum err find_idle(struct walk *walk, size_t dir_len, const struct list *list,
                          bool *out_is_idle)
{
    struct pipeline pipeline = {.ctl = walk->ctl, .take = note_idle};

    pipeline.arg = out_is_idle;
    for (size_t i = 0; i < list->count && enter(walk, dir_len, list->entries[i]) == ERR_OK; i++) {
        pipeline_add(&pipeline, REQUEST_LOCKS(AT_CURRENT(walk)), i, /* bytes */ 0);
    }
    return pipeline_wait(&pipeline);
}

/* A node may end after the listing. One that the user cannot read is reported, and left out. */
static enum err pass_over(const struct walk *walk, enum err err)
{
    if (err == ERR_ACCESS || err == ERR_NAME_TOO_LONG) {
        message_print(LOG_LEVEL_WARN, NULL, "%s is left out: %s", ESCAPED(walk->path),
                      err_text(err));
        return ERR_OK;
    }
    return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_OK : err;
}

/* Appends the held children of the current node, and with -r their descendants. The longest path bounds the recursion. */
static enum err read_children(struct walk *walk)
{
    size_t dir_len = walk->path.len;
    struct list list = {0};
    enum err err = list_read(walk->ctl, AT_CURRENT(walk), &list);
    bool *is_idle = calloc(list.count + 1, sizeof *is_idle);

    if (is_idle == NULL) {
        err = ERR_MEMORY;
    }
    if (err == ERR_OK) {
        list_sort(&list);
        err = find_idle(walk, dir_len, &list, is_idle);
    }
    for (size_t i = 0; i < list.count && err == ERR_OK; i++) {
        err = enter(walk, dir_len, list.entries[i]);
        if (err == ERR_OK && !is_idle[i]) {
            err = add_if_held(walk);
        }
        if (err == ERR_OK && walk->ctl->given['r'] && list.entries[i]->attr->children != 0) {
            err = read_children(walk);
        }
        err = pass_over(walk, err);
    }
    free(is_idle);
    list_done(&list);
    return err;
}

static void walk_done(struct walk *walk)
{
    for (size_t i = 0; i < walk->entries.count; i++) {
        free(walk->entries.items[i].name.data);
    }
    ARRAY_DONE(&walk->entries);
    buffer_done(&walk->path);
}

/* ---- the command ---- */

static bool is_directory_of_locks(const Wire__Attr *attr)
{
    return attr->kind == WIRE__KIND__KIND_DIR && attr->owner == 0 &&
           wire_lifetime(attr) != WIRE__LIFETIME__LIFETIME_PERSISTENT;
}

static enum err show(struct walk *walk, const struct holders *self)
{
    const struct ctl *ctl = walk->ctl;
    const Wire__Attr *attr = self->node->attr;
    bool has_entries = ctl->given['r'] || is_directory_of_locks(attr);
    enum err err = buffer_printf(&walk->path, "%s", (const char *)ctl->path.data);

    if (err == ERR_OK && has_entries) {
        err = read_children(walk);
    }
    if (err == ERR_ACCESS) {
        message_print(LOG_LEVEL_WARN, NULL, "the locks in %s are left out: %s", ESCAPED(ctl->path),
                      err_text(err));
        has_entries = false;
    } else if (err != ERR_OK && err != ERR_NOT_DIR) {
        return err;
    }
    if (ctl->json) {
        print_json(self, has_entries ? &walk->entries : NULL);
        return ERR_OK;
    }
    print_text(self, has_entries ? &walk->entries : NULL);
    if (err == ERR_OK && !has_entries && attr->children != 0 && isatty(STDOUT_FILENO) == 1) {
        (void)puts("The option -r also shows the locks below this directory.");
    }
    return ERR_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct holders self = {.node = NULL};
    struct walk walk = {.ctl = ctl};

    if (!ctl_open(ctl, ctl->argv[0], /* session */ false)) {
        return ctl_failed(ctl);
    }
    enum err err = read_holders(ctl, AT_TARGET(ctl), &self);
    if (err == ERR_OK) {
        err = show(&walk, &self);
    }
    walk_done(&walk);
    return ctl_end(ctl, ctl->argv[0], err);
}

const struct command command_locks = {
    .name = "locks",
    .arguments = "PATH",
    .summary = "show the holders of a node's locks and their waiters",
    .help = "Show a line for each lock on a node, held or waited for, in the order of the\n"
            "queue. KIND is flock (which includes 'quorumctl lock'), fcntl (with its byte\n"
            "range) or slot (a semaphore). PID is the process on HOST; for a ZooKeeper client\n"
            "HOST is its address. The line 'made' names the process that created the node.\n"
            "That process is the holder if the node itself serves as a lock, as with mkdir.\n"
            "With the lifetimes job and lock, its PID is the job's process group.\n"
            "For a directory with a lifetime, a table shows the same of each lock in it.\n"
            "\n"
            "  -r, --recursive        show the locks and ephemeral nodes at any depth\n",
    .options = {{'r', "recursive", false}},
    .arguments_min = 1,
    .arguments_max = 1,
    .follows_link = true,
    .run = run,
};
