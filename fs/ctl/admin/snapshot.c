/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl snapshot: saves the whole tree in a file. The replica writes the file into its data folder
 * (server/host/saver.h). quorumctl must run on the same host, because it links or copies the file from there.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "common/disk.h"
#include "common/limits.h"
#include "fs/ctl/core/ctl.h"

#define COPY_BYTES     (256u * KIB)
#define LINE_BYTES     256u
#define HEAD_BYTES_MAX (64u * KIB)
/* Maximum number of retries while another client is saving, with one ctl_pause before each. This is long enough for the
 * replica to abandon the save of a client that was killed. */
#define BUSY_TRIES 30u

static enum ctl_exit complain(const char *what, const char *path, const char *why)
{
    (void)fprintf(stderr, "quorumctl: snapshot: cannot %s '%s': %s\n", what, ctl_quote(path), why);
    return CTL_FAILED;
}

/* ---- saving ---- */

static void show_progress(uint64_t bytes)
{
    if (isatty(STDERR_FILENO)) {
        (void)fprintf(stderr, "\r%" PRIu64 " KiB", bytes / KIB);
    }
}

/* Copies a file. Returns false with errno set if the copy fails, or if a signal has set ctl->interrupted. */
static bool copy(struct ctl *ctl, int from, int to)
{
    static uint8_t bytes[COPY_BYTES];
    ssize_t len = 0;

    while ((len = read(from, bytes, sizeof bytes)) > 0) {
        if (disk_write_all(to, bytes, (size_t)len) != 0 || disk_flow(to) != 0) {
            return false;
        }
        (void)uv_run(&ctl->loop, UV_RUN_NOWAIT);
        if (ctl->interrupted) {
            errno = EINTR;
            return false;
        }
    }
    return len == 0;
}

/* Hard-links the file. This needs no extra space, but works only within one filesystem. The link is made from the
 * descriptor, because the old name might refer to another client's snapshot by now. */
static bool link_file(int from, const char *name)
{
    char source[64];

    (void)snprintf(source, sizeof source, "/proc/self/fd/%d", from);
    (void)unlink(name);
    if (linkat(AT_FDCWD, source, AT_FDCWD, name, AT_SYMLINK_FOLLOW) != 0) {
        return false;
    }
    if (chown(name, geteuid(), getegid()) != 0) {
        (void)unlink(name);
        return false;
    }
    return true;
}

/* Renames the open `file` durably. A directory without read permission cannot be opened for fsync. In that case the
 * whole filesystem is synced instead. On failure, returns false with errno set. */
static bool rename_durably(int file, const char *name, const char *path)
{
    char copied[PATH_MAX];

    if (rename(name, path) != 0) {
        return false;
    }
    (void)snprintf(copied, sizeof copied, "%s", path);
    int folder = open(dirname(copied), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0) {
        return syncfs(file) == 0;
    }
    /* EINVAL means that the filesystem cannot sync directories. */
    bool is_durable = fsync(folder) == 0 || errno == EINVAL;
    int reason = errno;
    (void)close(folder);
    errno = reason;
    return is_durable;
}

/* Stores the snapshot under a temporary name, then renames the complete file to `path`. The temporary name contains
 * `id`, because other hosts might save to the same path on a shared disk. */
static enum ctl_exit store_in_file(struct ctl *ctl, uint64_t id, int from, const char *path)
{
    char *name = NULL;
    enum ctl_exit code = CTL_OK;
    int to = from;

    if (asprintf(&name, "%s.%016" PRIx64 ".partial", path, id) < 0) {
        return complain("write", path, err_text(ERR_MEMORY));
    }
    bool is_linked = link_file(from, name);
    if (!is_linked) {
        /* Catch signals, so that we can remove the partial file before we exit. */
        ctl_catch_signals(ctl);
        to = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    if (to < 0) {
        code = complain("write", name, strerror(errno));
    } else if ((!is_linked && (!copy(ctl, from, to) || fsync(to) != 0)) ||
               !rename_durably(to, name, path)) {
        code = complain("write", path, strerror(errno));
        (void)unlink(name);
    }
    if (!is_linked && to >= 0) {
        (void)close(to);
    }
    free(name);
    return code;
}

/* True for a device or a pipe. The snapshot is written into such a file and does not replace it. Replacing /dev/null,
 * for example, would break other programs. */
static bool is_special(const char *path)
{
    struct stat attr;

    return stat(path, &attr) == 0 && !S_ISREG(attr.st_mode) && !S_ISDIR(attr.st_mode);
}

static enum ctl_exit store_in_special(struct ctl *ctl, int from, const char *path)
{
    int to = open(path, O_WRONLY | O_CLOEXEC);
    bool is_written = to >= 0 && copy(ctl, from, to);
    enum ctl_exit code = is_written ? CTL_OK : complain("write", path, strerror(errno));

    if (to >= 0) {
        (void)close(to);
    }
    return code;
}

/* True if the file has the size that the replica reported. A different size probably means that a second replica on
 * this host has written to the same path. */
static bool has_saved_size(int file, const Wire__Saved *saved)
{
    struct stat attr;

    return fstat(file, &attr) == 0 && (uint64_t)attr.st_size == saved->bytes;
}

static enum ctl_exit store(struct ctl *ctl, uint64_t id, const Wire__Saved *saved, const char *path)
{
    char source[PATH_BYTES_MAX];
    enum ctl_exit code = CTL_OK;

    (void)snprintf(source, sizeof source, "%.*s", (int)saved->path.len,
                   (const char *)saved->path.data);
    int from = open(source, O_RDONLY | O_CLOEXEC);
    if (from < 0 || !has_saved_size(from, saved)) {
        (void)complain("read", source,
                       from < 0 ? strerror(errno) : "the file belongs to another replica");
        (void)fputs("Run this as root on the host of the replica that answers.\n", stderr);
        if (from >= 0) {
            (void)close(from);
        }
        return CTL_FAILED;
    }
    if (strcmp(path, "-") == 0) {
        code = copy(ctl, from, STDOUT_FILENO) ? CTL_OK : complain("write", path, strerror(errno));
    } else {
        /* Follow symlinks. Otherwise saving to /dev/stdout would replace that link with a regular file. */
        char *real = realpath(path, NULL);
        const char *to = real != NULL ? real : path;
        code = is_special(to) ? store_in_special(ctl, from, to) : store_in_file(ctl, id, from, to);
        free(real);
    }
    (void)close(from);
    return code;
}

/* Starts the save and polls until its file is ready. *out is the last answer, which the caller frees with ctl_free. */
static enum err await_file(struct ctl *ctl, uint64_t id, Wire__Answer **out)
{
    bool begin = true;

    for (unsigned tries = 0;; ctl_pause(ctl)) {
        ctl_free(*out);
        enum err err =
            ctl_ask(ctl, REQUEST_SAVE(id, .begin = begin, .with_keys = ctl->given['k']), out);
        if (err == ERR_NO_NODE && !begin) {
            /* The replica no longer knows this save, so start the save again. Either the replica has restarted, or this
             * client was silent for too long and another client has started a save. */
            begin = true;
            continue;
        }
        if (err == ERR_BUSY && begin && tries++ < BUSY_TRIES) {
            continue; /* Another client is saving. */
        }
        if (err != ERR_OK) {
            return err;
        }
        const Wire__Saved *saved = (*out)->saved;
        show_progress(saved != NULL ? saved->bytes : 0);
        if (saved == NULL || saved->ready) {
            return saved != NULL ? ERR_OK : ERR_UNSUPPORTED;
        }
        begin = false;
    }
}

static enum ctl_exit save(struct ctl *ctl, const char *path)
{
    Wire__Answer *answer = NULL;
    uint64_t id = 0;
    enum err err =
        getrandom(&id, sizeof id, 0) == (ssize_t)sizeof id ? await_file(ctl, id, &answer) : ERR_IO;
    enum ctl_exit code =
        err == ERR_OK ? store(ctl, id, answer->saved, path) : ctl_fail(ctl, NULL, err);

    ctl_free(answer);
    if (err == ERR_OK) {
        (void)ctl_ask(ctl, REQUEST_SAVE(id, .taken = true), NULL);
    }
    return code;
}

/* ---- showing ---- */

/* Verifies the checksum, then prints the snapshot's header. */
static enum ctl_exit show(const char *path)
{
    static char bytes[COPY_BYTES];
    struct buffer head = {0};
    char line[LINE_BYTES] = "";
    int len = 0;
    gzFile file = gzopen(path, "rbe");

    if (file == NULL) {
        return complain("read", path, strerror(errno));
    }
    bool is_good =
        gzgets(file, line, sizeof line) != NULL && strcmp(line, "quorumfs-snapshot 1\n") == 0;
    while (is_good && gzgets(file, line, sizeof line) != NULL && line[0] != '\n') {
        is_good = head.len < HEAD_BYTES_MAX && buffer_printf(&head, "%s", line) == ERR_OK;
    }
    while (is_good && (len = gzread(file, bytes, sizeof bytes)) > 0) {
    }
    is_good = gzclose(file) == Z_OK && is_good && len == 0 && head.len != 0;
    if (is_good) {
        (void)fputs((const char *)head.data, stdout);
    }
    buffer_done(&head);
    return is_good ? CTL_OK : complain("read", path, "the file is damaged or is not a snapshot");
}

static enum ctl_exit run(struct ctl *ctl)
{
    if (strcmp(ctl->argv[0], "show") == 0) {
        return show(ctl->argv[1]);
    }
    if (strcmp(ctl->argv[0], "save") != 0) {
        return ctl_usage(ctl, "expected save or show, not '%s'", ctl->argv[0]);
    }
    return ctl_connect(ctl, /* session */ false) ? save(ctl, ctl->argv[1]) : CTL_FAILED;
}

const struct command command_snapshot = {
    .name = "snapshot",
    .arguments = "save FILE|- | show FILE",
    .summary = "save the whole tree in a file",
    .help = "  save FILE              write a consistent copy of the tree to a file while the\n"
            "                         ensemble continues; '-' writes to standard output.\n"
            "                         Needs root on the host of the replica that answers\n"
            "  show FILE              describe a snapshot and verify its checksum\n"
            "\n"
            "'quorumctl restore' restores a directory from a snapshot. 'quorumd --restore'\n"
            "starts a new ensemble from a snapshot.\n"
            "\n"
            "  -k, --with-keys        also save the keys of hosts, which are secret\n",
    .options = {{'k', "with-keys", false}},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
