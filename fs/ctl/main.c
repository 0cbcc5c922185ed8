/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl, the command line of an ensemble. Tests can link everything except this function.
 */
#include "fs/ctl/ctl.h"

int main(int argc, char **argv)
{
    return ctl_main(argc, uv_setup_args(argc, argv)); /* keeper.c sets the process title. */
}
