/* SPDX-License-Identifier: Apache-2.0
 *
 * A thread asks each mount, and is left behind if the mount is frozen. A mount that refuses the caller or is too old to
 * answer is left out.
 *
 * The list of waiting calls has at most ROWS_SHOWN lines, and counts the rest.
 */
#include "fs/ctl/admin/status_host.h"

#include <errno.h>
#include <glob.h>
#include <mntent.h>
#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/host/mount_file.h"
#include "common/host/mounted.h"
#include "common/host/parse.h"
#include "common/host/thread.h"
#include "fs/client/waits.h"
#include "fs/ctl/core/pause_note.h"

#define ROWS_SHOWN 20u
#define ROW        "%-8s %-10s %-15s %-8s %7s  %s"

/* ---- asking a mount ---- */

struct reply {
    int error;
    char text[WAITS_BYTES_MAX + 1];
};

/* The thread owns it. */
struct asker {
    int socket;
    char path[PATH_MAX];
    struct reply reply;
};

struct question {
    char *path; /* owned */
    int socket;
    pthread_t thread;
};

NAMED_ARRAY(questions, struct question);

struct survey {
    const struct ctl *ctl;
    struct questions questions;
    struct host_status *host;
};

static void *run_asker(void *arg)
{
    struct asker *asker = arg;

    if (getxattr(asker->path, WAITS_XATTR, asker->reply.text, WAITS_BYTES_MAX) < 0) {
        asker->reply.error = errno;
    }
    (void)send(asker->socket, &asker->reply, sizeof asker->reply, MSG_NOSIGNAL);
    (void)close(asker->socket);
    free(asker);
    return NULL;
}

/* True if one of the `len` bytes of servers is in the other list too. Commas separate them. */
static bool shares_server(const char *servers, size_t len, const char *others)
{
    for (size_t at = 0; at < len; at += strcspn(servers + at, ",") + 1) {
        size_t server_len = MIN(strcspn(servers + at, ","), len - at);
        for (const char *other = others; *other != '\0'; other += strspn(other, ",")) {
            size_t other_len = strcspn(other, ",");
            if (other_len == server_len && memcmp(other, servers + at, other_len) == 0) {
                return true;
            }
            other += other_len;
        }
    }
    return false;
}

static bool is_chosen(const struct ctl *ctl, const char *path, const char *source_text)
{
    struct source source;

    if (ctl->named_mountpoint.len != 0) {
        return strcmp(path, (const char *)ctl->named_mountpoint.data) == 0;
    }
    parse_source(source_text, &source);
    return !ctl->is_ensemble_chosen || shares_server(source_text, source.servers_len, ctl->servers);
}

static void ask(void *arg, const struct mounted *mounted)
{
    struct survey *survey = arg;
    int ends[2];

    if (strcmp(mounted->root, "/") != 0 ||
        !is_chosen(survey->ctl, mounted->path, mounted->source) ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return;
    }
    struct asker *asker = xcalloc(1, sizeof *asker);
    struct question question = {.socket = ends[0]};
    asker->socket = ends[1];
    (void)snprintf(asker->path, sizeof asker->path, "%s", mounted->path);
    if (thread_start(run_asker, asker, &question.thread) != 0) {
        free(asker);
        (void)close(ends[0]);
        (void)close(ends[1]);
        return;
    }
    question.path = xstrdup(mounted->path);
    ARRAY_APPEND(&survey->questions, question);
}

static void add_mount(struct host_status *host, const char *path, const char *state,
                      int64_t lost_write_s)
{
    struct host_mount mount = {.path = xstrdup(path), .lost_write_s = lost_write_s};

    (void)snprintf(mount.state, sizeof mount.state, "%s", ctl_quote(state));
    ARRAY_APPEND(&host->mounts, mount);
}

/* Takes the text after `wait `. Any user can make a mount, so its text must not reach a terminal unchecked. */
static void add_wait(struct host_status *host, char *text)
{
    struct host_wait wait = {.count = strtoull(text, &text, 10)};

    wait.seconds = strtoull(text, &text, 10);
    wait.pid = (uint32_t)strtoul(text, &text, 10);
    wait.uid = (uint32_t)strtoul(text, &text, 10);
    wait.call = xstrdup(text + strspn(text, " "));
    char *rest = wait.call;
    (void)strsep(&rest, " ");
    wait.program = strsep(&rest, " ");
    wait.path = rest;
    if (wait.path == NULL) {
        free(wait.call);
        return;
    }
    ARRAY_APPEND(&host->waits, wait);
}

static void take_text(struct host_status *host, const char *path, char *text)
{
    const char *state = "";
    int64_t lost_write_s = 0;

    while (text != NULL) {
        char *value = strsep(&text, "\n");
        const char *name = strsep(&value, " ");
        if (value == NULL) {
            continue;
        }
        if (strcmp(name, "state") == 0) {
            state = value;
        } else if (strcmp(name, "lost_write_s") == 0) {
            lost_write_s = (int64_t)strtoull(value, NULL, 10);
        } else if (strcmp(name, "more") == 0) {
            host->more += strtoull(value, NULL, 10);
        } else if (strcmp(name, "wait") == 0) {
            add_wait(host, value);
        }
    }
    add_mount(host, path, state, lost_write_s);
}

static void take_reply(struct host_status *host, const struct question *question, uint64_t until_ms)
{
    static struct reply reply; /* too large for a stack */
    uint64_t now_ms = clock_monotonic_ms();
    struct pollfd ready = {.fd = question->socket, .events = POLLIN};

    if (poll(&ready, 1, until_ms > now_ms ? (int)(until_ms - now_ms) : 0) != 1) {
        (void)pthread_detach(question->thread);
        add_mount(host, question->path, HOST_MOUNT_FROZEN, 0);
        return;
    }
    bool is_whole = recv(question->socket, &reply, sizeof reply, 0) == sizeof reply;
    (void)pthread_join(question->thread, NULL);
    if (is_whole && reply.error == 0) {
        take_text(host, question->path, reply.text);
    } else if (is_whole && (reply.error == ENOTCONN || reply.error == ECONNABORTED)) {
        add_mount(host, question->path, HOST_MOUNT_STOPPED, 0);
    }
}

/* ---- configured mounts ---- */

static bool is_mounted(const char *path)
{
    struct mounted mounted;
    bool is_ours = mounted_find(path, &mounted) && mounted.is_ours;

    mounted_done(&mounted);
    return is_ours;
}

static void expect_mount(const struct survey *survey, const char *path, const char *source)
{
    if (path[0] == '\0' || !is_chosen(survey->ctl, path, source) || is_mounted(path)) {
        return;
    }
    /* The mount table has no symbolic links. Resolving only the directory above keeps out of a frozen mount. */
    const char *name = strrchr(path, '/');
    char real[PATH_MAX];
    char above[PATH_MAX];
    (void)snprintf(above, sizeof above, "%.*s/", name != NULL ? (int)(name - path) : 0, path);
    if (name != NULL && realpath(above, real) != NULL) {
        size_t len = strlen(real);
        (void)snprintf(real + len, sizeof real - len, "%s", name);
        if (is_mounted(real) || (realpath(path, real) != NULL && is_mounted(real))) {
            return;
        }
    }
    add_mount(survey->host, path, HOST_MOUNT_STOPPED, 0);
}

static void expect_mount_files(const struct survey *survey)
{
    glob_t files = {0};

    (void)glob(MOUNT_FILES "/*[!~#]", 0, NULL, &files); /* without the backups of editors */
    for (size_t i = 0; i < files.gl_pathc; i++) {
        struct mount_file file;
        struct buffer error = {0};
        if (mount_file_read(files.gl_pathv[i], &file, &error) == ERR_OK) {
            expect_mount(survey, file.mountpoint, file.servers);
        }
        mount_file_done(&file);
        buffer_done(&error);
    }
    globfree(&files);
}

static void expect_fstab(const struct survey *survey)
{
    FILE *table = setmntent(_PATH_MNTTAB, "re");

    if (table == NULL) {
        return;
    }
    for (const struct mntent *line = NULL; (line = getmntent(table)) != NULL;) {
        bool is_ours =
            strcmp(line->mnt_type, "quorumfs") == 0 || strcmp(line->mnt_type, "fuse.quorumfs") == 0;
        if (is_ours && hasmntopt(line, "noauto") == NULL &&
            hasmntopt(line, "x-systemd.automount") == NULL) {
            expect_mount(survey, line->mnt_dir, line->mnt_fsname);
        }
    }
    (void)endmntent(table);
}

/* ---- the result ---- */

static void add_paused_job(void *arg, const struct paused_job *job)
{
    AUTO_FREE char *row = xprintf("1 %" PRIu64 " %d %u " WAITS_PAUSED " quorumctl %s", job->seconds,
                                  (int)job->pid, job->uid, ctl_quote(job->path));

    add_wait(arg, row);
}

static bool is_paused(const struct host_wait *wait)
{
    return strcmp(wait->call, WAITS_PAUSED) == 0;
}

static int compare_waits(const void *a, const void *b)
{
    const struct host_wait *left = a;
    const struct host_wait *right = b;

    if (is_paused(left) != is_paused(right)) {
        return is_paused(left) ? -1 : 1;
    }
    if (left->seconds != right->seconds) {
        return left->seconds > right->seconds ? -1 : 1;
    }
    return (left->pid > right->pid) - (left->pid < right->pid);
}

void host_status_read(const struct ctl *ctl, uint32_t timeout_ms, struct host_status *out)
{
    struct survey survey = {.ctl = ctl, .host = out};
    uint64_t until_ms = clock_monotonic_ms() + timeout_ms;

    *out = (struct host_status){.more = 0};
    mounted_each_with_key(NULL, ask, &survey);
    for (size_t i = 0; i < survey.questions.count; i++) {
        const struct question *question = &survey.questions.items[i];
        take_reply(out, question, until_ms);
        (void)close(question->socket);
        free(question->path);
    }
    ARRAY_DONE(&survey.questions);
    pause_notes_each(ctl->is_ensemble_chosen ? ctl->servers : NULL, add_paused_job, out);
    expect_mount_files(&survey);
    expect_fstab(&survey);
    if (out->waits.count > 1) {
        qsort(out->waits.items, out->waits.count, sizeof(struct host_wait), compare_waits);
    }
}

void host_status_done(struct host_status *host)
{
    for (size_t i = 0; i < host->mounts.count; i++) {
        free(host->mounts.items[i].path);
    }
    for (size_t i = 0; i < host->waits.count; i++) {
        free(host->waits.items[i].call);
    }
    ARRAY_DONE(&host->mounts);
    ARRAY_DONE(&host->waits);
}

bool host_mount_works(const struct host_mount *mount)
{
    return strcmp(mount->state, "ok") == 0 || strcmp(mount->state, "catching up") == 0;
}

bool host_status_is_stuck(const struct host_status *host)
{
    for (size_t i = 0; i < host->waits.count; i++) {
        const struct host_wait *wait = &host->waits.items[i];
        if (is_paused(wait) || (strcmp(wait->call, WAITS_FOR_LOCK) != 0 && wait->seconds > 0)) {
            return true;
        }
    }
    for (size_t i = 0; host->waits.count != 0 && i < host->mounts.count; i++) {
        if (!host_mount_works(&host->mounts.items[i])) {
            return true;
        }
    }
    return false;
}

/* ---- output ---- */

/* Reads only /etc/passwd, because a directory service may hang in the same outage. */
static struct ctl_text user_text(uint32_t uid)
{
    struct ctl_text out;
    FILE *file = fopen("/etc/passwd", "re");
    const struct passwd *user = NULL;

    (void)snprintf(out.text, sizeof out.text, "%u", uid);
    if (file == NULL) {
        return out;
    }
    while ((user = fgetpwent(file)) != NULL) {
        if (user->pw_uid == uid) {
            (void)snprintf(out.text, sizeof out.text, "%s", user->pw_name);
            break;
        }
    }
    (void)fclose(file);
    return out;
}

/* The caller frees the result with buffer_done. */
static struct buffer unescaped(const char *text)
{
    struct buffer bytes = {0};

    (void)text_unescape(&bytes, text, strlen(text));
    return bytes;
}

static void print_wait(const struct host_wait *wait)
{
    struct buffer program = unescaped(wait->program);
    struct buffer path = unescaped(wait->path);
    char pid[16];
    char seconds[24];

    (void)snprintf(pid, sizeof pid, "%u", wait->pid);
    (void)snprintf(seconds, sizeof seconds, "%" PRIu64, wait->seconds);
    (void)printf(ROW, pid, user_text(wait->uid).text, ESCAPED(program), ctl_quote(wait->call),
                 seconds, ESCAPED(path));
    if (wait->count > 1) {
        (void)printf(" (and %" PRIu64 " more like it)", wait->count - 1);
    }
    (void)putchar('\n');
    buffer_done(&program);
    buffer_done(&path);
}

static void print_waits(const struct host_status *host)
{
    uint64_t more = host->more;

    (void)printf(ROW "\n", "PID", "USER", "PROGRAM", "WAITS IN", "SECONDS", "PATH");
    for (size_t i = 0; i < host->waits.count; i++) {
        if (i < ROWS_SHOWN || is_paused(&host->waits.items[i])) {
            print_wait(&host->waits.items[i]);
        } else {
            more += host->waits.items[i].count;
        }
    }
    if (more != 0) {
        (void)printf("and %" PRIu64 " more waiting call%s\n", more, more == 1 ? "" : "s");
    }
}

bool host_status_print(const struct host_status *host, bool is_continued)
{
    bool has_output = host->waits.count != 0;

    for (size_t i = 0; i < host->mounts.count; i++) {
        has_output = has_output || !host_mount_works(&host->mounts.items[i]);
    }
    if (has_output && is_continued) {
        (void)putchar('\n');
    }
    for (size_t i = 0; i < host->mounts.count; i++) {
        const struct host_mount *mount = &host->mounts.items[i];
        if (!host_mount_works(mount)) {
            ctl_row("mount", "%s: %s", ctl_quote(mount->path), mount->state);
        }
    }
    if (host->waits.count != 0) {
        print_waits(host);
    }
    return has_output;
}

static json_t *wait_json(const struct host_wait *wait)
{
    struct buffer program = unescaped(wait->program);
    struct buffer path = unescaped(wait->path);
    json_t *json =
        OBJECT(FIELD("pid", wait->pid), FIELD("uid", wait->uid), FIELD("program", program),
               FIELD("call", wire_text(wait->call)), FIELD("path", path),
               FIELD("seconds", wait->seconds), FIELD("count", wait->count));

    buffer_done(&program);
    buffer_done(&path);
    return json;
}

json_t *host_status_add_json(const struct host_status *host, json_t *object)
{
    json_t *mounts = json_array();
    json_t *waits = json_array();

    for (size_t i = 0; i < host->mounts.count; i++) {
        const struct host_mount *mount = &host->mounts.items[i];
        (void)json_array_append_new(mounts, OBJECT(FIELD("path", wire_text(mount->path)),
                                                   FIELD("state", wire_text(mount->state))));
    }
    for (size_t i = 0; i < host->waits.count; i++) {
        (void)json_array_append_new(waits, wait_json(&host->waits.items[i]));
    }
    return OBJECT_ADD(object, FIELD("mounts", mounts), FIELD("waiting", waits),
                      FIELD("waiting_more", host->more));
}
