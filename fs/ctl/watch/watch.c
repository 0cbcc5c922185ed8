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

#define DEBOUNCE_MS_DEFAULT 100u
#define DEBOUNCE_MS_MAX     3600000u
#define OPTION_MS_MAX       86400000u /* for --splay, --command-timeout and --retry */
#define TURN_POLL_MS        100u /* how often a link that may have been switched is looked at again */
#define WRITE_BYTES         4096u /* PIPE_BUF; a pipe that polls as writable accepts this much */
#define WRITE_POLL_MS       50    /* how often the connection is serviced while stdout blocks */

enum {
    BACK = 1, /* ids of the options that have no short form */
    SPLAY,
    NAME,
    NO_COPY,
    COMMAND_TIMEOUT,
    RETRY,
};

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

/* Waits until a replica has reported the zxid at which the stream begins. */
static void wait_for_start(struct watching *watching)
{
    uint64_t until_ms = uv_now(&watching->ctl->loop) + watching->ctl->timeout_ms;

    while (!watching->started && !watching_is_over(watching)) {
        if (uv_now(&watching->ctl->loop) >= until_ms) {
            watching->err = ERR_TIMEOUT;
            return;
        }
        ctl_wait(watching->ctl, until_ms);
    }
}

/* Starts all streams. A printing watch needs no target, so it outlasts a link that leads nowhere. */
static void start(struct watching *watching, uint64_t since_zxid)
{
    struct ctl *ctl = watching->ctl;

    watching->err = watching_begin(watching, since_zxid);
    wait_for_start(watching);
    if (watching_is_over(watching)) {
        return;
    }
    enum err err = watching_follow(watching, client_watch_zxid(watching->watch));
    if (err != ERR_OK && err == ctl->link_err && !watching->reloads) {
        (void)ctl_fail(ctl, (const char *)watching->name.data, err);
    } else if (err != ERR_OK && !ctl->interrupted) {
        watching->err = err;
    }
}

static enum ctl_exit watch_path(struct watching *watching, uint64_t since_zxid,
                                const struct reload_options *reload)
{
    struct ctl *ctl = watching->ctl;
    enum ctl_exit code = CTL_OK;

    watching->reloads = reload->exec != NULL;
    watching->changes = watching->reloads ? reload_changes : print_changes;
    watching->gap = watching->reloads ? reload_gap : print_gap;
    ctl_catch_signal(ctl, SIGTERM);
    ctl_catch_signal(ctl, SIGINT);
    start(watching, since_zxid);
    if (!watching_is_over(watching)) {
        code = watching->reloads ? reload_run(watching, reload) : print_run(watching);
    }
    if (watching->err != ERR_OK) {
        code = ctl_fail(ctl, (const char *)ctl->path.data, watching->err);
    }
    watching_end(watching);
    return code;
}

/* True if the character is allowed in a host name. Commas are forbidden because they separate the patterns of `rollout
 * only`. Blanks are forbidden because they separate table columns. */
static bool is_host_letter(char letter)
{
    return (unsigned char)letter > ' ' && letter != ',' && letter != '\x7f';
}

/* Gets the host name for reports. This is the value of --name, or by default the system's host name. Invalid characters
 * in the system's name become '_'. Returns false if --name is invalid. */
static bool take_host(const struct ctl *ctl, char host[static HOST_NAME_BYTES_MAX + 1])
{
    const char *name = ctl->value[NAME];

    if (name != NULL) {
        (void)snprintf(host, HOST_NAME_BYTES_MAX + 1, "%s", name);
    } else if (gethostname(host, HOST_NAME_BYTES_MAX + 1) != 0 || host[0] == '\0') {
        (void)snprintf(host, HOST_NAME_BYTES_MAX + 1, "localhost");
    }
    for (char *letter = host; *letter != '\0'; letter++) {
        if (!is_host_letter(*letter)) {
            *letter = '_';
        }
    }
    return name == NULL || (name[0] != '\0' && strcmp(name, host) == 0);
}

static enum ctl_exit take_reload_options(const struct ctl *ctl, struct reload_options *out)
{
    *out = (struct reload_options){.exec = ctl->value['e'],
                                   .check = ctl->value['c'],
                                   .debounce_ms = DEBOUNCE_MS_DEFAULT,
                                   .copies = ctl->given['r'] && !ctl->given[NO_COPY],
                                   .may_undo = ctl->given[NO_COPY],
                                   .goes_back = ctl->given[BACK]};
    if (!ctl_duration(ctl, ctl->value['d'], 1, 0, DEBOUNCE_MS_MAX, &out->debounce_ms) ||
        !ctl_duration(ctl, ctl->value[SPLAY], SECOND_MS, 0, OPTION_MS_MAX, &out->splay_ms) ||
        !ctl_duration(ctl, ctl->value[COMMAND_TIMEOUT], SECOND_MS, 1, OPTION_MS_MAX,
                      &out->timeout_ms) ||
        !ctl_duration(ctl, ctl->value[RETRY], SECOND_MS, 0, OPTION_MS_MAX, &out->retry_ms)) {
        return CTL_USAGE;
    }
    if (!take_host(ctl, out->host)) {
        return ctl_usage(ctl,
                         "--name takes 1 to %u bytes without blanks, commas or control characters",
                         HOST_NAME_BYTES_MAX);
    }
    if (out->exec == NULL && (out->check != NULL || ctl->given['d'])) {
        return ctl_usage(ctl, "--check and --debounce require --exec");
    }
    if (out->exec == NULL &&
        (out->goes_back || ctl->given[SPLAY] || ctl->given[NAME] || ctl->given[NO_COPY])) {
        return ctl_usage(ctl, "--back, --splay, --name and --no-copy require --exec");
    }
    if (out->exec == NULL && (ctl->given[COMMAND_TIMEOUT] || ctl->given[RETRY])) {
        return ctl_usage(ctl, "--command-timeout and --retry require --exec");
    }
    return CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct watching watching = {.ctl = ctl, .once = ctl->given['o']};
    struct reload_options reload;
    uint64_t since_zxid = 0;

    if (!ctl_number(ctl, 's', 0, UINT64_MAX - 1, &since_zxid, "a zxid") ||
        take_reload_options(ctl, &reload) != CTL_OK) {
        return CTL_USAGE;
    }
    ctl->host = ctl->value[NAME];
    return ctl_open(ctl, ctl->argv[0], /* session */ false)
               ? watch_path(&watching, since_zxid, &reload)
               : ctl_failed(ctl);
}

const struct command command_watch = {
    .name = "watch",
    .arguments = "PATH",
    .summary = "print changes, or run a command after each",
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
            "  -d, --debounce MS      wait until nothing has changed for this many\n"
            "                         milliseconds, or for a TIME with a unit (default 100);\n"
            "                         if changes keep coming, wait at most ten times as long\n"
            "  -c, --check CMD        run CMD before --exec; if it does not exit with 0, this\n"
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
            "If PATH has a history, --exec reports each result to 'quorumctl rollout', obeys\n"
            "'rollout only', and does not run for a state that the host already runs.\n",
    .options = {{'r', "recursive", false},
                {'s', "since", true},
                {'o', "once", false},
                {'e', "exec", true},
                {'d', "debounce", true},
                {'c', "check", true},
                {BACK, "back", false},
                {SPLAY, "splay", true},
                {NAME, "name", true},
                {NO_COPY, "no-copy", false},
                {COMMAND_TIMEOUT, "command-timeout", true},
                {RETRY, "retry", true}},
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
