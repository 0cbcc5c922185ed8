/* SPDX-License-Identifier: Apache-2.0
 *
 * A mount without kernel and replica, for the tests of fs/mount. The fixture records the messages to both, and the
 * test supplies the answers. Replaces fs/client, device.c and inval.c.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/limits.h"
#include "common/wire.h"
#include "fs/client/client.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/files/rights.h"
#include "fs/mount/nodes/inode.h"

#define FIXTURE_CALLS_MAX  128u
#define FIXTURE_PUSHED_MAX 256u

/* The record of a request to the replica. */
struct fixture_call {
    struct call_options options;
    Wire__Request__BodyCase body;
    Wire__Op__BodyCase op;
    uint64_t ino;
    bool truncate;
    size_t ranges;
    struct buffer range;  /* the first range */
    struct buffer append; /* of a WriteOp */
    uint64_t stage;       /* of a WriteOp or StageOp */
    uint32_t parts;       /* WriteOp: the number of parts; StageOp: the part's number */
    bool if_version;
    struct rights rights;     /* of the SetattrOp before a WriteOp */
    bool owned;               /* of a RemoveOp */
    Wire__LockType lock_type; /* this field and the next two come from a LockOp */
    uint64_t lock_owner;
    uint64_t lock_cancel;
    uint64_t lock_ticket; /* of a LockRead */
    bool tell_me;
    uint64_t fence;
    uint64_t offset; /* of a DataRead */
    uint32_t uid;    /* the caller's uid; 0: the request names none */
};

/* One invalidation handed to the kernel. */
struct fixture_pushed {
    uint64_t nodeid;
    bool attr_only;
    char name[NAME_BYTES_SHOWN + 1]; /* empty if an inode is invalidated */
};

struct mount_fixture {
    struct mount mount;
    struct mount_options options;
    uv_loop_t loop;

    /* The kernel. */
    struct fixture_pushed pushed[FIXTURE_PUSHED_MAX];
    size_t pushed_count;
    uint64_t inodes_given;
    uint64_t inodes_done;
    bool inodes_missed; /* the kernel did not know an invalidated inode */
    uint64_t names_given;
    uint64_t names_done;
    bool names_are_full; /* inval_name refuses */
    uint64_t lasts_ms;   /* how long an invalidation of nodeid 4 has been running */
    size_t cuts;         /* how often the FUSE connection was cut */
    size_t epochs;
    uint64_t attr_forgotten; /* the nodeid of the last device_forget_attr */
    uint64_t length_raised;  /* the bytes of the last inval_extend */
    size_t names_dropped;

    /* The replica. */
    struct fixture_call call[FIXTURE_CALLS_MAX];
    size_t call_count;
    enum err call_err; /* not ERR_OK: calls are refused */
    /* returned promises; zxid holds the grant */
    struct client_promise forgotten[FIXTURE_PUSHED_MAX];
    size_t forgotten_count;
    struct client_status status; /* lease_until_ms 0: the lease has no end */
    enum err reclaim_err;
    size_t reclaims;
    struct client_promise reclaimed[FIXTURE_CALLS_MAX];
    size_t reclaimed_count;
    void (*reclaim_done)(void *arg, enum err err);
    void *reclaim_arg;
};

/* Only one fixture exists at a time. A leader and a replica are up. The root has ino 1 and is not cached yet. */
void mount_fixture_open(struct mount_fixture *fixture);
void mount_fixture_close(struct mount_fixture *fixture);

/* Returns the attributes of a node in the root that was last changed at `zxid`. */
Wire__Attr fixture_attr(uint64_t ino, Wire__Kind kind, uint64_t zxid);

/* Makes an inode that the kernel references and for which the mount has a promise. */
struct inode *fixture_held(struct mount_fixture *fixture, uint64_t ino, Wire__Kind kind,
                           uint64_t zxid);

/* Answers the call with this index. */
void fixture_answer(struct mount_fixture *fixture, size_t index, enum err err,
                    const Wire__Answer *answer);

/* Counts the invalidations of this name that were sent to the kernel; name NULL: of the inode. */
size_t fixture_count(const struct mount_fixture *fixture, uint64_t nodeid, const char *name);
