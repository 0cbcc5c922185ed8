/* SPDX-License-Identifier: Apache-2.0
 *
 * The file through which a command tells its watch that it rolls back changes. See rollback_service.h.
 */
#include "fs/ctl/agent/watch/rollback_service.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ctl/core/message.h"

#define VARIABLE "QUORUMFS_UNDOER"

void rollback_service_offer(bool is_offered, struct buffer *out_name)
{
    int file = -1;

    if (is_offered) {
        buffer_printf(out_name, "%s/quorumctl-XXXXXX", ctl_temporary_dir("/tmp"));
        file = mkostemp((char *)out_name->data, O_CLOEXEC);
    }
    if (file < 0) {
        buffer_clear(out_name);
        ctl_set_variable(VARIABLE, NULL);
        return;
    }
    (void)close(file);
    ctl_set_variable(VARIABLE, (const char *)out_name->data);
}

bool rollback_service_has_accepted(struct buffer *name)
{
    struct stat status = {.st_size = 0};

    if (name->len != 0) {
        (void)stat((const char *)name->data, &status);
        (void)unlink((const char *)name->data);
    }
    buffer_done(name);
    return status.st_size != 0;
}

void rollback_service_accept(void)
{
    const char *name = getenv(VARIABLE);
    AUTO_CLOSE int file =
        name != NULL ? open(name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC) : -1;
    struct stat status;

    if (file < 0) {
        return;
    }
    /* Setting the size works even on a full disk. Never cut a file that has data. */
    if (fstat(file, &status) == 0 && status.st_size == 0 && ftruncate(file, 1) != 0) {
        message_print(LOG_LEVEL_ERROR, NULL, VARIABLE ": %s", strerror(errno));
    }
}
