/* SPDX-License-Identifier: Apache-2.0
 *
 * Reaps and kills a program and its descendants. See descendants.h.
 */
#include "fs/ctl/run/descendants.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"
#include "fs/ctl/core/ctl.h"

/* Sends a signal to every child of this process. Signal 0 only counts the children. Returns their number, or -1 if the
 * kernel lacks CONFIG_PROC_CHILDREN. Listing the main thread's children is enough, because no other thread forks or
 * adopts orphans. */
static int signal_children(int number)
{
    char path[64];
    char *word = NULL;
    size_t size = 0;
    int count = 0;

    (void)snprintf(path, sizeof path, "/proc/self/task/%d/children", (int)getpid());
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return -1;
    }
    while (getdelim(&word, &size, ' ', file) > 0) {
        uint64_t child = 0;
        word[strcspn(word, " ")] = '\0';
        if (parse_u64(word, 1, INT_MAX, &child) == ERR_OK) {
            (void)kill((pid_t)child, number);
            count++;
        }
    }
    free(word);
    (void)fclose(file);
    return count;
}

void family_begin(struct family *family)
{
    CHECK(prctl(PR_SET_CHILD_SUBREAPER, 1) == 0);
    *family = (struct family){.has_all_children = signal_children(0) == 0};
}

void family_reap(struct family *family)
{
    /* If this process has unrelated children, wait only for the program's group. */
    pid_t which = family->has_all_children ? -1 : -family->program;
    int status = 0;
    pid_t child = 0;

    while ((child = waitpid(which, &status, WNOHANG | WUNTRACED)) > 0) {
        bool is_program = child == family->program;
        if (is_program && WIFSTOPPED(status)) {
            family->stopped = WSTOPSIG(status);
        } else if (is_program) {
            family->ended = true;
            family->status = status;
        }
    }
    family->is_empty = child < 0 && errno == ECHILD;
}

void family_kill(struct family *family)
{
    if (family->program > 1) {
        (void)kill(-family->program, SIGKILL);
    }
    if (family->has_all_children) {
        (void)signal_children(SIGKILL);
    }
    family_reap(family);
}

int family_code(const struct family *family)
{
    return WIFSIGNALED(family->status) ? CTL_SIGNAL + WTERMSIG(family->status)
                                       : WEXITSTATUS(family->status);
}
