/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies ("ports") a tree between ZooKeeper and the ensemble. port.c walks the tree. The source and the
 * target are the two sides: both implement struct port_side and have many operations in flight.
 *
 *     port_command.c         the commands import and export
 *     port.c                 the walk: reads, creates, compares and counts nodes
 *     port_zookeeper.c       a side: ZooKeeper's C library
 *     port_files.c           a source: the files of a ZooKeeper server
 *     port_snapshot.c        a target: a new snapshot for a ZooKeeper server
 *     port_ensemble.c        a side: our own protocol
 *     port_place.c           zk://HOST:PORT/PATH, and the newest zxid of that place
 *     port_follow.c          repeats the import while the source still has clients
 *     port_own.c             ZooKeeper's system nodes
 *     port_seen.c            the nodes that earlier imports have copied
 *     port_summary.c         output: progress, errors, counts and losses
 *
 * One thread, the loop of struct ctl; the library's own threads stay within port_zookeeper.c.
 */
#ifndef QUORUMFS_CTL_PORT_H
#define QUORUMFS_CTL_PORT_H

#include <sys/queue.h>

#include "fs/ctl/ctl.h"
#include "fs/ctl/port_place.h"

struct port;
struct port_task;

/* Versions and times, which applications remember. */
struct port_stamp {
    uint32_t version; /* of the data */
    uint32_t aversion;
    int64_t birth_ns;
    int64_t mtime_ns; /* of the data */
};

/* The data and metadata of a node to copy. */
struct port_node {
    uint64_t data_bytes;
    uint64_t creates; /* children ever created: the next sequence number */
    uint64_t ttl_ms;
    struct port_stamp stamp;
    bool container;
    bool ephemeral;      /* belongs to a session, which cannot be copied */
    bool has_attributes; /* user.*: ZooKeeper has none */
    bool has_mode;       /* has a mode and no ACL, so it is open to everybody in ZooKeeper */
    bool linked;         /* has hard links */
    bool special;        /* a symbolic link, a fifo, ...: ZooKeeper has none */
    struct buffer names; /* of the children: be16 length and bytes each */
    uint64_t more_names; /* cursor for look_further; 0: `names` is complete */
    struct buffer data;
    bool null_data;    /* the data is null rather than empty */
    struct buffer acl; /* common/acl.h; never empty after a read */
    bool acl_is_lost;  /* the source has no ACL for it, so all access is denied */
};

void port_node_done(struct port_node *node);

/* Converts a ZooKeeper time; 0 on overflow. */
int64_t port_ns_of_ms(int64_t ms);
/* Converts a ZooKeeper version. /zookeeper/config, which no client has set, has -1; that becomes 0. */
uint32_t port_version(int32_t version);

/* A source or a target. A side with only one role may leave the other role's functions NULL. Each operation
 * ("question") ends with exactly one port_done, possibly from within the call. Paths are C strings. */
struct port_side {
    const char *name;      /* for errors */
    size_t path_bytes_max; /* longest path that it accepts; 0: no limit */
    bool is_new;           /* the side is empty, without even a root */
    /* True if the side can store the node. Only such nodes are passed to make, set_data and set_acl. */
    bool (*fits)(const char *path, const struct port_node *node);
    /* Reads everything except data and ACL. ERR_NO_NODE. */
    void (*look)(struct port_side *side, struct port_task *task, const char *path,
                 struct port_node *out);
    /* Reads the next page of names. NULL if `look` returns all names. */
    void (*look_further)(struct port_side *side, struct port_task *task, const char *path,
                         struct port_node *out);
    /* Reads data and ACL. */
    void (*read)(struct port_side *side, struct port_task *task, const char *path,
                 struct port_node *out);
    /* ERR_EXISTS. ERR_FILE_TOO_BIG, ERR_INVALID, ERR_NAME_TOO_LONG: this side cannot store the node. */
    void (*make)(struct port_side *side, struct port_task *task, const char *path,
                 const struct port_node *node);
    void (*set_data)(struct port_side *side, struct port_task *task, const char *path,
                     const struct port_node *node);
    void (*set_acl)(struct port_side *side, struct port_task *task, const char *path,
                    const struct port_node *node);
    /* Sets versions and times. NULL: the side assigns its own. ERR_UNSUPPORTED: the side cannot do this yet. */
    void (*stamp)(struct port_side *side, struct port_task *task, const char *path,
                  const struct port_node *node);
    /* Raises the node's next sequence number from `have` to `wanted`. */
    void (*raise)(struct port_side *side, struct port_task *task, const char *path, uint64_t have,
                  uint64_t wanted);
};

enum port_step {
    STEP_LOOK,       /* at the source */
    STEP_NAMES,      /* reads more names of a directory whose children are being copied */
    STEP_ROOM,       /* waits until less data is in memory */
    STEP_READ,       /* of the source */
    STEP_MAKE,       /* at the target */
    STEP_LOOK_THERE, /* the node exists at the target: compare it */
    STEP_READ_THERE,
    STEP_SET_DATA,
    STEP_SET_ACL,
    STEP_STAMP,
    STEP_RAISE, /* after all children of a directory have been created */
};

/* A node whose children are being copied. */
struct port_dir {
    SLIST_ENTRY(port_dir) link;
    struct buffer from; /* paths */
    struct buffer to;
    struct buffer names; /* as in port_node */
    size_t at;           /* in names */
    uint64_t more_names; /* as in port_node; also 0 while they are being fetched */
    size_t pending;      /* children in progress */
    uint64_t creates;    /* of the source */
    uint64_t have;       /* of the target */
};

/* A node that is being copied. */
struct port_task {
    STAILQ_ENTRY(port_task) link;
    struct port *port;
    struct port_dir *dir; /* the parent; STEP_NAMES, STEP_RAISE: the node itself; NULL: the top */
    enum port_step step;
    enum err err; /* result of the last operation */
    struct buffer from;
    struct buffer to;
    struct port_node node;
    struct port_node there; /* the node that exists at the target */
    bool is_known;          /* only its children have changed since it was copied */
    bool was_there;
    bool changed;
    /* The connection was lost during the create: if the node exists, this task may have created it. */
    bool uncertain;
};

struct port_counts {
    uint64_t nodes;   /* created */
    uint64_t changed; /* existed with other data or another ACL */
    uint64_t same;
    uint64_t bytes;   /* data of all these nodes */
    uint64_t acls;    /* nodes among them that are not open to everybody */
    uint64_t removed; /* by port_follow */
};

/* Things that cannot be copied or need attention. Each has a row in port_summary.c. */
enum port_loss {
    LOST_EPHEMERALS,
    LOST_SPECIAL,
    LOST_NODES, /* the target cannot store them; each is reported on stderr */
    LOST_OWN,   /* below /zookeeper */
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

struct port_lost {
    uint64_t count;
    size_t example_count;
    struct buffer examples; /* the first paths, C strings */
};

/* The passes of the walk. An import of a whole tree copies ZooKeeper's quotas in two passes. The
 * first creates them without limits, so that they count nodes as they arrive: a large tree is never
 * recounted. The last sets the limits, which may be below the usage. */
enum port_part {
    PART_TREE,
    PART_QUOTAS, /* /zookeeper */
    PART_LIMITS,
};

STAILQ_HEAD(port_tasks, port_task);

struct port {
    struct ctl *ctl;
    struct port_side *source;
    struct port_side *target;
    const char *from; /* paths */
    const char *to;
    bool merge;
    bool dry;
    bool imports;
    enum port_part part;
    bool without_limits; /* port_follow: another import follows this one */
    struct port_counts counts;
    struct port_lost lost[LOST_KINDS];
    uint64_t packet_bytes_max; /* largest packet among the nodes of LOST_DEFAULTS */
    struct port_seen *seen;    /* of port_follow; else NULL */
    struct buffer gone;        /* paths that have disappeared from the source, C strings */
    bool failed;
    uint32_t patience_ms;        /* how long ZooKeeper may be unreachable */
    SLIST_HEAD(, port_dir) dirs; /* the deepest first, so that few lists of names are in memory */
    struct port_tasks ready;     /* answered */
    struct port_tasks waiting;   /* STEP_ROOM */
    size_t in_flight;            /* all tasks */
    uint64_t held_bytes;         /* of data in memory */
    uint64_t said_ms;
};

/* Copies the tree. CTL_FAILED: reported on stderr, unless a signal was the only cause. The counts
 * are always right. */
enum ctl_exit port_run(struct port *port);

/* Completes a side's operation. The walk continues the task later, not from within this call. */
void port_done(struct port_task *task, enum err err);

/* Fails the whole copy: no new work starts. Only the first failure is reported on stderr. `path` may be NULL. */
void port_fail(struct port *port, const char *path, const char *who, enum err err,
               const char *hint);

/* ---- port_follow.c ---- */

/* Repeats the import, copying only changes, until the last client has left the source and
 * everything is copied, or until a signal. Writes to the target are preserved unless the source
 * changes the same node. */
enum ctl_exit port_follow(struct port *port, struct port_place *place,
                          enum ctl_exit (*move_once)(void *arg), void *arg);

/* Retries port_place_ask for up to port->patience_ms. */
enum err port_ask_patiently(const struct port *port, struct port_place *place, uint64_t *out_zxid,
                            uint64_t *out_clients);

/* Records that a node is gone from the source. Its copy is removed after this import. */
void port_note_gone(struct port *port, const char *path, size_t len);
/* Calls port_note_gone for each child that the target's directory has and the source's lacks. */
void port_find_gone(struct port *port, const struct port_task *task);

/* ---- port_seen.c ---- */

/* The set of copied nodes, as 64-bit hashes. With a million nodes, one import in 10^7 has a collision. */
struct port_seen *port_seen_new(void); /* NULL: no memory */
void port_seen_free(struct port_seen *seen);
/* False: no memory. */
bool port_seen_add(struct port_seen *seen, uint64_t hash);
bool port_seen_has(const struct port_seen *seen, uint64_t hash);
void port_seen_drop(struct port_seen *seen, uint64_t hash);
/* Hashes of a path, of the state of a node's data and ACL, and of the state of its list of children. */
uint64_t port_hash_path(const char *path, size_t len);
uint64_t port_hash_node(const char *path, const struct port_node *node);
uint64_t port_hash_names(const char *path, const struct port_node *node);

/* ---- port_zookeeper.c ---- */

/* `auths`: SCHEME:PROOF strings, NULL-terminated. Connects while the loop runs. Returns NULL after reporting an error
 * on stderr. */
struct port_side *port_zookeeper_new(struct port *port, const char *hosts,
                                     const char *const *auths);
void port_zookeeper_free(struct port_side *base); /* NULL is fine */

/* An upper bound for the size of the request that creates the node. */
uint64_t port_packet_bytes(const char *path, const struct port_node *node);

/* ---- port_files.c ---- */

/* Loads these folders (files_read) and sets *out_zxid to their newest zxid. NULL: reported on stderr. */
struct port_side *port_files_new(struct port *port, const char *folder, const char *log_folder,
                                 uint64_t *out_zxid);
void port_files_free(struct port_side *side); /* NULL is fine */

/* ---- port_snapshot.c ---- */

/* Starts a snapshot in a new FOLDER/version-2; writes nothing with port->dry. NULL: reported on stderr. */
struct port_side *port_snapshot_new(struct port *port, const char *folder);
/* Completes the snapshot durably; call after the last node. False: reported on stderr. */
bool port_snapshot_save(struct port_side *side);
/* Discards the snapshot unless it was saved. NULL is fine. */
void port_snapshot_free(struct port_side *side);

/* ---- port_ensemble.c ---- */

/* Uses ctl->client. NULL: out of memory, already reported. */
struct port_side *port_ensemble_new(struct port *port);
void port_ensemble_free(struct port_side *side); /* no operation may be pending */

/* ---- port_summary.c ---- */

/* Prints progress on stderr, at most once a second. */
void port_progress(struct port *port);
void port_lose(struct port *port, enum port_loss kind, const char *path);
/* Records the losses of a node that was copied. */
void port_judge(struct port *port, const char *path, const struct port_node *node);
void port_lost_done(struct port *port);
/* Prints the result on stdout. `verb`: "imported" or "exported". */
void port_summary(const struct port *port, const char *verb);

#endif
