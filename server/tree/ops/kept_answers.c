/* SPDX-License-Identifier: Apache-2.0
 *
 * The answers stay in their rows. A record beside them has the session's password, and a queue lists the kept sessions in
 * the order of their ends.
 *
 * Invariants:
 *   1. A session has a record only while all its answers are there. So a missing answer proves that its command was never
 *      applied.
 *   2. The sizes in the records add up to the total in the queue's head, which is at most KEPT_ANSWERS_BYTES_MAX.
 */
#include "server/tree/ops/kept_answers.h"

#define QUEUE             0u /* stands in the place of a session's id */
#define RECORD_BYTES      (PASSWORD_BYTES + 24u)
#define HEAD_BYTES        16u
#define SESSION_BYTES_MIN KIB /* is added to each size, which limits the number of sessions */
#define OUTDATED_MAX      4u  /* sessions that one entry drops because of their age */

struct record {
    uint8_t password[PASSWORD_BYTES];
    uint64_t ended_zxid;
    int64_t ended_ns;
    uint64_t bytes;
};

struct head {
    uint64_t bytes;
    uint64_t first_zxid; /* no row of the queue is older, so a scan skips no tombstones */
};

static const struct row_field record_fields[] = {
    ROW_FIELD(record, password, PASSWORD_BYTES),
    ROW_FIELD(record, ended_zxid, 8),
    ROW_FIELD(record, ended_ns, 8),
    ROW_FIELD(record, bytes, 8),
    {0},
};

static const struct row_field head_fields[] = {
    ROW_FIELD(head, bytes, 8), ROW_FIELD(head, first_zxid, 8), {0}};

static bool record_load(struct tree *tree, uint64_t session, struct record *out)
{
    const struct buffer *row = row_read(tree, key_of(ANSWER_ROW, session));

    if (row != NULL) {
        CHECK_OP(row->len, ==, RECORD_BYTES);
        fields_decode(record_fields, row->data, row->len, out);
    }
    return row != NULL;
}

static struct head head_load(struct tree *tree)
{
    const struct buffer *row = row_read(tree, key_of(ANSWER_ROW, QUEUE));
    struct head head = {0};

    if (row != NULL) {
        fields_decode(head_fields, row->data, row->len, &head);
    }
    return head;
}

static void head_store(struct tree *tree, const struct head *head)
{
    uint8_t row[HEAD_BYTES];

    if (head->bytes == 0) {
        row_remove(tree, key_of(ANSWER_ROW, QUEUE));
        return;
    }
    (void)fields_encode(head_fields, head, row);
    row_put(tree, key_of(ANSWER_ROW, QUEUE), row, sizeof row);
}

static bool is_outdated(const struct apply *apply, const struct record *record)
{
    return apply->now_ns - record->ended_ns > KEPT_ANSWERS_S * INT64_C(1000000000);
}

/* Returns the key of the session's row in the queue. An entry that ends several sessions needs longer keys for all but the
 * first. `first` is the session that the short key must have for that key to be the right one. */
static struct row_key key_in_queue(struct tree *tree, uint64_t zxid, uint64_t session,
                                   uint64_t first)
{
    struct row_key key = key_of_pair(ANSWER_ROW, QUEUE, zxid);

    if (row_number(tree, key) != first) {
        key_append(&key, session, 8);
    }
    return key;
}

static void drop(struct tree *tree, struct head *head, uint64_t session,
                 const struct record *record)
{
    CHECK_OP(head->bytes, >=, record->bytes);
    head->bytes -= record->bytes;
    row_remove(tree, key_in_queue(tree, record->ended_zxid, session, /* first */ session));
    tree_answers_drop(tree, session); /* with the record */
}

static bool take_first(void *arg, const struct row *row)
{
    *(uint64_t *)arg = get_be64(row->value);
    return false;
}

/* Drops the oldest sessions while the rest is too large, or they are too old. Then stores the head. */
static void trim(struct apply *apply, struct head *head)
{
    struct tree *tree = apply->tree;

    for (size_t count = 0; head->bytes != 0; count++) {
        uint64_t session = 0;
        struct record record;
        row_scan(tree, key_of_pair(ANSWER_ROW, QUEUE, head->first_zxid), NUMBER_PREFIX_BYTES,
                 take_first, &session);
        CHECK(session != 0 && record_load(tree, session, &record));
        head->first_zxid = record.ended_zxid;
        if (head->bytes <= KEPT_ANSWERS_BYTES_MAX &&
            (count >= OUTDATED_MAX || !is_outdated(apply, &record))) {
            break;
        }
        drop(tree, head, session, &record);
    }
    head_store(tree, head);
}

/* Stores the record with its new size, or drops a session that has become too large. */
static void resize(struct apply *apply, uint64_t session, struct record *record, uint64_t bytes)
{
    struct head head = head_load(apply->tree);
    uint8_t row[RECORD_BYTES];

    if (head.bytes == 0) {
        head.first_zxid = record->ended_zxid;
    }
    head.bytes = head.bytes - record->bytes + bytes;
    record->bytes = bytes;
    (void)fields_encode(record_fields, record, row);
    row_put(apply->tree, key_of(ANSWER_ROW, session), row, sizeof row);
    if (bytes > KEPT_SESSION_BYTES_MAX) {
        drop(apply->tree, &head, session, record);
    }
    trim(apply, &head);
}

void kept_answers_end_session(struct apply *apply, const struct session_row *session,
                              bool by_client)
{
    struct tree *tree = apply->tree;
    uint64_t id = session->info.id;

    if (tree->feature_level < FEATURE_KEPT_WRITES || by_client || session->info.in_order) {
        tree_answers_drop(tree, id);
        struct head head = head_load(tree);
        if (head.bytes != 0) {
            trim(apply, &head);
        }
        return;
    }
    struct record record = {.ended_zxid = apply->zxid, .ended_ns = apply->now_ns};
    memcpy(record.password, session->password, PASSWORD_BYTES);
    row_put_number(tree, key_in_queue(tree, apply->zxid, id, /* first */ 0), id);
    resize(apply, id, &record, SESSION_BYTES_MIN + tree_answers_bytes(tree, id));
}

bool first_try_is_valid(const Wire__FirstTry *first)
{
    return first->session != QUEUE && first->sequence != 0 && first->password.len == PASSWORD_BYTES;
}

static bool record_open(struct apply *apply, const Wire__FirstTry *first, struct record *out)
{
    return record_load(apply->tree, first->session, out) && !is_outdated(apply, out) &&
           memcmp(out->password, first->password.data, PASSWORD_BYTES) == 0;
}

enum err kept_answers_find(struct apply *apply, const Wire__FirstTry *first,
                           struct saved_answer *out, bool *out_found)
{
    struct record record;

    *out_found = false;
    if (!record_open(apply, first, &record)) {
        return ERR_ANSWER_LOST;
    }
    return tree_answer_find(apply->tree, first->session, first->sequence, out, out_found);
}

void kept_answers_save(struct apply *apply, const Wire__FirstTry *first,
                       const struct saved_answer *saved)
{
    struct tree *tree = apply->tree;
    struct saved_answer as_first = *saved;
    struct record record;

    if (!record_open(apply, first, &record)) {
        return;
    }
    uint64_t others_bytes = record.bytes - tree_answer_bytes(tree, first->session, first->sequence);
    as_first.sequence = first->sequence;
    as_first.in_order = false;
    tree_answer_save(tree, first->session, &as_first);
    resize(apply, first->session, &record,
           others_bytes + tree_answer_bytes(tree, first->session, first->sequence));
}
