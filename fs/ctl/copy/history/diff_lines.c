/* SPDX-License-Identifier: Apache-2.0
 *
 * See diff_lines.h. diff(1) gets both versions as files in memory, so no other user can read them and nothing is left behind.
 */
#include "fs/ctl/copy/history/diff_lines.h"

#include <errno.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"

#define EXIT_DIFFERS 1 /* of diff(1) */

/* Copies the data to a file in memory. Returns a descriptor for diff(1) to inherit, or -1 with errno set. */
static int private_copy(const struct buffer *data)
{
    int file = memfd_create("quorumctl-diff", 0);

    if (file >= 0 && disk_write_all(file, data->data, data->len) != 0) {
        return disk_close(file, -1);
    }
    return file;
}

/* As in the patches of git, a missing file is /dev/null. */
static bool make_label(const struct diff_version *version, struct buffer *out)
{
    const char *path = version->path != NULL ? ctl_quote(version->path) : "/dev/null";
    enum err err = buffer_printf(out, "--label=%s\t%s", path, version->when);

    return err == ERR_OK || message_fail(NULL, err, "%s: %s", path, err_text(err));
}

static bool spawn_diff(const struct buffer labels[2], const int files[2])
{
    char program[] = "diff";
    char unified[] = "-u";
    char names[2][32];
    char *arguments[] = {
        program, unified, (char *)labels[0].data, (char *)labels[1].data, names[0], names[1], NULL};
    pid_t pid = 0;
    int status = 0;

    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(names[i], sizeof names[i], "/proc/self/fd/%d", files[i]);
    }
    (void)fflush(stdout);
    int cause = posix_spawnp(&pid, program, NULL, NULL, arguments, environ);
    if (cause != 0) {
        return message_fail(NULL, err_from_errno(cause),
                            "cannot run diff; is the package diffutils installed?: %s",
                            strerror(cause));
    }
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (WIFSIGNALED(status) && WTERMSIG(status) != SIGPIPE) {
        return message_fail(NULL, ERR_CANCELED, "diff was killed: %s", strsignal(WTERMSIG(status)));
    }
    /* Print no message if diff(1) has failed. Either it has printed its own, or its output pipe was closed. */
    return WIFEXITED(status) && WEXITSTATUS(status) <= EXIT_DIFFERS;
}

bool diff_lines_print(const struct diff_version versions[2])
{
    struct buffer labels[2] = {0};
    int files[2] = {-1, -1};
    bool is_done = true;

    for (size_t i = 0; is_done && i < 2; i++) {
        files[i] = private_copy(versions[i].data);
        is_done = files[i] >= 0 ? make_label(&versions[i], &labels[i])
                                : message_fail(NULL, err_from_errno(errno),
                                               "cannot copy the file: %s", strerror(errno));
    }
    is_done = is_done && spawn_diff(labels, files);
    for (size_t i = 0; i < 2; i++) {
        (void)disk_close(files[i], 0);
        buffer_done(&labels[i]);
    }
    return is_done;
}
