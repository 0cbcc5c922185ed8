/* SPDX-License-Identifier: Apache-2.0
 *
 * See diff_lines.h. diff(1) gets all versions as files in memory, so no other user can read them and no disk gets them.
 *
 * It compares many pairs only if they are in two directories. So a temporary directory has links to the descriptors that diff(1)
 * inherits. If no such directory can be made, each pair gets a process of its own.
 *
 *     a/0000 -> /proc/self/fd/7        b/0000 -> /proc/self/fd/8
 *
 * All pairs get the same two random labels, which no file can contain. Each pair differs, so the n-th heading or "Binary files ..."
 * of the output belongs to the n-th pair, and gets the labels of that pair.
 */
#include "fs/ctl/copy/history/diff_lines.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"

#define EXIT_DIFFERS    1    /* of diff(1) */
#define PAIRS_MAX       480u /* in the queue; each has two descriptors */
#define OTHER_FILES     64u  /* descriptors that are left for the rest of the program */
#define QUEUE_BYTES_MAX (64u * MIB)
#define LABEL_BYTES     18u /* with the NUL */

/* One process of diff(1). */
struct run {
    const struct diff_pair *pairs;
    size_t count;
    char dir[PATH_MAX]; /* the temporary directory, or empty */
    char labels[2][LABEL_BYTES];
    int output;
};

static bool fail_with_errno(const char *what)
{
    return message_fail(NULL, err_from_errno(errno), "%s: %s", what, strerror(errno));
}

/* ---- the directory ---- */

/* Returns the path of a side's directory, or of a pair's link in it. The caller frees it. */
static char *path_of(const struct run *run, size_t side, size_t pair)
{
    return pair == SIZE_MAX ? xprintf("%s/%c", run->dir, "ab"[side])
                            : xprintf("%s/%c/%04zu", run->dir, "ab"[side], pair);
}

static char *path_of_file(int file)
{
    return xprintf("/proc/self/fd/%d", file);
}

static void remove_dir(struct run *run)
{
    if (run->dir[0] == '\0') {
        return;
    }
    for (size_t side = 0; side < 2; side++) {
        for (size_t i = 0; i < run->count; i++) {
            AUTO_FREE char *link = path_of(run, side, i);
            (void)unlink(link);
        }
        AUTO_FREE char *dir = path_of(run, side, SIZE_MAX);
        (void)rmdir(dir);
    }
    (void)rmdir(run->dir);
    run->dir[0] = '\0';
}

static bool fill_side(const struct run *run, size_t side)
{
    AUTO_FREE char *dir = path_of(run, side, SIZE_MAX);

    if (mkdir(dir, S_IRWXU) != 0) {
        return false;
    }
    for (size_t i = 0; i < run->count; i++) {
        AUTO_FREE char *link = path_of(run, side, i);
        AUTO_FREE char *target = path_of_file(run->pairs[i].files[side]);
        if (symlink(target, link) != 0) {
            return false;
        }
    }
    return true;
}

/* Leaves run->dir empty if that fails. */
static void make_dir(struct run *run)
{
    (void)snprintf(run->dir, sizeof run->dir, "%s/quorumctl-diff.XXXXXX",
                   ctl_temporary_dir("/tmp"));
    if (mkdtemp(run->dir) == NULL) {
        run->dir[0] = '\0';
    } else if (!fill_side(run, 0) || !fill_side(run, 1)) {
        remove_dir(run);
    }
}

/* ---- the process ---- */

static char *operand_of(const struct run *run, size_t side)
{
    return run->dir[0] != '\0' ? path_of(run, side, SIZE_MAX)
                               : path_of_file(run->pairs[0].files[side]);
}

/* Returns 0 or an errno. The process gets the signal mask `mask`. */
static int spawn_diff(struct run *run, const sigset_t *mask, pid_t *out)
{
    char words[][sizeof "diff"] = {"diff", "-ru", "-L", "--"};
    AUTO_FREE char *old = operand_of(run, 0);
    AUTO_FREE char *new = operand_of(run, 1);
    char *arguments[] = {
        words[0], words[1], words[2], run->labels[0], words[2], run->labels[1], words[3],
        old,      new,      NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;

    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigmask(&attributes, mask);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    (void)posix_spawn_file_actions_init(&actions);
    int cause = posix_spawn_file_actions_adddup2(&actions, run->output, STDOUT_FILENO);
    if (cause == 0) {
        cause = posix_spawnp(out, arguments[0], &actions, &attributes, arguments, environ);
    }
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)posix_spawnattr_destroy(&attributes);
    return cause;
}

/* Compares all pairs of the run, or sets run->count to 1 and compares only the first. Returns 0 or an errno. */
static int await_diff(struct run *run, int *out_status)
{
    sigset_t ending;
    sigset_t before;
    pid_t pid = 0;

    /* These signals wait until the directory is gone. */
    (void)sigemptyset(&ending);
    if (run->count > 1) {
        (void)sigaddset(&ending, SIGINT);
        (void)sigaddset(&ending, SIGTERM);
        (void)sigaddset(&ending, SIGHUP);
    }
    (void)pthread_sigmask(SIG_BLOCK, &ending, &before);
    if (run->count > 1) {
        make_dir(run);
    }
    if (run->dir[0] == '\0') {
        run->count = 1;
    }
    int cause = spawn_diff(run, &before, &pid);
    while (cause == 0 && waitpid(pid, out_status, 0) < 0 && errno == EINTR) {
    }
    remove_dir(run);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return cause;
}

static bool run_diff(struct run *run)
{
    uint64_t random = 0;
    int status = 0;

    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
        return fail_with_errno("cannot run diff");
    }
    for (size_t side = 0; side < 2; side++) {
        (void)snprintf(run->labels[side], LABEL_BYTES, "%c%016" PRIx64, "ab"[side], random);
    }
    int cause = await_diff(run, &status);
    if (cause != 0) {
        return message_fail(NULL, err_from_errno(cause),
                            "cannot run diff; is the package diffutils installed?: %s",
                            strerror(cause));
    }
    if (WIFSIGNALED(status)) {
        return message_fail(NULL, ERR_CANCELED, "diff was killed: %s", strsignal(WTERMSIG(status)));
    }
    /* If diff(1) has failed, it has printed its own message. */
    return WEXITSTATUS(status) <= EXIT_DIFFERS;
}

/* ---- its output ---- */

static bool begins_with(const char *line, const char *end, const char *text)
{
    return (size_t)(end - line) >= strlen(text) && memcmp(line, text, strlen(text)) == 0;
}

/* Each line of a hunk begins with a sign. The note on a binary file does not, in whichever language it is. */
static bool begins_pair(const struct run *run, const char *line, const char *end)
{
    return strchr(" +-@\\\n", *line) == NULL ||
           (begins_with(line, end, "--- ") && begins_with(line + 4, end, run->labels[0]));
}

static void print_line(const struct run *run, const struct diff_pair *pair, const char *line,
                       const char *end)
{
    for (size_t side = 0; side < 2; side++) {
        const char *label = memmem(line, (size_t)(end - line), run->labels[side], LABEL_BYTES - 1);
        if (label != NULL) {
            (void)fwrite(line, 1, (size_t)(label - line), stdout);
            (void)fputs(pair->labels[side], stdout);
            line = label + LABEL_BYTES - 1;
        }
    }
    (void)fwrite(line, 1, (size_t)(end - line), stdout);
}

/* Returns false unless the output has exactly one result for each pair. */
static bool print_results(const struct run *run, const char *output, size_t len)
{
    size_t begun = 0;

    for (const char *line = output, *end = NULL; line < output + len; line = end) {
        end = memchr(line, '\n', (size_t)(output + len - line));
        end = end != NULL ? end + 1 : output + len;
        if (begins_with(line, end, "diff ")) {
            continue; /* names the links of a pair */
        }
        if (begins_pair(run, line, end) && ++begun <= run->count) {
            (void)fputs(run->pairs[begun - 1].before, stdout);
        }
        if (begun == 0 || begun > run->count) {
            return false;
        }
        print_line(run, &run->pairs[begun - 1], line, end);
    }
    return begun == run->count;
}

static bool print_output(const struct run *run)
{
    off_t len = lseek(run->output, 0, SEEK_END);
    void *output = mmap(NULL, (size_t)MAX(len, 1), PROT_READ, MAP_PRIVATE, run->output, 0);

    if (len < 0 || output == MAP_FAILED) {
        return fail_with_errno("cannot read the output of diff");
    }
    bool is_whole = print_results(run, output, (size_t)len);
    (void)munmap(output, (size_t)MAX(len, 1));
    if (fflush(stdout) != 0 || ferror(stdout)) {
        return false;
    }
    return is_whole || message_fail(NULL, ERR_MALFORMED, "the output of diff has an unknown form");
}

static bool print_pairs(const struct diff_pair *pairs, size_t count)
{
    for (size_t at = 0; at < count;) {
        AUTO_CLOSE int output = memfd_create("quorumctl-diff", MFD_CLOEXEC);
        struct run run = {.pairs = pairs + at, .count = count - at, .output = output};
        if (output < 0) {
            return fail_with_errno("cannot run diff");
        }
        if (!run_diff(&run) || !print_output(&run)) {
            return false;
        }
        at += run.count;
    }
    return true;
}

/* ---- the queue ---- */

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
static char *make_label(const struct diff_version *version)
{
    return xprintf("%s\t%s", version->path != NULL ? ctl_quote(version->path) : "/dev/null",
                   version->when);
}

static bool is_full(const struct diff_lines *lines)
{
    struct rlimit files = {.rlim_cur = 0};

    (void)getrlimit(RLIMIT_NOFILE, &files);
    return lines->bytes >= QUEUE_BYTES_MAX || lines->pairs.count == PAIRS_MAX ||
           2 * lines->pairs.count + OTHER_FILES >= files.rlim_cur;
}

bool diff_lines_add(struct diff_lines *lines, const struct diff_version versions[2])
{
    int old = private_copy(versions[0].data);
    int new = old >= 0 ? private_copy(versions[1].data) : -1;

    if (new < 0) {
        int error = errno;
        (void)disk_close(old, 0);
        if (!diff_lines_flush(lines)) {
            return false;
        }
        errno = error;
        return fail_with_errno("cannot copy the file");
    }
    ARRAY_APPEND(&lines->pairs,
                 (struct diff_pair){.before = xmemdup(lines->text.data, lines->text.len),
                                    .labels = {make_label(&versions[0]), make_label(&versions[1])},
                                    .files = {old, new}});
    buffer_clear(&lines->text);
    lines->bytes += versions[0].data->len + versions[1].data->len;
    return !is_full(lines) || diff_lines_flush(lines);
}

void diff_lines_printf(struct diff_lines *lines, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *text = xvprintf(format, arguments);
    va_end(arguments);
    if (lines->pairs.count == 0) {
        (void)fputs(text, stdout);
    } else {
        buffer_append(&lines->text, text, strlen(text));
    }
}

bool diff_lines_flush(struct diff_lines *lines)
{
    (void)fflush(stdout);
    bool is_done = print_pairs(lines->pairs.items, lines->pairs.count);

    if (is_done && lines->text.len != 0) {
        (void)fwrite(lines->text.data, 1, lines->text.len, stdout);
        (void)fflush(stdout);
    }
    for (size_t i = 0; i < lines->pairs.count; i++) {
        const struct diff_pair *pair = &lines->pairs.items[i];
        free(pair->before);
        for (size_t side = 0; side < 2; side++) {
            free(pair->labels[side]);
            (void)close(pair->files[side]);
        }
    }
    ARRAY_DONE(&lines->pairs);
    buffer_done(&lines->text);
    lines->bytes = 0;
    return is_done;
}
