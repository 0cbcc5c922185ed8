/* SPDX-License-Identifier: Apache-2.0
 *
 * A FUSE server for one empty directory. A child looks up a name there, and the server then invalidates that name.
 *
 * The real mount would not do: the lookup would make it busy for an unmount, and a name of the tree can appear at any time.
 * The lookup needs a process of its own, because a killed thread would wait for its own process to answer.
 */
#include "fs/mount/kernel/inval_trial.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/mount.h>
#include <poll.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#define MISSING_NAME "missing"
#define REQUESTS_MAX 64u   /* INIT, LOOKUP, and what a security module asks */
#define WAIT_MS      10000 /* for the child to get CPU time */

static bool configure(int context, const char *key, const char *value)
{
    unsigned command = value != NULL ? FSCONFIG_SET_STRING : FSCONFIG_SET_FLAG;
    return syscall(SYS_fsconfig, context, command, key, value, 0) == 0;
}

static bool configure_number(int context, const char *key, unsigned number)
{
    char text[16];
    (void)snprintf(text, sizeof text, "%u", number);
    return configure(context, key, text);
}

/* Returns a descriptor of the new filesystem's root, or -1. The filesystem ends with that descriptor. */
static int make_filesystem(int device)
{
    int context = (int)syscall(SYS_fsopen, "fuse", FSOPEN_CLOEXEC);
    if (context < 0) {
        return -1;
    }
    int root = -1;
    if (configure_number(context, "fd", (unsigned)device) &&
        configure_number(context, "user_id", geteuid()) &&
        configure_number(context, "group_id", getegid()) &&
        configure(context, "rootmode", "40000") && configure(context, "allow_other", NULL) &&
        syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0) {
        root = (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, 0);
    }
    (void)close(context);
    return root;
}

/* A notification has `unique` 0, and its kind as `error`. */
static bool send_message(int device, uint64_t unique, int error, void *body, size_t bytes)
{
    struct fuse_out_header header = {
        .len = (uint32_t)(sizeof header + bytes), .error = error, .unique = unique};
    const struct iovec parts[] = {{&header, sizeof header}, {body, bytes}};
    return writev(device, parts, 2) >= 0;
}

static void answer_request(int device)
{
    union {
        struct fuse_in_header header;
        char bytes[FUSE_MIN_READ_BUFFER];
    } request;
    if (read(device, &request, sizeof request) < (ssize_t)sizeof request.header) {
        return;
    }
    uint64_t unique = request.header.unique;
    if (request.header.opcode == FUSE_INIT) {
        struct fuse_init_out init = {.major = FUSE_KERNEL_VERSION,
                                     .minor = FUSE_KERNEL_MINOR_VERSION};
        (void)send_message(device, unique, 0, &init, sizeof init);
    } else if (request.header.opcode == FUSE_LOOKUP) {
        struct fuse_entry_out missing = {.nodeid = 0, .entry_valid = 3600};
        (void)send_message(device, unique, 0, &missing, sizeof missing);
    } else {
        (void)send_message(device, unique, -ENOSYS, NULL, 0);
    }
}

/* Answers requests until the child has closed the other end of `done`. Returns false if it does not. */
static bool serve(int device, int done)
{
    for (unsigned i = 0; i < REQUESTS_MAX; i++) {
        struct pollfd ready[] = {{.fd = device, .events = POLLIN}, {.fd = done, .events = POLLIN}};
        if (TEMP_FAILURE_RETRY(poll(ready, 2, WAIT_MS)) <= 0) {
            return false;
        }
        if (ready[1].revents != 0) {
            return true;
        }
        answer_request(device);
    }
    return false;
}

static bool invalidate(int device)
{
    struct {
        struct fuse_notify_inval_entry_out head;
        char name[sizeof MISSING_NAME];
    } body = {{.parent = FUSE_ROOT_ID, .namelen = sizeof MISSING_NAME - 1}, MISSING_NAME};
    return send_message(device, 0, FUSE_NOTIFY_INVAL_ENTRY, &body,
                        sizeof body.head + sizeof body.name);
}

/* Stores the child's pid, or -1. The child may wait for an answer until the device is closed. */
static bool look_up_and_invalidate(int device, int root, pid_t *out_child)
{
    int done[2];
    *out_child = -1;
    if (pipe2(done, O_CLOEXEC) != 0) {
        return false;
    }
    *out_child = fork();
    if (*out_child == 0) {
        (void)close(device);
        (void)openat(root, MISSING_NAME, O_PATH | O_CLOEXEC);
        _exit(0);
    }
    (void)close(done[1]);
    bool is_reached = *out_child > 0 && serve(device, done[0]) && invalidate(device);
    (void)close(done[0]);
    return is_reached;
}

bool inval_trial_is_thorough(void)
{
    int device = open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (device < 0) {
        return false;
    }
    pid_t child = -1;
    int root = make_filesystem(device);
    bool is_thorough = root >= 0 && look_up_and_invalidate(device, root, &child);
    (void)close(device);
    if (child > 0) {
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    }
    if (root >= 0) {
        (void)close(root);
    }
    return is_thorough;
}
