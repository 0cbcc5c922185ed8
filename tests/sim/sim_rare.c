/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations that simulated clients use seldom, with their model. Client N uses its own nodes: the files /sN and /tN,
 * and the container /cN with its child /cN/x. The bulk nodes /b0, /b1 ... give scenes much data. They are directories,
 * because the model ignores a directory's data.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/lib/messages.h"
#include "tests/sim/sim.h"

#define PATH_BYTES 32u
/* Only two pieces together are long enough for a chunk. */
#define PIECE_BYTES DATA_INLINE_BYTES_MAX

/* A write's value is a multiple of RARE_COUNT plus one of these. */
enum rare {
    RARE_CREATE,
    RARE_RENAME,
    RARE_SETATTR,
    RARE_STAMP,
    RARE_QUOTA,
    RARE_ZXID,
    RARE_REPORT,
    RARE_ROLLOUT,
    RARE_REFUSED,
    RARE_CANCEL,
    RARE_CONTAINER,
    RARE_CHILD,
    RARE_ORPHAN, /* removes the child, so that the leader reaps the container */
    RARE_PIECE,  /* of a chunk; the id of its upload is the value of the RARE_CHUNK */
    RARE_CHUNK,  /* makes the chunk the data of /q */
    RARE_COUNT,
};

struct path {
    char text[PATH_BYTES];
};

static struct path path_of(char letter, uint64_t number, const char *rest)
{
    struct path path;
    (void)snprintf(path.text, sizeof path.text, "/%c%" PRIu64 "%s", letter, number, rest);
    return path;
}

/* ---- bulk nodes ---- */

void sim_bulk_begin(struct sim *sim, enum sim_bulk_action action, uint64_t number)
{
    const struct sim_write write = {.kind = SIM_WRITE_BULK,
                                    .value = number * SIM_BULK_ACTIONS + action};
    size_t first = sim_random(sim, SIM_CLIENTS);
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        struct sim_client *client = &sim->client[(first + i) % SIM_CLIENTS];
        if (client->attached && !client->closing && sim_load_room(client) == SIM_WINDOW) {
            CHECK(sim_load_begin(client, &write));
            return;
        }
    }
}

bool sim_bulk_exists(const struct sim *sim, uint64_t number)
{
    struct path path = path_of('b', number, "");
    return omap_get(sim_model_nodes(sim), path.text, strlen(path.text)) != NULL;
}

void sim_bulk_send(struct sim_client *client, const struct sim_write *write)
{
    static uint8_t bytes[SIM_BULK_BYTES];
    struct path path = path_of('b', write->value / SIM_BULK_ACTIONS, "");
    Wire__Range *range = WIRE(Range, range, .data = wire_bytes(bytes, sizeof bytes));
    Wire__Request *requests[SIM_BULK_ACTIONS] = {
        [SIM_BULK_CREATE] = REQUEST_CREATE(AT(path.text), .kind = WIRE__KIND__KIND_DIR,
                                           .mode = 0755, .data = range->data),
        [SIM_BULK_REWRITE] = REQUEST_WRITE(AT(path.text), .n_ranges = 1, .ranges = &range),
        [SIM_BULK_REMOVE] = REQUEST_REMOVE(AT(path.text)),
    };
    put_be64(bytes, write->sequence);
    sim_load_send(client, write, requests[write->value % SIM_BULK_ACTIONS]->op);
}

/* ---- clients ---- */

static void begin(struct sim_client *client, enum rare rare, uint64_t partner)
{
    const struct sim_write write = {
        .kind = SIM_WRITE_RARE, .value = ++client->values * RARE_COUNT + rare, .partner = partner};
    (void)sim_load_begin(client, &write);
}

/* Numbers a write that the caller sends later, so that the next write overtakes it. */
static struct sim_write *hold_back(struct sim_client *client, uint64_t value)
{
    struct sim_write *write = client->write;
    while (write->sequence != 0) {
        write++;
    }
    *write = (struct sim_write){
        .sequence = ++client->last_sequence, .kind = SIM_WRITE_RARE, .value = value};
    return write;
}

/* Sends the cancel before its command. Either may arrive first all the same. */
static void begin_cancel(struct sim_client *client)
{
    struct sim_write *target = hold_back(client, ++client->values * RARE_COUNT + RARE_SETATTR);
    target->partner = target->sequence + 1;
    begin(client, RARE_CANCEL, target->sequence);
    sim_rare_send(client, target);
}

/* Uploads a chunk in two pieces, in their order or not, and writes it. */
static void begin_chunk(struct sim_client *client, bool is_in_order)
{
    uint64_t base = (SIM_CHUNK_UPLOAD + ++client->values) * RARE_COUNT;
    struct sim_write *first = hold_back(client, base + RARE_PIECE);
    struct sim_write *second = hold_back(client, base + RARE_PIECE);

    sim_rare_send(client, is_in_order ? first : second);
    sim_rare_send(client, is_in_order ? second : first);
    sim_rare_send(client, hold_back(client, base + RARE_CHUNK));
}

void sim_rare_begin(struct sim_client *client)
{
    enum rare rare = (enum rare)sim_random(client->sim, RARE_COUNT);
    bool is_chunk = rare == RARE_PIECE || rare == RARE_CHUNK;
    /* Unused uploads would take the room that scenes count on. */
    if (sim_load_room(client) < 3 || (is_chunk && client->sim->scene.script != NULL) ||
        (rare == RARE_ROLLOUT && !sim_history_allows_pins(client->sim))) {
        return;
    }
    if (rare == RARE_CANCEL) {
        begin_cancel(client);
    } else if (is_chunk) {
        begin_chunk(client, /* is_in_order */ rare == RARE_CHUNK);
    } else {
        begin(client, rare, 0);
    }
    if (rare == RARE_CONTAINER) {
        begin(client, RARE_CHILD, 0);
    }
}

void sim_rare_send(struct sim_client *client, const struct sim_write *write)
{
    static const uint8_t piece[PIECE_BYTES];
    uint64_t upload = write->value / RARE_COUNT * RARE_COUNT + RARE_CHUNK;
    uint32_t number = (uint32_t)(write->value / RARE_COUNT);
    struct path source = path_of('s', client->id, "");
    struct path target = path_of('t', client->id, "");
    struct path container = path_of('c', client->id, "");
    struct path child = path_of('c', client->id, "/x");
    Wire__Part *parts[] = {
        PART(CHUNK, chunk,
             WIRE(ChunkOp, chunk_op, .upload = upload, .data = wire_bytes(piece, sizeof piece))),
        PART(CHECK, check, WIRE(CheckOp, check_op, .at = AT("/"))),
    };
    Wire__Op *ops[RARE_COUNT] = {
        [RARE_CREATE] =
            REQUEST_CREATE(AT(source.text), .kind = WIRE__KIND__KIND_FILE, .mode = 0755)->op,
        [RARE_RENAME] =
            OP(RENAME, rename,
               WIRE(RenameOp, rename_op, .from = AT(source.text), .to = AT(target.text))),
        [RARE_SETATTR] =
            REQUEST_SETATTR(AT(source.text), .set_mode = true, .mode = 0600 + number % 0100)->op,
        [RARE_STAMP] = REQUEST_STAMP(AT(target.text), .birth_ns = number)->op,
        [RARE_QUOTA] =
            REQUEST_QUOTA(AT("/q"), .set_nodes = true, .nodes_max = number % 2 * UINT32_MAX)->op,
        [RARE_ZXID] = REQUEST_ZXID(client->id << 32)->op,
        [RARE_REPORT] = OP(
            REPORT, report,
            WIRE(ReportOp, report_op, .at = AT(source.text), .host = wire_text(source.text + 1))),
        [RARE_ROLLOUT] = OP(ROLLOUT, rollout,
                            WIRE(RolloutOp, rollout_op, .at = AT(source.text),
                                 .only = wire_bytes("web", number % 2 * 3))),
        [RARE_REFUSED] = OP(REFUSED, refused, WIRE(RefusedOp, refused_op, .err = ERR_PERM)),
        [RARE_CANCEL] = REQUEST_CANCEL(write->partner)->op,
        [RARE_CONTAINER] = REQUEST_CREATE(AT(container.text), .kind = WIRE__KIND__KIND_DIR,
                                          .mode = 0755, .container = true)
                               ->op,
        [RARE_CHILD] =
            REQUEST_CREATE(AT(child.text), .kind = WIRE__KIND__KIND_FILE, .mode = 0755)->op,
        [RARE_ORPHAN] = REQUEST_REMOVE(AT(child.text))->op,
        [RARE_PIECE] = REQUEST_MULTI(parts, 2)->op,
        [RARE_CHUNK] =
            REQUEST_WRITE(AT("/q"), .truncate = true, .upload = upload, .upload_parts = 1)->op,
    };
    sim_load_send(client, write, ops[write->value % RARE_COUNT]);
}

/* ---- the model ---- */

/* None of the nodes that these operations change has data. */
static bool node_get(const struct omap *nodes, const Wire__Address *at, struct model_node *out)
{
    const struct omap_entry *entry = omap_get(nodes, at->path.data, at->path.len);
    if (entry != NULL) {
        CHECK_OP(entry->value_len, ==, sizeof *out);
        memcpy(out, entry->value, sizeof *out);
    }
    return entry != NULL;
}

static enum err node_put(struct omap *nodes, const Wire__Address *at, const struct model_node *node)
{
    omap_put(nodes, at->path.data, at->path.len, node, sizeof *node);
    return ERR_OK;
}

static void reap(struct omap *nodes, uint64_t ino)
{
    for (uint64_t id = 0; id < SIM_CLIENTS; id++) {
        struct path container = path_of('c', id, "");
        struct path child = path_of('c', id, "/x");
        struct model_node node;
        if (!node_get(nodes, AT(child.text), &node) && node_get(nodes, AT(container.text), &node) &&
            node.ino == ino && node.creates != 0) {
            omap_remove(nodes, container.text, strlen(container.text));
        }
    }
}

enum err sim_rare_apply(struct omap *nodes, bool has_history, const Wire__Op *op)
{
    struct model_node node;
    if (op->body_case == WIRE__OP__BODY_RENAME && node_get(nodes, op->rename->from, &node)) {
        omap_remove(nodes, op->rename->from->path.data, op->rename->from->path.len);
        return node_put(nodes, op->rename->to, &node);
    }
    if (op->body_case == WIRE__OP__BODY_SETATTR && node_get(nodes, op->setattr->at, &node)) {
        node.mode = op->setattr->mode;
        return node_put(nodes, op->setattr->at, &node);
    }
    if (op->body_case == WIRE__OP__BODY_STAMP && node_get(nodes, op->stamp->at, &node)) {
        node.birth_ns = op->stamp->birth_ns;
        return node_put(nodes, op->stamp->at, &node);
    }
    if (op->body_case == WIRE__OP__BODY_REAP) {
        for (size_t i = 0; i < op->reap->n_inos; i++) {
            reap(nodes, op->reap->inos[i]);
        }
        return ERR_OK;
    }
    if (op->body_case == WIRE__OP__BODY_REPORT || op->body_case == WIRE__OP__BODY_ROLLOUT) {
        return has_history ? ERR_OK : ERR_NO_HISTORY;
    }
    if (op->body_case == WIRE__OP__BODY_REFUSED) {
        return err_from_number(op->refused->err);
    }
    bool succeeds = op->body_case == WIRE__OP__BODY_QUOTA && node_get(nodes, op->quota->at, &node);
    return succeeds ? ERR_OK : ERR_NO_NODE;
}

/* The model of an upload that holds a chunk. */
struct chunk {
    uint8_t key[16]; /* session, upload */
    uint64_t pieces;
    uint64_t newest_sequence;
};

static struct chunk chunk_get(const struct omap *parts, uint64_t session, uint64_t upload)
{
    struct chunk chunk = {.pieces = 0};

    put_be64(chunk.key, session);
    put_be64(chunk.key + 8, upload);
    const struct omap_entry *entry = omap_get(parts, chunk.key, sizeof chunk.key);
    if (entry != NULL) {
        memcpy(&chunk, entry->value, sizeof chunk);
    }
    return chunk;
}

enum err sim_rare_add_piece(struct omap *parts, const Wire__Command *command, uint64_t *last_ino)
{
    struct chunk chunk =
        chunk_get(parts, command->session, command->op->multi->parts[0]->chunk->upload);

    if (command->sequence < chunk.newest_sequence) {
        return ERR_STAGE_LOST;
    }
    *last_ino += chunk.pieces++ == 0 ? 1 : 0;
    chunk.newest_sequence = command->sequence;
    omap_put(parts, chunk.key, sizeof chunk.key, &chunk, sizeof chunk);
    return ERR_OK;
}

enum err sim_rare_use_chunk(struct omap *parts, const struct omap *nodes,
                            const Wire__Command *command)
{
    const Wire__WriteOp *op = command->op->write;
    struct chunk chunk = chunk_get(parts, command->session, op->upload);
    struct model_node node;

    if (!node_get(nodes, op->at, &node)) {
        return ERR_NO_NODE;
    }
    if (chunk.pieces < 2) {
        return ERR_STAGE_LOST;
    }
    omap_remove(parts, chunk.key, sizeof chunk.key);
    return ERR_OK;
}
