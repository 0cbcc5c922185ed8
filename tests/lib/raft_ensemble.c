/* SPDX-License-Identifier: Apache-2.0
 *
 * The ensemble of Raft cores that tests drive step by step: iterations, disks, network, trace.
 */
#include "tests/lib/raft_ensemble.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

#define START_MS     1000u
#define SETTLE_STEPS 200000u

static struct ensemble_node *node_of(struct ensemble *e, uint64_t id)
{
    CHECK(id >= 1 && id <= e->count);
    return &e->node[id];
}

struct raft_entry *ensemble_entry(uint64_t index, uint64_t term, const char *data)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, data, strlen(data));

    CHECK(entry != NULL);
    entry->index = index;
    entry->term = term;
    return entry;
}

struct raft_members ensemble_members(size_t count)
{
    struct raft_members members = {.count = count};

    for (size_t i = 0; i < count; i++) {
        members.member[i] = (struct raft_member){
            .id = i + 1, .incarnation = 100 + i, .voter = true, .address = "host:2888"};
    }
    return members;
}

void ensemble_members_remove(struct raft_members *members, size_t position)
{
    members->count--;
    memmove(&members->member[position], &members->member[position + 1],
            (members->count - position) * sizeof(members->member[0]));
}

struct raft_config ensemble_config(uint64_t id, uint64_t incarnation, uint64_t seed)
{
    return (struct raft_config){.id = id,
                                .incarnation = incarnation,
                                .seed = seed,
                                .heartbeat_ms = 50,
                                .election_min_ms = 300,
                                .election_max_ms = 600};
}

void ensemble_entries_add(struct raft_entry ***entries, size_t *count, struct raft_entry *entry)
{
    if ((*count & (*count - 1)) == 0) { /* The array doubles at each power of two. */
        *entries = realloc(*entries, (2 * *count + 1) * sizeof(struct raft_entry *));
        CHECK(*entries != NULL);
    }
    (*entries)[(*count)++] = raft_entry_ref(entry);
}

static void entries_free(struct raft_entry **entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(entries[i]);
    }
    free(entries);
}

static struct raft_entry **entries_copy(struct raft_entry *const *entries, size_t count)
{
    struct raft_entry **copy = NULL;

    for (size_t copied = 0; copied < count;) {
        ensemble_entries_add(&copy, &copied, entries[copied]);
    }
    return copy;
}

const char *ensemble_role_name(enum raft_role role)
{
    static const char *const names[] = {"FOLLOWER", "PRE_CANDIDATE", "CANDIDATE", "LEADER"};

    return names[role];
}

/* ---- trace ---- */

#define TRACE(e, ...)                                \
    do {                                             \
        if ((e)->traced) {                           \
            buffer_printf(&(e)->trace, __VA_ARGS__); \
        }                                            \
    } while (0)

static void trace_entries(struct ensemble *e, struct raft_entry *const *entries, size_t count)
{
    static const char *const types[] = {"", "", "noop", "members"};

    for (size_t i = 0; i < count; i++) {
        const struct raft_entry *entry = entries[i];
        TRACE(e, "%s%" PRIu64 "/%" PRIu64, i == 0 ? " entries=" : ",", entry->index, entry->term);
        if (entry->type != RAFT_ENTRY_COMMAND) {
            TRACE(e, ":%s", types[entry->type]);
        } else if (entry->len > 0 && entry->len <= 16) {
            TRACE(e, ":%.*s", (int)entry->len, (const char *)entry->data);
        }
    }
}

static void trace_message(struct ensemble *e, const struct raft_message *m)
{
    static const char *const types[] = {"",
                                        "PREVOTE",
                                        "PREVOTE_ANSWER",
                                        "VOTE",
                                        "VOTE_ANSWER",
                                        "APPEND",
                                        "APPEND_ANSWER",
                                        "HEARTBEAT",
                                        "HEARTBEAT_ANSWER",
                                        "READ_INDEX",
                                        "READ_INDEX_ANSWER",
                                        "TRANSFER"};
    bool read = m->type == RAFT_MSG_READ_INDEX || m->type == RAFT_MSG_READ_INDEX_ANSWER;

    TRACE(e, "%" PRIu64 ">%" PRIu64 " %s term=%" PRIu64, m->from, m->to, types[m->type], m->term);
    if (m->log_term != 0) {
        TRACE(e, " log=%" PRIu64 "/%" PRIu64, m->log_index, m->log_term);
    } else if (m->log_index != 0) {
        TRACE(e, " log=%" PRIu64, m->log_index);
    }
    if (m->commit != 0) {
        TRACE(e, " commit=%" PRIu64, m->commit);
    }
    if (m->context != 0) {
        /* A follower numbers its requests from a random start; the trace shows only the low digits. */
        TRACE(e, " context=%" PRIu64, read ? m->context % 1000 : m->context);
    }
    TRACE(e, "%s", m->reject ? " reject" : "");
    if (m->hint_index != 0) {
        TRACE(e, " hint=%" PRIu64 "/%" PRIu64, m->hint_index, m->hint_term);
    }
    TRACE(e, "%s", m->force ? " force" : "");
    trace_entries(e, m->entries, m->entry_count);
    TRACE(e, "\n");
}

static void trace_save(struct ensemble *e, uint64_t id, const struct raft_effects *effects)
{
    if (effects->lost_index != 0) {
        TRACE(e, "%" PRIu64 ": lost %" PRIu64 "/%" PRIu64 "\n", id, effects->lost_index,
              effects->lost_term);
    }
    if (effects->save_term) {
        TRACE(e, "%" PRIu64 ": save term=%" PRIu64 " vote=%" PRIu64 "\n", id, effects->term,
              effects->vote);
    }
    if (effects->save_count > 0) {
        TRACE(e, "%" PRIu64 ": save", id);
        if (effects->truncate) {
            TRACE(e, " truncate=%" PRIu64, effects->truncate_index);
        }
        trace_entries(e, effects->save, effects->save_count);
        TRACE(e, "\n");
    }
}

/* ---- disk ---- */

static void disk_append(struct ensemble_node *node, struct raft_entry *entry)
{
    CHECK_OP(entry->index, ==, node->entry_count + 1);
    ensemble_entries_add(&node->entries, &node->entry_count, entry);
}

static void disk_truncate(struct ensemble_node *node, uint64_t index)
{
    while (node->entry_count >= index) {
        raft_entry_unref(node->entries[--node->entry_count]);
    }
}

void ensemble_disk_add(struct ensemble *e, uint64_t id, uint64_t term, const char *data)
{
    struct ensemble_node *node = node_of(e, id);
    struct raft_entry *entry = ensemble_entry(node->entry_count + 1, term, data);

    CHECK(node->raft == NULL);
    disk_append(node, entry);
    raft_entry_unref(entry);
    node->term = node->term < term ? term : node->term;
}

void ensemble_disk_lose(struct ensemble *e, uint64_t id, uint64_t last, bool knows)
{
    struct ensemble_node *node = node_of(e, id);
    const struct raft_entry *end = node->entries[node->entry_count - 1];

    CHECK(node->raft == NULL && last > 0 && last < end->index);
    node->lost_index = knows ? end->index : 0;
    node->lost_term = knows ? end->term : 0;
    disk_truncate(node, last + 1);
}

static void save_add(struct ensemble_node *node, const struct raft_effects *effects)
{
    struct ensemble_save **end = &node->saves;

    if (effects->lost_index != 0) {
        node->lost_index = effects->lost_index;
        node->lost_term = effects->lost_term;
    }
    if (!effects->save_term && effects->save_count == 0) {
        CHECK(!effects->truncate);
        return;
    }
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = malloc(sizeof(**end));
    CHECK(*end != NULL);
    **end = (struct ensemble_save){.effects = *effects,
                                   .entries = entries_copy(effects->save, effects->save_count),
                                   .count = effects->save_count};
    node->saved_entries += effects->save_count;
}

/* Writes the first `pieces` pieces of the oldest unfinished save to the disk, and removes that save from the queue.
 * Piece 1 is the vote record, piece 2 is the truncation, and each further piece is one log entry. */
static void save_write(struct ensemble_node *node, size_t pieces)
{
    struct ensemble_save *save = node->saves;
    const struct raft_effects *asked = &save->effects;

    if (pieces > 0 && asked->save_term) {
        CHECK(asked->term > node->term || (asked->term == node->term && node->vote == 0));
        node->term = asked->term;
        node->vote = asked->vote;
    }
    if (pieces > 1 && asked->truncate) {
        CHECK_OP(asked->truncate_index, <=, node->entry_count);
        disk_truncate(node, asked->truncate_index);
    }
    for (size_t i = 0; i < save->count && i + 2 < pieces; i++) {
        disk_append(node, save->entries[i]);
    }
    node->saves = save->next;
    entries_free(save->entries, save->count);
    free(save);
}

bool ensemble_sync_one(struct ensemble *e, uint64_t id)
{
    struct ensemble_node *node = node_of(e, id);

    if (node->raft == NULL || node->saves == NULL) {
        return false;
    }
    const struct raft_effects done = node->saves->effects;
    save_write(node, SIZE_MAX);
    if (done.save_term) {
        ensemble_step_only(e, id, RAFT_EVENT(TERM_SAVED, .term = done.term));
    }
    if (done.save_count > 0) {
        const struct raft_entry *last = node->entries[node->entry_count - 1];
        ensemble_step_only(e, id, RAFT_EVENT(LOG_SAVED, .index = last->index, .term = last->term));
    }
    ensemble_iteration(e, id);
    return true;
}

void ensemble_sync(struct ensemble *e, uint64_t id)
{
    while (ensemble_sync_one(e, id)) {
    }
}

/* ---- network ---- */

void ensemble_send(struct ensemble *e, const struct raft_message *message)
{
    struct ensemble_packet *packet = calloc(1, sizeof(*packet));

    CHECK(packet != NULL);
    packet->message = *message;
    packet->message.entries = entries_copy(message->entries, message->entry_count);
    *e->packets_end = packet;
    e->packets_end = &packet->next;
}

size_t ensemble_packet_count(const struct ensemble *e)
{
    size_t count = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        count++;
    }
    return count;
}

struct ensemble_packet *ensemble_packet(const struct ensemble *e, size_t n)
{
    struct ensemble_packet *packet = e->packets;

    for (size_t i = 0; i < n && packet != NULL; i++) {
        packet = packet->next;
    }
    return packet;
}

struct ensemble_packet *ensemble_find(const struct ensemble *e, enum raft_message_type type,
                                      uint64_t to)
{
    struct ensemble_packet *p = e->packets;

    while (p != NULL && (p->message.type != type || (to != 0 && p->message.to != to))) {
        p = p->next;
    }
    return p;
}

void ensemble_drop(struct ensemble *e, struct ensemble_packet *packet)
{
    struct ensemble_packet **at = &e->packets;

    while (*at != packet) {
        CHECK(*at != NULL);
        at = &(*at)->next;
    }
    *at = packet->next;
    if (*at == NULL) {
        e->packets_end = at;
    }
    entries_free(packet->message.entries, packet->message.entry_count);
    free(packet);
}

void ensemble_drop_all(struct ensemble *e, uint64_t from, uint64_t to)
{
    struct ensemble_packet *next = NULL;

    for (struct ensemble_packet *p = e->packets; p != NULL; p = next) {
        next = p->next;
        if ((from == 0 || p->message.from == from) && (to == 0 || p->message.to == to)) {
            ensemble_drop(e, p);
        }
    }
}

void ensemble_deliver(struct ensemble *e, struct ensemble_packet *packet)
{
    if (node_of(e, packet->message.to)->raft != NULL) {
        enum err err = ensemble_message(e, packet->message);
        CHECK_OP(err, ==, ERR_OK);
    }
    ensemble_drop(e, packet);
}

enum err ensemble_message(struct ensemble *e, struct raft_message message)
{
    return ensemble_step(e, message.to, RAFT_EVENT(MESSAGE, .message = &message));
}

/* ---- iterations ---- */

static void fetch(struct ensemble *e, struct ensemble_node *node, const struct raft_fetch *fetch)
{
    struct raft_event event = {.type = RAFT_EV_FETCHED, .peer = fetch->peer};
    size_t bytes = 0;

    node->fetches++;
    TRACE(e, "%" PRIu64 ": fetch peer=%" PRIu64 " index=%" PRIu64 "\n", node->id, fetch->peer,
          fetch->index);
    if (e->ignore_fetch) {
        return;
    }
    if (!e->no_fetch && fetch->index >= node->first_index && fetch->index <= node->entry_count) {
        event.entries = &node->entries[fetch->index - 1];
        event.log_term = fetch->index > 1 ? node->entries[fetch->index - 2]->term : 0;
        while (event.entry_count < 4 && bytes < fetch->bytes_max &&
               fetch->index - 1 + event.entry_count < node->entry_count) {
            bytes += event.entries[event.entry_count]->len;
            event.entry_count++;
        }
    }
    CHECK(ensemble_step_only(e, node->id, event) == ERR_OK);
}

static void take_reads(struct ensemble *e, struct ensemble_node *node,
                       const struct raft_effects *effects)
{
    for (size_t i = 0; i < effects->read_count; i++) {
        const struct raft_read *read = &effects->reads[i];
        TRACE(e, "%" PRIu64 ": read context=%" PRIu64 " index=%" PRIu64 " %s\n", node->id,
              read->context, read->index, err_name(read->err));
        node->reads = realloc(node->reads, (node->read_count + 1) * sizeof(*read));
        CHECK(node->reads != NULL);
        node->reads[node->read_count++] = *read;
    }
}

static void apply(struct ensemble *e, struct ensemble_node *node, uint64_t apply_index)
{
    CHECK_OP(apply_index, >=, node->applied_index);
    if (apply_index == node->applied_index || e->no_apply) {
        return;
    }
    CHECK_OP(apply_index, <=, node->entry_count); /* only entries on its own disk */
    TRACE(e, "%" PRIu64 ": apply %" PRIu64 "\n", node->id, apply_index);
    CHECK(ensemble_step_only(e, node->id, RAFT_EVENT(APPLIED, .index = apply_index)) == ERR_OK);
    ensemble_check_iteration(e, node->id);
    node->applied_index = apply_index;
}

/* Runs one round of effects. Returns true if there were fetches or applies, whose answers cause more effects. */
static bool effects_round(struct ensemble *e, struct ensemble_node *node)
{
    const struct raft_effects *effects = raft_effects(node->raft);
    struct raft_fetch fetches[MEMBERS_MAX + 1];
    size_t fetch_count = effects->fetch_count;
    uint64_t apply_index = effects->apply_index;
    bool again = fetch_count > 0 || (apply_index > node->applied_index && !e->no_apply);
    struct raft_status status;

    if (effects->role_changed) {
        raft_status(node->raft, &status);
        TRACE(e, "%" PRIu64 ": %s term=%" PRIu64 " leader=%" PRIu64 "\n", node->id,
              ensemble_role_name(status.role), status.term, status.leader);
    }
    trace_save(e, node->id, effects);
    save_add(node, effects);
    for (size_t i = 0; i < effects->message_count; i++) {
        trace_message(e, &effects->messages[i]);
        ensemble_check_packet(e, &effects->messages[i]);
        ensemble_send(e, &effects->messages[i]);
    }
    memcpy(fetches, effects->fetches, fetch_count * sizeof(fetches[0]));
    take_reads(e, node, effects);
    for (size_t i = 0; i < effects->snapshot_count; i++) {
        TRACE(e, "%" PRIu64 ": snapshot peer=%" PRIu64 "\n", node->id, effects->snapshots[i]);
        node->snapshots |= UINT64_C(1) << effects->snapshots[i];
    }
    node->deadline_ms = effects->deadline_ms;
    raft_effects_done(node->raft);
    for (size_t i = 0; i < fetch_count; i++) {
        fetch(e, node, &fetches[i]);
    }
    apply(e, node, apply_index);
    return again;
}

void ensemble_iteration(struct ensemble *e, uint64_t id)
{
    struct ensemble_node *node = node_of(e, id);

    CHECK(node->raft != NULL);
    while (effects_round(e, node)) {
    }
    ensemble_check_iteration(e, id);
}

enum err ensemble_step_only(struct ensemble *e, uint64_t id, struct raft_event event)
{
    event.now_ms = e->now_ms;
    return raft_step(node_of(e, id)->raft, &event);
}

enum err ensemble_step(struct ensemble *e, uint64_t id, struct raft_event event)
{
    enum err err = ensemble_step_only(e, id, event);

    ensemble_iteration(e, id);
    return err;
}

enum err ensemble_propose(struct ensemble *e, uint64_t id, const char *data)
{
    struct raft_entry *entry = ensemble_entry(0, 0, data);

    entry->time_ns = (int64_t)e->now_ms * 1000000;
    enum err err = ensemble_step(e, id, RAFT_EVENT(PROPOSE, .entry = entry));
    raft_entry_unref(entry);
    return err;
}

enum err ensemble_read(struct ensemble *e, uint64_t id, uint64_t context)
{
    return ensemble_step(e, id, RAFT_EVENT(READ, .context = context));
}

enum err ensemble_change(struct ensemble *e, uint64_t id, const struct raft_members *wanted)
{
    return ensemble_step(e, id, RAFT_EVENT(CHANGE, .members = wanted));
}

void ensemble_tick(struct ensemble *e, uint64_t id)
{
    CHECK(ensemble_step(e, id, RAFT_EVENT(TICK)) == ERR_OK);
}

void ensemble_wait(struct ensemble *e, uint64_t ms)
{
    e->now_ms += ms;
}

void ensemble_advance(struct ensemble *e, uint64_t ms)
{
    e->now_ms += ms;
    for (uint64_t id = 1; id <= e->count; id++) {
        if (e->node[id].raft != NULL && e->node[id].deadline_ms <= e->now_ms) {
            ensemble_tick(e, id);
        }
    }
}

void ensemble_closed(struct ensemble *e, uint64_t id, uint64_t peer)
{
    CHECK(ensemble_step(e, id, RAFT_EVENT(PEER_CLOSED, .peer = peer)) == ERR_OK);
}

void ensemble_timeout(struct ensemble *e, uint64_t id)
{
    if (node_of(e, id)->deadline_ms > e->now_ms) {
        e->now_ms = node_of(e, id)->deadline_ms;
    }
    ensemble_tick(e, id);
}

void ensemble_settle(struct ensemble *e)
{
    for (size_t i = 0; i < SETTLE_STEPS; i++) {
        bool any = false;
        for (uint64_t id = 1; id <= e->count; id++) {
            any = ensemble_sync_one(e, id) || any;
        }
        if (e->packets != NULL) {
            ensemble_deliver(e, e->packets);
            any = true;
        }
        if (!any) {
            return;
        }
    }
    check_failed(__FILE__, __LINE__, "the ensemble settles", 0, 0);
}

void ensemble_elect(struct ensemble *e, uint64_t id)
{
    ensemble_timeout(e, id);
    ensemble_settle(e);
    CHECK_OP(ensemble_status(e, id).role, ==, RAFT_LEADER);
}

struct raft_status ensemble_status(const struct ensemble *e, uint64_t id)
{
    struct raft_status status;

    CHECK(e->node[id].raft != NULL);
    raft_status(e->node[id].raft, &status);
    return status;
}

/* ---- starts, crashes and snapshots ---- */

/* Finds the newest member list on the disk, and the list before it. */
static void disk_members(const struct ensemble_node *node, struct raft_start *out)
{
    for (size_t i = 0; i < node->entry_count; i++) {
        const struct raft_entry *entry = node->entries[i];
        if (entry->type == RAFT_ENTRY_MEMBERS) {
            out->members_before = out->members;
            out->members_index = entry->index;
            CHECK(raft_members_decode(entry->data, entry->len, &out->members) == ERR_OK);
        }
    }
    CHECK(out->members.count > 0);
}

void ensemble_start(struct ensemble *e, uint64_t id, uint64_t applied_index)
{
    struct ensemble_node *node = node_of(e, id);
    const struct raft_entry *last = node->entries[node->entry_count - 1];
    struct raft_config config =
        ensemble_config(id, node->incarnation, e->seed + id + 100 * node->lives);
    struct raft_start start = {
        .term = node->term,
        .vote = node->vote,
        .first_index = node->first_index,
        .last_index = last->index,
        .last_term = last->term,
        .applied_index = applied_index,
        .last_time_ns = last->time_ns,
        .lost_index = node->lost_index,
        .lost_term = node->lost_term,
        .now_ms = e->now_ms,
    };

    CHECK(node->raft == NULL);
    node->lives++;
    disk_members(node, &start);
    node->applied_index = applied_index;
    node->raft = raft_new(&config, &start);
    CHECK(node->raft != NULL);
    ensemble_iteration(e, id);
}

void ensemble_crash(struct ensemble *e, uint64_t id, size_t pieces)
{
    struct ensemble_node *node = node_of(e, id);

    raft_free(node->raft);
    node->raft = NULL;
    while (node->saves != NULL) {
        size_t whole = node->saves->count + 2;
        save_write(node, pieces);
        pieces -= whole < pieces ? whole : pieces;
    }
    free(node->reads);
    node->reads = NULL;
    node->read_count = 0;
    node->snapshots = 0;
}

void ensemble_compact(struct ensemble *e, uint64_t id, uint64_t index)
{
    struct ensemble_node *node = node_of(e, id);

    CHECK(index > node->first_index && index <= node->applied_index + 1);
    node->first_index = index;
    CHECK(ensemble_step(e, id, RAFT_EVENT(COMPACTED, .index = index)) == ERR_OK);
}

/* Replaces the log of the stopped node `to` with the entries that `from` has applied. If `to` already has the last of
 * these entries, it keeps its entries after that one. */
static void disk_copy(const struct ensemble_node *from, struct ensemble_node *to)
{
    uint64_t end = from->applied_index;

    if (to->entry_count < end || to->entries[end - 1]->term != from->entries[end - 1]->term) {
        disk_truncate(to, 1);
        for (size_t i = 0; i < end; i++) {
            disk_append(to, from->entries[i]);
        }
    }
    to->first_index = end + 1;
}

uint64_t ensemble_snapshot_wanted(const struct ensemble *e, uint64_t id)
{
    for (uint64_t to = 1; to <= e->count; to++) {
        if ((e->node[id].snapshots >> to & 1) != 0) {
            return to;
        }
    }
    return 0;
}

void ensemble_snapshot(struct ensemble *e, uint64_t id, uint64_t to, bool installed)
{
    struct ensemble_node *node = node_of(e, id);
    struct ensemble_node *receiver = node_of(e, to);
    uint64_t end = node->applied_index;

    node->snapshots &= ~(UINT64_C(1) << to);
    installed = installed && receiver->raft != NULL && receiver->applied_index < end;
    if (installed) {
        ensemble_crash(e, receiver->id, SIZE_MAX);
        disk_copy(node, receiver);
        ensemble_start(e, receiver->id, end);
    }
    CHECK(ensemble_step(e, id,
                        RAFT_EVENT(SNAPSHOT_ENDED, .peer = to, .index = installed ? end : 0)) ==
          ERR_OK);
}

/* Puts entry 1, the members, on the disk of a new node. */
static void disk_form(struct ensemble *e, struct ensemble_node *node, size_t learners)
{
    struct raft_members members = ensemble_members(e->count);
    struct buffer bytes = {0};

    for (size_t i = e->count - learners; i < e->count; i++) {
        members.member[i].voter = false;
    }
    raft_members_encode(&members, &bytes);
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_MEMBERS, bytes.data, bytes.len);
    CHECK(entry != NULL);
    entry->index = 1;
    entry->term = 1;
    disk_append(node, entry);
    raft_entry_unref(entry);
    buffer_done(&bytes);
}

struct ensemble *ensemble_new(size_t count, size_t learners, uint64_t seed)
{
    struct ensemble *e = calloc(1, sizeof(*e));

    CHECK(e != NULL && count >= 1 && count <= ENSEMBLE_NODES_MAX);
    e->count = count;
    e->seed = seed;
    e->now_ms = START_MS;
    e->packets_end = &e->packets;
    for (uint64_t id = 1; id <= count; id++) {
        e->node[id] =
            (struct ensemble_node){.id = id, .incarnation = 99 + id, .term = 1, .first_index = 1};
        disk_form(e, &e->node[id], learners);
    }
    for (uint64_t id = 1; id <= count; id++) {
        ensemble_start(e, id, /* applied_index */ 1);
    }
    return e;
}

void ensemble_free(struct ensemble *e)
{
    if (e == NULL) {
        return;
    }
    ensemble_drop_all(e, 0, 0);
    for (uint64_t id = 1; id <= e->count; id++) {
        ensemble_crash(e, id, 0);
        entries_free(e->node[id].entries, e->node[id].entry_count);
    }
    free(e->facts);
    entries_free(e->committed, e->committed_count);
    buffer_done(&e->trace);
    free(e);
}
