/* SPDX-License-Identifier: Apache-2.0
 *
 * The command line of quorumctl.
 */
#pragma once

/* The main function of quorumctl. */
int ctl_main(int argc, char **argv);
