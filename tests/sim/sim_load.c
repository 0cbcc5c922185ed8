/* SPDX-License-Identifier: Apache-2.0
 *
 * The requests of a simulated client: writes of several kinds, several at a time, and one read at a time.
 * Unanswered writes are sent again under the same numbers after a change of replica.
 *
 * Checks (a violation calls sim_failed):
 *   1. Every answer equals the model's answer at the same zxid (sim_model.c).
 *   2. A read never shows an older state than this client has seen or written. After a barrier, a read never shows an
 *      older state than any client had seen when the barrier was requested.
 *   3. If a client got no event for a cached register, the register is unchanged in every state that the client has
 *      seen since it cached the register.
 *   4. No client gets the lock while another client holds it with a valid lease.
 * The client records the data of acknowledged creates. At the end, each must be in the tree exactly once.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/lib/messages.h"
#include "tests/sim/sim.h"

#define SETUP_WRITES 2u
#define FORGET_PPM   20000u
#define STRICT_PPM   300000u

/* ---- writes ---- */

static struct sim_write *find_write(struct sim_client *client, uint64_t sequence)
{
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        if (client->write[i].sequence == sequence) {
            return &client->write[i];
        }
    }
    return NULL;
}

static bool is_under_way(const struct sim_client *client, enum sim_write_kind kind)
{
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        if (client->write[i].sequence != 0 && client->write[i].kind == kind) {
            return true;
        }
    }
    return false;
}

void sim_load_send(struct sim_client *client, const struct sim_write *write, Wire__Op *op)
{
    uint64_t below = client->last_sequence + 1;
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        if (client->write[i].sequence != 0 && client->write[i].sequence < below) {
            below = client->write[i].sequence;
        }
    }
    Wire__Request *request =
        WIRE(Request, request, .call = write->sequence << 1, .sequence = write->sequence,
             .answered_below = below, .tell_me = write->kind == SIM_WRITE_MULTI,
             .body_case = WIRE__REQUEST__BODY_OP, .op = op);
    request->identity = write->kind == SIM_WRITE_OUTSIDE ? WIRE(Identity, identity, .trusted = true)
                                                         : NULL; /* see sim_key_use */
    Wire__FirstTry *first_try =
        WIRE(FirstTry, first_try, .session = write->first_try.session,
             .sequence = write->first_try.sequence,
             .password = wire_bytes(write->first_try.password, PASSWORD_BYTES));
    request->first_try = first_try->session != 0 ? first_try : NULL;
    sim_serve_post(client->conn, TO_REPLICA(REQUEST, request, request));
}

static void send_create(struct sim_client *client, const struct sim_write *write, const char *path)
{
    char data[48];
    int len = snprintf(data, sizeof data, "%" PRIu64 ":%" PRIu64, client->id, write->value);
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    create.at = AT(path);
    bool is_dir = strcmp(path, "/q") == 0 || write->kind == SIM_WRITE_DIR;
    create.kind = is_dir ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE;
    create.mode = 0755;
    create.sequential = write->kind == SIM_WRITE_CREATE || write->kind == SIM_WRITE_CHILD;
    /* In an ephemeral directory the flag makes no difference. */
    create.ephemeral = write->kind == SIM_WRITE_LOCK || write->kind == SIM_WRITE_DIR ||
                       (write->kind == SIM_WRITE_CHILD && write->value % 2 == 0);
    if (!is_dir && write->kind != SIM_WRITE_SETUP) {
        create.data = wire_bytes(data, (size_t)len);
    }
    sim_load_send(client, write, OP(CREATE, create, &create));
}

static void send_set(struct sim_client *client, const struct sim_write *write, const char *path)
{
    char data[32];
    int len = snprintf(data, sizeof data, "%" PRIu64, write->value);
    sim_load_send(
        client, write,
        REQUEST_WRITE(AT(path), .truncate = true, .append = wire_bytes(data, (size_t)len))->op);
}

/* Writes to /q, because the model ignores a directory's data. */
static void send_large(struct sim_client *client, const struct sim_write *write)
{
    static const uint8_t zeros[FILE_BYTES_MAX];
    Wire__Range *range = WIRE(Range, range, .data = wire_bytes(zeros, sizeof zeros));

    sim_load_send(client, write, REQUEST_WRITE(AT("/q"), .n_ranges = 1, .ranges = &range)->op);
}

/* Returns the number of parts in which a value is uploaded: one for a single digit, otherwise two. */
static uint32_t parts_of(uint64_t value)
{
    return value < 10 ? 1 : 2;
}

/* Sends part `write->value % 2` of the value `write->value / 2`. */
static void send_upload(struct sim_client *client, const struct sim_write *write)
{
    char data[32];
    uint64_t value = write->value / 2;
    uint32_t part = (uint32_t)(write->value % 2);
    int len = snprintf(data, sizeof data, "%" PRIu64, value);
    sim_load_send(client, write,
                  REQUEST_UPLOAD(value, .part = part,
                                 .append = part == 0 ? wire_bytes(data, 1)
                                                     : wire_bytes(data + 1, (size_t)len - 1))
                      ->op);
}

static void send_commit(struct sim_client *client, const struct sim_write *write, const char *path)
{
    Wire__WriteOp *patch = WRITE_OP(.at = AT(path), .truncate = true, .upload = write->value);
    patch->upload_parts = parts_of(write->value);
    sim_load_send(client, write, OP(WRITE, write, patch));
}

static void send_drop(struct sim_client *client, const struct sim_write *write)
{
    sim_load_send(client, write, REQUEST_UPLOAD(write->value, .drop = true)->op);
}

/* Sets the extended attribute, or removes it for every fourth value. */
static void send_xattr(struct sim_client *client, const struct sim_write *write, const char *path)
{
    uint8_t value[8];
    Wire__XattrOp *xattr = XATTR_OP(.at = AT(path), .name = wire_bytes("user.sim", 8),
                                    .remove = write->value % 4 == 0);
    put_be64(value, write->value);
    if (!xattr->remove) {
        xattr->value = wire_bytes(value, sizeof value);
    }
    sim_load_send(client, write, OP(XATTR, xattr, xattr));
}

/* Sends a create and a set as one transaction. For every fourth value, adds a condition that fails. */
static void send_multi(struct sim_client *client, const struct sim_write *write, const char *path)
{
    char data[48];
    char value[32];
    int data_len = snprintf(data, sizeof data, "%" PRIu64 ":%" PRIu64, client->id, write->value);
    int value_len = snprintf(value, sizeof value, "%" PRIu64, write->value);
    Wire__CreateOp *create =
        CREATE_OP(.at = AT("/q/n-"), .kind = WIRE__KIND__KIND_FILE, .mode = 0755,
                  .sequential = true, .data = wire_bytes(data, (size_t)data_len));
    Wire__WriteOp *patch =
        WRITE_OP(.at = AT(path), .truncate = true, .append = wire_bytes(value, (size_t)value_len));
    Wire__Part parts[] = {WIRE__PART__INIT, WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1], &parts[2]};
    parts[0].body_case = WIRE__PART__BODY_CREATE;
    parts[0].create = create;
    parts[1].body_case = WIRE__PART__BODY_WRITE;
    parts[1].write = patch;
    parts[2].body_case = WIRE__PART__BODY_CHECK;
    parts[2].check = WIRE(CheckOp, check_op, .at = AT("/none"));
    sim_load_send(client, write, REQUEST_MULTI(pointers, write->value % 4 == 0 ? 3 : 2)->op);
}

static void send_link(struct sim_client *client, const struct sim_write *write, const char *path,
                      const char *to_path)
{
    sim_load_send(client, write, REQUEST_LINK(AT(path), .to = AT(to_path))->op);
}

static void send_remove(struct sim_client *client, const struct sim_write *write, const char *path)
{
    sim_load_send(client, write, REQUEST_REMOVE(AT(path))->op);
}

static void send_sweep(struct sim_client *client, const struct sim_write *write)
{
    sim_load_send(client, write, REQUEST_REMOVE(AT_INO(write->value), .owned = true)->op);
}

static void send_lock(struct sim_client *client, const struct sim_write *write)
{
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;
    sim_lock_fill(write, &lock);
    sim_load_send(client, write, OP(LOCK, lock, &lock));
}

static void send_close(struct sim_client *client, const struct sim_write *write)
{
    sim_load_send(client, write,
                  OP(SESSION_CLOSE, session_close, WIRE(SessionCloseOp, session_close_op, )));
}

/* Adds or replaces the client's key if the write's value is odd, and removes the key otherwise. The key may already be
 * in that state. */
static void send_key(struct sim_client *client, const struct sim_write *write)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {(uint8_t)write->value};
    char name[16];
    int len = snprintf(name, sizeof name, "k%" PRIu64, client->id);
    Wire__KeyOp *key =
        WIRE(KeyOp, key_op, .name = wire_bytes(name, (size_t)len), .remove = write->value % 2 == 0);
    if (!key->remove) {
        key->replace = write->value % 4 == 3;
        key->path = wire_bytes("/q", 2);
        key->secret = wire_bytes(secret, sizeof secret);
    }
    sim_load_send(client, write, OP(KEY, key, key));
}

/* Creates the client's ephemeral directory, or a file in it. */
static void send_ephemeral(struct sim_client *client, const struct sim_write *write)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/e%" PRIu64 "%s", client->id,
                   write->kind == SIM_WRITE_CHILD ? "/c-" : "");
    send_create(client, write, path);
}

/* `path` is the client's own file, and `other` its second name. */
static void send_to_paths(struct sim_client *client, const struct sim_write *write,
                          const char *path, const char *other)
{
    switch (write->kind) {
    case SIM_WRITE_SETUP:
    case SIM_WRITE_OUTSIDE: /* write->value is never 0 for this kind. */
        send_create(client, write, write->value == 0 ? "/q" : path);
        break;
    case SIM_WRITE_CREATE:
    case SIM_WRITE_LOCK:
        send_create(client, write, write->kind == SIM_WRITE_LOCK ? "/lock" : "/q/n-");
        break;
    case SIM_WRITE_SET:
        send_set(client, write, write->value % 5 == 0 ? other : path);
        break;
    case SIM_WRITE_UPLOAD:
        send_upload(client, write);
        break;
    case SIM_WRITE_COMMIT:
        send_commit(client, write, path);
        break;
    case SIM_WRITE_DROP:
        send_drop(client, write);
        break;
    case SIM_WRITE_MULTI:
        send_multi(client, write, path);
        break;
    case SIM_WRITE_XATTR:
        send_xattr(client, write, path);
        break;
    case SIM_WRITE_LINK:
        send_link(client, write, path, other);
        break;
    case SIM_WRITE_UNLINK:
    case SIM_WRITE_UNLOCK:
        send_remove(client, write, write->kind == SIM_WRITE_UNLOCK ? "/lock" : other);
        break;
    case SIM_WRITE_DIR:
    case SIM_WRITE_CHILD:
        send_ephemeral(client, write);
        break;
    case SIM_WRITE_SWEEP:
        send_sweep(client, write);
        break;
    case SIM_WRITE_TAKE:
    case SIM_WRITE_GIVE:
    case SIM_WRITE_GIVE_UP:
        send_lock(client, write);
        break;
    case SIM_WRITE_KEY:
        send_key(client, write);
        break;
    case SIM_WRITE_HISTORY:
        sim_history_send(client, write);
        break;
    case SIM_WRITE_LARGE:
        send_large(client, write);
        break;
    case SIM_WRITE_BULK:
        sim_bulk_send(client, write);
        break;
    case SIM_WRITE_RARE:
        sim_rare_send(client, write);
        break;
    case SIM_WRITE_MOVE:
        sim_move_send(client, write);
        break;
    case SIM_WRITE_CLOSE:
        send_close(client, write);
        break;
    }
}

static void send_write(struct sim_client *client, const struct sim_write *write)
{
    char path[32];
    char other[32];
    (void)snprintf(path, sizeof path, "/r%" PRIu64, client->id);
    (void)snprintf(other, sizeof other, "/l%" PRIu64, client->id);
    send_to_paths(client, write, path, other);
}

void sim_load_resend(struct sim_client *client)
{
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        if (client->write[i].sequence != 0) {
            send_write(client, &client->write[i]);
        }
    }
}

bool sim_load_begin(struct sim_client *client, const struct sim_write *wanted)
{
    struct sim_write *write = find_write(client, 0);
    if (write == NULL) {
        return false;
    }
    *write = *wanted;
    write->sequence = ++client->last_sequence;
    send_write(client, write);
    return true;
}

static void begin(struct sim_client *client, enum sim_write_kind kind, uint64_t value)
{
    (void)sim_load_begin(client, &(struct sim_write){.kind = kind, .value = value});
}

void sim_load_create(struct sim_client *client, bool arrives)
{
    struct sim_write *write = find_write(client, 0);
    if (write == NULL || client->setup < SETUP_WRITES) {
        return;
    }
    *write = (struct sim_write){
        .sequence = ++client->last_sequence, .kind = SIM_WRITE_CREATE, .value = ++client->values};
    if (arrives) {
        send_write(client, write);
    }
}

void sim_load_close(struct sim_client *client)
{
    if (find_write(client, 0) != NULL) {
        client->closing = true;
        client->has_lock = false;
        begin(client, SIM_WRITE_CLOSE, 0);
    }
}

size_t sim_load_room(const struct sim_client *client)
{
    size_t count = 0;
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        count += client->write[i].sequence == 0;
    }
    return count;
}

/* Sends the next value in parts without waiting for answers, so some parts may arrive after the commit. */
static void begin_uploaded(struct sim_client *client)
{
    uint64_t value = client->values + 1;
    if (sim_load_room(client) <= parts_of(value)) {
        return;
    }
    client->values = value;
    for (uint64_t part = 0; part < parts_of(value); part++) {
        begin(client, SIM_WRITE_UPLOAD, value * 2 + part);
    }
    begin(client, SIM_WRITE_COMMIT, value);
}

/* Starts a write that creates an ephemeral directory, creates a file in it, or removes the directory before the session
 * ends. */
static void begin_ephemeral(struct sim_client *client)
{
    if (is_under_way(client, SIM_WRITE_DIR) || is_under_way(client, SIM_WRITE_SWEEP)) {
        return;
    }
    if (client->dir_ino == 0) {
        begin(client, SIM_WRITE_DIR, 0);
    } else if (sim_random(client->sim, 4) != 0) {
        begin(client, SIM_WRITE_CHILD, ++client->values);
    } else if (sim_load_begin(client, &(struct sim_write){.kind = SIM_WRITE_SWEEP,
                                                          .value = client->dir_ino})) {
        client->dir_ino = 0;
    }
}

/* Starts a write if there is room. Setup writes run alone. Except for creates, only one write of each kind is in
 * flight. */
static void begin_write(struct sim_client *client)
{
    uint64_t dice = sim_random(client->sim, 100);
    if (client->setup < SETUP_WRITES) {
        if (!is_under_way(client, SIM_WRITE_SETUP)) {
            begin(client, SIM_WRITE_SETUP, client->setup);
        }
    } else if (client->sim->scene.has_lapses && dice >= 45) {
        sim_lock_begin(client); /* A session with an ephemeral node cannot lapse. */
    } else if (dice < 30) {
        if (!is_under_way(client, SIM_WRITE_SET)) {
            begin(client, SIM_WRITE_SET, ++client->values);
        }
    } else if (dice < 36) {
        begin_uploaded(client);
    } else if (dice < 40) {
        begin(client, SIM_WRITE_XATTR, ++client->values);
    } else if (dice < 45) {
        begin(client, SIM_WRITE_MULTI, ++client->values);
    } else if (dice < 60) {
        if (client->has_lock) {
            client->has_lock = false; /* From now on another client may hold the lock. */
            begin(client, SIM_WRITE_UNLOCK, 0);
        } else if (!is_under_way(client, SIM_WRITE_LOCK) &&
                   !is_under_way(client, SIM_WRITE_UNLOCK)) {
            begin(client, SIM_WRITE_LOCK, ++client->values);
        }
    } else if (dice < 76) {
        if (dice < 70) {
            sim_lock_begin(client);
        } else if (dice < 72) {
            begin(client, sim_random(client->sim, 3) != 0 ? SIM_WRITE_LINK : SIM_WRITE_UNLINK, 0);
        } else {
            begin_ephemeral(client);
        }
    } else if (dice < 80) {
        begin(client, sim_random(client->sim, 2) == 0 ? SIM_WRITE_KEY : SIM_WRITE_OUTSIDE,
              ++client->values);
    } else if (dice < 84) {
        sim_history_begin(client);
    } else if (dice < 90) {
        sim_rare_begin(client);
    } else {
        begin(client, SIM_WRITE_CREATE, ++client->values);
    }
}

static void locked(struct sim_client *client)
{
    struct sim *sim = client->sim;
    if (client->closing || !sim_client_has_lease(client)) {
        return; /* Another client may hold the lock by now. */
    }
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        const struct sim_client *other = &sim->client[i];
        if (other != client && other->has_lock && sim_client_has_lease(other)) {
            sim_failed(sim, "two hold the lock", client->id, other->id);
        }
    }
    client->has_lock = true;
}

static void refused(struct sim_client *client)
{
    struct sim *sim = client->sim;
    if (!sim->scene.may_refuse) {
        sim_failed(sim, "a write is refused although the tree has room", client->id, 0);
    }
    sim->scene.refusals++;
    client->writes_done += sim->healing ? 0 : 1;
}

static void write_answered(struct sim_client *client, struct sim_write *write,
                           const Wire__Answer *answer)
{
    struct sim *sim = client->sim;
    enum err err = err_from_number(answer->err);
    struct sim_write done = *write;
    if (err == ERR_SESSION_MOVED || err == ERR_SESSION_EXPIRED) {
        sim_client_leave(client); /* The session has moved to another connection, or has expired. */
        return;
    }
    if (done.kind == SIM_WRITE_CLOSE) {
        if (err != ERR_OK || sim_model_closed_us(sim, client->session) == UINT64_MAX) {
            sim_failed(sim, "a close was answered wrongly", client->session, (uint64_t)err);
        }
        return; /* The connection closes next. */
    }
    write->sequence = 0;
    if (err == ERR_DISK_LOW) {
        refused(client);
        return;
    }
    sim_model_check_write(client, &done, answer);
    client->writes_done++;
    if (done.kind == SIM_WRITE_SETUP) {
        client->setup = done.value + 1;
    } else if (err == ERR_OK && (done.kind == SIM_WRITE_CREATE || done.kind == SIM_WRITE_MULTI)) {
        char data[48];
        int len = snprintf(data, sizeof data, "%" PRIu64 ":%" PRIu64, client->id, done.value);
        omap_put(sim->known.acked, data, (size_t)len, "", 0);
    } else if (err == ERR_STAGE_LOST) {
        begin(client, SIM_WRITE_DROP, done.value);
    } else if (err == ERR_OK && (done.kind == SIM_WRITE_SET || done.kind == SIM_WRITE_COMMIT)) {
        struct sim_cached *own = &client->cached[client->id]; /* The writer gets no event. */
        own->zxid = answer->zxid > own->zxid ? answer->zxid : own->zxid;
    } else if (err == ERR_OK && done.kind == SIM_WRITE_LOCK) {
        locked(client);
    } else if (err == ERR_OK && done.kind == SIM_WRITE_DIR) {
        client->dir_ino = answer->attr != NULL ? answer->attr->ino : 0;
    } else if (done.kind >= SIM_WRITE_TAKE && done.kind <= SIM_WRITE_GIVE_UP) {
        sim_lock_answered(client, &done, answer);
    }
}

/* ---- reads ---- */

static void send_read(struct sim_client *client, bool barrier)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/r%" PRIu64, client->read_of);
    Wire__SyncRead sync = WIRE__SYNC_READ__INIT;
    Wire__DataRead *data = WIRE(DataRead, data_read, .at = AT(path), .bytes_max = 64);
    client->read_call = ++client->last_call << 1 | 1;
    Wire__Request *request =
        WIRE(Request, request, .call = client->read_call, .zxid_seen = client->zxid_seen);
    if (barrier) {
        request->body_case = WIRE__REQUEST__BODY_SYNC;
        request->sync = &sync;
    } else {
        request->body_case = WIRE__REQUEST__BODY_DATA;
        request->data = data;
    }
    sim_serve_post(client->conn, TO_REPLICA(REQUEST, request, request));
}

static void begin_read(struct sim_client *client)
{
    struct sim *sim = client->sim;
    bool strict = sim_chance(sim, STRICT_PPM);
    client->read_of = sim_random(sim, SIM_CLIENTS);
    client->read_floor = strict ? sim->known.zxid_shown : client->zxid_seen;
    send_read(client, strict);
}

static void read_answered(struct sim_client *client, const Wire__Answer *answer)
{
    struct sim *sim = client->sim;
    enum err err = err_from_number(answer->err);
    client->read_call = 0;
    if (answer->zxid < client->read_floor) {
        sim_failed(sim, "a read is stale", client->read_floor, answer->zxid);
    }
    if (err == ERR_OK && answer->attr == NULL) {
        client->zxid_seen = answer->zxid > client->zxid_seen ? answer->zxid : client->zxid_seen;
        send_read(client, false); /* The barrier has completed, so send the read itself. */
        return;
    }
    if (err != ERR_OK && err != ERR_NO_NODE) {
        sim_failed(sim, err_name(err), client->id, client->read_of);
    }
    sim_model_check_read(client, answer);
    if (err == ERR_OK && answer->grant != 0) {
        client->cached[client->read_of] = (struct sim_cached){
            .valid = true, .ino = answer->attr->ino, .zxid = answer->zxid, .grant = answer->grant};
    }
    client->reads_done++;
}

void sim_load_answered(struct sim_client *client, const Wire__Answer *answer)
{
    if ((answer->call & 1) != 0 && sim_lock_read_answered(client, answer)) {
        return;
    }
    if ((answer->call & 1) != 0) {
        if (answer->call != client->read_call) {
            sim_failed(client->sim, "a read was answered twice", client->id, answer->call);
        }
        read_answered(client, answer);
        return;
    }
    struct sim_write *write = find_write(client, answer->call >> 1);
    if (write == NULL || write->sequence == 0) {
        sim_failed(client->sim, "a write was answered twice", client->id, answer->call);
    }
    write_answered(client, write, answer);
}

/* ---- promises ---- */

void sim_load_event(struct sim_client *client, const Wire__Event *event)
{
    struct client_conn *conn = client->conn;
    /* Events that answer a Reclaim describe the current state of changed nodes, not a new change. */
    bool is_change = !client->reclaiming && event->kind != WIRE__EVENT_KIND__EVENT_RESYNC &&
                     event->kind != WIRE__EVENT_KIND__EVENT_REVOKED;
    if (event->zxid < conn->event_zxid || (is_change && event->zxid <= conn->zxid)) {
        sim_failed(client->sim, "an event comes behind what it changed", client->id, event->zxid);
    }
    conn->event_zxid = event->zxid;
    if (event->kind == WIRE__EVENT_KIND__EVENT_LOCK_GRANTED) {
        sim_lock_granted(client, event);
        return;
    }
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        if (client->cached[i].valid && client->cached[i].ino == event->ino) {
            client->cached[i].valid = false;
        }
    }
}

void sim_load_shown(struct sim_client *client, uint64_t zxid)
{
    struct sim *sim = client->sim;
    for (size_t i = 0; i < SIM_CLIENTS && client->attached && !client->reclaiming; i++) {
        const struct sim_cached *cached = &client->cached[i];
        if (cached->valid && sim_model_register_zxid(sim, i, zxid) > cached->zxid) {
            sim_trace(sim, "register %zu: known %" PRIu64 ", changed %" PRIu64, i, cached->zxid,
                      sim_model_register_zxid(sim, i, zxid));
            sim_failed(sim, "a change was not announced", client->id, zxid);
        }
    }
}

void sim_load_reclaim(struct sim_client *client)
{
    Wire__Reclaim__One known[SIM_CLIENTS];
    Wire__Reclaim__One *nodes[SIM_CLIENTS];
    Wire__Reclaim reclaim = WIRE__RECLAIM__INIT;
    client->reclaiming = false;
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        client->cached[i].grant = 0; /* Grant numbers restart with each connection. */
        if (client->cached[i].valid) {
            wire__reclaim__one__init(&known[i]);
            known[i].ino = client->cached[i].ino;
            known[i].zxid = client->cached[i].zxid;
            nodes[reclaim.n_nodes++] = &known[i];
        }
    }
    if (reclaim.n_nodes == 0) {
        return;
    }
    client->reclaiming = true;
    reclaim.nodes = nodes;
    sim_serve_post(client->conn, TO_REPLICA(RECLAIM, reclaim, &reclaim));
}

/* Drops a random register from the cache, as a kernel would, and releases its promise. The replica ignores the release
 * if it has since renewed the promise in a newer answer. */
static void forget(struct sim_client *client)
{
    struct sim_cached *cached = &client->cached[sim_random(client->sim, SIM_CLIENTS)];
    if (!cached->valid || cached->grant == 0) {
        return;
    }
    Wire__Forget__One one = WIRE__FORGET__ONE__INIT;
    Wire__Forget__One *nodes[1] = {&one};
    one.ino = cached->ino;
    one.grant = cached->grant;
    sim_serve_post(client->conn,
                   TO_REPLICA(FORGET, forget, WIRE(Forget, forget, .n_nodes = 1, .nodes = nodes)));
    cached->valid = false;
}

void sim_load_tick(struct sim_client *client)
{
    if (client->promises && sim_chance(client->sim, FORGET_PPM)) {
        forget(client);
    }
    begin_write(client);
    if (client->read_call == 0) {
        begin_read(client);
    }
}
