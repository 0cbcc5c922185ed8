/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry point of quorumctl, the command-line tool for an ensemble. Tests can link everything except this function.
 */
#include <uv.h>

#include "fs/ctl/command_line.h"

int main(int argc, char **argv)
{
    /* uv_setup_args lets keeper.c change the process title. */
    return ctl_main(argc, uv_setup_args(argc, argv));
}
