/* SPDX-License-Identifier: Apache-2.0
 *
 * Bugs that are planted on purpose, to test whether the simulator finds them (`make sim-teeth`). The
 * programs and all other tests are built without QUORUMFS_PLANTS: they contain none of these bugs.
 */
#pragma once

enum plant {
    PLANT_NONE,
    /* In the simulated disk, store and network. */
    PLANT_NO_SYNC,
    PLANT_VOTE_NOT_SAVED,
    PLANT_EARLY_SAVED,
    PLANT_FOLDER_NOT_SYNCED,
    PLANT_TRUNCATION_NOT_SYNCED,
    PLANT_WIPED_VOTER,
    PLANT_INDEX_APART,
    PLANT_DEDUP_DROPPED,
    PLANT_EVENT_LATE,
    PLANT_RESYNC_LOST,
    PLANT_SNAPSHOT_TWICE,
    PLANT_LOSS_NOT_SAVED,
    /* In the replica. */
    PLANT_OLD_TERM_COMMIT,
    PLANT_HEARTBEAT_COMMIT,
    PLANT_VOTE_EARLY,
    PLANT_VOTE_ANY_LOG,
    PLANT_APPLY_UNSYNCED,
    PLANT_READ_NO_ROUND,
    PLANT_READ_BEFORE_NOOP,
    PLANT_READ_BEHIND_FOLLOWER,
    PLANT_COMMIT_ALONE,
    PLANT_ACK_UNVERIFIED,
    PLANT_EPOCH_IGNORED,
    PLANT_CLOSE_OLD_EPOCH,
    PLANT_EPHEMERALS_STAY,
    PLANT_LOCKS_STAY,
    PLANT_QUEUE_SKIPPED,
    PLANT_EXPIRE_NEW_LEADER,
    PLANT_SERVE_EARLY,
    PLANT_LEASE_ALONE,
    PLANT_RECLAIM_NO_PROMISE,
    PLANT_FORGET_CROSSES,
    PLANT_COMPACT_UNFLUSHED,
    PLANT_MARK_IGNORED,
    PLANT_VOTE_ONE_SLOT,
    PLANT_LOSS_IGNORED,
    PLANT_LOSS_CAMPAIGNS,
    PLANT_LOSS_NOT_TOLD,
    PLANT_LOSS_NOT_IN_PREVOTE,
    PLANT_LOSS_TERM_KEPT,
    PLANT_MATCH_KEPT,
    PLANT_END_NOT_WRITTEN,
    PLANT_END_NOT_CUT,
    PLANT_NEW_NAME_NOT_KEPT,
    PLANT_CHUNK_NOT_KEPT,
    PLANT_HORIZON_STAYS,
    PLANT_EXPIRY_BY_DATE,
    PLANT_COUNT,
};

/* PLANT(NAME, buggy, right) evaluates to `buggy` if the bug NAME is planted, and otherwise to `right`. */
#ifdef QUORUMFS_PLANTS
extern enum plant planted; /* tests/sim/sim_teeth.c */
#define PLANT(name, buggy, right) (planted == PLANT_##name ? (buggy) : (right))
#else
#define PLANT(name, buggy, right) (right)
#endif
