/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl locks: shows who holds a node's locks (flock, fcntl, `quorumctl lock`) and who waits for them. Also shows
 * the node's creator, because mkdir can serve as a lock too.
 */
#include "fs/ctl/core/ctl.h"

#define ROW "%-5s  %-5s  %-5s  %-19.19s  "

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

static void print_text(const Wire__Answer *node, const Wire__Answer *locks)
{
    (void)printf(ROW "HOST PID PROGRAM\n", "STATE", "KIND", "TYPE", "SINCE (UTC)");
    if (node->holder.len != 0) {
        (void)printf(ROW "%s\n", "made", "node", "-", since_text(node->attr->birth_ns).text,
                     ESCAPED(node->holder));
    }
    for (size_t i = 0; i < locks->n_locks; i++) {
        print_lock(locks->locks[i]);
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

static void print_json(const Wire__Answer *node, const Wire__Answer *locks)
{
    json_t *list = json_array();

    for (size_t i = 0; i < locks->n_locks; i++) {
        (void)json_array_append_new(list, lock_json(locks->locks[i]));
    }
    ctl_json_print(OBJECT(FIELD_IF(node->holder.len != 0, "maker", node->holder),
                          FIELD("made_ns", node->attr->birth_ns),
                          FIELD("session", node->attr->owner), FIELD("locks", list)));
}

static enum ctl_exit run(struct ctl *ctl)
{
    Wire__Answer *node = NULL;
    Wire__Answer *locks = NULL;

    if (!ctl_open(ctl, ctl->argv[0], /* session */ false)) {
        return ctl_failed(ctl);
    }
    Wire__Address *at = AT_TARGET(ctl);
    enum err err = ctl_fetch(ctl, REQUEST_XATTRS(at), &node);
    if (err == ERR_OK) {
        err = ctl_fetch(ctl, REQUEST_LOCKS(at), &locks);
    }
    if (err == ERR_OK && node->attr == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK && ctl->json) {
        print_json(node, locks);
    } else if (err == ERR_OK) {
        print_text(node, locks);
    }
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
            "That process is the holder if the node itself serves as a lock, as with mkdir.\n",
    .arguments_min = 1,
    .arguments_max = 1,
    .follows_link = true,
    .run = run,
};
