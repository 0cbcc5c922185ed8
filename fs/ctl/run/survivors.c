/* SPDX-License-Identifier: Apache-2.0
 *
 * See survivors.h.
 */
#include "fs/ctl/run/survivors.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/host/children.h"
#include "common/host/proc.h"
#include "fs/ctl/core/message.h"

#define NAME_BYTES 16u /* of a process in Linux, with a NUL */

struct search {
    const struct family *family;
    struct survivors *found;
    unsigned generations;
};

/* The file `stat` would wait for a process whose exec waits for a mount. */
static bool is_zombie(pid_t pid)
{
    char status[128];

    return proc_read(pid, "status", status, sizeof status) > 0 && proc_state(status) == 'Z';
}

static bool is_out_of_reach(pid_t pid)
{
    return kill(pid, 0) != 0 && errno == EPERM;
}

static void add(struct survivors *found, pid_t pid)
{
    if (found->count < SURVIVORS_MAX) {
        found->pids[found->count++] = pid;
    } else {
        found->has_more = true;
    }
}

static bool visit(void *arg, pid_t pid)
{
    struct search search = *(const struct search *)arg;

    if (pid == search.family->probe) {
        return false;
    }
    if (--search.generations > 0) {
        (void)children_find(pid, visit, &search);
    }
    if (is_out_of_reach(pid) && !is_zombie(pid)) {
        add(search.found, pid);
    }
    return search.found->has_more;
}

static bool count_child(void *count, pid_t pid)
{
    (void)pid;
    ++*(size_t *)count;
    return false;
}

static size_t count_children(void)
{
    size_t count = 0;

    (void)children_find(getpid(), count_child, &count);
    return count;
}

struct survivors survivors_find(const struct family *family)
{
    struct survivors found = {.count = 0};
    struct search search = {
        .family = family, .found = &found, .generations = FAMILY_GENERATIONS_MAX};

    if (!family->has_all_children) {
        if (family->program > 1 && !family->ended && is_out_of_reach(family->program)) {
            add(&found, family->program);
        }
        return found;
    }
    /* A parent that ends during a walk hands its children to us, so that walk can miss them. */
    for (unsigned walk = 0; walk < FAMILY_GENERATIONS_MAX; walk++) {
        size_t children = count_children();
        found = (struct survivors){.count = 0};
        (void)children_find(getpid(), visit, &search);
        if (count_children() == children) {
            break;
        }
    }
    return found;
}

static void append_process(struct buffer *list, pid_t pid)
{
    char name[NAME_BYTES + 1];
    char plain[NAME_BYTES];

    (void)proc_read(pid, "comm", name, sizeof name);
    text_plain(plain, sizeof plain, name, strcspn(name, "\n"));
    buffer_printf(list, "%s%d", list->len != 0 ? ", " : "", (int)pid);
    if (plain[0] != '\0') {
        buffer_printf(list, " (%s)", plain);
    }
}

void survivors_warn(const struct survivors *found, const char *path, bool is_guarded,
                    struct survivors *named)
{
    AUTO(buffer_done) struct buffer list = {0};

    if (found->count == 0 || memcmp(found->pids, named->pids, sizeof found->pids) == 0) {
        return;
    }
    *named = *found;
    for (size_t i = 0; i < found->count; i++) {
        append_process(&list, found->pids[i]);
    }
    message_warn_about(path, ERR_ACCESS,
                       "this user may not stop the %s %s%s, which %s; kill %s as root, and start "
                       "such a job from root's own crontab or "
                       "unit, without sudo",
                       found->count == 1 ? "process" : "processes", (const char *)list.data,
                       found->has_more ? " and more" : "",
                       is_guarded ? "can keep the lock taken"
                                  : "can work on beside the next holder",
                       found->count == 1 ? "it" : "them");
}
