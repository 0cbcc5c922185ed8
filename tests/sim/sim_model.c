/* SPDX-License-Identifier: Apache-2.0
 *
 * The simplest possible model of the log: a map of paths, the sessions, and the expected answer of each command. The
 * first replica that applies an entry passes it to the model. All other replicas must apply the same bytes. The model
 * supports the operations only in the forms that simulated clients use.
 *
 * Checks (a violation calls sim_failed):
 *   1. An index holds the same entry on all replicas, before and after crashes.
 *   2. An applied entry is durable in the logs of a majority (sim_check.c).
 *   3. Answers of writes and reads are those of the model at their zxid.
 *   4. A session lasts for at least its timeout after its client sent the last confirmed message.
 *   5. After each entry, the tree has the model's locks and number of nodes. At the end the tree equals the model. So
 *      ephemeral nodes and locks exist exactly as long as their session.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "tests/sim/sim.h"

#define NAME_MAX_SIM 64u

/* The result of an entry. */
struct outcome {
    struct raft_entry *entry;
    uint64_t hash; /* hash of the entry; 0: no replica has applied it */
    bool command;
    uint64_t session; /* these two are those of the command's first try */
    uint64_t sequence;
    enum err err;
    uint64_t first; /* for a repeated command: the index of its first entry */
    char name[NAME_MAX_SIM];
    bool queued; /* the lock request had to wait */
};

struct moment {
    uint64_t zxid;
    uint64_t value;
};

struct moments {
    struct moment *moments;
    size_t count;
    size_t capacity;
};

struct sim_model {
    struct outcome *outcomes; /* indexed by log index */
    size_t count;             /* indexes 1..count are known */
    size_t capacity;
    struct sim_sessions sessions;
    struct omap *nodes;   /* path -> struct model_node, data */
    struct omap *answers; /* session, slot -> sequence, index */
    struct omap *parts;   /* session, upload, part -> appended bytes */
    struct moments registers[SIM_CLIENTS];
    struct sim_locks *locks;
    size_t zookeeper_nodes; /* /zookeeper and its children, which no client reads */
    uint64_t last_ino;
    bool has_history;
    uint64_t keys[SIM_CLIENTS]; /* the id of each client's key; 0: none */
};

static void *room_for(void *array, size_t *capacity, size_t count, size_t size)
{
    if (count < *capacity) {
        return array;
    }
    *capacity = *capacity == 0 ? 256 : *capacity * 2;
    void *moved = realloc(array, *capacity * size);
    CHECK(moved != NULL);
    return moved;
}

struct sim_model *sim_model_new(void)
{
    struct sim_model *model = sim_new(sizeof *model);
    model->nodes = omap_new();
    model->answers = omap_new();
    model->parts = omap_new();
    model->locks = sim_locks_new();
    CHECK(model->nodes != NULL && model->answers != NULL && model->parts != NULL);
    return model;
}

void sim_model_free(struct sim_model *model)
{
    for (size_t i = 1; i <= model->count; i++) {
        raft_entry_unref(model->outcomes[i].entry);
    }
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        free(model->registers[i].moments);
    }
    omap_free(model->nodes);
    omap_free(model->answers);
    omap_free(model->parts);
    sim_locks_free(model->locks);
    free(model->sessions.items);
    free(model->outcomes);
    free(model);
}

/* ---- sessions ---- */

static void make_zookeeper_nodes(struct sim_model *model)
{
    if (model->zookeeper_nodes == 0) {
        model->zookeeper_nodes = 3;
        model->last_ino += 3;
    }
}

static enum err session_open(struct sim_model *model, uint64_t index, const Wire__SessionOpenOp *op)
{
    enum err err = sim_sessions_open(&model->sessions, index, op);
    if (err == ERR_OK && op->in_order) {
        make_zookeeper_nodes(model);
    }
    return err;
}

/* Removes the parts of one upload, or of all the session's uploads if `upload` is 0. */
static void parts_drop(struct sim_model *model, uint64_t session, uint64_t upload)
{
    uint8_t prefix[16];
    size_t len = upload == 0 ? 8 : 16;
    put_be64(prefix, session);
    put_be64(prefix + 8, upload);
    const struct omap_entry *entry = omap_seek(model->parts, prefix, len);
    while (entry != NULL && memcmp(entry->key, prefix, len) == 0) {
        const struct omap_entry *next = omap_next(model->parts, entry);
        omap_remove(model->parts, entry->key, entry->key_len);
        entry = next;
    }
}

/* Removes the session's nodes and the contents of its directories. */
static void nodes_drop(struct sim_model *model, uint64_t session)
{
    const struct omap_entry *entry = omap_seek(model->nodes, NULL, 0);
    while (entry != NULL) {
        const struct omap_entry *next = omap_next(model->nodes, entry);
        struct model_node node;
        memcpy(&node, entry->value, sizeof node);
        if (node.owner == session || node.within == session) {
            omap_remove(model->nodes, entry->key, entry->key_len);
        }
        entry = next;
    }
}

static void session_end(struct sim *sim, uint64_t index, uint64_t id, bool by_client)
{
    struct sim_model *model = sim->model;
    struct model_session *session = sim_sessions_living(&model->sessions, id);
    sim_lease_check_end(sim, id);
    session->closed_us = sim->now_us;
    session->closed_ns = model->sessions.now_ns;
    session->has_answers = !by_client;
    sim_sessions_drop_outdated(&model->sessions);
    parts_drop(model, id, 0);
    sim_locks_drop(model->locks, index, id);
    nodes_drop(model, id);
}

static enum err session_close(struct sim *sim, uint64_t index, const Wire__SessionCloseOp *op)
{
    struct model_session *session = sim_sessions_living(&sim->model->sessions, op->session);
    if (session == NULL) {
        return ERR_SESSION_EXPIRED;
    }
    if (session->epoch != op->epoch) {
        return ERR_SESSION_MOVED;
    }
    if (!op->may_lapse || !sim_lapse_begin(sim, session)) {
        session_end(sim, index, op->session, op->by_client);
    }
    return ERR_OK;
}

static enum err lock(struct sim *sim, uint64_t index, const Wire__Command *command,
                     bool *out_queued)
{
    uint64_t rival = 0;
    while ((rival = sim_locks_lapsed_rival(sim, command->session, command->op->lock)) != 0) {
        session_end(sim, index, rival, /* by_client */ false);
    }
    return sim_locks_apply(sim->model->locks, index, command->session, command->op->lock,
                           out_queued);
}

/* ---- nodes ---- */

static void node_put(struct sim_model *model, const void *path, size_t path_len,
                     const struct model_node *node, const ProtobufCBinaryData *data)
{
    uint8_t value[sizeof *node + NAME_MAX_SIM];
    CHECK(data->len <= NAME_MAX_SIM);
    memcpy(value, node, sizeof *node);
    if (data->len > 0) {
        memcpy(value + sizeof *node, data->data, data->len);
    }
    omap_put(model->nodes, path, path_len, value, sizeof *node + data->len);
}

/* Counts a create in the directory of `path`; returns false if that directory is missing. *out_session is the
 * session that owns the directory's contents, or 0. */
static bool count_create(struct sim_model *model, const char *path, uint64_t *out_number,
                         uint64_t *out_session)
{
    const char *slash = strrchr(path, '/');
    ProtobufCBinaryData none = {0};
    CHECK(slash != NULL);
    *out_number = 0;
    *out_session = 0;
    if (slash == path) {
        return true; /* Clients create no sequential nodes directly in the root. */
    }
    const struct omap_entry *entry = omap_get(model->nodes, path, (size_t)(slash - path));
    if (entry == NULL) {
        return false;
    }
    struct model_node node;
    memcpy(&node, entry->value, sizeof node);
    *out_number = node.creates++;
    *out_session = node.owner != 0 ? node.owner : node.within;
    node_put(model, path, (size_t)(slash - path), &node, &none);
    return true;
}

static enum err create(struct sim_model *model, uint64_t session, const Wire__CreateOp *op,
                       struct outcome *outcome)
{
    char path[NAME_MAX_SIM];
    uint64_t number = 0;
    uint64_t goes_with = 0;
    const ProtobufCBinaryData none = {0};
    CHECK(op->at->path.len + 11 < sizeof path);
    (void)snprintf(path, sizeof path, "%.*s", (int)op->at->path.len,
                   (const char *)op->at->path.data);
    if (omap_get(model->nodes, path, strlen(path)) != NULL) {
        return ERR_EXISTS;
    }
    if (!count_create(model, path, &number, &goes_with)) {
        return ERR_NO_NODE;
    }
    if (op->sequential) {
        size_t len = strlen(path);
        (void)snprintf(path + len, sizeof path - len, "%010" PRIu64, number);
    }
    struct model_node node = {
        .ino = ++model->last_ino,
        .owner = op->ephemeral && goes_with == 0 ? session : op->owner,
        .within = goes_with,
    };
    node_put(model, path, strlen(path), &node,
             op->kind == WIRE__KIND__KIND_DIR ? &none : &op->data);
    (void)snprintf(outcome->name, sizeof outcome->name, "%s", strrchr(path, '/') + 1);
    return ERR_OK;
}

static enum err upload(struct sim_model *model, uint64_t session, const Wire__UploadOp *op)
{
    uint8_t key[20];
    if (op->drop) {
        parts_drop(model, session, op->upload);
        return ERR_OK;
    }
    put_be64(key, session);
    put_be64(key + 8, op->upload);
    put_be32(key + 16, op->part);
    if (omap_get(model->parts, key, sizeof key) != NULL) {
        return ERR_EXISTS;
    }
    omap_put(model->parts, key, sizeof key, op->append.data, op->append.len);
    return ERR_OK;
}

/* Concatenates the parts of an upload. Returns false unless exactly these parts are there. */
static bool parts_gather(const struct sim_model *model, uint64_t session, const Wire__WriteOp *op,
                         struct buffer *out)
{
    uint8_t prefix[16];
    uint32_t count = 0;
    put_be64(prefix, session);
    put_be64(prefix + 8, op->upload);
    const struct omap_entry *entry = omap_seek(model->parts, prefix, sizeof prefix);
    while (entry != NULL && memcmp(entry->key, prefix, sizeof prefix) == 0) {
        if (get_be32(entry->key + 16) != count++) {
            return false;
        }
        buffer_append(out, entry->value, entry->value_len);
        entry = omap_next(model->parts, entry);
    }
    return count == op->upload_parts;
}

static enum err set_xattr(struct sim_model *model, const Wire__XattrOp *op)
{
    const struct omap_entry *entry = omap_get(model->nodes, op->at->path.data, op->at->path.len);
    if (entry == NULL) {
        return ERR_NO_NODE;
    }
    struct model_node node;
    memcpy(&node, entry->value, sizeof node);
    if (op->remove && node.xattr == 0) {
        return ERR_XATTR_NONE;
    }
    node.xattr = op->remove ? 0 : get_be64(op->value.data);
    uint8_t bytes[NAME_MAX_SIM];
    ProtobufCBinaryData data = {.len = entry->value_len - sizeof node, .data = bytes};
    CHECK(data.len <= sizeof bytes);
    memcpy(bytes, entry->value + sizeof node, data.len);
    node_put(model, op->at->path.data, op->at->path.len, &node, &data);
    sim_links_follow(model->nodes, op->at);
    return ERR_OK;
}

static enum err write_register(struct sim_model *model, uint64_t index, const Wire__WriteOp *op,
                               const ProtobufCBinaryData *data)
{
    const struct omap_entry *entry = omap_get(model->nodes, op->at->path.data, op->at->path.len);
    if (entry == NULL) {
        return ERR_NO_NODE;
    }
    struct model_node node;
    memcpy(&node, entry->value, sizeof node);
    node_put(model, op->at->path.data, op->at->path.len, &node, data);
    sim_links_follow(model->nodes, op->at);
    struct moments *history = &model->registers[sim_register_of(op->at)];
    history->moments =
        room_for(history->moments, &history->capacity, history->count, sizeof *history->moments);
    char text[32];
    (void)snprintf(text, sizeof text, "%.*s", (int)data->len, (const char *)data->data);
    history->moments[history->count++] =
        (struct moment){.zxid = index, .value = strtoull(text, NULL, 10)};
    return ERR_OK;
}

static enum err write_data(struct sim_model *model, uint64_t index, uint64_t session,
                           const Wire__WriteOp *op)
{
    struct buffer uploaded = {0};
    enum err err = ERR_STAGE_LOST;
    if (op->n_ranges != 0) {
        /* a write to a directory, whose data the model ignores */
        return omap_get(model->nodes, op->at->path.data, op->at->path.len) != NULL ? ERR_OK
                                                                                   : ERR_NO_NODE;
    }
    if (op->upload == 0) {
        return write_register(model, index, op, &op->append);
    }
    if (omap_get(model->nodes, op->at->path.data, op->at->path.len) == NULL) {
        return ERR_NO_NODE;
    }
    if (parts_gather(model, session, op, &uploaded)) {
        ProtobufCBinaryData data = wire_bytes(uploaded.data, uploaded.len);
        err = write_register(model, index, op, &data);
        parts_drop(model, session, op->upload);
    }
    buffer_done(&uploaded);
    return err;
}

/* Removes the node with this ino and its subtree, if the session owns it. */
static enum err remove_owned(struct sim_model *model, uint64_t session, uint64_t ino)
{
    const struct omap_entry *entry = omap_seek(model->nodes, NULL, 0);
    struct model_node node = {0};
    char path[NAME_MAX_SIM];
    while (entry != NULL) {
        memcpy(&node, entry->value, sizeof node);
        if (node.ino == ino && node.owner == session) {
            break;
        }
        entry = omap_next(model->nodes, entry);
    }
    if (entry == NULL) {
        return ERR_NO_NODE;
    }
    int len = snprintf(path, sizeof path, "%.*s", (int)entry->key_len, (const char *)entry->key);
    /* Only the paths below the node have this prefix. */
    while (entry != NULL && memcmp(entry->key, path, (size_t)len) == 0) {
        const struct omap_entry *next = omap_next(model->nodes, entry);
        omap_remove(model->nodes, entry->key, entry->key_len);
        entry = next;
    }
    return ERR_OK;
}

static enum err remove_node(struct sim_model *model, uint64_t session, const Wire__RemoveOp *op)
{
    if (op->owned) {
        return remove_owned(model, session, op->at->ino);
    }
    if (omap_get(model->nodes, op->at->path.data, op->at->path.len) == NULL) {
        return ERR_NO_NODE;
    }
    omap_remove(model->nodes, op->at->path.data, op->at->path.len);
    return ERR_OK;
}

/* Applies both changes of a transaction from send_multi. If the transaction has a third part, applies neither, because
 * that part is a condition that always fails. */
static enum err multi(struct sim_model *model, uint64_t index, const Wire__Command *command,
                      struct outcome *outcome)
{
    const Wire__MultiOp *op = command->op->multi;
    if (op->parts[0]->body_case == WIRE__PART__BODY_CHUNK) {
        return sim_rare_add_piece(model->parts, command, &model->last_ino);
    }
    if (op->n_parts > 2) {
        return ERR_NO_NODE;
    }
    enum err err = create(model, command->session, op->parts[0]->create, outcome);
    return err == ERR_OK ? write_data(model, index, command->session, op->parts[1]->write) : err;
}

/* ---- commands ---- */

/* Returns the sequence and the index of the command that has this sequence's slot, or NULL. */
static const uint8_t *answer_find(const struct sim_model *model, uint64_t session,
                                  uint64_t sequence)
{
    uint8_t key[16];
    put_be64(key, session);
    put_be64(key + 8, sequence % SESSION_WINDOW);
    const struct omap_entry *kept = omap_get(model->answers, key, sizeof key);
    return kept != NULL ? kept->value : NULL;
}

static void answer_keep(struct sim_model *model, uint64_t session, uint64_t sequence,
                        uint64_t index)
{
    uint8_t key[16];
    uint8_t value[16];
    put_be64(key, session);
    put_be64(key + 8, sequence % SESSION_WINDOW);
    put_be64(value, sequence);
    put_be64(value + 8, index);
    omap_put(model->answers, key, sizeof key, value, sizeof value);
}

/* Clients cancel only commands that cannot be undone. */
static enum err cancel(struct sim_model *model, uint64_t index, const Wire__Command *command)
{
    uint64_t sequence = command->op->cancel->sequence;
    const uint8_t *kept = answer_find(model, command->session, sequence);
    if (kept != NULL && get_be64(kept) == sequence) {
        return model->outcomes[get_be64(kept + 8)].err;
    }
    answer_keep(model, command->session, sequence, index);
    return ERR_CANCELED;
}

static enum err apply_op(struct sim *sim, uint64_t index, const Wire__Command *command,
                         struct outcome *outcome)
{
    struct sim_model *model = sim->model;
    const Wire__Op *op = command->op;
    if (command->identity != NULL && command->identity->key != 0) {
        return sim_keys_outside(model->keys, command->identity->key);
    }
    switch (op->body_case) {
    case WIRE__OP__BODY_CREATE:
        return create(model, command->session, op->create, outcome);
    case WIRE__OP__BODY_WRITE:
        return op->write->upload >= SIM_CHUNK_UPLOAD
                   ? sim_rare_use_chunk(model->parts, model->nodes, command)
                   : write_data(model, index, command->session, op->write);
    case WIRE__OP__BODY_STAGE:
        return upload(model, command->session, op->stage);
    case WIRE__OP__BODY_XATTR:
        return set_xattr(model, op->xattr);
    case WIRE__OP__BODY_MULTI:
        return multi(model, index, command, outcome);
    case WIRE__OP__BODY_REMOVE:
        return remove_node(model, command->session, op->remove);
    case WIRE__OP__BODY_LINK:
        return sim_links_add(model->nodes, op->link, outcome->name, sizeof outcome->name);
    case WIRE__OP__BODY_SESSION_OPEN:
        return session_open(model, index, op->session_open);
    case WIRE__OP__BODY_SESSION_ATTACH:
        return sim_sessions_attach(&model->sessions, op->session_attach);
    case WIRE__OP__BODY_SESSION_CLOSE:
        return session_close(sim, index, op->session_close);
    case WIRE__OP__BODY_FEATURE_LEVEL:
        return ERR_OK;
    case WIRE__OP__BODY_KEY:
        return sim_keys_change(model->keys, index, op->key);
    case WIRE__OP__BODY_LOCK:
        return lock(sim, index, command, &outcome->queued);
    case WIRE__OP__BODY_HISTORY:
        model->has_history = true;
        return ERR_OK;
    case WIRE__OP__BODY_CANCEL:
        return cancel(model, index, command);
    case WIRE__OP__BODY_ZXID:
        if (op->zxid->move != NULL) {
            make_zookeeper_nodes(model);
        }
        sim_sessions_import(&model->sessions, op->zxid);
        return ERR_OK;
    case WIRE__OP__BODY_EXPIRE:
    case WIRE__OP__BODY_SCRUB:
    case WIRE__OP__BODY_CONFIG:
        return ERR_OK; /* These operations touch no node that simulated clients read. */
    case WIRE__OP__BODY_SETATTR:
    case WIRE__OP__BODY_RENAME:
    case WIRE__OP__BODY_REAP:
    case WIRE__OP__BODY_QUOTA:
    case WIRE__OP__BODY_STAMP:
    case WIRE__OP__BODY_REPORT:
    case WIRE__OP__BODY_ROLLOUT:
    case WIRE__OP__BODY_REFUSED:
        return sim_rare_apply(model->nodes, model->has_history, op);
    case WIRE__OP__BODY__NOT_SET:
    case _WIRE__OP__BODY__CASE_IS_INT_SIZE:
        break;
    }
    sim_failed(sim, "an operation that no client has asked for", index, op->body_case);
}

/* Applies a command that is new in its session, and was first sent in an earlier one. */
static enum err apply_repeated(struct sim *sim, uint64_t index, const Wire__Command *command,
                               struct outcome *outcome)
{
    struct sim_model *model = sim->model;
    const Wire__FirstTry *first = command->first_try;
    const struct model_session *session = sim_sessions_find(&model->sessions, first->session);
    if (session == NULL || !sim_session_keeps_answers(session, model->sessions.now_ns) ||
        memcmp(session->password, first->password.data, PASSWORD_BYTES) != 0) {
        return ERR_ANSWER_LOST;
    }
    const uint8_t *kept = answer_find(model, first->session, first->sequence);
    if (kept != NULL && get_be64(kept) == first->sequence) {
        outcome->first = get_be64(kept + 8);
        answer_keep(model, command->session, command->sequence, outcome->first);
        return model->outcomes[outcome->first].err;
    }
    answer_keep(model, first->session, first->sequence, index);
    return apply_op(sim, index, command, outcome);
}

static enum err apply_once(struct sim *sim, uint64_t index, const Wire__Command *command,
                           struct outcome *outcome)
{
    struct sim_model *model = sim->model;
    const struct model_session *session = sim_sessions_living(&model->sessions, command->session);
    if (session == NULL) {
        return ERR_SESSION_EXPIRED;
    }
    if (session->epoch != command->epoch || session->lapsed_us != 0) {
        return ERR_SESSION_MOVED;
    }
    if (command->sequence < command->answered_below) {
        return ERR_ANSWER_LOST;
    }
    const uint8_t *kept = answer_find(model, command->session, command->sequence);
    if (kept != NULL && get_be64(kept) > command->sequence) {
        return ERR_ANSWER_LOST;
    }
    if (kept != NULL && get_be64(kept) == command->sequence) {
        outcome->first = get_be64(kept + 8);
        return model->outcomes[outcome->first].err;
    }
    answer_keep(model, command->session, command->sequence, index);
    if (command->first_try != NULL) {
        return apply_repeated(sim, index, command, outcome);
    }
    return apply_op(sim, index, command, outcome);
}

static void apply(struct sim *sim, struct raft_entry *entry)
{
    struct sim_model *model = sim->model;
    ProtobufCMessage *message = NULL;
    struct outcome outcome = {
        .entry = raft_entry_ref(entry), .hash = sim_entry_hash(entry), .first = entry->index};
    model->sessions.now_ns = entry->time_ns;
    if (entry->time_ns > model->sessions.latest_ns) {
        model->sessions.latest_ns = entry->time_ns;
    }
    if (entry->type == RAFT_ENTRY_COMMAND) {
        CHECK(wire_unpack(&wire__command__descriptor, entry->data, entry->len, &message) == ERR_OK);
        const Wire__Command *command = (const Wire__Command *)message;
        outcome.command = true;
        const Wire__FirstTry *first = command->first_try;
        outcome.session = first != NULL ? first->session : command->session;
        outcome.sequence = first != NULL ? first->sequence : command->sequence;
        outcome.err = command->sequence == 0 ? apply_op(sim, entry->index, command, &outcome)
                                             : apply_once(sim, entry->index, command, &outcome);
        bool is_in_vain = outcome.err != ERR_OK && outcome.err != ERR_CANCELED &&
                          command->op->body_case != WIRE__OP__BODY_REFUSED;
        sim->operations |= is_in_vain ? 0 : sim_operations_in(command->op);
        wire_free(message);
    }
    model->outcomes =
        room_for(model->outcomes, &model->capacity, entry->index, sizeof *model->outcomes);
    model->outcomes[entry->index] = outcome;
    model->count = entry->index;
}

void sim_model_applied(struct sim_node *node, struct raft_entry *entry)
{
    struct sim *sim = node->sim;
    struct sim_model *model = sim->model;
    uint64_t hash = sim_entry_hash(entry);
    if (entry->index <= model->count) {
        if (model->outcomes[entry->index].hash != hash) {
            sim_failed(sim, "two entries at one index", node->id, entry->index);
        }
        return;
    }
    CHECK_OP(entry->index, ==, model->count + 1);
    sim_check_majority(sim, entry->index, hash);
    apply(sim, entry);
}

void sim_model_cut(struct sim *sim, uint64_t count)
{
    struct sim_model *whole = sim->model;
    sim->model = sim_model_new();
    for (uint64_t index = 1; index <= count; index++) {
        apply(sim, whole->outcomes[index].entry);
    }
    sim_model_free(whole);
}

const struct sim_sessions *sim_model_sessions(const struct sim *sim)
{
    return &sim->model->sessions;
}

uint64_t sim_model_count(const struct sim *sim)
{
    return sim->model->count;
}

uint64_t sim_model_hash(const struct sim *sim, uint64_t index)
{
    return index != 0 && index <= sim->model->count ? sim->model->outcomes[index].hash : 0;
}

uint64_t sim_model_missing(const struct sim *sim, const struct sim_durable *durable)
{
    const struct sim_model *model = sim->model;
    for (uint64_t index = 1; index <= model->count; index++) {
        if (index > durable->count || durable->hash[index - 1] != model->outcomes[index].hash) {
            return index;
        }
    }
    return 0;
}

/* ---- answers ---- */

void sim_model_check_write(struct sim_client *client, const struct sim_write *write,
                           const Wire__Answer *answer)
{
    bool is_repeated = write->first_try.session != 0;
    uint64_t session = is_repeated ? write->first_try.session : client->session;
    uint64_t sequence = is_repeated ? write->first_try.sequence : write->sequence;
    struct sim *sim = client->sim;
    struct sim_model *model = sim->model;
    if (answer->zxid == 0 || answer->zxid > model->count) {
        sim_failed(sim, "an answer from the future", client->id, answer->zxid);
    }
    const struct outcome *outcome = &model->outcomes[answer->zxid];
    if (outcome->session != session ||
        (outcome->sequence != sequence && outcome->sequence != write->partner) ||
        outcome->err != err_from_number(answer->err) || outcome->first != answer->zxid) {
        sim_failed(sim, "a write was answered wrongly", answer->zxid, sequence);
    }
    if (answer->queued && !outcome->queued) {
        sim_failed(sim, "a lock that was had at once is waited for", answer->zxid, sequence);
    }
    const ProtobufCBinaryData *name = answer->n_parts > 0 ? &answer->parts[0]->name : &answer->name;
    if (outcome->err == ERR_OK && name->len > 0 &&
        (name->len != strlen(outcome->name) || memcmp(name->data, outcome->name, name->len) != 0)) {
        sim_failed(sim, "a create has another name", answer->zxid, sequence);
    }
}

/* Returns the position after the last moment <= zxid. */
static size_t moments_until(const struct moments *history, uint64_t zxid)
{
    size_t count = history->count;
    while (count > 0 && history->moments[count - 1].zxid > zxid) {
        count--;
    }
    return count;
}

uint64_t sim_model_register_zxid(const struct sim *sim, uint64_t of, uint64_t zxid)
{
    const struct moments *history = &sim->model->registers[of];
    size_t count = moments_until(history, zxid);
    return count > 0 ? history->moments[count - 1].zxid : 0;
}

void sim_model_check_read(struct sim_client *client, const Wire__Answer *answer)
{
    struct sim *sim = client->sim;
    if (answer->zxid > sim->model->count) {
        sim_failed(sim, "a read from the future", client->id, answer->zxid);
    }
    const struct moments *history = &sim->model->registers[client->read_of];
    size_t count = moments_until(history, answer->zxid);
    char text[32] = "";
    if (count > 0) {
        (void)snprintf(text, sizeof text, "%" PRIu64, history->moments[count - 1].value);
    }
    if (answer->data.len != strlen(text) ||
        (answer->data.len > 0 && memcmp(answer->data.data, text, answer->data.len) != 0)) {
        sim_failed(sim, "a read shows another value", client->read_of, answer->zxid);
    }
}

/* ---- the whole tree ---- */

const struct omap *sim_model_nodes(const struct sim *sim)
{
    return sim->model->nodes;
}

const struct sim_locks *sim_model_locks(const struct sim *sim)
{
    return sim->model->locks;
}

void sim_model_check_step(struct sim_node *node)
{
    const struct sim_model *model = node->sim->model;
    struct tree *tree = node->replica->tree;
    if (node->replica->applied_index != model->count) {
        return;
    }
    size_t count =
        omap_count(model->nodes) + 1 + model->zookeeper_nodes - sim_links_count(model->nodes);
    if (tree_node_count(tree) != count) {
        sim_failed(node->sim, "the tree has other nodes", tree_node_count(tree), count);
    }
    sim_locks_check(node, model->locks);
    sim_sessions_check_lapsed(node, &model->sessions);
}

void sim_model_check_tree(struct sim_node *node)
{
    struct sim *sim = node->sim;
    const struct sim_model *model = sim->model;
    struct tree *tree = node->replica->tree;
    sim_nodes_check(node, model->nodes);
    sim_model_check_step(node);
    for (size_t i = 0; i < model->sessions.count; i++) {
        const struct model_session *session = &model->sessions.items[i];
        struct tree_session found;
        bool lives = tree_session_get(tree, session->id, &found);
        if (lives != (session->closed_us == UINT64_MAX) ||
            (lives && found.epoch != session->epoch)) {
            sim_failed(sim, "a session is not as it should be", node->id, session->id);
        }
    }
    for (const struct omap_entry *answer = omap_seek(model->answers, NULL, 0); answer != NULL;
         answer = omap_next(model->answers, answer)) {
        uint64_t id = get_be64(answer->key);
        if (sim_session_keeps_answers(sim_sessions_find(&model->sessions, id),
                                      model->sessions.latest_ns) &&
            !tree_session_has_applied(tree, id, get_be64(answer->value))) {
            sim_failed(sim, "an answer of an expired session is not kept", node->id, id);
        }
    }
}
