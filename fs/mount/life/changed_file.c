/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the text of the settings, so it also notices options that only a newer program knows.
 */
#include "fs/mount/life/changed_file.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "common/host/mount_file.h"

#define VARIABLE "QUORUMFS_MOUNT_FILE"
#define SETTINGS 3
#define LIFE_S   10u /* of a child that hangs */

void changed_file_remember(const char *path)
{
    (void)setenv(VARIABLE, path, /* overwrite */ 1);
}

static const char *escape(const char *text, struct buffer *out)
{
    text_escape(out, text, strlen(text), true /* blanks_too */);
    buffer_append_u8(out, '\0');
    return text[0] != '\0' ? (const char *)out->data : "-";
}

static void compare(const char *name, const char *wanted, const char *running)
{
    struct buffer words[2] = {{0}};
    if (strcmp(wanted, running) != 0) {
        log_warn("holder", "setting_unused",
                 "name=%s file=%s running=%s action=\"a reload keeps the running value; "
                 "restart the mount to use the changed one\"",
                 name, escape(wanted, &words[0]), escape(running, &words[1]));
    }
    buffer_done(&words[0]);
    buffer_done(&words[1]);
}

static _Noreturn void run_child(int dir, const char *path, char *const running[SETTINGS])
{
    struct mount_file file;
    struct buffer error = {0};
    (void)alarm(LIFE_S);
    (void)!fchdir(dir);
    closefrom(STDERR_FILENO + 1); /* The pipes of jobs must not outlive the supervisor. */
    if (mount_file_read(path, &file, &error) == ERR_OK) {
        compare("OPTIONS", file.options, running[0]);
        compare("SERVERS", file.servers, running[1]);
        compare("MOUNTPOINT", file.mountpoint, running[2]);
    } else if (error.len > 0) {
        log_warn("holder", "file_unusable",
                 "reason=\"%s\" action=\"correct the mount file before a restart\"",
                 (const char *)error.data);
    }
    _exit(0);
}

void changed_file_report(int dir, int argc, char *const *argv)
{
    const char *path = getenv(VARIABLE);
    if (path != NULL && argc > SETTINGS && fork() == 0) {
        run_child(dir, path, argv + argc - SETTINGS);
    }
}
