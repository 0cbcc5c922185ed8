/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs git. See git.h. No library takes its place, because only git knows all of its rules for ignored files.
 *
 * The configuration of a clone can make git run commands. So these invariants hold:
 *   1. Root runs git as the owner of the clone, and gives that process neither its environment, nor its descriptors, nor
 *      its terminal. For any other user, git itself refuses a foreign clone, unless that user's safe.directory allows it.
 *   2. git starts no monitor of the filesystem, and no transport, as a partial clone would for a missing object.
 *   3. No variable leads git to another repository or index. A hook of git sets several of those.
 *
 * So for a deploy by root, the owner of a clone must be able to read all its directories. And a partial clone with untracked
 * files needs each .gitignore checked out.
 */
#include "fs/ctl/copy/put/git.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/base/limits.h"

#define RUN_SECONDS_MAX   120u         /* git would wait for ever at a fifo in place of its files */
#define OUTPUT_BYTES_MAX  (256u * MIB) /* some million names */
#define PROBLEM_BYTES_MAX 300u
#define NO_GROUP          65534u
#define EXIT_NOT_IGNORED  1 /* of git check-ignore */
#define EXIT_NOT_STARTED  127

#define GIT(path, ...)                                                       \
    ((const char *const[]){"git", "-C", path, "-c", "core.fsmonitor=", "-c", \
                           "advice.sparseIndexExpanded=false", __VA_ARGS__, NULL})

/* The user who runs git, if root does not. The parent looks it up, because a child may inherit the held lock of a thread. */
struct account {
    char home[PATH_MAX]; /* has the user's own list of ignored names; empty if it is unknown */
    gid_t gid;
    int group_count;
    gid_t groups[GROUPS_MAX];
};

/* One run of git. */
struct run {
    const char *const *arguments;
    const struct buffer *input; /* may be NULL */
    int exit_max;               /* a higher status is a failure */
    uid_t uid;
    struct account account;
    int input_fd;
    int output_fd;
    int error_fd;
    int status; /* of waitpid */
};

/* ---- finding a clone ---- */

/* A name that cannot be examined may exist. Its size is then unknown, and counts as 1. */
static bool may_exist(const char *dir, const char *name, struct stat *out)
{
    char path[PATH_MAX + sizeof "/.git/objects"];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    *out = (struct stat){.st_uid = geteuid(), .st_size = 1};
    return lstat(path, out) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

bool git_is_clone(const char *dir)
{
    struct stat status;

    if (!may_exist(dir, ".git", &status)) {
        return false;
    }
    if (!S_ISDIR(status.st_mode)) {
        return status.st_size != 0;
    }
    return may_exist(dir, ".git/HEAD", &status) || may_exist(dir, ".git/objects", &status);
}

bool git_find_clone(const char *path, char out[static PATH_MAX])
{
    (void)snprintf(out, PATH_MAX, "%s", path);
    while (!git_is_clone(out)) {
        char *slash = strrchr(out, '/');
        if (slash == NULL || strcmp(out, "/") == 0) {
            return false;
        }
        slash[slash == out ? 1 : 0] = '\0';
    }
    return true;
}

/* ---- the child ---- */

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* With SUDO_UID, git lets root use the clones of that user. */
static bool is_inherited(const char *variable, bool is_same_user)
{
    if (!is_same_user) {
        return has_prefix(variable, "PATH=");
    }
    if (has_prefix(variable, "GIT_")) {
        return has_prefix(variable, "GIT_CONFIG_GLOBAL=") ||
               has_prefix(variable, "GIT_CONFIG_SYSTEM=") ||
               has_prefix(variable, "GIT_CONFIG_NOSYSTEM=");
    }
    return !has_prefix(variable, "SUDO_UID=");
}

static bool set_environment(bool is_same_user)
{
    size_t count = 0;

    for (size_t i = 0; environ[i] != NULL; i++) {
        if (is_inherited(environ[i], is_same_user)) {
            environ[count++] = environ[i];
        }
    }
    environ[count] = NULL;
    return setenv("GIT_ALLOW_PROTOCOL", "", /* overwrite */ 1) == 0 &&
           setenv("GIT_DISCOVERY_ACROSS_FILESYSTEM", "1", /* overwrite */ 1) == 0;
}

static bool become(uid_t uid, const struct account *account)
{
    return (account->home[0] == '\0' || setenv("HOME", account->home, /* overwrite */ 1) == 0) &&
           setgroups((size_t)account->group_count, account->groups) == 0 &&
           setgid(account->gid) == 0 && setuid(uid) == 0;
}

static void __attribute__((noreturn)) start_git(const struct run *run)
{
    bool is_same_user = run->uid == geteuid();
    bool is_ready =
        dup2(run->output_fd, STDOUT_FILENO) >= 0 && dup2(run->error_fd, STDERR_FILENO) >= 0 &&
        dup2(run->input_fd, STDIN_FILENO) >= 0 && setsid() >= 0 && set_environment(is_same_user);

    if (is_ready && !is_same_user && !become(run->uid, &run->account)) {
        (void)dprintf(STDERR_FILENO, "cannot become the clone's owner %u: %s", (unsigned)run->uid,
                      strerror(errno));
        _exit(EXIT_NOT_STARTED);
    }
    if (is_ready) {
        closefrom(STDERR_FILENO + 1);
        (void)alarm(RUN_SECONDS_MAX);
        (void)execvp(run->arguments[0], (char *const *)(uintptr_t)run->arguments);
    }
    (void)dprintf(STDERR_FILENO, "cannot run git: %s", strerror(errno));
    _exit(EXIT_NOT_STARTED);
}

/* ---- the parent ---- */

static enum err fail(struct git_dir *dir, const char *cause)
{
    buffer_clear(&dir->problem);
    buffer_printf(&dir->problem, "%s", cause);
    return ERR_IO;
}

static void find_account(uid_t uid, struct account *out)
{
    const struct passwd *user = getpwuid(uid);

    *out = (struct account){.gid = NO_GROUP};
    if (user == NULL) {
        return;
    }
    (void)snprintf(out->home, sizeof out->home, "%s", user->pw_dir);
    out->gid = user->pw_gid;
    out->group_count = GROUPS_MAX;
    (void)getgrouplist(user->pw_name, out->gid, out->groups, &out->group_count);
    out->group_count = MIN(out->group_count, (int)GROUPS_MAX);
}

/* These two return false with errno. */
static bool write_input(const struct run *run)
{
    for (size_t at = 0; run->input != NULL && at < run->input->len;) {
        ssize_t count =
            pwrite(run->input_fd, run->input->data + at, run->input->len - at, (off_t)at);
        if (count <= 0) {
            return false;
        }
        at += (size_t)count;
    }
    return true;
}

static bool await_git(struct run *run, struct buffer *out)
{
    (void)signal(SIGCHLD, SIG_DFL); /* A caller that ignores it would hide the status. */
    pid_t child = fork();

    if (child == 0) {
        start_git(run);
    }
    return child > 0 && waitpid(child, &run->status, 0) == child &&
           lseek(run->output_fd, 0, SEEK_SET) == 0 &&
           disk_read_all(run->output_fd, OUTPUT_BYTES_MAX, out) == 0;
}

/* git only warns of a file or directory that it cannot read. Root would deploy the ignored files there nevertheless. */
static enum err judge(struct git_dir *dir, const struct run *run)
{
    char said[PROBLEM_BYTES_MAX + 1] = "";
    bool has_warned = pread(run->error_fd, said, PROBLEM_BYTES_MAX, 0) > 0;

    if (WIFSIGNALED(run->status)) {
        int number = WTERMSIG(run->status);
        return fail(dir, number == SIGALRM ? "git has timed out" : strsignal(number));
    }
    if (WEXITSTATUS(run->status) <= run->exit_max && (!has_warned || run->uid == geteuid())) {
        return ERR_OK;
    }
    said[strcspn(said, "\n")] = '\0';
    return fail(dir, said[0] != '\0' ? said : "git has failed without a message");
}

static enum err run_git(struct git_dir *dir, struct run *run, struct buffer *out)
{
    struct stat status;

    (void)may_exist(dir->clone, ".git", &status);
    run->uid = geteuid() == 0 ? status.st_uid : geteuid();
    if (run->uid != geteuid()) {
        find_account(run->uid, &run->account);
    }
    run->input_fd = memfd_create("git-input", MFD_CLOEXEC);
    run->output_fd = memfd_create("git-output", MFD_CLOEXEC);
    run->error_fd = memfd_create("git-errors", MFD_CLOEXEC);
    bool has_run = run->input_fd >= 0 && run->output_fd >= 0 && run->error_fd >= 0 &&
                   write_input(run) && await_git(run, out);
    enum err err = has_run ? judge(dir, run) : fail(dir, strerror(errno));
    (void)disk_close(run->input_fd, 0);
    (void)disk_close(run->output_fd, 0);
    (void)disk_close(run->error_fd, 0);
    TRY(err);
    if (out->len > OUTPUT_BYTES_MAX) {
        return fail(dir, "there are too many files");
    }
    if (out->len != 0 && out->data[out->len - 1] != '\0') {
        return fail(dir, "the output of git is cut off");
    }
    return ERR_OK;
}

/* ---- the index ---- */

bool git_parse_entry(const char *record, const char **out_name, struct git_entry *out)
{
    const char *tab = strchr(record, '\t');

    if (tab == NULL || tab - record < 2 || tab[1] == '\0') {
        return false;
    }
    *out_name = tab + 1;
    *out = (struct git_entry){.is_sparse = record[0] == 'S',
                              .is_submodule = has_prefix(record + 1, " 160000 ")};
    return true;
}

enum err git_read_index(struct git_dir *dir, struct omap *out)
{
    struct run run = {.arguments = GIT(dir->path, "ls-files", "-z", "-t", "--stage")};
    AUTO(buffer_done) struct buffer output = {0};

    TRY(run_git(dir, &run, &output));
    for (size_t at = 0; at < output.len;) {
        const char *record = (const char *)output.data + at;
        const char *name = NULL;
        struct git_entry entry;
        if (!git_parse_entry(record, &name, &entry)) {
            return fail(dir, "the output of git ls-files has an unknown form");
        }
        omap_put(out, name, strlen(name) + 1, &entry, sizeof entry);
        at += strlen(record) + 1;
    }
    return ERR_OK;
}

/* ---- ignored names ---- */

void git_add_name(struct buffer *names, const char *name)
{
    buffer_printf(names, GIT_NAME_PREFIX "%s%c", name, '\0');
}

static enum err check_ignore(struct git_dir *dir, const char *const *arguments,
                             const struct buffer *names, struct buffer *out)
{
    struct run run = {.arguments = arguments, .input = names, .exit_max = EXIT_NOT_IGNORED};

    if (names->len == 0) {
        return ERR_OK;
    }
    return run_git(dir, &run, out);
}

/* git takes a name such as a[1] for a pattern, and calls it tracked if it matches a name of the index. So those names get a
 * second question, without the index. The first needs the index, which has each .gitignore that a sparse checkout lacks. */
enum err git_list_ignored(struct git_dir *dir, const struct buffer *names, struct buffer *out)
{
    AUTO(buffer_done) struct buffer patterns = {0};
    AUTO(buffer_done) struct buffer more = {0};

    TRY(check_ignore(dir, GIT(dir->path, "check-ignore", "--stdin", "-z"), names, out));
    for (size_t at = 0; at < names->len;) {
        const char *name = (const char *)names->data + at;
        if (strpbrk(name, "*?[\\") != NULL) {
            buffer_append(&patterns, name, strlen(name) + 1);
        }
        at += strlen(name) + 1;
    }
    TRY(check_ignore(dir, GIT(dir->path, "check-ignore", "--stdin", "-z", "--no-index"), &patterns,
                     &more));
    buffer_append(out, more.data, more.len);
    return ERR_OK;
}

/* git repeats each ignored name as it was given. */
enum err git_ignores_all(struct git_dir *dir, const struct buffer *names, bool *out)
{
    AUTO(buffer_done) struct buffer ignored = {0};

    *out = false;
    TRY(check_ignore(dir, GIT(dir->path, "check-ignore", "--stdin", "-z"), names, &ignored));
    *out = ignored.len == names->len;
    return ERR_OK;
}

/* The question comes from above. Asked for ".", git also applies the directory's own .gitignore, which may have "*". */
enum err git_ignores_dir(struct git_dir *dir, bool *out)
{
    const char *below = dir->path + strlen(dir->clone);
    AUTO(buffer_done) struct buffer names = {0};
    AUTO(buffer_done) struct buffer output = {0};

    *out = false;
    if (below[0] != '\0') {
        git_add_name(&names, below + strspn(below, "/"));
    }
    TRY(check_ignore(dir, GIT(dir->clone, "check-ignore", "--stdin", "-z"), &names, &output));
    *out = output.len != 0;
    return ERR_OK;
}
