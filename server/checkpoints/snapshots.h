/* SPDX-License-Identifier: Apache-2.0
 *
 * Manages the snapshots of a running replica. It connects the snapshot sender and receiver (net/) to the store, the
 * replica and the peers. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "server/net/peer_conn.h"
#include "server/replica.h"
#include "server/store/store.h"

struct scrubber_env;
struct snapshots;

/* `data` is the data directory. `complete` is called once, when a received snapshot is ready to be installed by a restart.
 * The arguments must outlive the result. */
struct snapshots *snapshots_new(const char *data, void (*complete)(void *arg), void *arg);

/* The callbacks for peer_conns_new. */
struct bulk_events snapshots_events(struct snapshots *snapshots);

/* Completes the setup. Call before the loop runs. */
void snapshots_open(struct snapshots *snapshots, uv_loop_t *loop, struct replica *replica,
                    struct store *store, struct peer_conns *peers,
                    const struct scrubber_env *scrubs);

/* ---- struct replica_env ---- */
void snapshots_wanted(struct snapshots *snapshots, uint64_t replica);

enum err snapshots_save(struct snapshots *snapshots, const Wire__Save *wanted,
                        struct save_state *out);

void snapshots_scrub(struct snapshots *snapshots, uint64_t index);
struct scrub snapshots_newest_scrub(const struct snapshots *snapshots);

/* Returns the index up to which the log can be compacted, at most `index`. While a snapshot is being received, the
 * log must keep the entries after that snapshot. */
uint64_t snapshots_compactable(struct snapshots *snapshots, uint64_t index);

/* Call when consensus has started, or cannot start for lack of a store. Offers are accepted from
 * then on. `compacted_index` is the last entry before the log; a snapshot must include it.
 *
 * If that entry is the first intact one after damage, `intact_term` can be its term; otherwise it is 0. A snapshot of at
 * most that term may end just before the entry. The log must then not be compacted. */
void snapshots_start(struct snapshots *snapshots, uint64_t compacted_index, uint64_t intact_term);

/* Once per iteration of the loop. */
void snapshots_iteration(struct snapshots *snapshots, uint64_t now_ms);

/* Call before the peers are closed. Then run the loop until it ends, and call snapshots_free. */
void snapshots_stop(struct snapshots *snapshots);
void snapshots_free(struct snapshots *snapshots);
