/* SPDX-License-Identifier: Apache-2.0
 *
 * One mounted tree: the state that all of fs/mount shares. Everything runs on the event loop thread, except the two
 * threads in inval.c.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/statvfs.h>

#include <uv.h>

#include "common/err.h"
#include "fs/client/client.h"
#include "fs/mount/base/mount_options.h"

/* Cache timeout for anything under a promise: the replica pushes its changes. */
#define CACHE_SECONDS 1e6

/* The bits of a nodeid that tell the kinodes of one file apart (nodes/kinode.h). */
#define NODEID_SLOT_ONE  (1ull << 46)
#define NODEID_SLOT_BITS (0xffffu * NODEID_SLOT_ONE)

struct mount {
    const struct mount_options *options;
    uv_loop_t *loop;
    struct client *client; /* NULL: the client is being closed */

    struct handover *handover; /* state for the next mount process */

    /* The modules, each with its own state (modules.h). */
    struct device *device;
    struct inval *inval;
    struct order *order;
    struct names *names;
    struct publishes *publishes;
    struct timer *finish_timer; /* unfinished.c */
    struct tasks *tasks;
    struct lease *lease;
    struct lifetimes *lifetimes;
    struct replay *replay; /* NULL: inotify=off */
    struct view_nodes *view_nodes;

    /* Tables and lists, each maintained by the file of the same name. */
    struct inode *inodes;          /* by ino */
    struct handle *handles;        /* all open files */
    struct condition *conditions;  /* the newest first */
    struct watched *watched;       /* processes, by pid */
    struct stream *streams;        /* open `.quorumfs/events` */
    struct renumbered *renumbered; /* kinode.c: temporary nodeids of files that have a name */
    struct retry *retries;         /* threads whose call the kernel retries once */
    struct listing *listings;      /* pages of directories that are being listed */

    uint64_t root_ino;
    bool names_callers;  /* replicas check the caller's rights (caller.h) */
    uint64_t grant_seen; /* newest grant on this connection */

    /* content.c */
    struct inode *cached;  /* inodes that hold a content, the least recently loaded first */
    uint64_t cached_bytes; /* size of these contents */

    /* prefetch.c */
    struct prefetch *prefetches; /* the oldest first */
    size_t prefetched_children;
    struct timer *prefetch_timer;

    /* removed.c */
    struct removed *removed; /* removed files whose data may have to be copied */
    struct timer *removed_timer;

    /* changes.c */
    uint64_t change_count; /* changes seen; a logical clock for delayed answers */
    bool reclaiming;       /* promises are being reclaimed: answers wait */
    bool events_missing;   /* no replica pushes changes at the moment */

    /* device.c */
    uint64_t requests;   /* from the kernel, not counting FORGET and INTERRUPT */
    bool names_promised; /* the kernel knows FUSE_NOTIFY_INC_EPOCH and may keep names */
    bool direct_maps;    /* files opened with direct I/O can be mapped as shared (Linux 6.6) */

    /* locks/lock.c and locks/release.c */
    struct lock_task *lock_tasks; /* lock requests in progress */
    struct release *releases;     /* unlocks in progress */
    struct timer *lock_timer;     /* repeats calls that did not fit into the client's queue */

    /* ops_statfs.c */
    struct statvfs statfs; /* the last answer */
    bool statfs_in_flight;
    uint64_t statfs_asked_ms; /* time of the last request */

    /* ops_moved.c: replay workers and name invalidations are paused */
    struct retry_pause {
        pid_t tid; /* the thread for which they are paused; -1: several */
        uint64_t since_ms;
        uint64_t until_ms;
    } retry_pause;

    /* ops.c */
    uint32_t feature_level; /* the ensemble's, as far as is known */
    uint64_t level_due_ms;  /* earliest time to ask for the level again */

    /* mount.c */
    bool no_leader;  /* a write failed without a leader; cleared when one is seen */
    bool no_replica; /* a call timed out without a replica; cleared on reconnect */
};

/* How long the kernel may cache state that a promise covers, in seconds. */
static inline double mount_timeout(const struct mount *mount, bool promised)
{
    return promised && !mount->options->linearizable ? CACHE_SECONDS : 0.0;
}

/* Timeout for client_call; 0: none. */
static inline uint32_t mount_call_timeout_ms(const struct mount *mount)
{
    return mount->options->hard ? 0 : mount->options->timeo_ms;
}

static inline struct client_status mount_status(const struct mount *mount)
{
    struct client_status status;
    client_status(mount->client, &status);
    return status;
}

/* Sends a request of the mount itself, which no program waits for, with the timeout `timeo`. On an error `done` is not
 * called. */
enum err mount_ask(const struct mount *mount, Wire__Request *request, client_answer_fn *done,
                   void *arg);

/* True if the whole tree is mounted. The path of the mount's root then never changes. */
bool mount_is_whole_tree(const struct mount *mount);

/* Returns the current tree path of the mount's root, which others may rename, from the answer to a StatfsRead of
 * root_ino. Valid as long as the answer. That call fails with ERR_STALE if the root was removed. Without an answer, or
 * with one from an old replica, returns the path at mount time. */
ProtobufCBinaryData mount_root_path(const struct mount *mount, const Wire__Answer *answer);

/* Largest file, in bytes. */
uint64_t mount_file_bytes_max(const struct mount *mount);

/* True if no leader is known and a write has already failed for that reason. Changes then fail at once. */
bool mount_is_without_leader(struct mount *mount);

/* True if no replica answers and a call has already timed out. Uncached reads then fail at once. */
bool mount_is_without_replica(struct mount *mount);

/* Call this with the outcome of every call: it sets the flags that the two functions above test. */
void mount_note_outage(struct mount *mount, enum err err);
