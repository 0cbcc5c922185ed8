/* SPDX-License-Identifier: Apache-2.0
 *
 * See nightly.h.
 */
#include "fs/ctl/admin/nightly.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/ctl/admin/program.h"
#include "fs/ctl/core/ctl.h"

#define TIMER      "quorumfs-snapshot.timer"
#define DIRECTORY  "/var/backups/quorumfs"  /* as in quorumfs-snapshot.service */
#define SETTINGS   "/etc/quorumfs/snapshot" /* the same */
#define LINE_BYTES 1024u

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

static bool names_keys(char *options)
{
    while (options != NULL) {
        const char *word = strsep(&options, " \t\r\n\"'");
        if (strcmp(word, "--with-keys") == 0 || strcmp(word, "-k") == 0) {
            return true;
        }
    }
    return false;
}

bool nightly_has_keys(void)
{
    FILE *file = fopen(SETTINGS, "re");
    char line[LINE_BYTES];
    bool has_keys = false;

    if (file == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        char *value = line + strspn(line, " \t");
        char *name = strsep(&value, "=");
        name[strcspn(name, " \t")] = '\0';
        if (strcmp(name, "OPTIONS") == 0) {
            has_keys = names_keys(value);
        }
    }
    (void)fclose(file);
    return has_keys;
}

bool nightly_add_keys(void)
{
    static const char text[] = "OPTIONS=--with-keys\n";

    if (access(SETTINGS, F_OK) == 0) {
        return true;
    }
    if (disk_replace(SETTINGS, text, strlen(text)) != 0) {
        return message_fail(NULL, err_from_errno(errno), SETTINGS ": %s", strerror(errno));
    }
    (void)printf("Wrote " SETTINGS ", so that the nightly snapshot has the keys.\n");
    return true;
}
