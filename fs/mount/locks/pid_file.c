/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of pid_file.h.
 */
#include "fs/mount/locks/pid_file.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "common/host/proc.h"

#define PID_MAX (1 << 22) /* PID_MAX_LIMIT of Linux */

/* The groups come before the pids, and a user can have a thousand of them. */
#define STATUS_BYTES 16384u

pid_t pid_file_parse(const void *bytes, size_t len)
{
    const unsigned char *text = bytes;
    size_t at = 0;
    pid_t number = 0;
    while (at < len && isspace(text[at])) {
        at++;
    }
    while (at < len && isdigit(text[at]) && number < PID_MAX) {
        number = 10 * number + (text[at++] - '0');
    }
    while (number != 0 && at < len && (isspace(text[at]) || text[at] == '\0')) {
        at++;
    }
    return at == len && number < PID_MAX ? number : 0;
}

enum answer pid_file_is_of(pid_t tid, pid_t number)
{
    char status[STATUS_BYTES];
    if (!process_read_file(tid, "status", status, sizeof status)) {
        return process_explain_error(tid, errno);
    }
    /* The line has one pid for each namespace, the innermost last. A kernel without pid namespaces leaves it out. */
    const char *ids = proc_field(status, "NStgid");
    const char *last = ids != NULL ? memrchr(ids - 1, '\t', strcspn(ids - 1, "\n")) : NULL;
    pid_t own = last != NULL ? pid_file_parse(last, strcspn(last, "\n")) : process_tgid(tid);
    return answer_of(number == own);
}
