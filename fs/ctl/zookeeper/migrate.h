/* SPDX-License-Identifier: Apache-2.0
 *
 * Migrates a tree between ZooKeeper and the ensemble. The source and the target are called sides. Each side implements
 * struct migrate_side and can have many operations in flight.
 *
 *     migrate_command.c         the commands import and export
 *     migrate.c                 the tree walk, which reads, creates, compares and counts nodes
 *     migrate_prepare.c         the checks and the directories that come before the first node
 *     migrate_system.c          tells which nodes belong to an ensemble itself
 *     migrate_zookeeper.c       a running ZooKeeper as a side, through its C library
 *     migrate_ensemble.c        the ensemble as a side, through the native protocol
 *     migrate_files.c           the files of a ZooKeeper server as a side
 *     migrate_place.c           parses zk://HOST:PORT/PATH and asks those servers for their newest zxid
 *     migrate_auth.c            takes the credentials for ZooKeeper
 *     migrate_follow.c          runs the import, and repeats it while the source still has clients
 *     migrate_admit.c           raises the zxid, and keeps ZooKeeper clients out of a half-copied tree
 *     migrate_sessions.c        carries ZooKeeper's sessions over, and back
 *     migrate_signal.c          ends the command soon after a signal, whatever it waits for
 *     migrate_seen.c            the set of nodes that earlier imports have copied
 *     migrate_summary.c         prints progress, errors, counts and what could not be copied
 *
 * Everything runs on the loop of struct ctl. Only migrate_zookeeper.c deals with the threads of ZooKeeper's library.
 */
#pragma once

#include <sys/queue.h>

#include "fs/ctl/core/ctl.h"
#include "fs/ctl/zookeeper/migrate_auth.h"
#include "fs/ctl/zookeeper/migrate_place.h"
#include "fs/ctl/zookeeper/migrate_seen.h"

#define MIGRATE_SYSTEM_NAME \
    "zookeeper" /* every ensemble has its own node with this name in its root */

#define MIGRATE_SYSTEM_PATH "/" MIGRATE_SYSTEM_NAME
#define MIGRATE_QUOTA_PATH  MIGRATE_SYSTEM_PATH "/quota"
/* The two nodes of a quota. Each ensemble counts its own usage. */
#define MIGRATE_USAGE_NAME  "/zookeeper_stats"
#define MIGRATE_LIMITS_NAME "/zookeeper_limits"

struct image;
struct migrate_dir;
struct migrate_task;

/* Versions and times. They are copied because applications may have stored them. */
struct migrate_stamp {
    uint32_t version; /* data version */
    uint32_t aversion;
    int64_t birth_ns;
    int64_t mtime_ns; /* last change of the data */
    uint64_t czxid;   /* the zxids are copied only together with the sessions */
    uint64_t mzxid;
    uint64_t pzxid;
};

/* The data and metadata of a node to copy. */
struct migrate_node {
    uint64_t data_bytes;
    uint64_t creates; /* number of children ever created, which is the next sequence number */
    uint64_t ttl_ms;
    struct migrate_stamp stamp;
    uint64_t owner;      /* the session of an ephemeral node, or 0 */
    uint64_t children;   /* for OP_SEAL: their number at the source */
    uint64_t position;   /* set by OP_MAKE, if the side needs that to find the node for OP_SEAL */
    bool lacks_children; /* for OP_SEAL: some children were not copied */
    bool container;
    bool is_plain;       /* of the kind that imports create; set only by the ensemble */
    bool has_attributes; /* has extended attributes, which ZooKeeper lacks */
    bool has_mode;       /* for an export: `acl` follows from a mode, or from a directory above */
    /* For OP_MAKE and OP_SET_ACL: this session gets all permissions besides `acl`, so that it can create the children. */
    bool admits_session;
    bool linked;         /* has hard links */
    bool special;        /* a type that ZooKeeper lacks, such as a symbolic link or FIFO */
    struct buffer names; /* children's names, each as be16 length and bytes */
    uint64_t more_names; /* cursor for OP_LIST, or 0 if `names` is complete */
    struct buffer data;
    bool null_data; /* the data is null rather than empty */
    struct buffer
        acl; /* in the format of common/node/acl.h; OP_READ leaves it empty if the node has no ACL */
    bool acl_is_lost; /* the source lacks the node's ACL, so all access is denied */
};

/* The operations of a side. Each works on task->path and task->subject. */
enum migrate_op {
    /* Reads everything except data and ACL. Fails with ERR_NO_NODE if the node is missing. */
    OP_LOOK,
    OP_LIST, /* reads the next page of names; only if OP_LOOK has set `more_names` */
    OP_READ, /* reads data and ACL */
    /* Creates the node. Fails with ERR_EXISTS if it exists. Fails with ERR_FILE_TOO_BIG, ERR_INVALID or
     * ERR_NAME_TOO_LONG if this side cannot store the node. */
    OP_MAKE,
    OP_SET_DATA,
    OP_SET_ACL,
    /* Sets versions and times. Fails with ERR_UNSUPPORTED if the side cannot do that yet. */
    OP_STAMP,
    OP_RAISE, /* raises the next sequence number from task->there.creates to task->node.creates */
    /* If sessions are copied, this takes the place of OP_STAMP and OP_RAISE, and sets the zxids too. It follows the
     * node's last child, which changes its pzxid. */
    OP_SEAL,
};

/* A source or a target. */
struct migrate_side {
    const char *name;      /* for errors */
    size_t path_bytes_max; /* longest path that this side accepts; 0 means no limit */
    bool is_new;           /* the side is empty, without even a root */
    bool has_stamps; /* if false, the side assigns versions and times itself and gets no OP_STAMP */
    bool obeys_acls; /* the ACL of a node can keep this program from creating its children */
    /* Returns true if the side can store the node. The pointer is NULL if the side can store every node. */
    bool (*fits)(const char *path, const struct migrate_node *node);
    /* Starts task->op. The operation ends with exactly one call of migrate_done, possibly before this function
     * returns. */
    void (*start)(struct migrate_task *task);
    /* Makes the target durable after the last node is written. On failure, prints an error and returns false. The
     * pointer is NULL if the side has nothing to save. */
    bool (*save)(struct migrate_side *side);
    /* Frees the side and discards unsaved nodes. Call this only while no operation is pending. */
    void (*free)(struct migrate_side *side);
};

/* A node that is being copied. */
struct migrate_task {
    STAILQ_ENTRY(migrate_task) link;
    struct migration *migration;
    struct migrate_dir *dir; /* the parent directory; NULL for the top node, OP_RAISE and OP_SEAL */
    struct buffer from;      /* source path; `to` is the target path. Both are C strings */
    struct buffer to;
    struct migrate_node node;
    struct migrate_node there; /* the node that exists at the target */
    bool existed;
    bool changed;
    bool needs_seal;
    /* The connection was lost during OP_MAKE. So if the node exists, this task might have created it. */
    bool uncertain;

    /* The current operation. */
    struct migrate_side *side;
    enum migrate_op op;
    const char *path; /* `from` or `to` */
    struct migrate_node
        *subject; /* `node` or `there`: the node that the operation fills or writes */
    enum err err; /* the result */
    void (*then)(struct migrate_task *task); /* the next step, which handles the result */
    struct {
        uint32_t version; /* version of the data that was read so far */
        uint64_t upload;  /* id of the upload that collects long data, or 0 */
        uint32_t upload_parts;
        size_t uploaded_bytes;
        size_t part_bytes; /* of the part in flight */
        uint64_t sent_ms;
    } transfer; /* for migrate_ensemble.c, which moves long data in several requests */
};

struct migrate_counts {
    uint64_t nodes;   /* nodes created */
    uint64_t changed; /* nodes that existed with other data, ACL, versions or times */
    uint64_t same;
    uint64_t bytes;   /* total data size of the nodes counted above */
    uint64_t acls;    /* number of those nodes whose ACL is not open to everybody */
    uint64_t removed; /* number of nodes that --follow has removed */
};

/* The kinds of nodes that cannot be copied exactly or need attention. Each has a row in migrate_summary.c. */
enum migrate_loss {
    LOST_EPHEMERALS,
    LOST_SPECIAL,
    LOST_NODES,  /* nodes that the target cannot store; each is reported on stderr */
    LOST_SYSTEM, /* nodes below /zookeeper, and those that describe ClickHouse Keeper */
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

/* The passes of the tree walk. An import of a whole tree copies ZooKeeper's quotas in two extra passes. PASS_QUOTAS
 * runs first and creates the quotas without limits. The ensemble then counts each new node at once, and never has to
 * recount a large tree. PASS_LIMITS sets the limits only at the end, because the source's tree might already exceed
 * them. */
enum migrate_pass {
    PASS_TREE,
    PASS_QUOTAS, /* /zookeeper */
    PASS_LIMITS,
    PASS_STALE, /* migrate_find_stale; source and target have changed places */
};

/* Whether the ZooKeeper sessions are copied, and why not. */
struct migrate_sessions {
    bool are_copied;     /* with their ephemeral nodes, and with the zxids of all nodes */
    uint64_t left_count; /* of an export: those that cannot go back */
    const char *why_not; /* why those end, or all that an import meets; else NULL */
};

STAILQ_HEAD(migrate_tasks, migrate_task);
SLIST_HEAD(migrate_dirs, migrate_dir);

struct migration {
    struct ctl *ctl;
    struct migrate_side *source;
    struct migrate_side *target;
    struct migrate_place place; /* the location in ZooKeeper */
    struct migrate_auths auths;
    const char *auth_file;
    const char *files_dir; /* the value of --files, or NULL */
    const char *logs_dir;
    /* the source's newest zxid is known from --zxid or from the files, so no server is asked */
    bool has_zxid;
    uint64_t zxid;    /* the source's newest zxid */
    const char *from; /* source path; `to` is the target path */
    const char *to;
    bool merge;
    bool dry;
    bool imports;
    bool follows;
    bool has_begun;       /* the checks have passed, so the target may have changed */
    bool is_taken_over;   /* a replica has taken an address of the source */
    bool is_closed;       /* the ensemble was last seen closed to ZooKeeper clients */
    bool has_stale;       /* migrate_find_stale has found a node */
    bool was_empty;       /* the target was missing or empty at the start */
    bool may_be_stale;    /* --stale */
    bool must_be_current; /* --current */
    struct image *image;  /* with --files, has the sessions that can be copied; else NULL */
    struct migrate_sessions sessions;
    enum migrate_pass pass;
    /* Used with --follow. True if quota limits must not be set yet, because another import will run. */
    bool without_limits;
    struct migrate_counts counts;
    struct migrate_lost lost[LOST_KINDS];
    /* size of the largest packet that exceeds ZooKeeper's default limit (LOST_DEFAULTS), or 0 */
    uint64_t packet_bytes_max;
    struct migrate_seen seen; /* nodes copied so far; empty without --follow */
    struct buffer gone;       /* source paths that have disappeared, as consecutive C strings */
    bool failed;
    uint32_t unreachable_ms_max; /* how long ZooKeeper may be unreachable */
    /* directories being copied; the deepest comes first, so that few lists of names are in memory */
    struct migrate_dirs dirs;
    struct migrate_tasks ready;   /* tasks whose operation has completed */
    struct migrate_tasks waiting; /* tasks that wait until less data is in memory */
    size_t in_flight;             /* number of unfinished tasks */
    uint64_t buffered_bytes;      /* node data held in memory */
    uint64_t progress_ms;
};

/* ---- migrate_prepare.c ---- */

/* Checks that the source's top node can be read, and that the target is missing or empty unless `merge` is set. A
 * merge into a closed ensemble must also pass migrate_find_stale. Changes nothing. On failure, prints an error and returns false. */
bool migrate_check(struct migration *migration);
/* Creates the missing directories above the target. */
void migrate_make_ancestors(struct migration *migration);

/* ---- migrate.c ---- */

/* Fails the migration if an earlier import has copied a node that the source no longer has. */
void migrate_find_stale(struct migration *migration);

/* Runs one operation and waits for the result. The path is the first `len` bytes of the side's top path. Call this only
 * while no operation is pending. */
enum err migrate_ask_now(struct migrate_task *task, struct migrate_side *side, enum migrate_op op,
                         size_t len);

/* Copies the tree, after migrate_check. Returns CTL_FAILED after an error or a signal, or if the target could not store some node. This
 * function prints errors, but prints nothing for a signal. migration->counts is accurate even after a failure. */
enum ctl_exit migrate_run(struct migration *migration);

/* The source or target calls this when the task's operation ends. The task is only queued here; the walk runs its next
 * step afterwards. */
void migrate_done(struct migrate_task *task, enum err err);

/* True after a failure or a signal: no new work starts. */
static inline bool migrate_is_stopped(const struct migration *migration)
{
    return migration->failed || migration->ctl->interrupted;
}

/* True for a copy from "/" to "/". */
static inline bool migrate_is_whole_tree(const struct migration *migration)
{
    return migration->from[1] == '\0' && migration->to[1] == '\0';
}

/* Appends a name of at most UINT16_MAX bytes to node->names. */
void migrate_add_name(struct migrate_node *node, const void *name, size_t len);

/* Returns the name at offset *at of a list built by migrate_add_name, and advances *at. */
const char *migrate_next_name(const struct buffer *names, size_t *at, size_t *out_len);

/* Converts ZooKeeper's versions and times. */
struct migrate_stamp migrate_stamp(int32_t version, int32_t aversion, int64_t ctime_ms,
                                   int64_t mtime_ms);

/* True if the node has neither data nor children. The root's child /zookeeper is ignored. */
bool migrate_is_empty(const struct migrate_node *node, bool is_root);

/* Frees what the task owns. */
void migrate_task_done(struct migrate_task *task);

/* ---- migrate_system.c ---- */

/* True if the node at the source path `from` and the target path `to` is not copied, because each ensemble has its own. */
bool migrate_is_per_ensemble(const struct migration *migration, const char *from, const char *to);
/* Like migrate_is_per_ensemble, for the top node of a pass. */
bool migrate_skips_top(const struct migration *migration, const char *from, const char *to);
/* True for /zookeeper and /zookeeper/quota. */
bool migrate_is_system(const char *path);
/* True for the nodes below /zookeeper/quota. */
bool migrate_is_quota(const char *path);
/* `name` is MIGRATE_USAGE_NAME or MIGRATE_LIMITS_NAME. */
bool migrate_is_quota_named(const char *path, const char *name);
/* True for an import from "/" to "/". Only such an import needs the extra passes of enum migrate_pass. */
bool migrate_has_passes(const struct migration *migration);
/* True if the task copies the limits of a quota during PASS_QUOTAS. That pass creates the node without data. PASS_LIMITS
 * sets the data afterwards. */
bool migrate_is_open_quota(const struct migrate_task *task);
/* True if the node and its subtree belong to another pass. */
bool migrate_is_in_other_pass(const struct migrate_task *task);

/* ---- migrate_admit.c ---- */

/* These functions fail the migration after an error, and change nothing in a dry run. */

/* Raises the ensemble's zxid above migration->zxid, and closes the ensemble if its tree is empty. If the ensemble
 * stays open, warns that clients can see a part of the copy. */
void migrate_admit_begin(struct migration *migration);
/* Raises the zxid after a pass, and opens the ensemble if this import covers the one that has closed it. */
void migrate_admit_end(struct migration *migration);
/* If the import leaves the ensemble closed, says so and how to open it. */
void migrate_admit_report(const struct migration *migration);
/* Sets migration->is_closed. */
void migrate_admit_look(struct migration *migration);
/* Runs `import --give-up`. */
enum ctl_exit migrate_give_up(struct ctl *ctl);

/* ---- migrate_sessions.c ---- */

/* Fails an import that would keep more sessions than the ensemble can have. Needs migration->was_empty. */
void migrate_sessions_check(struct migration *migration);
/* Call before the first node. Sets migration->sessions. An import then sends the sessions to the ensemble, and an export
 * fetches them into migration->image. */
enum err migrate_sessions_begin(struct migration *migration);
/* Call after the last node of an import, before it opens the ensemble. Ends the sessions unless the copy is whole. */
enum err migrate_sessions_end(struct migration *migration);
/* Ends the sessions of an import that has not finished, and counts them. */
enum err migrate_sessions_give_up(struct ctl *ctl, uint64_t *out_count);
/* True if the node is ephemeral, and its session is not copied. */
bool migrate_lacks_owner(const struct migration *migration, const struct migrate_node *node);

/* ---- migrate_signal.c ---- */

/* Like ctl_catch_signals. But if the command still runs a few seconds after a signal, the process exits with CTL_FAILED. */
void migrate_signal_catch(struct ctl *ctl);
/* Call when the summary is printed. Such an exit is then silent, and has this status. */
void migrate_signal_settle(enum ctl_exit code);
/* Such an exit first removes DIR/version-2, which an export has created. */
void migrate_signal_remove(const char *dir);

/* ---- migrate_follow.c ---- */

/* Runs migrate_run and raises the ensemble's zxid above the source's zxid. If `follows` is set, keeps copying new
 * changes. This ends when the last client has disconnected from the source, or when a signal arrives. Meanwhile other
 * clients are allowed to write to the target. Such a write is overwritten only if the same node also changes at the
 * source. */
enum ctl_exit migrate_import(struct migration *migration);

/* Records that a node is gone from the source. Its copy is removed after this import. */
void migrate_note_gone(struct migration *migration, const char *path, size_t len);
/* Calls migrate_note_gone for each child that exists at the target but not at the source. */
void migrate_find_gone(const struct migrate_task *task);

/* ---- the sides. A function that returns NULL has reported the error on stderr. ---- */

/* Creates the side for a running ZooKeeper. It connects to migration->place once the loop runs. `auths` is a
 * NULL-terminated array of SCHEME:PROOF strings. */
struct migrate_side *migrate_zookeeper_new(struct migration *migration, const char *const *auths);

/* An upper bound for the size of the ZooKeeper request that creates the node. */
uint64_t migrate_packet_bytes(const char *path, const struct migrate_node *node);

/* Loads a ZooKeeper server's files from these directories (see files_read), and raises migration->zxid to the newest zxid in
 * them. */
struct migrate_side *migrate_files_new(struct migration *migration, const char *dir,
                                       const char *log_dir);

/* Runs `import --last-logged`, which needs no ensemble. */
enum ctl_exit migrate_print_position(struct ctl *ctl, const char *dir, const char *log_dir);

/* Starts a snapshot in a new directory DIR/version-2. Writes nothing if migration->dry is set. */
struct migrate_side *migrate_snapshot_new(struct migration *migration, const char *dir);

/* The ensemble as source or target. It uses ctl->client. The caller makes a copy of this struct. The `free` callback is
 * NULL. */
extern const struct migrate_side migrate_ensemble;

/* The question whether the ensemble has a session with this id and timeout. */
struct migrate_search {
    struct ctl *ctl;
    uint64_t session;
    uint32_t timeout_ms;
    void (*done)(void *arg, enum err err, bool is_found);
    void *arg;
    struct call *call; /* the pending request, or NULL */
};

/* Calls search->done exactly once, possibly before it returns. The search must live until then. */
void migrate_search_session(struct migrate_search *search);

/* ---- migrate_summary.c ---- */

/* Fails the whole migration, so that no new work starts. Only the first failure is printed on stderr. `path`, `side`
 * (the name of the source or target) and `hint` may be NULL. */
void migrate_fail(struct migration *migration, const char *path, const char *side, enum err err,
                  const char *hint);
/* The hint for an error of the source, or NULL. */
const char *migrate_source_hint(enum err err);
/* The hint for the error of a task's operation at the target, or NULL. */
const char *migrate_target_hint(const struct migrate_task *task);
/* Fails an import because a replica answers at an address of its source. */
void migrate_taken_over(struct migration *migration);

/* Prints progress on stderr, at most once a second. */
void migrate_progress(struct migration *migration);
void migrate_note_loss(struct migration *migration, enum migrate_loss kind, const char *path);
/* Notes each property of a copied node that the target could not store exactly. The summary lists these losses. */
void migrate_note_losses(struct migration *migration, const char *path,
                         const struct migrate_node *node);
void migrate_lost_done(struct migration *migration);
/* Prints the result on stdout. */
void migrate_summary(const struct migration *migration);
