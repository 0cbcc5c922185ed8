/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports on the directories that have a history. /histories?after=COOKIE lists them with their latest changes, and the
 * metrics show their sizes.
 */
#include <stdlib.h>
#include <string.h>

#include "common/host/prometheus.h"
#include "server/base/state.h"
#include "server/http/answer.h"
#include "server/http/public_log.h"

#define LINES_SHOWN 8u /* per history */
/* Approximate limit on the work for one reply. The work is the number of histories and changes examined. */
#define REPLY_WORK_MAX 96u

/* Gets the path of a directory. Returns false if an anonymous client is not allowed to list the directory. */
static bool find_public_path(struct replica *replica, uint64_t ino, struct buffer *out)
{
    return !replica->options.hides_tree && tree_path(replica->tree, ino, out) == ERR_OK &&
           public_check_listable(replica->tree, out->data, out->len, 0) == ERR_OK;
}

/* Returns the newest lines, newest first. */
static json_t *lines_json(const struct public_log *log)
{
    json_t *lines = json_array();

    for (size_t i = 0; i < log->line_count && i < LINES_SHOWN; i++) {
        (void)json_array_append_new(lines,
                                    public_log_line_json(&log->lines[log->line_count - 1 - i]));
    }
    return lines;
}

/* Appends a history to the list, unless its directory is hidden. Returns the number of changes examined. */
static size_t add_history(struct replica *replica, const struct tree_history *history, json_t *list)
{
    struct public_log log = {.lines = NULL};
    struct buffer path = {0};

    if (find_public_path(replica, history->ino, &path) &&
        public_log_read(replica->tree, &path, &log) == ERR_OK) {
        (void)json_array_append_new(
            list,
            json_pack("{s:o, s:I, s:f, s:I, s:o, s:b}", "path", json_of_name(path.data, path.len),
                      "bytes", (json_int_t)history->bytes, "bytes_max", (double)history->bytes_max,
                      "since_ms", (json_int_t)(history->since_ns / 1000000), "changes",
                      lines_json(&log), "more", !log.is_complete || log.line_count > LINES_SHOWN));
    }
    public_log_done(&log);
    buffer_done(&path);
    return log.examined;
}

enum err answer_histories(const struct question *question, struct answer *answer)
{
    const char *after = question->argument(question, "after");
    uint64_t ino = after != NULL ? strtoull(after, NULL, 10) : 0;
    json_t *list = json_array();
    json_t *json = json_pack("{s:O}", "histories", list);
    struct tree_history history;

    for (size_t work = 0; tree_history_next(question->replica->tree, ino, &history); work++) {
        if (work >= REPLY_WORK_MAX) {
            (void)json_object_set_new(json, "after", json_integer((json_int_t)ino));
            break;
        }
        work += add_history(question->replica, &history, list);
        ino = history.ino + 1;
    }
    json_decref(list);
    return answer_json(answer, json);
}

void histories_metrics(struct replica *replica, struct buffer *out)
{
    struct tree_history history;
    AUTO(buffer_done) struct buffer path = {0};
    uint64_t hidden_bytes = 0;

    prometheus_head(out, "history_bytes", "gauge", "bytes used by the history of a directory");
    for (uint64_t ino = 0; tree_history_next(replica->tree, ino, &history); ino = history.ino + 1) {
        if (find_public_path(replica, history.ino, &path)) {
            json_auto_t *name = json_of_name(path.data, path.len);
            metric_of_path(out, "history_bytes", name, NULL, history.bytes);
        } else {
            hidden_bytes += history.bytes;
        }
    }
    if (hidden_bytes != 0) {
        metric_of_path(out, "history_bytes", NULL, NULL, hidden_bytes);
    }
}
