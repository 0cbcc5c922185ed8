/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl watch: prints the changes at and below a path, or runs a command after them (reload.c).
 *
 * Lines are buffered one batch at a time. The next batch is requested only when the reader of stdout has consumed the
 * previous one. So a slow reader needs memory for only one batch. If it falls too far behind, it gets a "gap" line.
 */
#include "fs/ctl/watch/watch.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/node/word.h"
#include "fs/client/watch_text.h"
#include "fs/ctl/local/install.h"

#define TURN_POLL_MS  100u  /* how often a link that may have been switched is looked at again */
#define WRITE_BYTES   4096u /* PIPE_BUF; a pipe that polls as writable accepts this much */
#define WRITE_POLL_MS 50    /* how often the connection is serviced while stdout blocks */

/* ---- the loop ---- */

bool watching_is_over(const struct watching *watching)
{
    return watching->ctl->interrupted || watching->err != ERR_OK;
}

/* ---- printing ---- */

/* Appends an object as one line, and frees it. */
static enum err append_json(struct buffer *lines, json_t *object)
{
    char *text = json_dumps(object, JSON_COMPACT | JSON_PRESERVE_ORDER);
    enum err err = text != NULL ? buffer_printf(lines, "%s\n", text) : ERR_MEMORY;

    free(text);
    json_decref(object);
    return err;
}

static json_t *change_json(const Wire__Change *change)
{
    return OBJECT(FIELD("zxid", change->zxid), FIELD("event", watch_text_event(change)),
                  FIELD("path", change->path),
                  FIELD_IF(change->to_path.len > 0, "to", change->to_path),
                  FIELD("version", change->version), FIELD("kind", word_of_kind(change->node_kind)),
                  FIELD_IF(change->truncated, "truncated", json_true()));
}

static void print_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct watching *watching = arg;

    for (size_t i = 0;
         watching->err == ERR_OK && i < count && !(watching->once && watching->lines.len != 0);
         i++) {
        watching->err = watching->ctl->json ? append_json(&watching->lines, change_json(changes[i]))
                                            : watch_text_change(changes[i], "/", &watching->lines);
    }
}

static void print_gap(void *arg, uint64_t from, uint64_t to)
{
    struct watching *watching = arg;

    if (watching->err == ERR_OK && watching->ctl->json) {
        watching->err =
            append_json(&watching->lines, OBJECT(FIELD("zxid", to), FIELD("event", "gap"),
                                                 FIELD("from", from), FIELD("to", to)));
    } else if (watching->err == ERR_OK) {
        watching->err = watch_text_gap(from, to, &watching->lines);
    }
}

/* Waits up to WRITE_POLL_MS for stdout to become writable, writes up to WRITE_BYTES, and advances *at. On failure,
 * returns false with errno set. */
static bool write_some(const struct buffer *lines, size_t *at)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};
    int ready = poll(&out, 1, WRITE_POLL_MS);

    if (ready <= 0) {
        return ready == 0 || errno == EINTR;
    }
    size_t part = lines->len - *at < WRITE_BYTES ? lines->len - *at : WRITE_BYTES;
    ssize_t count = write(STDOUT_FILENO, lines->data + *at, part);
    if (count < 0) {
        return errno == EINTR || errno == EAGAIN;
    }
    *at += (size_t)count;
    return true;
}

/* Writes the buffered lines, keeping the connection alive meanwhile. */
static enum ctl_exit write_lines(struct watching *watching)
{
    for (size_t at = 0; at < watching->lines.len && !watching_is_over(watching);) {
        if (!write_some(&watching->lines, &at)) {
            if (errno != EPIPE) {
                (void)fprintf(stderr, "quorumctl: standard output: %s\n", strerror(errno));
            }
            return CTL_FAILED;
        }
        (void)uv_run(&watching->ctl->loop, UV_RUN_NOWAIT);
    }
    buffer_clear(&watching->lines);
    return CTL_OK;
}

/* Follows the links after a change that might have switched one. The former target's earlier changes come first. */
static void follow_turn(struct watching *watching)
{
    struct ctl *ctl = watching->ctl;
    uint64_t zxid = watching->turned_zxid;

    if (zxid == 0 || client_watch_zxid(watching->watch) < zxid - 1) {
        return;
    }
    enum err err = watching_follow(watching, zxid);
    if (err != ERR_OK && err == ctl->link_err) {
        (void)ctl_fail(ctl, (const char *)watching->name.data, err);
    } else if (err != ERR_OK) {
        watching->turned_zxid = zxid; /* No replica has answered, so try again. */
    }
}

static enum ctl_exit print_run(struct watching *watching)
{
    enum ctl_exit code = CTL_OK;

    while (code == CTL_OK && !watching_is_over(watching)) {
        if (watching->lines.len == 0) {
            client_watch_more(watching->watch);
            ctl_wait(watching->ctl, watching->turned_zxid != 0
                                        ? uv_now(&watching->ctl->loop) + TURN_POLL_MS
                                        : UINT64_MAX);
            follow_turn(watching);
            continue;
        }
        code = write_lines(watching);
        if (watching->once) {
            return code;
        }
    }
    return code;
}

/* ---- the command ---- */

static enum ctl_exit watch_path(struct ctl *ctl, const struct watch_options *options)
{
    struct watching watching = {.ctl = ctl,
                                .reloads = options->reloads,
                                /* The undo service must see the changes that pins hold back. */
                                .host =
                                    options->reloads && !options->may_undo ? options->host : NULL,
                                .changes = options->reloads ? reload_changes : print_changes,
                                .gap = options->reloads ? reload_gap : print_gap,
                                .once = ctl->given['o']};
    enum ctl_exit code = CTL_OK;

    ctl_catch_signal(ctl, SIGTERM);
    ctl_catch_signal(ctl, SIGINT);
    if (options->reloads) {
        code = reload_run(&watching, options);
    } else {
        watching_start(&watching, options->since_zxid);
        code = print_run(&watching);
    }
    if (watching.err != ERR_OK) {
        code = ctl_fail(ctl, (const char *)ctl->path.data, watching.err);
    }
    watching_end(&watching);
    return code;
}

/* Asks the ensemble nothing, because a watch may have to go back first. */
static bool connect_for(struct ctl *ctl, const char *path)
{
    return (ctl->mount == NULL || ctl->is_ensemble_chosen || ctl_use_mount(ctl, ctl->mount)) &&
           ctl_end(ctl, path, ctl_path(ctl, path, &ctl->path)) == CTL_OK &&
           ctl_connect(ctl, /* session */ false);
}

/* A missing mount or key must not leave the files of a crash in place. The next start does the reload. */
static enum ctl_exit fail_to_connect(struct ctl *ctl, const struct watch_options *options)
{
    struct workdir workdir;
    struct install install = {.workdir = &workdir, .place = options->install};

    if (options->install == NULL) {
        return ctl_failed(ctl);
    }
    if (workdir_open(&workdir, options->state) && install_open(&install, options->path) &&
        !install_undo(&install)) {
        (void)ctl_fail_because(ctl, install.failed, ERR_IO, "cannot go back: %s",
                               strerror(install.error));
    }
    install_close(&install);
    workdir_close(&workdir);
    return ctl_failed(ctl);
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct watch_options options;
    enum ctl_exit code = CTL_USAGE;

    if (watch_options_take(ctl, &options)) {
        code = connect_for(ctl, options.path) ? watch_path(ctl, &options)
                                              : fail_to_connect(ctl, &options);
    }
    ctl_close(ctl); /* The client may point into the options. */
    watch_options_done(&options);
    return code;
}

const struct command command_watch = {
    .name = "watch",
    .arguments = "PATH",
    .summary = "print changes, or install them and reload a service",
    .help = "Print a line for each change of the node and of its children, in the order of\n"
            "the log, until a signal (INT, TERM):\n"
            "  ZXID EVENT PATH VERSION [NEW-PATH]\n"
            "EVENT is created, data, attr, removed, renamed or exchanged. A line\n"
            "  ZXID gap FROM-TO\n"
            "says that some changes in this zxid range are lost. Blanks and unprintable\n"
            "bytes in names are shown as \\xNN. Symbolic links in PATH are followed, also\n"
            "when they are switched.\n"
            "\n"
            "  -r, --recursive        include everything below PATH\n"
            "  -s, --since ZXID       start after this entry instead of now\n"
            "  -o, --once             exit after the first change\n"
            "  -e, --exec CMD         instead of printing, run CMD with /bin/sh at the start\n"
            "                         (not with --once) and after each change; it never runs\n"
            "                         twice at the same time\n"
            "      --install DIR      instead of printing, put the files into DIR; implies -r\n"
            "                         and --back. If PATH is a file, name a file\n"
            "      --delete           also remove the files in DIR that were never installed\n"
            "      --service UNIT     reload this systemd unit, or start it if it has failed;\n"
            "                         with --exec, that command reloads it\n"
            "      --health CMD       CMD must pass after each change, within --retry or 10 s\n"
            "      --health-interval TIME\n"
            "                         repeat CMD and look for edits this often (default 5s)\n"
            "      --state DIR        keep the way back in DIR instead of TMPDIR\n"
            "      --file FILE        read PATH and long options from lines such as\n"
            "                         'path = /config/app' and 'install = /etc/app'\n"
            "  -d, --debounce MS      wait until nothing has changed for this many\n"
            "                         milliseconds, or for a TIME with a unit (default 100);\n"
            "                         if changes keep coming, wait at most ten times as long\n"
            "  -c, --check CMD        run CMD first; if it does not exit with 0, this\n"
            "                         version of the data is skipped\n"
            "      --back             if the command fails, run it again with the last state\n"
            "                         that worked\n"
            "      --retry TIME       repeat a failed command for this long, with growing\n"
            "                         pauses, before it counts as failed\n"
            "      --command-timeout TIME\n"
            "                         end a check or command that runs longer; it then\n"
            "                         fails with status 124\n"
            "      --splay TIME       after a change, wait a random time of up to TIME\n"
            "      --name NAME        report under this name (default: the host name)\n"
            "      --no-copy          with -r, make no copy for QUORUMFS_DIR\n"
            "\n"
            "The commands get the variables QUORUMFS_PATH, QUORUMFS_TARGET (that path with\n"
            "its links resolved), QUORUMFS_ZXID, QUORUMFS_VERSION and QUORUMFS_HOST.\n"
            "QUORUMFS_FILE names a private file with the data (not for a directory). With -r,\n"
            "QUORUMFS_DIR names a private copy of the directory as of one moment; without a\n"
            "copy, it names a path that cannot exist. With --once --exec the exit status is\n"
            "that of the command.\n"
            "\n"
            "If PATH has a history, the watch reports its results to 'quorumctl rollout',\n"
            "obeys stages and pins, and skips a state that the host already runs.\n",
    .options = {{'r', "recursive", false},
                {'s', "since", true},
                {'o', "once", false},
                {'e', "exec", true},
                {'d', "debounce", true},
                {'c', "check", true},
                {WATCH_BACK, "back", false},
                {WATCH_SPLAY, "splay", true},
                {WATCH_NAME, "name", true},
                {WATCH_NO_COPY, "no-copy", false},
                {WATCH_COMMAND_TIMEOUT, "command-timeout", true},
                {WATCH_RETRY, "retry", true},
                {WATCH_FILE, "file", true},
                {WATCH_INSTALL, "install", true},
                {WATCH_DELETE, "delete", false},
                {WATCH_SERVICE, "service", true},
                {WATCH_HEALTH, "health", true},
                {WATCH_HEALTH_INTERVAL, "health-interval", true},
                {WATCH_STATE, "state", true}},
    .arguments_max = 1,
    .run = run,
};
