/* SPDX-License-Identifier: Apache-2.0
 *
 * Reaps and kills a program and its descendants. See descendants.h.
 */
#include "fs/ctl/core/local/descendants.h"

#include <errno.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/children.h"
#include "common/host/proc.h"
#include "fs/ctl/core/ctl.h"

#define PAUSE_NS 100000000 /* the end of a grandchild brings no SIGCHLD */

#define LISTED_MAX 1024u /* processes that get SIGTERM one by one; any others get only SIGKILL */

struct listed {
    pid_t pids[LISTED_MAX];
    size_t count;
};

/* Returns the argument of kill and waitpid for the program, with its process group if it leads one. */
static pid_t target_of(const struct family *family)
{
    return family->shares_group ? family->program : -family->program;
}

static void signal_program(const struct family *family, int number)
{
    /* Only a group keeps the pid of a reaped program from being used again. */
    if (family->program > 1 && !(family->shares_group && family->ended)) {
        (void)kill(target_of(family), number);
    }
}

static bool add_to_list(void *arg, pid_t pid)
{
    struct listed *listed = arg;

    if (listed->count < LISTED_MAX) {
        listed->pids[listed->count++] = pid;
    }
    return listed->count == LISTED_MAX;
}

/* A killed process hands its children to us only when it has ended, and in an outage its last close can wait for a mount
 * longer than the lock lasts. So they are killed where they are. */
static bool kill_with_descendants(void *generations, pid_t pid)
{
    unsigned left = *(const unsigned *)generations - 1;

    (void)kill(pid, SIGKILL);
    if (left > 0) {
        (void)children_find(pid, kill_with_descendants, &left);
    }
    return false;
}

static bool is_member(void *family, pid_t child)
{
    return child != ((const struct family *)family)->probe;
}

static bool kill_member(void *family, pid_t child)
{
    return is_member(family, child) &&
           kill_with_descendants(&(unsigned){FAMILY_GENERATIONS_MAX}, child);
}

static int code_of(int status)
{
    return WIFSIGNALED(status) ? CTL_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
}

static void note_probe_end(struct family *family, int status)
{
    family->probe = 0;
    family->probe_code = code_of(status);
}

/* The path avoids /proc/thread-self, which Linux lacks before 3.17. */
static bool proc_lists_children(void)
{
    return access(proc_path(PROC_SELF, "task/%d/children", (int)getpid()).text, R_OK) == 0;
}

static bool can_list_all_children(struct family *family)
{
    return proc_is_ours() && proc_lists_children() &&
           children_find(getpid(), is_member, family) == 0;
}

void family_begin(struct family *family)
{
    CHECK(prctl(PR_SET_CHILD_SUBREAPER, 1) == 0);
    *family = (struct family){0};
    family->has_all_children = can_list_all_children(family);
}

void family_begin_in_same_group(struct family *family)
{
    /* An emulator may refuse this. No lock depends on such a family, so only its orphans escape. */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    *family = (struct family){.shares_group = true};
    family->has_all_children = can_list_all_children(family);
}

void family_reap(struct family *family)
{
    /* If this process has unrelated children, wait only for the program's group. */
    pid_t which = family->has_all_children ? -1 : target_of(family);
    int status = 0;
    pid_t child = 0;

    while ((child = waitpid(which, &status, WNOHANG | WUNTRACED)) > 0) {
        bool is_program = child == family->program;
        if (is_program && WIFSTOPPED(status)) {
            family->stopped = WSTOPSIG(status);
        } else if (is_program) {
            family->ended = true;
            family->status = status;
        } else if (child == family->probe && !WIFSTOPPED(status)) {
            note_probe_end(family, status);
        }
    }
    family->is_empty = child < 0 && errno == ECHILD;
    if (family->probe != 0 && family->has_all_children) {
        family->is_empty = children_find(getpid(), is_member, family) == 0;
    }
    (void)family_reap_probe(family);
}

bool family_reap_probe(struct family *family)
{
    int status = 0;

    if (family->probe != 0 && waitpid(family->probe, &status, WNOHANG) == family->probe) {
        note_probe_end(family, status);
    }
    return family->probe == 0;
}

void family_pause(struct family *family)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigtimedwait(&set, NULL, &(struct timespec){.tv_nsec = PAUSE_NS});
    family_reap(family);
}

void family_terminate(const struct family *family)
{
    struct listed listed = {.count = 0};

    if (!family->shares_group || !family->has_all_children) {
        signal_program(family, SIGTERM);
        return;
    }
    /* Parents come first, or a script would go on to its next line. They are listed before any of them ends, and hands its children to
     * us behind the walk. */
    (void)children_find(getpid(), add_to_list, &listed);
    for (size_t i = 0; i < listed.count; i++) {
        (void)children_find(listed.pids[i], add_to_list, &listed);
    }
    for (size_t i = 0; i < listed.count; i++) {
        (void)kill(listed.pids[i], SIGTERM);
    }
}

void family_kill(struct family *family)
{
    signal_program(family, SIGKILL);
    if (family->has_all_children) {
        (void)children_find(getpid(), kill_member, family);
    }
    family_reap(family);
}

int family_code(const struct family *family)
{
    return code_of(family->status);
}
