/* SPDX-License-Identifier: Apache-2.0
 *
 * See nightly.h.
 */
#include "fs/ctl/admin/nightly.h"

#include "fs/ctl/admin/program.h"
#include "fs/ctl/core/ctl.h"

#define TIMER     "quorumfs-snapshot.timer"
#define DIRECTORY "/var/backups/quorumfs" /* as in quorumfs-snapshot.service */

void nightly_enable(void)
{
    const char *const enable[] = {"systemctl", "--no-block", "enable", "--now", TIMER, NULL};

    if (!program_has_systemd()) {
        (void)printf("Without systemd, nothing saves a backup. Let cron run each night: quorumctl "
                     "snapshot save FILE\n");
    } else if (program_run(enable) != 0) {
        message_warn("nothing saves a backup, because systemctl could not enable " TIMER);
    } else {
        (void)printf("Each night, " TIMER " saves the tree in " DIRECTORY ".\n");
    }
}
