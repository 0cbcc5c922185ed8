/* SPDX-License-Identifier: Apache-2.0
 *
 * The path of a snapshot: the replica reports which peer needs one, the store makes a checkpoint, and
 * server/net/snapshot_send.c sends its files. On the peer, server/net/snapshot_receive.c collects them, and daemon.c restarts the
 * replica to install them.
 *
 * Invariant: while a snapshot is being received, the log keeps all entries after the snapshot's index. This replica may
 * have acknowledged them, and continues from there.
 */
#include "server/checkpoints/snapshots.h"

#include <openssl/rand.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/limits.h"
#include "server/checkpoints/inspect.h"
#include "server/checkpoints/saver.h"
#include "server/checkpoints/scrubber.h"
#include "server/net/snapshot_receive.h"
#include "server/net/snapshot_send.h"

#define BYTES_PER_S ((uint64_t)64 * MIB) /* rate limit per receiver */

struct snapshots {
    const char *data;
    void (*complete)(void *arg);
    void *arg;
    struct replica *replica;
    struct store *store;
    struct snapshot_sender *sender;
    struct snapshot_receiver *receiver;
    struct saver *saver;
    struct scrubber *scrubber;
    bool started;
    uint64_t compacted_index;
    uint64_t intact_term; /* see snapshots_start */
};

/* ---- struct snapshot_sender_env ---- */

static enum err checkpoint(void *context, const char *dir, uint64_t *out_index, uint64_t *out_term)
{
    struct snapshots *snapshots = context;

    *out_index = replica_applied(snapshots->replica, out_term);
    return store_is_damaged(snapshots->store) ? ERR_CORRUPT
                                              : store_checkpoint_start(snapshots->store, dir);
}

static void ended(void *context, uint64_t replica, uint64_t index)
{
    replica_snapshot_ended(((struct snapshots *)context)->replica, replica, index);
}

/* A random snapshot id. Two snapshots of one replica must have different ids. */
static uint64_t random_id(void *context)
{
    uint64_t id = 0;

    (void)context;
    (void)RAND_bytes((unsigned char *)&id, sizeof(id));
    return id != 0 ? id : 1;
}

/* ---- struct snapshot_receiver_env ---- */

static bool fits(void *context, uint64_t index, uint64_t term, uint64_t bytes)
{
    struct snapshots *snapshots = context;
    bool closes_gap = snapshots->intact_term != 0 && index + 1 == snapshots->compacted_index &&
                      term <= snapshots->intact_term;

    /* Without an intact store, the applied index does not keep out a snapshot that would leave a gap before the log. */
    return (index >= snapshots->compacted_index || closes_gap) &&
           replica_snapshot_offered(snapshots->replica, index, bytes);
}

static enum err verify(const char *dir, uint64_t index)
{
    return inspect_all_rows(dir, &(struct inspection){.index = index});
}

static void on_complete(void *context)
{
    struct snapshots *snapshots = context;

    replica_snapshot_received(snapshots->replica);
    snapshots->complete(snapshots->arg);
}

/* ---- struct bulk_events ---- */

/* Returns the index up to which snapshots are needless. A damaged store is worse than an older one. */
static uint64_t intact_index(const struct snapshots *snapshots)
{
    uint64_t term = 0;

    return store_is_damaged(snapshots->store) ? 0 : replica_applied(snapshots->replica, &term);
}

static enum err on_offer(void *arg, uint64_t from, const Wire__SnapshotOffer *offer)
{
    struct snapshots *snapshots = arg;

    if (!snapshots->started) {
        return ERR_OK; /* The snapshot will be offered again. */
    }
    return snapshot_receiver_offer(snapshots->receiver, from, offer, intact_index(snapshots));
}

static enum err on_end(void *arg, uint64_t from, const Wire__SnapshotEnd *end)
{
    struct snapshots *snapshots = arg;
    uint64_t term = 0;

    if (end->is_damaged) { /* The bad disk can be either one. */
        snapshots_scrub(snapshots, replica_applied(snapshots->replica, &term));
    }
    return snapshot_sender_end(snapshots->sender, from, end);
}

static void on_opened(void *arg, struct peer_conn *conn)
{
    snapshot_receiver_opened(((struct snapshots *)arg)->receiver, conn);
}

static enum err on_read(void *arg, struct peer_conn *conn, const Wire__SnapshotRead *read)
{
    return snapshot_sender_read(((struct snapshots *)arg)->sender, conn, read);
}

static enum err on_chunk(void *arg, struct peer_conn *conn, const Wire__SnapshotChunk *chunk,
                         const uint8_t *bytes, size_t len)
{
    return snapshot_receiver_chunk(((struct snapshots *)arg)->receiver, conn, chunk, bytes, len);
}

static void on_closed(void *arg, struct peer_conn *conn)
{
    struct snapshots *snapshots = arg;

    snapshot_sender_closed(snapshots->sender, conn);
    snapshot_receiver_closed(snapshots->receiver, conn);
}

struct bulk_events snapshots_events(struct snapshots *snapshots)
{
    return (struct bulk_events){
        .arg = snapshots,
        .offer = on_offer,
        .end = on_end,
        .opened = on_opened,
        .read = on_read,
        .chunk = on_chunk,
        .closed = on_closed,
    };
}

/* ---- lifecycle ---- */

struct snapshots *snapshots_new(const char *data, void (*complete)(void *arg), void *arg)
{
    struct snapshots *snapshots = xcalloc(1, sizeof(*snapshots));

    snapshots->data = data;
    snapshots->complete = complete;
    snapshots->arg = arg;
    return snapshots;
}

void snapshots_open(struct snapshots *snapshots, uv_loop_t *loop, struct replica *replica,
                    struct store *store, struct peer_conns *peers,
                    const struct scrubber_env *scrubs)
{
    const struct snapshot_sender_env env = {
        .context = snapshots,
        .checkpoint = checkpoint,
        .ended = ended,
        .random = random_id,
    };
    const struct snapshot_receiver_env receiver_env = {
        .context = snapshots, .fits = fits, .verify = verify, .complete = on_complete};

    snapshots->replica = replica;
    snapshots->store = store;
    snapshots->sender = snapshot_sender_new(loop, peers, snapshots->data, BYTES_PER_S, &env);
    snapshots->receiver = snapshot_receiver_new(loop, peers, snapshots->data, &receiver_env);
    snapshots->saver = saver_new(loop, store, snapshots->data, replica_ensemble(replica));
    snapshots->scrubber = scrubber_new(loop, store, snapshots->data, scrubs);
}

enum err snapshots_save(struct snapshots *snapshots, const Wire__Save *wanted,
                        struct save_state *out)
{
    return saver_ask(snapshots->saver, wanted, out);
}

void snapshots_wanted(struct snapshots *snapshots, uint64_t replica)
{
    snapshot_sender_wanted(snapshots->sender, replica);
}

void snapshots_scrub(struct snapshots *snapshots, uint64_t index)
{
    scrubber_begin(snapshots->scrubber, index);
}

struct scrub snapshots_newest_scrub(const struct snapshots *snapshots)
{
    return scrubber_get(snapshots->scrubber);
}

uint64_t snapshots_compactable(struct snapshots *snapshots, uint64_t index)
{
    uint64_t last = snapshot_receiver_index(snapshots->receiver);
    uint64_t first = last < index ? last + 1 : index;

    snapshots->compacted_index = MAX(snapshots->compacted_index + 1, first) - 1;
    return first;
}

void snapshots_start(struct snapshots *snapshots, uint64_t compacted_index, uint64_t intact_term)
{
    snapshots->intact_term = intact_term;
    snapshots->compacted_index = compacted_index;
    snapshots->started = true;
}

void snapshots_iteration(struct snapshots *snapshots, uint64_t now_ms)
{
    enum err err = ERR_OK;

    if (store_checkpoint_poll(snapshots->store, &err) &&
        !saver_checkpointed(snapshots->saver, err) &&
        !scrubber_checkpointed(snapshots->scrubber, err)) {
        snapshot_sender_checkpointed(snapshots->sender, err);
    }
    snapshot_sender_iteration(snapshots->sender, now_ms);
    snapshot_receiver_iteration(snapshots->receiver, intact_index(snapshots), now_ms);
    saver_iteration(snapshots->saver, now_ms);
}

void snapshots_stop(struct snapshots *snapshots)
{
    snapshot_sender_stop(snapshots->sender);
    snapshot_receiver_stop(snapshots->receiver);
    scrubber_stop(snapshots->scrubber);
    saver_stop(snapshots->saver);
}

void snapshots_free(struct snapshots *snapshots)
{
    if (snapshots != NULL) {
        snapshot_sender_free(snapshots->sender);
        snapshot_receiver_free(snapshots->receiver);
        scrubber_free(snapshots->scrubber);
        saver_free(snapshots->saver);
        free(snapshots);
    }
}
