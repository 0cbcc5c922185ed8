/* SPDX-License-Identifier: Apache-2.0
 *
 * The report operation, and the removal of old reports.
 *
 * Old reports are removed incrementally. Each new report advances a cursor over the next two stored reports, and
 * removes them if they are no longer needed. In a rollout every host sends a report, so the cursor then passes over the
 * whole list.
 *
 * Invariants:
 *   1. There is at most one report per session, and at most one per name. Each 'Y' 'r' row has one 'Y' 'n' row that
 *      points to it.
 *   2. The row 'Y' 's' counts the reports. No report is ever refused for lack of room, yet the count stays below
 *      REPORTS_KEPT_MAX + SESSIONS_MAX. At most SESSIONS_MAX reports have a live session. While there are more than
 *      REPORTS_KEPT_MAX reports, the cursor removes every visited report whose session has ended. The cursor visits two
 *      reports for each report that is added.
 */
#include "server/tree/tree_operation.h"
#include "server/tree/tree_pin.h"

#define SWEEP_REPORTS    2u
#define NAME_BYTES       (HOST_NAME_BYTES_MAX + 1 + WATCHED_PATH_BYTES_MAX)
#define DIR_PREFIX_BYTES 10u /* 'Y' 'n' be64(directory) */
#define REPORT_NAMES     60u /* offset of the host, the path and the output, after report_fields */
#define SWEEP_KEY        ((struct row_key){.len = 2, .bytes = "Ys"})

static const struct row_field report_fields[] = {
    ROW_FIELD(report, at.dir, 8),      ROW_FIELD(report, key, 8),
    ROW_FIELD(report, zxid, 8),        ROW_FIELD(report, running_zxid, 8),
    ROW_FIELD(report, time_ns, 8),     ROW_FIELD(report, age_ms, 8),
    ROW_FIELD(report, uid, 4),         ROW_FIELD(report, exit_status, 4),
    ROW_FIELD(report, refused, 1),     ROW_FIELD(report, host.len, 1),
    ROW_FIELD(report, at.path.len, 2), {0},
};

/* The content of the 'Y' 's' row: the number of reports, and the position of the sweep that removes old reports. */
struct sweep {
    uint64_t count;
    uint64_t after; /* session id after which the sweep continues */
};

/* ---- rows ---- */

static struct row_key key_of_kind(uint8_t kind, uint64_t number)
{
    struct row_key key = {.len = 2, .bytes = {'Y', kind}};

    key_append(&key, number, 8);
    return key;
}

static uint8_t *put_name(uint8_t *to, struct node_name name)
{
    if (name.len != 0) {
        memcpy(to, name.bytes, name.len);
    }
    return to + name.len;
}

/* Builds the key of a report's 'Y' 'n' row. The key points into `room`. */
static struct row_key key_of_name(const struct report *report, uint8_t room[static NAME_BYTES])
{
    struct row_key key = key_of_kind('n', report->at.dir);
    uint8_t *end = put_name(room, report->host);

    *end = '\0';
    end = put_name(end + 1, report->at.path);
    key_append(&key, report->key, 8);
    key_append(&key, report->uid, 8);
    key.name = name_of(room, (size_t)(end - room));
    return key;
}

static struct sweep sweep_load(struct tree *tree)
{
    const struct buffer *row = row_read(tree, SWEEP_KEY);

    if (row == NULL) {
        return (struct sweep){.count = 0};
    }
    CHECK_OP(row->len, ==, 16);
    return (struct sweep){get_be64(row->data), get_be64(row->data + 8)};
}

static void sweep_store(struct tree *tree, const struct sweep *sweep)
{
    uint8_t row[16];

    if (sweep->count == 0) {
        row_remove(tree, SWEEP_KEY);
        return;
    }
    put_be64(row, sweep->count);
    put_be64(row + 8, sweep->after);
    row_put(tree, SWEEP_KEY, row, sizeof row);
}

static void report_store(struct tree *tree, const struct report *report)
{
    uint8_t row[REPORT_NAMES + NAME_BYTES + REPORT_OUTPUT_BYTES_MAX];
    uint8_t *end = fields_encode(report_fields, report, row);

    end = put_name(put_name(put_name(end, report->host), report->at.path), report->output);
    row_put(tree, key_of_kind('r', report->session), row, (size_t)(end - row));
}

static void report_remove(struct tree *tree, const struct report *report, struct sweep *sweep)
{
    uint8_t room[NAME_BYTES];

    CHECK(sweep->count > 0);
    row_remove(tree, key_of_name(report, room));
    row_remove(tree, key_of_kind('r', report->session));
    sweep->count--;
}

/* ---- batches ---- */

/* Copies a row. The buffer might still move, so batch_finish sets the name pointers later. */
static void batch_add(struct report_batch *batch, uint64_t session, const uint8_t *row, size_t len)
{
    CHECK(batch->count < REPORT_BATCH_MAX && len > REPORT_NAMES);
    struct report *report = &batch->report[batch->count++];
    *report = (struct report){.session = session};
    fields_decode(report_fields, row, len, report);
    CHECK_OP(len, >=, REPORT_NAMES + report->host.len + report->at.path.len);
    report->output.len = len - REPORT_NAMES - report->host.len - report->at.path.len;
    append(&batch->rows, row + REPORT_NAMES, len - REPORT_NAMES);
}

static void batch_finish(struct report_batch *batch)
{
    const uint8_t *names = batch->rows.data;

    for (size_t i = 0; i < batch->count; i++) {
        struct report *report = &batch->report[i];
        report->host.bytes = names;
        report->at.path.bytes = report->host.bytes + report->host.len;
        report->output.bytes = report->at.path.bytes + report->at.path.len;
        names = report->output.bytes + report->output.len;
    }
}

/* Replaces the batch with the report of a session. Returns false if the session has none. */
static bool batch_get(struct tree *tree, uint64_t session, struct report_batch *out)
{
    const struct buffer *row = row_read(tree, key_of_kind('r', session));

    out->count = 0;
    buffer_clear(&out->rows);
    if (row != NULL) {
        batch_add(out, session, row->data, row->len);
    }
    batch_finish(out);
    return out->count != 0;
}

struct gathering {
    struct report_batch *batch;
    size_t count_max;
};

static bool gather(void *arg, const struct row *row)
{
    const struct gathering *gathering = arg;

    CHECK_OP(row->key_len, ==, 10);
    batch_add(gathering->batch, get_be64(row->key + 2), row->value, row->value_len);
    return gathering->batch->count < gathering->count_max;
}

void reports_load(struct tree *tree, uint64_t after, size_t count_max, struct report_batch *out)
{
    struct gathering gathering = {.batch = out, .count_max = count_max};

    out->count = 0;
    buffer_clear(&out->rows);
    if (after < UINT64_MAX) {
        row_scan(tree, key_of_kind('r', after + 1), 2, gather, &gathering);
    }
    batch_finish(out);
}

void reports_find(struct tree *tree, const struct report *name, struct report_batch *out)
{
    uint8_t room[NAME_BYTES];
    uint64_t session = row_number(tree, key_of_name(name, room));

    out->count = 0;
    CHECK(session == 0 || batch_get(tree, session, out));
}

/* ---- removal ---- */

bool report_is_away(struct tree *tree, const struct report *report)
{
    struct tree_session session;

    return !tree_session_get(tree, report->session, &session);
}

/* True if the report should be removed. All reports of an ended history are removed. Any other report is removed only
 * after its session has ended, and only if it is too old or there are too many reports. */
static bool is_due(struct tree *tree, const struct report *report, const struct sweep *sweep,
                   uint64_t age_ms)
{
    struct tree_history history;

    if (!tree_history_next(tree, report->at.dir, &history) || history.ino != report->at.dir) {
        return true;
    }
    return (sweep->count > REPORTS_KEPT_MAX || age_ms > report->age_ms + history.keep_ms) &&
           report_is_away(tree, report);
}

static void sweep_advance(struct tree *tree, struct sweep *sweep, uint64_t age_ms,
                          struct report_batch *batch)
{
    reports_load(tree, sweep->after, SWEEP_REPORTS, batch);
    sweep->after = batch->count == SWEEP_REPORTS ? batch->report[batch->count - 1].session : 0;
    for (size_t i = 0; i < batch->count; i++) {
        if (is_due(tree, &batch->report[i], sweep, age_ms)) {
            report_remove(tree, &batch->report[i], sweep);
        }
    }
}

static bool gather_session(void *arg, const struct row *row)
{
    struct buffer *sessions = arg;

    CHECK_OP(row->value_len, ==, 8);
    append(sessions, row->value, 8);
    return sessions->len < 8 * REPORT_BATCH_MAX;
}

bool reports_drop(struct tree *tree, uint64_t dir)
{
    struct report_batch batch = {.count = 0};
    struct sweep sweep = sweep_load(tree);
    struct buffer sessions = {0};

    row_scan(tree, key_of_kind('n', dir), DIR_PREFIX_BYTES, gather_session, &sessions);
    size_t count = sessions.len / 8;
    for (size_t i = 0; i < count; i++) {
        CHECK(batch_get(tree, get_be64(sessions.data + 8 * i), &batch));
        report_remove(tree, &batch.report[0], &sweep);
    }
    if (count != 0) {
        sweep_store(tree, &sweep);
    }
    buffer_done(&sessions);
    buffer_done(&batch.rows);
    return count < REPORT_BATCH_MAX;
}

/* ---- the operation ---- */

bool report_host_is_valid(ProtobufCBinaryData host)
{
    return host.len != 0 && host.len <= HOST_NAME_BYTES_MAX &&
           memchr(host.data, '\0', host.len) == NULL;
}

bool report_is_valid(const void *message)
{
    const Wire__ReportOp *op = message;

    return address_is_valid(op->at) && report_host_is_valid(op->host) &&
           op->output.len <= REPORT_OUTPUT_BYTES_MAX;
}

/* Maps the report's name to its session. First removes any earlier report that has the same name or the same
 * session. */
static void assign_name(struct tree *tree, const struct report *report, struct sweep *sweep,
                        struct report_batch *batch)
{
    uint8_t room[NAME_BYTES];
    const struct row_key name = key_of_name(report, room);
    const uint64_t sessions[] = {row_number(tree, name), report->session};

    if (sessions[0] == report->session) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        if (batch_get(tree, sessions[i], batch)) {
            report_remove(tree, &batch->report[0], sweep);
        }
    }
    row_put_count(tree, name, report->session);
    sweep->count++;
}

enum err tree_report(struct apply *apply, const void *message)
{
    const Wire__ReportOp *op = message;
    struct tree *tree = apply->tree;
    struct report report = {
        .host = name_from_wire(op->host),
        .key = apply->who.key,
        .uid = apply->who.uid,
        .session = apply->session,
        .zxid = op->zxid,
        .running_zxid = op->running_zxid,
        .time_ns = apply->now_ns,
        .age_ms = tree_age_ms(tree),
        .exit_status = op->exit_status,
        .refused = op->refused,
        .output = name_from_wire(op->output),
    };
    enum err err = watched_path_find(apply, op->at, ACCESS_READ, &report.at);

    if (err != ERR_OK) {
        return err;
    }
    /* Refuse a zxid that lies in the future. Otherwise the host would later appear to have loaded changes that it never
     * saw. */
    if (op->zxid >= apply->zxid || op->running_zxid >= apply->zxid) {
        return ERR_HISTORY_FUTURE;
    }
    struct report_batch batch = {.count = 0};
    struct sweep sweep = sweep_load(tree);
    assign_name(tree, &report, &sweep, &batch);
    report_store(tree, &report);
    sweep_advance(tree, &sweep, report.age_ms, &batch);
    sweep_store(tree, &sweep);
    buffer_done(&batch.rows);
    return ERR_OK;
}
