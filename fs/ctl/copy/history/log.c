/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl log: prints the changes at and below a path, oldest first. Each line names the writer.
 */
#include <stdlib.h>
#include <string.h>

#include "common/node/word.h"
#include "fs/ctl/copy/history/journal.h"
#include "fs/ctl/core/moment.h"

#define LINES_DEFAULT 100u
#define PAUSE_NS_MAX  INT64_C(30000000000) /* between two steps of one `rm -r` */

static const char *const words[] = {
    [LOG_LINE_CREATED] = "created",     [LOG_LINE_CHANGED] = "changed",
    [LOG_LINE_REPLACED] = "replaced",   [LOG_LINE_PERMISSIONS] = "rights",
    [LOG_LINE_ATTRIBUTE] = "attribute", [LOG_LINE_REMOVED] = "removed",
    [LOG_LINE_RENAMED] = "renamed",     [LOG_LINE_EXCHANGED] = "exchanged",
    [LOG_LINE_TEMPORARY] = "temporary",
};

struct options {
    uint64_t lines;
    bool shows_all;
};

#define OPTIONS struct options

/* The removals that the line of a removed directory stands for. */
struct removal {
    size_t names;        /* below the directory */
    uint64_t first_zxid; /* of the first of them */
    bool is_cut;         /* it may have begun before the oldest change that was read */
    bool is_folded;      /* this line belongs to the removal of a directory above it */
};

struct log {
    struct journal journal;
    struct log_line *lines;   /* owned */
    struct removal *removals; /* one for each line; owned */
    size_t first;             /* the first line to print */
    size_t count;
    struct buffer cell; /* the result of path_cell */
};

/* A mount shows the data of a directory as a file in it, which `rm -r` removes too. */
static bool is_removal(const struct log_line *line)
{
    return line->kind == LOG_LINE_REMOVED ||
           (line->kind == LOG_LINE_CHANGED && line->last->node_kind == WIRE__KIND__KIND_DIR &&
            line->last->data_bytes == 0);
}

/* Folds the removals that have emptied the directory of this line into it. Other programs may have written elsewhere meanwhile. */
static void fold_removal(struct log *log, size_t index)
{
    const struct log_line *dir = &log->lines[index];
    struct removal *removal = &log->removals[index];
    int64_t begun_ns = dir->last->time_ns;

    for (size_t i = index; i-- > 0;) {
        const struct log_line *line = &log->lines[i];
        bool is_inside = journal_is_within(line->path, dir->path);
        bool is_same_writer = ctl_is_equal(line->last->writer, dir->last->writer);
        if (begun_ns - line->last->time_ns > PAUSE_NS_MAX || is_inside != is_same_writer ||
            (is_inside && !is_removal(line))) {
            return;
        }
        if (is_inside) {
            log->removals[i].is_folded = true;
            removal->names++;
            removal->first_zxid = line->first->zxid;
            begun_ns = line->last->time_ns;
        }
    }
    removal->is_cut = !log->journal.is_complete;
}

/* With `folds`, each `rm -r` becomes one line. */
static void find_removals(struct log *log, bool folds)
{
    size_t count = 0;

    free(log->removals);
    log->removals = xcalloc(log->count + 1, sizeof *log->removals);
    for (size_t i = log->count; folds && i-- > 0;) {
        const struct log_line *line = &log->lines[i];
        if (line->kind == LOG_LINE_REMOVED && line->last->node_kind == WIRE__KIND__KIND_DIR &&
            !log->removals[i].is_folded) {
            fold_removal(log, i);
        }
    }
    for (size_t i = 0; i < log->count; i++) {
        if (!log->removals[i].is_folded) {
            log->lines[count] = log->lines[i];
            log->removals[count++] = log->removals[i];
        }
    }
    log->count = count;
}

/* One extra line is needed because the oldest line might be incomplete. */
static bool has_enough(const struct log *log)
{
    for (size_t i = log->first; i < log->count; i++) {
        if (log->removals[i].is_cut) {
            return false;
        }
    }
    return log->first != 0;
}

/* Reads changes until there are more than `wanted` lines. */
static enum err read_lines(struct log *log, size_t wanted, bool joins)
{
    struct journal *journal = &log->journal;

    do {
        size_t count = journal->count != 0 ? 2 * journal->count : wanted + 1;
        free(log->lines);
        log->lines = NULL;
        TRY(journal_read(journal, count < LOG_CHANGES_MAX ? count : LOG_CHANGES_MAX));
        log->lines = log_lines_make(journal->changes, journal->count, joins, &log->count);
        find_removals(log, joins && !journal->ctl->json);
        log->first = log->count > wanted ? log->count - wanted : 0;
    } while (!journal->is_complete && !has_enough(log) && journal->count < LOG_CHANGES_MAX);
    return ERR_OK;
}

static void log_done(struct log *log)
{
    free(log->lines);
    free(log->removals);
    buffer_done(&log->cell);
    journal_done(&log->journal);
}

static bool is_complete(const struct log *log)
{
    return log->journal.is_complete && log->first == 0;
}

/* ---- text ---- */

static const char *writer_cell(const struct log_line *line)
{
    return line->last->writer.len != 0 ? ESCAPED(line->last->writer) : "- - quorumd";
}

/* Converts `path`, one of the line's paths, for display. The result is relative to the directory that has the
 * history. */
static const char *path_cell(struct log *log, const struct log_line *line, ProtobufCBinaryData path)
{
    ProtobufCBinaryData dir = log->journal.history->path;
    size_t skip = dir.len == 1 ? 1 : dir.len + 1;

    if (ctl_is_equal(path, dir)) {
        path = wire_bytes(".", 1);
    } else if (journal_is_within(path, dir)) {
        path = wire_bytes(path.data + skip, path.len - skip);
    }
    buffer_clear(&log->cell);
    buffer_printf(&log->cell, "%s%s", ESCAPED(path),
                  line->last->node_kind == WIRE__KIND__KIND_DIR ? "/" : "");
    return (const char *)log->cell.data;
}

static void print_permissions(const Wire__LoggedChange *change)
{
    (void)printf("mode %04o, owner %u:%u", change->mode, change->uid, change->gid);
}

static void print_save(struct log *log, const struct log_line *line)
{
    const Wire__LoggedChange *last = line->last;

    (void)fputs(words[line->kind], stdout);
    if (last->node_kind > WIRE__KIND__KIND_DIR) {
        (void)printf(", %s", word_of_kind(last->node_kind));
    } else if (last->node_kind != WIRE__KIND__KIND_DIR || last->data_bytes != 0) {
        (void)printf(", %" PRIu64 " byte%s", last->data_bytes, last->data_bytes == 1 ? "" : "s");
    }
    if (line->kind == LOG_LINE_CHANGED && line->has_permissions) {
        (void)fputs(", ", stdout);
        print_permissions(last);
    }
    if (line->other.len != 0) {
        (void)printf(", backup %s", path_cell(log, line, line->other));
    }
}

static void print_removal(const struct removal *removal)
{
    (void)fputs("removed", stdout);
    if (removal->names == 0) {
        return;
    }
    (void)printf(", with %s%zu name%s in it", removal->is_cut ? "at least " : "", removal->names,
                 removal->names == 1 ? "" : "s");
    if (!removal->is_cut) {
        (void)printf("; restore --missing --at %" PRIu64, removal->first_zxid - 1);
    }
}

static void print_what(struct log *log, const struct log_line *line)
{
    switch (line->kind) {
    case LOG_LINE_CREATED:
    case LOG_LINE_CHANGED:
    case LOG_LINE_REPLACED:
        print_save(log, line);
        break;
    case LOG_LINE_PERMISSIONS:
        (void)fputs("permissions set: ", stdout);
        print_permissions(line->last);
        break;
    case LOG_LINE_ATTRIBUTE:
        (void)fputs("attribute changed", stdout);
        break;
    case LOG_LINE_REMOVED:
        print_removal(&log->removals[line - log->lines]);
        break;
    case LOG_LINE_RENAMED:
        (void)printf("renamed %s %s", line->last->replaced ? "over" : "to",
                     path_cell(log, line, line->other));
        break;
    case LOG_LINE_EXCHANGED:
        (void)printf("exchanged with %s", path_cell(log, line, line->other));
        break;
    case LOG_LINE_TEMPORARY:
        (void)fputs("created and removed", stdout);
        break;
    }
}

/* Prints the note of a transaction below its last line. */
static void print_note(const struct log *log, size_t index, int indent)
{
    const Wire__LoggedChange *change = log->lines[index].last;

    if (index + 1 != log->count && log->lines[index + 1].last->zxid == change->zxid) {
        return;
    }
    if (change->note.len != 0) {
        (void)printf("%*s  note: %s\n", indent, "", ESCAPED(change->note));
    }
    if (change->stop_cause.len != 0) {
        (void)printf("%*s  the deploy stopped: %s\n", indent, "", ESCAPED(change->stop_cause));
    }
}

static void print_table(struct log *log)
{
    int zxid_width = snprintf(NULL, 0, "%4" PRIu64, log->lines[log->count - 1].last->zxid);
    int writer_width = (int)strlen("WHO");
    int path_width = 0;

    for (size_t i = log->first; i < log->count; i++) {
        const struct log_line *line = &log->lines[i];
        writer_width = ctl_widen(writer_width, strlen(writer_cell(line)));
        path_width = ctl_widen(path_width, strlen(path_cell(log, line, line->path)));
    }
    (void)printf("%-*s  %-*s  %-*s  WHAT\n", zxid_width, "ZXID", WHEN_DATE_BYTES,
                 when_is_utc() ? "TIME (UTC)" : "TIME (LOCAL)", writer_width, "WHO");
    for (size_t i = log->first; i < log->count; i++) {
        const struct log_line *line = &log->lines[i];
        (void)printf("%-*" PRIu64 "  %.*s  %-*s  ", zxid_width, line->last->zxid, WHEN_DATE_BYTES,
                     when_format(line->last->time_ns).text, writer_width, writer_cell(line));
        (void)printf("%-*s  ", path_width, path_cell(log, line, line->path));
        print_what(log, line);
        (void)putchar('\n');
        print_note(log, i, zxid_width);
    }
}

static void print_text(struct log *log)
{
    const Wire__History *history = log->journal.history;

    (void)printf("The history of %s begins at %s.\n", ESCAPED(history->path),
                 moment_format(history->since_ns, history->since_zxid).text);
    if (!is_complete(log)) {
        (void)printf("Older lines are left out: --lines shows more.\n");
    }
    if (log->count != 0) {
        print_table(log);
    } else {
        (void)printf("No change to this path is recorded.\n");
    }
}

/* ---- JSON ---- */

static json_t *line_json(const struct log_line *line)
{
    const Wire__LoggedChange *last = line->last;
    const char *other_key = line->kind == LOG_LINE_REPLACED ? "backup" : "to";

    return OBJECT(FIELD("zxid", last->zxid), FIELD("first_zxid", line->first->zxid),
                  FIELD("time_ns", last->time_ns), FIELD("writer", last->writer),
                  FIELD("what", words[line->kind]), FIELD("path", line->path),
                  FIELD_IF(line->other.len != 0, other_key, line->other),
                  FIELD("kind", word_of_kind(last->node_kind)), FIELD("bytes", last->data_bytes),
                  FIELD("mode", json_sprintf("%04o", last->mode)), FIELD("uid", last->uid),
                  FIELD("gid", last->gid), FIELD_IF(last->note.len != 0, "note", last->note),
                  FIELD_IF(last->stop_cause.len != 0, "stop_cause", last->stop_cause));
}

static void print_json(const struct log *log)
{
    const Wire__History *history = log->journal.history;
    json_t *changes = json_array();

    for (size_t i = log->first; i < log->count; i++) {
        (void)json_array_append_new(changes, line_json(&log->lines[i]));
    }
    ctl_json_print(OBJECT(FIELD("directory", history->path),
                          FIELD("since_zxid", history->since_zxid),
                          FIELD("since_ns", history->since_ns), FLAG("complete", is_complete(log)),
                          FIELD("changes", changes)));
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct options options = {.lines = LINES_DEFAULT};
    struct moment newest = {0};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (!ctl_open(ctl, ctl->argv[0], /* session */ false) ||
        !moment_find(ctl, &ctl->path, ctl->argv[0], &newest)) {
        return ctl_failed(ctl);
    }
    AUTO(log_done)
    struct log log = {.journal = {.ctl = ctl, .scope = (const char *)ctl->path.data}};
    enum err err = read_lines(&log, options.lines, /* joins */ !options.shows_all);
    if (err != ERR_OK) {
        return ctl_fail(ctl, ctl->argv[0], err);
    }
    if (ctl->json) {
        print_json(&log);
    } else {
        print_text(&log);
    }
    return CTL_OK;
}

static const struct option_row rows[] = {
    {"lines", 'n', "N", "show the newest N lines (default 100)",
     AS_NUMBER(lines, 1, LOG_CHANGES_MAX, "a number of lines"), .shows_limits = true},
    {"all", 'a', NULL, "show each step, and temporary files", AS_FLAG(shows_all)},
    {0},
};

const struct command command_log = {
    .name = "log",
    .arguments = "PATH",
    .summary = "show who changed a file or directory, and when",
    .help = "List the recorded changes to PATH and everything below it, oldest first: zxid,\n"
            "time, host, user and program, and what happened. PATH need not exist any more.\n"
            "Saving a file is shown as one line, even if it took several steps, and so is an\n"
            "'rm -r'. Pass a line's zxid to --at of get, diff or restore for the state after\n"
            "that change.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
