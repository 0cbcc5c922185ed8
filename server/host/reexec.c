/* SPDX-License-Identifier: Apache-2.0
 *
 * To its files and peers, an exec is a crash of the replica. Unlike an exit, it needs no supervisor.
 */
#include "server/host/reexec.h"

#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#define MARK "QUORUMD_REEXECUTED"

static char **arguments;
static bool is_marked;

void reexec_init(char **argv)
{
    arguments = argv;
    is_marked = getenv(MARK) != NULL;
    if (is_marked) {
        (void)prctl(PR_SET_NAME, "quorumd"); /* The kernel has named the process "exe". */
    }
}

_Noreturn void reexec(void)
{
    if (arguments != NULL && setenv(MARK, "1", /* overwrite */ 1) == 0) {
        (void)execv("/proc/self/exe", arguments);
    }
    _exit(1);
}

bool reexec_take_mark(void)
{
    bool has_mark = is_marked;

    is_marked = false;
    return has_mark;
}
