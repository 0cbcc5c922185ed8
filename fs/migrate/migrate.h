/* SPDX-License-Identifier: Apache-2.0
 *
 * Migrates a tree between ZooKeeper and the ensemble. migrate.c walks the tree. The source and the
 * target are the two sides: both implement struct migrate_side and have many operations in flight.
 *
 *     migrate_command.c         the commands import and export
 *     migrate.c                 the walk: reads, creates, compares and counts nodes
 *     migrate_zookeeper.c       a side: ZooKeeper's C library
 *     migrate_files.c           a source: the files of a ZooKeeper server
 *     migrate_snapshot.c        a target: a new snapshot for a ZooKeeper server
 *     migrate_ensemble.c        a side: our own protocol
 *     migrate_place.c           zk://HOST:PORT/PATH, and the newest zxid of that place
 *     migrate_follow.c          repeats the import while the source still has clients
 *     migrate_system.c          ZooKeeper's system nodes
 *     migrate_seen.c            the nodes that earlier imports have copied
 *     migrate_summary.c         output: progress, errors, counts and losses
 *
 * One thread, the loop of struct ctl; the library's own threads stay within migrate_zookeeper.c.
 */
#pragma once

#include <sys/queue.h>

#include "fs/ctl/ctl.h"
#include "fs/migrate/migrate_place.h"

struct migration;
struct migrate_task;

/* Versions and times. They are copied because applications may have stored them. */
struct migrate_stamp {
    uint32_t version; /* data version */
    uint32_t aversion;
    int64_t birth_ns;
    int64_t mtime_ns; /* last change of the data */
};

/* The data and metadata of a node to copy. */
struct migrate_node {
    uint64_t data_bytes;
    uint64_t creates; /* children ever created: the next sequence number */
    uint64_t ttl_ms;
    struct migrate_stamp stamp;
    bool container;
    bool ephemeral;      /* belongs to a session, which cannot be copied */
    bool has_attributes; /* has user.* attributes, which ZooKeeper lacks */
    bool has_mode;       /* has a mode and no ACL, so it is open to everybody in ZooKeeper */
    bool linked;         /* has hard links */
    bool special;        /* a symbolic link, a fifo, ...: ZooKeeper has none */
    struct buffer names; /* children's names, each as be16 length and bytes */
    uint64_t more_names; /* cursor for look_further; 0: `names` is complete */
    struct buffer data;
    bool null_data;    /* the data is null rather than empty */
    struct buffer acl; /* common/acl.h; never empty after a read */
    bool acl_is_lost;  /* the source lacks the node's ACL, so all access is denied */
};

void migrate_node_done(struct migrate_node *node);

/* Converts a ZooKeeper time; 0 on overflow. */
int64_t migrate_ns_of_ms(int64_t ms);
/* Converts a ZooKeeper version. /zookeeper/config, which no client has set, has -1; that becomes 0. */
uint32_t migrate_version(int32_t version);

/* A source or a target. A side with only one role may leave the other role's functions NULL. Each operation
 * ("question") ends with exactly one migrate_done, possibly from within the call. Paths are C strings. */
struct migrate_side {
    const char *name;      /* for errors */
    size_t path_bytes_max; /* longest path that it accepts; 0: no limit */
    bool is_new;           /* the side is empty, without even a root */
    /* True if the side can store the node. Only such nodes are passed to make, set_data and set_acl. */
    bool (*fits)(const char *path, const struct migrate_node *node);
    /* Reads everything except data and ACL. ERR_NO_NODE. */
    void (*look)(struct migrate_side *side, struct migrate_task *task, const char *path,
                 struct migrate_node *out);
    /* Reads the next page of names. NULL if `look` returns all names. */
    void (*look_further)(struct migrate_side *side, struct migrate_task *task, const char *path,
                         struct migrate_node *out);
    /* Reads data and ACL. */
    void (*read)(struct migrate_side *side, struct migrate_task *task, const char *path,
                 struct migrate_node *out);
    /* ERR_EXISTS. ERR_FILE_TOO_BIG, ERR_INVALID, ERR_NAME_TOO_LONG: this side cannot store the node. */
    void (*make)(struct migrate_side *side, struct migrate_task *task, const char *path,
                 const struct migrate_node *node);
    void (*set_data)(struct migrate_side *side, struct migrate_task *task, const char *path,
                     const struct migrate_node *node);
    void (*set_acl)(struct migrate_side *side, struct migrate_task *task, const char *path,
                    const struct migrate_node *node);
    /* Sets versions and times. NULL: the side assigns its own. ERR_UNSUPPORTED: the side cannot do this yet. */
    void (*stamp)(struct migrate_side *side, struct migrate_task *task, const char *path,
                  const struct migrate_node *node);
    /* Raises the node's next sequence number from `have` to `wanted`. */
    void (*raise)(struct migrate_side *side, struct migrate_task *task, const char *path,
                  uint64_t have, uint64_t wanted);
};

enum migrate_step {
    STEP_LOOK,        /* reads the node's metadata at the source */
    STEP_NAMES,       /* reads more names of a directory whose children are being copied */
    STEP_WAIT_MEMORY, /* waits until less data is in memory */
    STEP_READ,        /* reads data and ACL at the source */
    STEP_MAKE,        /* creates the node at the target */
    STEP_LOOK_TARGET, /* the node exists at the target: compare it */
    STEP_READ_TARGET,
    STEP_SET_DATA,
    STEP_SET_ACL,
    STEP_STAMP,
    STEP_RAISE, /* raises a directory's sequence number after all its children are created */
};

/* A node whose children are being copied. */
struct migrate_dir {
    SLIST_ENTRY(migrate_dir) link;
    struct buffer from; /* source path; `to` is the target path */
    struct buffer to;
    struct buffer names; /* as in migrate_node */
    size_t at;           /* offset of the next child in `names` */
    uint64_t more_names; /* as in migrate_node; also 0 while they are being fetched */
    size_t pending;      /* children in progress */
    uint64_t creates;    /* next sequence number at the source */
    uint64_t have;       /* next sequence number at the target */
};

/* A node that is being copied. */
struct migrate_task {
    STAILQ_ENTRY(migrate_task) link;
    struct migration *migration;
    /* The parent directory, or NULL for the top node. In STEP_NAMES and STEP_RAISE it is the node itself. */
    struct migrate_dir *dir;
    enum migrate_step step;
    enum err err; /* result of the last operation */
    struct buffer from;
    struct buffer to;
    struct migrate_node node;
    struct migrate_node there; /* the node that exists at the target */
    bool is_known;             /* only its children have changed since it was copied */
    bool existed;
    bool changed;
    /* The connection was lost during the create: if the node exists, this task may have created it. */
    bool uncertain;
};

struct migrate_counts {
    uint64_t nodes;   /* nodes created */
    uint64_t changed; /* nodes that existed with other data or another ACL */
    uint64_t same;
    uint64_t bytes;   /* data of all these nodes */
    uint64_t acls;    /* nodes among them that are not open to everybody */
    uint64_t removed; /* nodes removed by migrate_follow */
};

/* Things that cannot be copied or need attention. Each has a row in migrate_summary.c. */
enum migrate_loss {
    LOST_EPHEMERALS,
    LOST_SPECIAL,
    LOST_NODES, /* nodes that the target cannot store; each is reported on stderr */
    LOST_OWN,   /* nodes below /zookeeper */
    LOST_NUMBERS,
    LOST_VERSIONS,
    LOST_MODES,
    LOST_ATTRIBUTES,
    LOST_LINKS,
    LOST_DEFAULTS,
    LOST_LOGINS,
    LOST_USERS,
    LOST_ACLS,
    LOST_TTLS,
    LOST_KINDS,
};

struct migrate_lost {
    uint64_t count;
    size_t example_count;
    struct buffer examples; /* the first paths, C strings */
};

/* The passes of the walk. An import of a whole tree copies ZooKeeper's quotas in two passes. The first creates them
 * without limits, so that they count nodes as they arrive and a large tree is never recounted. The last sets the
 * limits, which may be below the usage. */
enum migrate_pass {
    PASS_TREE,
    PASS_QUOTAS, /* /zookeeper */
    PASS_LIMITS,
};

STAILQ_HEAD(migrate_tasks, migrate_task);

struct migration {
    struct ctl *ctl;
    struct migrate_side *source;
    struct migrate_side *target;
    const char *from; /* source path; `to` is the target path */
    const char *to;
    bool merge;
    bool dry;
    bool imports;
    enum migrate_pass pass;
    bool without_limits; /* migrate_follow: another import follows this one */
    struct migrate_counts counts;
    struct migrate_lost lost[LOST_KINDS];
    uint64_t packet_bytes_max; /* largest packet among the nodes of LOST_DEFAULTS */
    struct migrate_seen *seen; /* nodes copied so far, with --follow; else NULL */
    struct buffer gone;        /* paths that have disappeared from the source, C strings */
    bool failed;
    uint32_t unreachable_ms_max; /* how long ZooKeeper may be unreachable */
    SLIST_HEAD(, migrate_dir)
    dirs;                         /* the deepest first, so that few lists of names are in memory */
    struct migrate_tasks ready;   /* tasks whose operation has completed */
    struct migrate_tasks waiting; /* tasks in STEP_WAIT_MEMORY */
    size_t in_flight;             /* number of unfinished tasks */
    uint64_t buffered_bytes;      /* node data held in memory */
    uint64_t progress_ms;
};

/* Copies the tree. CTL_FAILED: reported on stderr, unless a signal was the only cause. The counts
 * are always right. */
enum ctl_exit migrate_run(struct migration *migration);

/* The source or target calls this when its operation ends. The walk continues the task later, not within this call. */
void migrate_done(struct migrate_task *task, enum err err);

/* Fails the whole copy: no new work starts. Only the first failure is reported on stderr. `path` may be NULL. */
void migrate_fail(struct migration *migration, const char *path, const char *who, enum err err,
                  const char *hint);

/* ---- migrate_follow.c ---- */

/* Repeats the import, copying only changes, until the last client has left the source and
 * everything is copied, or until a signal. Writes to the target are preserved unless the source
 * changes the same node. */
enum ctl_exit migrate_follow(struct migration *migration, struct migrate_place *place,
                             enum ctl_exit (*move_once)(void *arg), void *arg);

/* Retries migrate_place_ask for up to migration->unreachable_ms_max. */
enum err migrate_ask_with_retries(const struct migration *migration, struct migrate_place *place,
                                  uint64_t *out_zxid, uint64_t *out_clients);

/* Records that a node is gone from the source. Its copy is removed after this import. */
void migrate_note_gone(struct migration *migration, const char *path, size_t len);
/* Calls migrate_note_gone for each child that the target's directory has and the source's lacks. */
void migrate_find_gone(struct migration *migration, const struct migrate_task *task);

/* ---- migrate_zookeeper.c ---- */

/* `auths`: SCHEME:PROOF strings, NULL-terminated. Connects while the loop runs. Returns NULL after reporting an error
 * on stderr. */
struct migrate_side *migrate_zookeeper_new(struct migration *migration, const char *hosts,
                                           const char *const *auths);
void migrate_zookeeper_free(struct migrate_side *base); /* NULL is fine */

/* An upper bound for the size of the request that creates the node. */
uint64_t migrate_packet_bytes(const char *path, const struct migrate_node *node);

/* ---- migrate_files.c ---- */

/* Loads these folders (files_read) and sets *out_zxid to their newest zxid. NULL: reported on stderr. */
struct migrate_side *migrate_files_new(struct migration *migration, const char *folder,
                                       const char *log_folder, uint64_t *out_zxid);
void migrate_files_free(struct migrate_side *side); /* NULL is fine */

/* ---- migrate_snapshot.c ---- */

/* Starts a snapshot in a new FOLDER/version-2; writes nothing with migration->dry. NULL: reported on stderr. */
struct migrate_side *migrate_snapshot_new(struct migration *migration, const char *folder);
/* Completes the snapshot durably; call after the last node. False: reported on stderr. */
bool migrate_snapshot_save(struct migrate_side *side);
/* Discards the snapshot unless it was saved. NULL is fine. */
void migrate_snapshot_free(struct migrate_side *side);

/* ---- migrate_ensemble.c ---- */

/* Uses ctl->client. NULL: out of memory, already reported. */
struct migrate_side *migrate_ensemble_new(struct migration *migration);
void migrate_ensemble_free(struct migrate_side *side); /* no operation may be pending */

/* ---- migrate_summary.c ---- */

/* Prints progress on stderr, at most once a second. */
void migrate_progress(struct migration *migration);
void migrate_note_loss(struct migration *migration, enum migrate_loss kind, const char *path);
/* Records, for the summary, each property of a copied node that the target could not keep exactly. */
void migrate_note_losses(struct migration *migration, const char *path,
                         const struct migrate_node *node);
void migrate_lost_done(struct migration *migration);
/* Prints the result on stdout. `verb`: "imported" or "exported". */
void migrate_summary(const struct migration *migration, const char *verb);
