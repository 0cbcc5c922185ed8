/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl locks: shows the holders of and waiters for a node's locks (flock, fcntl, `quorumctl
 * lock`). Also shows the node's creator, because mkdir can serve as a lock too.
 */
#include <stdio.h>

#include "fs/ctl/ctl.h"

static const char *kind_of(const Wire__Lock *lock)
{
    return lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE   ? "fcntl"
           : lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS ? "slot"
                                                               : "flock";
}

static const char *type_of(const Wire__Lock *lock)
{
    return lock->type == WIRE__LOCK_TYPE__LOCK_TYPE_READ ? "read" : "write";
}

/* "2026-01-31 12:00:00" */
static void print_since(int64_t since_ns)
{
    char text[40] = "unknown";

    if (since_ns != 0) {
        ctl_time_text(since_ns, text);
    }
    (void)printf("%-19.19s  ", text);
}

/* ---- as text ---- */

static void print_maker(const Wire__Answer *node)
{
    if (node->holder.len != 0) {
        (void)printf("%-5s  %-5s  %-5s  ", "made", "node", "-");
        print_since(node->attr->birth_ns);
        ctl_print_name(node->holder.data, node->holder.len);
        (void)putchar('\n');
    }
}

static void print_lock(const Wire__Lock *lock)
{
    bool is_range = lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;

    (void)printf("%-5s  %-5s  %-5s  ", lock->waits ? "waits" : "holds", kind_of(lock),
                 type_of(lock));
    print_since(lock->since_ns);
    if (lock->client != NULL && lock->client->host.len != 0) {
        ctl_print_name(lock->client->host.data, lock->client->host.len);
        (void)printf(" %u ", lock->pid);
        ctl_print_name(lock->client->program.data, lock->client->program.len);
    } else {
        (void)printf("session %llu, pid %u", (unsigned long long)lock->session, lock->pid);
    }
    if (is_range && lock->end == UINT64_MAX) {
        (void)printf(" (from byte %llu)", (unsigned long long)lock->start);
    } else if (is_range) {
        (void)printf(" (bytes %llu to %llu)", (unsigned long long)lock->start,
                     (unsigned long long)lock->end);
    }
    (void)putchar('\n');
}

static void print_text(const Wire__Answer *node, const Wire__Answer *locks)
{
    (void)printf("%-5s  %-5s  %-5s  %-19s  %s\n", "STATE", "KIND", "TYPE", "SINCE (UTC)",
                 "HOST PID PROGRAM");
    print_maker(node);
    for (size_t i = 0; i < locks->n_locks; i++) {
        print_lock(locks->locks[i]);
    }
}

/* ---- as JSON ---- */

static json_t *lock_json(const Wire__Lock *lock)
{
    json_t *object = json_object();

    (void)json_object_set_new(object, "state", json_string(lock->waits ? "waits" : "holds"));
    (void)json_object_set_new(object, "kind", json_string(kind_of(lock)));
    (void)json_object_set_new(object, "type", json_string(type_of(lock)));
    (void)json_object_set_new(object, "since_ns", json_integer((json_int_t)lock->since_ns));
    if (lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE) {
        ctl_json_number(object, "start", lock->start);
        ctl_json_number(object, "end", lock->end);
    }
    ctl_json_number(object, "session", lock->session);
    ctl_json_number(object, "pid", lock->pid);
    if (lock->client != NULL) {
        ctl_json_bytes(object, "host", lock->client->host.data, lock->client->host.len);
        ctl_json_bytes(object, "program", lock->client->program.data, lock->client->program.len);
    }
    return object;
}

static void print_json(const Wire__Answer *node, const Wire__Answer *locks)
{
    json_t *object = json_object();
    json_t *list = json_array();

    if (node->holder.len != 0) {
        ctl_json_bytes(object, "maker", node->holder.data, node->holder.len);
    }
    (void)json_object_set_new(object, "made_ns", json_integer((json_int_t)node->attr->birth_ns));
    ctl_json_number(object, "session", node->attr->owner);
    for (size_t i = 0; i < locks->n_locks; i++) {
        (void)json_array_append_new(list, lock_json(locks->locks[i]));
    }
    (void)json_object_set_new(object, "locks", list);
    ctl_json_print(object);
}

/* ---- the command ---- */

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    Wire__Answer *node = NULL;
    Wire__Answer *locks = NULL;
    (void)argc;

    if (!ctl_open(ctl, argv[0], /* session */ false)) {
        return ctl_failed(ctl);
    }
    Wire__Address *at = AT_PATH(ctl->path.data, ctl->path.len);
    enum err err = ctl_ask(ctl, REQUEST_XATTRS(at), &node);
    if (err == ERR_OK) {
        err = ctl_ask(ctl, REQUEST_LOCKS(at), &locks);
    }
    if (err == ERR_OK && node->attr == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK && ctl->json) {
        print_json(node, locks);
    } else if (err == ERR_OK) {
        print_text(node, locks);
    }
    ctl_free(locks);
    ctl_free(node);
    return ctl_end(ctl, argv[0], err);
}

const struct command command_locks = {
    .name = "locks",
    .arguments = "PATH",
    .summary = "show the holders of a node's locks and their waiters",
    .help = "Show a line for each lock on a node, held or waited for, in the order of the\n"
            "queue. KIND is flock (also of 'quorumctl lock'), fcntl (with its bytes) or slot\n"
            "(of a semaphore). PID is the process on HOST; for a ZooKeeper client HOST is its\n"
            "address. The line 'made' names the process that created the node. That process\n"
            "is the holder if the node itself serves as a lock, as with mkdir.\n",
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
