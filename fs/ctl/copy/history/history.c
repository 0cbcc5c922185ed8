/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl history: shows or changes the history setting of a directory.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "fs/ctl/copy/history/journal.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/rollout_table.h"
#include "fs/ctl/core/subtree.h"

#define NS_PER_MS  1000000
#define SAMPLE_MAX 1000u /* number of recent changes that are searched for the busiest path */
#define SAMPLE_MIN 100u  /* below this many changes, no busiest path is reported */

#define OPTIONS Wire__HistoryOp

/* The path with the most changes in a sample. */
struct busiest {
    ProtobufCBinaryData path;
    size_t changes;
    size_t sample; /* number of changes examined; 0 if there were too few */
};

/* ---- showing ---- */

static int compare_paths(const void *a, const void *b)
{
    const Wire__LoggedChange *left = *(const Wire__LoggedChange *const *)a;
    const Wire__LoggedChange *right = *(const Wire__LoggedChange *const *)b;

    return ctl_compare(left->path, right->path);
}

static struct busiest find_busiest(const struct journal *journal)
{
    const Wire__LoggedChange *sample[SAMPLE_MAX];
    struct busiest out = {.sample = journal->count < SAMPLE_MAX ? journal->count : SAMPLE_MAX};
    size_t run = 0;

    if (out.sample < SAMPLE_MIN) {
        return (struct busiest){.sample = 0};
    }
    for (size_t i = 0; i < out.sample; i++) {
        sample[i] = journal->changes[i].logged;
    }
    qsort(sample, out.sample, sizeof *sample, compare_paths);
    for (size_t i = 0; i < out.sample; i++) {
        run = i != 0 && compare_paths(&sample[i - 1], &sample[i]) == 0 ? run + 1 : 1;
        if (run > out.changes) {
            out.changes = run;
            out.path = sample[i]->path;
        }
    }
    return out;
}

static void print_text(const struct ctl *ctl, const Wire__History *history,
                       const struct busiest *busiest)
{
    if (history == NULL) {
        (void)printf("%s has no history\n", ESCAPED(ctl->path));
        return;
    }
    if (history->none) {
        (void)printf("%s is set to keep no history\n", ESCAPED(history->path));
        return;
    }
    (void)printf("%s keeps %s, at most %s; uses %s, since %s\n", ESCAPED(history->path),
                 when_format_duration(history->keep_ms).text,
                 text_of_bytes(history->bytes_max).text, text_of_bytes(history->bytes).text,
                 moment_format(history->since_ns, history->since_zxid).text);
    if (busiest->sample != 0 && 100 * busiest->changes >= busiest->sample) {
        (void)printf("%zu %% of the last %zu changes: %s\n",
                     100 * busiest->changes / busiest->sample, busiest->sample,
                     ESCAPED(busiest->path));
    }
}

static json_t *make_json(const Wire__History *history, const struct busiest *busiest)
{
    bool keeps = history != NULL && !history->none;
    json_t *object =
        OBJECT(FLAG("keeps", keeps), FIELD_IF(history != NULL, "directory", history->path));

    if (keeps) {
        OBJECT_ADD(object, FIELD("keep_ms", history->keep_ms),
                   FIELD("bytes_max", history->bytes_max), FIELD("bytes", history->bytes),
                   FIELD("since_zxid", history->since_zxid), FIELD("since_ns", history->since_ns));
    }
    if (busiest->sample != 0) {
        OBJECT_ADD(object, FIELD("busiest", busiest->path),
                   FIELD("busiest_changes", busiest->changes),
                   FIELD("sampled_changes", busiest->sample));
    }
    return object;
}

static enum err show(struct ctl *ctl)
{
    AUTO(journal_done) struct journal journal = {.ctl = ctl, .scope = (const char *)ctl->path.data};
    Wire__Answer *answer = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_HISTORY_READ(AT_TARGET(ctl)), &answer);

    if (err == ERR_NO_HISTORY) {
        /* Look up the path only to get an error if it does not exist. */
        TRY(ctl_ask(ctl, REQUEST_LOOKUP(AT_TARGET(ctl)), NULL));
    } else {
        TRY(err);
        TRY(journal_read(&journal, SAMPLE_MAX));
    }
    const Wire__History *history = answer != NULL ? answer->history : NULL;
    const struct busiest busiest = find_busiest(&journal);
    if (ctl->json) {
        ctl_json_print(make_json(history, &busiest));
    } else {
        print_text(ctl, history, &busiest);
    }
    return ERR_OK;
}

/* ---- setting ---- */

static bool take_keep(const struct ctl *ctl, struct option_use use, void *field)
{
    return parse_duration(use.text, /* unit_ms */ 0, 1000, HISTORY_KEEP_MS_MAX, field) == ERR_OK ||
           BAD_USAGE(ctl, "'%s' is not a duration such as 90m, 12h or 30d (at most 100 years)",
                     use.text);
}

static enum ctl_exit take_options(const struct ctl *ctl, Wire__HistoryOp *out, bool *out_sets)
{
    int actions = option_is_any_given(ctl, OPTION_NAMES("keep", "bytes", "create")) +
                  option_is_given(ctl, "none") + option_is_given(ctl, "inherit") +
                  option_is_given(ctl, "forget");

    *out_sets = actions != 0;
    if (actions > 1) {
        return ctl_usage(ctl,
                         "--none, --inherit and --forget cannot be combined with other options");
    }
    if (actions == 0 && option_is_given(ctl, "force")) {
        return ctl_usage(ctl, "--force needs an option that changes the setting");
    }
    if (!OPTIONS_TAKE(ctl, out)) {
        return CTL_USAGE;
    }
    if (option_is_given(ctl, "none")) {
        out->action = WIRE__HISTORY_ACTION__HISTORY_NONE;
    } else if (option_is_given(ctl, "inherit")) {
        out->action = WIRE__HISTORY_ACTION__HISTORY_INHERIT;
    } else if (option_is_given(ctl, "forget")) {
        out->action = WIRE__HISTORY_ACTION__HISTORY_FORGET;
    }
    return CTL_OK;
}

static enum ctl_exit refused(const struct ctl *ctl, const char *path, enum err err)
{
    static const char *const reasons[] = {
        [ERR_NO_NODE] = "no such node: --create makes the directory",
        [ERR_PERM] = "only root may change a history setting",
        [ERR_NOT_DIR] = "not a directory: set the history of the directory that contains it",
        [ERR_INVALID] = "ephemeral nodes, containers and nodes with a time to live have no history",
        [ERR_NO_HISTORY] = "no history of its own: quorumctl history shows which one applies",
        [ERR_CROSS_HISTORY] = "a file has hard links inside and outside: replace one with a copy",
    };

    if ((size_t)err < sizeof reasons / sizeof reasons[0] && reasons[err] != NULL) {
        return ctl_fail_because(ctl, path, err, "%s", reasons[err]);
    }
    return ctl_fail(ctl, path, err);
}

/* ---- what a setting drops ---- */

static bool is_on(const Wire__History *history)
{
    return history != NULL && !history->none;
}

/* True if the setting is that of a directory above ctl->path. */
static bool is_inherited(const struct ctl *ctl, const Wire__History *history)
{
    return history->path.len != ctl->path.len;
}

/* True if the change has replaced or removed nothing. `older` is the change before it, or NULL. */
static bool only_adds(const Wire__LoggedChange *change, const Wire__LoggedChange *older)
{
    if (change->kind == WIRE__EVENT_KIND__EVENT_CREATED) {
        return !change->replaced;
    }
    /* A mount creates an empty file, and then gives it its first content. */
    return change->kind == WIRE__EVENT_KIND__EVENT_DATA && older != NULL &&
           older->kind == WIRE__EVENT_KIND__EVENT_CREATED && older->ino == change->ino &&
           older->data_bytes == 0;
}

/* Sets *out to true if the history has something of ctl->path that the present tree lacks. */
static enum err has_versions(struct ctl *ctl, bool *out)
{
    AUTO(journal_done) struct journal journal = {.ctl = ctl, .scope = ctl_target(ctl)};

    *out = false;
    TRY(journal_read(&journal, 2));
    for (size_t i = 0; !*out && i < journal.count; i++) {
        *out = !only_adds(journal.changes[i].logged,
                          i + 1 < journal.count ? journal.changes[i + 1].logged : NULL);
        TRY(journal_read(&journal, i + 3));
    }
    return ERR_OK;
}

/* Sets *out to true if the options move ctl->path from the history `before` into another one. Versions cannot follow. */
static enum err changes_history(struct ctl *ctl, const Wire__History *before, bool *out)
{
    const char *path = ctl_target(ctl);
    size_t parent_len = (size_t)(strrchr(path, '/') - path);
    Wire__Answer *above = NULL;

    *out = false;
    if (!is_on(before) || option_is_given(ctl, "none") || option_is_given(ctl, "forget")) {
        return ERR_OK;
    }
    if (!option_is_given(ctl, "inherit")) {
        *out = is_inherited(ctl, before);
        return ERR_OK;
    }
    if (is_inherited(ctl, before) || ctl->path.len == 1) {
        return ERR_OK;
    }
    enum err err = ctl_fetch(
        ctl, REQUEST_HISTORY_READ(AT_PATH(path, parent_len != 0 ? parent_len : 1)), &above);
    *out = err == ERR_OK;
    return err == ERR_NO_HISTORY ? ERR_OK : err;
}

/* Sets *out to true if ctl->path leaves the history `before`, and has versions there. They keep their space, because a
 * history frees only its oldest changes. */
static enum err leaves_versions_behind(struct ctl *ctl, const Wire__History *before, bool *out)
{
    *out = is_on(before) && is_inherited(ctl, before) && !option_is_given(ctl, "inherit") &&
           !option_is_given(ctl, "forget");
    if (!*out) {
        return ERR_OK;
    }
    return has_versions(ctl, out);
}

/* Refuses options that ask for a history, but would drop the versions in the present one. */
static enum ctl_exit check_loss(struct ctl *ctl, const Wire__History *before)
{
    const char *argument = ctl->argv[0];
    Wire__Attr attr;
    bool drops = false;
    enum err err = changes_history(ctl, before, &drops);

    if (err == ERR_OK && drops) {
        err = has_versions(ctl, &drops);
    }
    if (err != ERR_OK || !drops) {
        return ctl_end(ctl, argument, err);
    }
    err = node_stat(ctl, AT_TARGET(ctl), &attr);
    if (err == ERR_OK && !subtree_is_dir(&(struct subtree_node){.attr = attr})) {
        return refused(ctl, argument, ERR_NOT_DIR);
    }
    if (option_is_given(ctl, "inherit")) {
        return ctl_fail_because(ctl, argument, ERR_HAS_HISTORY,
                                "its earlier versions cannot move into the history above it, and "
                                "would be dropped; change its limits instead, or use --force");
    }
    return ctl_fail_because(ctl, argument, ERR_HAS_HISTORY,
                            "a setting of its own would drop its earlier versions, which are in "
                            "the history of %s; change that setting instead, or use --force",
                            ESCAPED(before->path));
}

/* Refuses lower limits that would drop versions. A shorter time drops each of them earlier, even if none is that old yet. */
static enum ctl_exit check_limits(struct ctl *ctl, const Wire__History *before,
                                  const Wire__HistoryOp *op)
{
    const char *argument = ctl->argv[0];
    bool drops = false;

    if (!is_on(before) || is_inherited(ctl, before)) {
        return CTL_OK;
    }
    bool is_shorter = op->keep_ms != 0 && op->keep_ms < before->keep_ms;
    bool is_too_small =
        op->bytes_max != 0 && op->bytes_max < before->bytes_max && op->bytes_max < before->bytes;
    if (!is_shorter && !is_too_small) {
        return CTL_OK;
    }
    enum err err = has_versions(ctl, &drops);
    if (err != ERR_OK || !drops) {
        return ctl_end(ctl, argument, err);
    }
    if (is_shorter) {
        return ctl_fail_because(ctl, argument, ERR_HAS_HISTORY,
                                "it would drop its earlier versions after %s instead of %s; use "
                                "--force if you mean that (a month is 30d)",
                                when_format_duration(op->keep_ms).text,
                                when_format_duration(before->keep_ms).text);
    }
    return ctl_fail_because(ctl, argument, ERR_HAS_HISTORY,
                            "its history uses %s, so a limit of %s would drop earlier versions; "
                            "use --force if you mean that",
                            text_of_bytes(before->bytes).text, text_of_bytes(op->bytes_max).text);
}

/* ---- the result ---- */

/* Gets the setting that applies to the path, or NULL if there is none. If time_ns is not 0 and the history reaches back
 * that far, found_zxid is set. */
static const Wire__History *fetch(struct ctl *ctl, int64_t time_ns)
{
    Wire__Answer *answer = NULL;

    (void)ctl_fetch(ctl, REQUEST_HISTORY_READ(AT_TARGET(ctl), .time_ns = time_ns), &answer);
    return answer != NULL ? answer->history : NULL;
}

/* Fetches the setting once the history has shrunk to its size limit, or after the timeout. */
static const Wire__History *fetch_shrunk(struct ctl *ctl)
{
    uint64_t until_ms = uv_now(&ctl->loop) + ctl->timeout_ms;
    const Wire__History *history = fetch(ctl, /* time_ns */ 0);

    while (history != NULL && history->bytes > history->bytes_max &&
           uv_now(&ctl->loop) < until_ms) {
        ctl_pause(ctl);
        history = fetch(ctl, /* time_ns */ 0);
    }
    return history;
}

/* The part of the past that a new setting has dropped. */
struct loss {
    const Wire__History
        *before;      /* the history that applied before, or NULL if it has lost nothing */
    bool is_all;      /* it no longer shows any past of the directory */
    int64_t until_ns; /* otherwise: the end of the lost past */
};

static struct loss find_loss(struct ctl *ctl, const Wire__History *before, const Wire__History *now)
{
    if (!is_on(before)) {
        return (struct loss){.before = NULL};
    }
    if (now == NULL || now->none || now->ino != before->ino || option_is_given(ctl, "forget")) {
        return (struct loss){.before = before, .is_all = true};
    }
    /* The leader drops the changes that are too old a little later. */
    int64_t oldest_ns = clock_realtime_ns() - (int64_t)now->keep_ms * NS_PER_MS;
    const Wire__History *old = oldest_ns > now->since_ns ? fetch(ctl, oldest_ns) : NULL;
    if (old != NULL && old->found_zxid > before->since_zxid) {
        return (struct loss){.before = before, .until_ns = oldest_ns};
    }
    return (struct loss){.before = now->since_zxid > before->since_zxid ? before : NULL,
                         .until_ns = now->since_ns};
}

static void print_held_space(const Wire__History *outer)
{
    (void)printf("Their space is not free yet: it stays in the history of %s (%s) for up to %s.\n",
                 ESCAPED(outer->path), text_of_bytes(outer->bytes).text,
                 when_format_duration(outer->keep_ms).text);
    (void)printf("These commands free it now, but drop the versions of other files too:\n");
    (void)printf("    quorumctl history --force --bytes SIZE %s    # the oldest ones\n",
                 ESCAPED(outer->path));
    (void)printf("    quorumctl history --forget %s                # all\n", ESCAPED(outer->path));
}

/* Prints the new setting, and the past that it has dropped. With `holds_space`, that past still takes space in `before`. */
static void print_result(struct ctl *ctl, const Wire__History *before, bool holds_space)
{
    const Wire__History *now = fetch_shrunk(ctl);
    const struct loss loss = find_loss(ctl, before, now);

    if (ctl->json) {
        json_t *object = make_json(now, &(struct busiest){.sample = 0});
        if (loss.before != NULL) {
            OBJECT_ADD(object, FIELD("dropped_from_ns", loss.before->since_ns),
                       FIELD("dropped_until_ns", loss.is_all ? clock_realtime_ns() : loss.until_ns),
                       FIELD_IF(holds_space, "space_held_by", before->path));
        }
        ctl_json_print(object);
        return;
    }
    print_text(ctl, now, &(struct busiest){.sample = 0});
    if (loss.before != NULL) {
        (void)printf("Dropped the earlier versions of %s from %s until %s.\n", ESCAPED(ctl->path),
                     when_format(loss.before->since_ns).text,
                     loss.is_all ? "now" : when_format(loss.until_ns).text);
    } else if (is_on(before)) {
        (void)printf("Nothing was dropped.\n");
    }
    if (holds_space) {
        print_held_space(before);
    }
}

/* Creates the missing directories of ctl->path. */
static enum err create_directories(struct ctl *ctl)
{
    const struct buffer *path = &ctl->path;
    Wire__Attr attr;

    for (size_t len = 1; len <= path->len; len++) {
        if (len == path->len || path->data[len] == '/') {
            TRY(node_ensure(ctl, AT_PATH(path->data, len), WIRE__KIND__KIND_DIR, &attr));
        }
    }
    return ERR_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    Wire__Request *request = REQUEST_HISTORY(NULL);
    bool sets = false;
    enum ctl_exit code = take_options(ctl, request->op->history, &sets);

    if (code != CTL_OK) {
        return code;
    }
    if (!ctl_open(ctl, ctl->argv[0], /* session */ sets)) {
        return ctl_failed(ctl);
    }
    if (!sets) {
        return ctl_end(ctl, ctl->argv[0], show(ctl));
    }
    Wire__Answer *before = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_HISTORY_READ(AT_TARGET(ctl)), &before);
    if (before == NULL ||
        (err != ERR_OK && err != ERR_NO_HISTORY && !option_is_given(ctl, "create"))) {
        return refused(ctl, ctl->argv[0], err);
    }
    if (!option_is_given(ctl, "force") &&
        (check_loss(ctl, before->history) != CTL_OK ||
         check_limits(ctl, before->history, request->op->history) != CTL_OK)) {
        return ctl_failed(ctl);
    }
    if (option_is_given(ctl, "create") &&
        ctl_end(ctl, ctl->argv[0], create_directories(ctl)) != CTL_OK) {
        return ctl_failed(ctl);
    }
    request->op->history->at = AT_TARGET(ctl);
    size_t pinned = option_is_given(ctl, "none") || option_is_given(ctl, "inherit")
                        ? rollout_count_pinned(ctl)
                        : 0;
    bool holds_space = false;
    err = leaves_versions_behind(ctl, before->history, &holds_space);
    if (err == ERR_OK) {
        err = ctl_ask(ctl, request, NULL);
    }
    if (err != ERR_OK) {
        return refused(ctl, ctl->argv[0], err);
    }
    if (pinned != 0 && rollout_count_pinned(ctl) < pinned) {
        message_warn_about(ctl_target(ctl), ERR_OK,
                           "its pins have ended, so all hosts take the next change");
    }
    print_result(ctl, before->history, holds_space);
    return CTL_OK;
}

static const struct option_row rows[] = {
    {"keep", 'k', "TIME", "keep versions for TIME: 90m, 12h, 30d (the default)",
     AS(take_keep, uint64_t, keep_ms)},
    {"bytes", 'b', "N", "keep at most N bytes (default 1G); N may end in K, M, G",
     AS_BYTES(bytes_max, 1, "a number of bytes above 0, such as 500M or 1G")},
    {"create", 0, NULL, "keep versions, and first make PATH and its parents", NO_FIELD},
    {"none", 0, NULL, "keep no versions here, and drop the existing ones", NO_FIELD},
    {"inherit", 0, NULL, "remove the directory's setting, and drop its history", NO_FIELD},
    {"forget", 0, NULL, "drop the history so far, but keep recording", NO_FIELD},
    {"force", 'f', NULL,
     "lower a limit, or let PATH pass from one history to another, although that drops earlier "
     "versions",
     NO_FIELD},
    {0},
};

const struct command command_history = {
    .name = "history",
    .arguments = "PATH",
    .summary = "show or set how long a directory keeps earlier versions",
    .help = "Show the version history that applies to PATH: its limits, size and beginning.\n"
            "With an option, change the setting of the directory PATH; only root may do so.\n"
            "The command then prints the new setting, and which versions it has dropped.\n"
            "The setting applies to the whole subtree, except directories with their own\n"
            "setting. A full history drops its oldest changes and never makes a write fail.\n"
            "See also log, diff and restore.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .follows_link = true,
    .run = run,
};
