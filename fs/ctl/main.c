/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry point of quorumctl, the command-line tool for an ensemble. Tests can link everything except this function.
 */
#include <fcntl.h>
#include <unistd.h>
#include <uv.h>

#include "fs/ctl/command_line.h"

/* A scheduler may close a standard descriptor. A socket with that number would get our messages, and libuv aborts when it
 * closes one. The placeholder refuses reads and writes, as a closed descriptor does, and no program inherits it. */
static void reserve_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0) {
            (void)open("/", O_PATH | O_CLOEXEC);
        }
    }
}

int main(int argc, char **argv)
{
    reserve_standard_descriptors();
    /* uv_setup_args lets keeper.c change the process title. */
    return ctl_main(argc, uv_setup_args(argc, argv));
}
