/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that the ensemble was restored from an older copy while clients kept running. Such clients have seen entries
 * that the ensemble no longer has. Indexes and terms cannot reveal this, because both are reused after a restore. The
 * time of an entry does differ, however. So a client remembers the "mark" of the newest entry that it has seen. The
 * mark is a hash of the entry's index, term and time. The replica compares this mark with its own log.
 *
 * Such a client gets a new session, and continues with the older data. A call that was waiting can get EIO or ESTALE. A
 * mount of a directory that the copy lacks logs root_lost; it is empty and refuses changes until its path exists again.
 */
#include <xxhash.h>

#include "common/base/plant.h"
#include "server/base/state.h"
#include "server/native/native.h"

static uint64_t mark_of(uint64_t index, uint64_t term, int64_t time_ns)
{
    uint8_t bytes[24];
    put_be64(bytes, index);
    put_be64(bytes + 8, term);
    put_be64(bytes + 16, (uint64_t)time_ns);
    return XXH3_64bits(bytes, sizeof bytes) | 1;
}

uint64_t restored_mark(const struct replica *replica)
{
    if (tree_applied_index(replica->tree) != replica->applied_index) {
        return 0;
    }
    return mark_of(replica->applied_index, tree_applied_term(replica->tree),
                   tree_applied_time_ns(replica->tree));
}

bool restored_lacks(const struct replica *replica, uint64_t zxid, uint64_t mark)
{
    struct raft_entry *entry = NULL;
    size_t count = 0;
    if (mark == 0 || zxid == 0) {
        return false; /* The client knows no entry. */
    }
    if (zxid >= replica->applied_index) {
        return true;
    }
    if (replica->env.log_read(replica->env.context, zxid, /* bytes_max */ 0, 1, &entry, &count) !=
        ERR_OK) {
        return false;
    }
    bool is_same =
        PLANT(MARK_IGNORED, true, mark_of(entry->index, entry->term, entry->time_ns) == mark);
    raft_entry_unref(entry);
    return !is_same;
}

bool restored_is_unlikely(const struct replica *replica, uint64_t zxid, uint64_t mark)
{
    struct raft_status raft;

    if (zxid < replica->applied_index) {
        return !restored_lacks(replica, zxid, mark);
    }
    replica_raft_status(replica, &raft);
    return zxid == replica->applied_index ? mark == restored_mark(replica)
                                          : zxid <= raft.last_index;
}
