/* SPDX-License-Identifier: Apache-2.0
 *
 * A line has one of two sources. The changes of an applied command tell exactly what it has done to which paths. Its
 * operation tells what the client has asked for. That is the source for keys and settings, and for a command that has no
 * changes here: it was refused, was applied earlier, or its outcome is unknown.
 *
 * Invariant: a client cannot avoid a line by disconnecting. Each proposal either is applied, or becomes an orphan, and
 * each orphan either is applied or is logged with an unknown outcome.
 */
#include "server/clients/audit.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/version.h"
#include "common/node/path.h"
#include "server/base/state.h"
#include "server/clients/audit_op.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/clients/recent_changes.h"
#include "server/tree/nodes/guarded.h"

#define COMMAND_LINES_MAX \
    1000u /* for each element of audit.line_count; a transaction has 65,536 parts */
#define ORPHAN_MS         10000u /* several elections fit into this time */
#define DEPARTED_MAX      1024u
#define ORPHANS_BYTES_MAX (16u * MIB)

/* ZooKeeper's `setquota` writes nodes here, so this path is always logged. */
static const char zookeeper_quotas[] = "/zookeeper/quota";

struct departed_client {
    TAILQ_ENTRY(departed_client) link;
    uint64_t due_ms;
    struct client client; /* only `audit`, `epoch` and `proposals` are set */
};

/* ---- which paths are logged ---- */

enum interest {
    NOT_LOGGED,
    LOGGED_BY_SETTING,
    LOGGED_ALWAYS,
};

/* `moves` is true for a rename, which also changes all paths below its own. */
static enum interest interest_in(const struct replica *replica, const uint8_t *path, size_t len,
                                 bool moves)
{
    const struct audit_paths *paths = &replica->options.audit_paths;
    bool is_unknown = len == 0 || path[0] != '/';

    if (path_is_within(path, len, zookeeper_quotas, sizeof zookeeper_quotas - 1)) {
        return LOGGED_ALWAYS;
    }
    for (size_t i = 0; i < paths->count; i++) {
        size_t top_len = strlen(paths->path[i]);
        if (is_unknown || path_is_within(path, len, paths->path[i], top_len) ||
            (moves && path_is_within(paths->path[i], top_len, path, len))) {
            return LOGGED_BY_SETTING;
        }
    }
    return NOT_LOGGED;
}

static enum interest higher(enum interest a, enum interest b)
{
    return a > b ? a : b;
}

/* ---- the lines of one command ---- */

/* `result` is NULL if the outcome is unknown. */
static struct audit_line line_of(const struct proposal *proposal, const struct tree_result *result)
{
    return (struct audit_line){.client = proposal->client,
                               .uid = proposal->uid,
                               .err = result != NULL ? result->err : ERR_TIMEOUT,
                               .zxid = result != NULL ? result->zxid : 0,
                               .is_repeated = result != NULL && result->replayed};
}

/* Like audit_line_begin, but also returns NULL if the command has too many lines. */
static struct buffer *begin(struct replica *replica, const struct audit_line *line)
{
    struct audit *audit = replica->audit;

    if (audit->line_count[line->is_bulk]++ >= COMMAND_LINES_MAX) {
        audit->left_out++;
        return NULL;
    }
    return audit_line_begin(replica, line);
}

static void reset_counts(struct audit *audit)
{
    audit->line_count[0] = audit->line_count[1] = 0;
    audit->left_out = 0;
}

/* ---- finding the client ---- */

/* Returns the proposal in this table that has led to the result, or NULL. */
static struct proposal *find(struct proposals *proposals, const struct proposal_key *key,
                             const struct tree_result *result)
{
    struct proposal *proposal = proposals_find(proposals, key);

    if (proposal == NULL ||
        (key->kind == PROPOSAL_COMMAND && proposal->client->epoch != result->epoch)) {
        return NULL;
    }
    return proposal;
}

static struct proposal *find_any(const struct replica *replica, const struct proposal_key *key,
                                 const struct tree_result *result)
{
    struct proposal *proposal = find(replica->proposals, key, result);

    return proposal != NULL ? proposal : find(replica->audit->orphans, key, result);
}

/* ---- changes ---- */

struct holder_search {
    struct tree *tree;
    uint64_t ino;
    uint64_t own_session;
    uint64_t holder;
};

static bool note_holder(void *arg, enum lock_space space, bool waits, const struct tree_lock *lock)
{
    struct holder_search *search = arg;

    (void)space;
    if (!waits && lock->session != search->own_session) {
        search->holder = lock->session;
    }
    return search->holder == 0;
}

static enum err find_holder(void *arg)
{
    struct holder_search *search = arg;

    if (tree_lock_fence(search->tree, search->ino) != 0) {
        tree_locks_of_node(search->tree, search->ino, note_holder, search);
    }
    return ERR_OK;
}

/* Returns another session that owns the node or holds a lock on it, or 0. */
static uint64_t other_holder(struct tree *tree, const struct node_attr *attr, uint64_t session)
{
    struct holder_search search = {.tree = tree, .ino = attr->ino, .own_session = session};
    bool is_inner_lock = attr->owner == 0 && attr->kind == NODE_DIR && attr->lifetime == LIFE_LOCK;
    uint64_t owner = is_inner_lock ? attr->within : attr->owner;

    if (owner != 0 && owner != session) {
        return owner;
    }
    if (tree_lock_count(tree) != 0) {
        (void)tree_try(tree, find_holder, &search);
    }
    return search.holder;
}

/* Returns the node that the change has removed or replaced, or NULL. Another client can then take its lock. */
static const struct node_attr *lost_node(const struct tree_change *change)
{
    if (change->kind == CHANGE_REMOVED) {
        return &change->attr;
    }
    return change->replaced ? &change->replaced_attr : NULL;
}

static enum interest interest_in_record(const struct replica *replica,
                                        const struct change_record *record)
{
    bool moves = record->kind == CHANGE_RENAMED;
    enum interest interest = interest_in(replica, record->bytes, record->path_len, moves);

    if (!moves) {
        return interest;
    }
    return higher(interest, interest_in(replica, record->bytes + record->path_len,
                                        record->to_path_len, moves));
}

static void log_change(struct replica *replica, const struct audit_line *line,
                       const struct change_record *record, uint64_t holder)
{
    struct buffer *text = begin(replica, line);

    if (text == NULL) {
        return;
    }
    audit_put_text(text, "path", record->bytes, record->path_len);
    if (record->kind == CHANGE_RENAMED) {
        audit_put_text(text, "to", record->bytes + record->path_len, record->to_path_len);
    }
    if (holder != 0) {
        audit_put_number(text, "breaks_lock_of", holder);
    }
    audit_line_end(replica, line);
}

void audit_change(struct replica *replica, const struct tree_result *result, size_t at,
                  const struct change_record *record)
{
    static const char *const events[] = {[CHANGE_CREATED] = "create",
                                         [CHANGE_DATA] = "write",
                                         [CHANGE_ATTR] = "setattr",
                                         [CHANGE_REMOVED] = "remove",
                                         [CHANGE_RENAMED] = "rename"};
    static const struct change_record without_path;
    const struct tree_change *change = &result->changes[at];
    const struct node_attr *lost = lost_node(change);
    const struct proposal_key key = {PROPOSAL_COMMAND, result->session, result->sequence};

    record = record != NULL ? record : &without_path;
    enum interest interest = interest_in_record(replica, record);
    if ((interest == NOT_LOGGED && lost == NULL) || change->only_finished ||
        tree_change_is_count(change)) {
        return;
    }
    const struct proposal *proposal = find_any(replica, &key, result);
    if (proposal == NULL ||
        (proposal->is_always_logged && proposal->operation != WIRE__OP__BODY_MULTI)) {
        return; /* In the second case the operation gets the line. */
    }
    uint64_t holder = lost != NULL ? other_holder(replica->tree, lost, result->session) : 0;
    if (interest != NOT_LOGGED || holder != 0) {
        struct audit_line line = line_of(proposal, result);
        line.event = events[change->kind];
        line.is_bulk = interest != LOGGED_ALWAYS && holder == 0;
        log_change(replica, &line, record, holder);
    }
}

/* ---- operations ---- */

static void log_op(struct replica *replica, struct audit_line line, const Wire__Op *op)
{
    line.event = audit_op_event(op);
    struct buffer *text = begin(replica, &line);

    if (text != NULL) {
        audit_op_put(replica, op, text);
        audit_line_end(replica, &line);
    }
}

static enum interest interest_in_op(struct replica *replica, const Wire__Op *op)
{
    enum interest interest = NOT_LOGGED;

    if (op->body_case == WIRE__OP__BODY_LOCK || op->body_case == WIRE__OP__BODY_REPORT) {
        return NOT_LOGGED; /* These name a node, but do not change it. */
    }
    for (size_t i = 0; i < 2; i++) {
        const struct buffer *path = audit_op_path(replica, op, i);
        if (path != NULL) {
            interest = higher(interest, interest_in(replica, path->data, path->len,
                                                    op->body_case == WIRE__OP__BODY_RENAME));
        }
    }
    return interest;
}

/* Logs a command that has not failed. If `lacks_changes`, audit_change has not seen what the command has done. */
static void log_steps(struct replica *replica, struct audit_line line, const Wire__Op *op,
                      bool lacks_changes)
{
    bool is_upload = op->body_case == WIRE__OP__BODY_STAGE;

    if (is_upload) {
        line.err = ERR_TIMEOUT; /* A later transaction applies these steps, or does not. */
    }
    for (size_t i = 0; i < audit_op_steps(op); i++) {
        const Wire__Op step = audit_op_step(op, i);
        enum interest interest = NOT_LOGGED;
        if (audit_op_is_always_logged(&step) || step.body_case == WIRE__OP__BODY_SESSION_CLOSE) {
            interest = LOGGED_ALWAYS;
        } else if (lacks_changes && !is_upload && step.body_case != WIRE__OP__BODY__NOT_SET) {
            interest = interest_in_op(replica, &step);
        }
        if (interest != NOT_LOGGED) {
            line.is_bulk = interest == LOGGED_BY_SETTING;
            log_op(replica, line, &step);
        }
    }
    if (lacks_changes && op->body_case == WIRE__OP__BODY_MULTI && op->multi->upload != 0 &&
        replica->options.audit_paths.count != 0) {
        log_op(replica, line, op); /* The paths of the uploaded steps are not known any more. */
    }
}

/* Returns the part of a transaction that has failed, or else the whole operation. */
static Wire__Op failed_step(const Wire__Op *op, const struct tree_result *result)
{
    bool has_all_parts = op->body_case == WIRE__OP__BODY_MULTI && op->multi->upload == 0 &&
                         op->multi->n_parts == result->part_count;

    for (size_t i = 0; has_all_parts && i < result->part_count; i++) {
        const Wire__Op step = audit_op_step(op, i);
        if (result->parts[i].err == result->err && step.body_case != WIRE__OP__BODY__NOT_SET) {
            return step;
        }
    }
    return *op;
}

static void log_operation(struct replica *replica, const struct proposal *proposal,
                          const struct tree_result *result)
{
    const struct audit_line line = line_of(proposal, result);
    const struct raft_entry *entry = proposal->entry;
    bool has_failed = result != NULL && result->err != ERR_OK;
    bool lacks_changes = !has_failed && (result == NULL || result->replayed);
    ProtobufCMessage *message = NULL;

    if (!(proposal->is_always_logged || lacks_changes || audit_is_refusal(line.err)) ||
        wire_unpack_in_place(&wire__command__descriptor, entry->data, entry->len, FEATURE_LEVEL_MAX,
                             &message) != ERR_OK) {
        return;
    }
    const Wire__Op *op = ((const Wire__Command *)message)->op;
    if (has_failed) {
        const Wire__Op step = failed_step(op, result);
        log_op(replica, line, &step);
    } else {
        log_steps(replica, line, op, lacks_changes);
    }
    wire_free(message);
}

static void log_command(struct replica *replica, const struct proposal *proposal,
                        const struct tree_result *result)
{
    const struct buffer *restored = &proposal->client->audit.restored_path;
    struct audit_line line = line_of(proposal, result);
    struct buffer *text = NULL;

    log_operation(replica, proposal, result);
    line.event = "restore";
    if (proposal->is_restore && !audit_is_refusal(line.err) &&
        (text = audit_line_begin(replica, &line)) != NULL) {
        audit_put_text(text, "path", restored->data, restored->len);
        audit_line_end(replica, &line);
    }
    line.event = "more_changes";
    if (replica->audit->left_out != 0 && (text = audit_line_begin(replica, &line)) != NULL) {
        audit_put_number(text, "count", replica->audit->left_out);
        audit_line_end(replica, &line);
    }
}

void audit_applied(struct replica *replica, const struct proposal_key *key,
                   const struct tree_result *result)
{
    struct audit *audit = replica->audit;

    if ((key->kind != PROPOSAL_COMMAND && key->kind != PROPOSAL_KILL) ||
        result->err == ERR_OUT_OF_ORDER) {
        return;
    }
    const struct proposal *proposal = find_any(replica, key, result);
    if (proposal != NULL && proposal->client != &replica->clients->own) {
        log_command(replica, proposal, result);
    }
    reset_counts(audit);
    /* A command of a later epoch also settles an orphan, because the tree now refuses that. */
    struct proposal *orphan = proposals_find(audit->orphans, key);
    if (orphan != NULL && (key->kind == PROPOSAL_KILL || orphan->client->epoch <= result->epoch)) {
        proposals_remove(audit->orphans, orphan);
    }
}

/* ---- clients that have left ---- */

static bool is_audited(const struct proposal *proposal)
{
    return proposal->key.kind == PROPOSAL_COMMAND || proposal->key.kind == PROPOSAL_KILL;
}

/* This can happen between the changes of another command, so it keeps the counts of that command. */
static void log_unknown(struct replica *replica, const struct proposal *proposal)
{
    struct audit *audit = replica->audit;
    const size_t line_count[2] = {audit->line_count[0], audit->line_count[1]};
    uint64_t left_out = audit->left_out;

    reset_counts(audit);
    log_command(replica, proposal, /* result */ NULL);
    memcpy(audit->line_count, line_count, sizeof line_count);
    audit->left_out = left_out;
}

static void client_audit_done(struct client_audit *audit)
{
    buffer_done(&audit->who);
    buffer_done(&audit->login);
    buffer_done(&audit->restored_path);
}

static void give_up_oldest(struct replica *replica)
{
    struct audit *audit = replica->audit;
    struct departed_client *departed = TAILQ_FIRST(&audit->departed);
    const struct proposal *proposal = NULL;

    LIST_FOREACH(proposal, &departed->client.proposals, in_client)
    {
        log_unknown(replica, proposal);
    }
    proposals_drop_client(audit->orphans, &departed->client);
    client_audit_done(&departed->client.audit);
    TAILQ_REMOVE(&audit->departed, departed, link);
    audit->departed_count--;
    free(departed);
}

/* Turns the proposals of the client into orphans, and moves client->audit to their copy of the client. */
static void adopt(struct replica *replica, struct client *client)
{
    struct audit *audit = replica->audit;
    struct departed_client *departed = xcalloc(1, sizeof *departed);
    const struct proposal *proposal = NULL;

    audit_describe_client(client);
    departed->due_ms = replica->now_ms + ORPHAN_MS;
    departed->client.epoch = client->epoch;
    departed->client.audit = client->audit;
    client->audit = (struct client_audit){.who.len = 0};
    TAILQ_INSERT_TAIL(&audit->departed, departed, link);
    audit->departed_count++;
    LIST_FOREACH(proposal, &client->proposals, in_client)
    {
        struct proposal orphan = *proposal;
        orphan.client = &departed->client;
        if (!is_audited(proposal)) {
            continue;
        }
        /* An orphan with the same key is kept, because it may be another command of an earlier epoch. */
        if (proposals_find(audit->orphans, &orphan.key) != NULL) {
            log_unknown(replica, &orphan);
        } else {
            proposals_add(audit->orphans, &orphan);
        }
    }
}

void audit_client_closed(struct replica *replica, struct client *client)
{
    struct audit *audit = replica->audit;

    if (!LIST_EMPTY(&client->proposals)) {
        adopt(replica, client);
    }
    client_audit_done(&client->audit);
    while (audit->departed_count > DEPARTED_MAX ||
           proposals_bytes(audit->orphans) > ORPHANS_BYTES_MAX) {
        give_up_oldest(replica);
    }
}

void audit_iteration(struct replica *replica)
{
    const struct audit *audit = replica->audit;

    while (audit->departed_count != 0 && TAILQ_FIRST(&audit->departed)->due_ms <= replica->now_ms) {
        give_up_oldest(replica);
    }
}

/* ---- the life of the module ---- */

void audit_started(struct replica *replica)
{
    const struct audit_line line = {.event = "new_ensemble", .zxid = replica->origin.index};

    if (replica->origin.index != 0 && replica->origin.index == replica->applied_index) {
        audit_put_number(audit_line_begin(replica, &line), "take_over",
                         replica->origin.lineage.is_known ? 1 : 0);
        audit_line_end(replica, &line);
    }
}

struct audit *audit_new(void)
{
    struct audit *audit = xcalloc(1, sizeof *audit);

    audit->orphans = proposals_new(/* seed */ 0);
    TAILQ_INIT(&audit->departed);
    return audit;
}

void audit_free(struct replica *replica)
{
    struct audit *audit = replica->audit;

    if (audit == NULL) {
        return;
    }
    while (audit->departed_count != 0) {
        give_up_oldest(replica);
    }
    proposals_free(audit->orphans);
    audit_lines_done(&audit->lines);
    free(audit);
}
