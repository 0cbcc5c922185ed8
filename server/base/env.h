/* SPDX-License-Identifier: Apache-2.0
 *
 * The interface between a replica and its environment: identity, options and callbacks. A replica opens no socket
 * or file and reads no clock. The environment is server/host and server/net, or the simulator.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/limits.h"
#include "common/host/validity.h"
#include "common/wire/wire.h"
#include "server/log/log.h"
#include "server/raft/raft.h"
#include "server/store/disk_use.h"

struct replica;
struct client;      /* one client connection, as the modules of a replica see it */
struct client_conn; /* that connection as the environment sees it (server/net/client_conn.c) */

#define ENSEMBLE_ID_BYTES 16u

struct login; /* the multi-step authentication of a ZooKeeper client */

/* The result of one login step. */
struct login_answer {
    const char *token; /* for the client; valid until the next step */
    size_t len;
    char user[256];   /* the authenticated user; empty if another step is needed */
    char reason[256]; /* why it was refused */
};

/* The content of the data directory's identity file. */
struct replica_identity {
    uint64_t id;
    uint64_t incarnation;
    bool formed; /* If false, the data directory is empty and the fields below are not set. */
    uint8_t ensemble[ENSEMBLE_ID_BYTES];
    struct raft_members founders; /* the members of log entry 1 */
    int64_t founded_ns;           /* time of log entry 1 */
};

/* Identifies a log entry, also across a restore (EntryName in wire.proto). An index of 0 names no entry. */
struct entry_name {
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
};

#define WIRE_ENTRY_NAME(name)                                               \
    WIRE(EntryName, entry_name, .index = (name).index, .term = (name).term, \
         .time_ns = (name).time_ns)

/* A message may lack any field, so `wire` can be NULL. */
static inline struct entry_name entry_name_of(const Wire__EntryName *wire)
{
    return wire != NULL ? (struct entry_name){wire->index, wire->term, wire->time_ns}
                        : (struct entry_name){.index = 0};
}

/* The greeting that replicas exchange when they connect. */
struct replica_hello {
    uint64_t id;
    uint64_t incarnation;
    uint8_t ensemble[ENSEMBLE_ID_BYTES];
    size_t ensemble_len; /* ENSEMBLE_ID_BYTES, or 0 if the sender's data directory is empty */
    /* index of the newest configuration that the sender knows to be committed, or 0 */
    uint64_t members_index;
    uint32_t feature_level; /* the highest level that the sender supports */
    char address[ADDRESS_BYTES_MAX + 1];
    char clients[ADDRESS_BYTES_MAX + 1]; /* host:port for clients; "": no TCP */
    size_t member_count;                 /* number of member ids in that configuration */
    uint64_t member[MEMBERS_MAX];
    struct entry_name applied; /* the last entry that the sender has applied */
    struct entry_name last;    /* the last entry of the sender's log */
};

/* Facts about the process and the machine. Unknown strings are empty. */
struct replica_host {
    uint16_t client_port; /* the first client port; 0: none */
    char data[512];       /* path of the data directory */
    uint64_t store_bytes; /* size of the store's files */
    uint64_t log_bytes;
    uint64_t files_open; /* open descriptors; files_max is the limit */
    uint64_t files_max;
    char name[256]; /* host name */
    char system[65];
    char machine[65];
    char release[65];
    char user[65];
    char home[256];
    char dir[512]; /* working directory */
    uint64_t memory_free_bytes;
    uint64_t memory_total_bytes;
};

#define SAVE_PATH_BYTES 600u

/* The progress of a Save request. All but the first two fields are those of Saved in wire.proto. */
struct save_state {
    bool is_new;    /* this request has begun the save */
    bool is_stored; /* this request says that the client has stored the whole backup */
    bool is_ready;
    bool streams;
    ProtobufCBinaryData data; /* valid until the next request */
    uint64_t bytes;
    char path[SAVE_PATH_BYTES];
};

/* The first fields of Scrub in wire.proto. */
struct scrub {
    Wire__ScrubState state;
    uint64_t index;
    uint64_t rows;
    uint64_t hash;
    bool is_cached;
};

/* Unix times, or 0 for never. They survive restarts and repairs. */
struct disk_times {
    uint64_t damaged_s;
    uint64_t scrubbed_s;       /* of the last scrub that found no damage */
    uint64_t snapshot_saved_s; /* of the ensemble's last backup, through any replica */
};

#define WIRE_SCRUB(from)                                                                  \
    WIRE(Scrub, scrub, .state = (from).state, .index = (from).index, .rows = (from).rows, \
         .hash = (from).hash, .is_cached = (from).is_cached)

#define PEER_HAS_OTHER_KEY "it has a different key" /* a result of peer_trouble */

/* The callbacks of the environment. No callback calls into the replica. */
struct replica_env {
    void *context;
    /* Sends a message to another replica. The message is dropped if the connection is down. Raft and the other senders
     * recover by resending. */
    void (*peer_send_raft)(void *context, const struct raft_message *message);
    void (*peer_send)(void *context, uint64_t replica, const Wire__PeerMessage *message);
    /* Sends the queued messages to the peers now, without waiting for the end of the iteration. This callback is NULL if the
     * environment does not queue messages. */
    void (*peer_flush)(void *context);
    bool (*peer_is_connected)(void *context, uint64_t replica);
    /* Returns plain text (text_plain) that explains why the connection to the replica is down. Returns "" if the
     * connection is up or the reason is unknown. The text is valid until the next event. This callback can be NULL. */
    const char *(*peer_trouble)(void *context, uint64_t replica);
    /* True if the send queue for this peer holds fewer than FORWARD_UNSENT_BYTES_MAX bytes. */
    bool (*peer_has_room)(void *context, uint64_t replica);
    /* Packs a message at once and sends it to a client. If the send queue exceeds SEND_QUEUE_BYTES_MAX, the environment
     * closes the connection and calls client_closed in a later iteration. */
    void (*client_send)(void *context, struct client_conn *conn, const Wire__ToClient *message);
    /* Like client_send, for a ZooKeeper client: sends the bytes unchanged. */
    void (*client_send_bytes)(void *context, struct client_conn *conn, const void *bytes,
                              size_t len);
    /* True if the client's send queue is short. If `for_large` is set, a second limit applies too. That limit is on the
     * total size of the large answers that are queued for all clients. */
    bool (*client_has_room)(void *context, struct client_conn *conn, bool for_large);
    /* Closes the connection after sending the queued data. `reason` goes into the log line. */
    void (*client_close)(void *context, struct client_conn *conn, const char *reason);
    /* Resumes reading from a client that is below its limits again. */
    void (*client_resume)(void *context, struct client_conn *conn);
    /* Access to the log. The first two correspond to log_thread_submit and log_read. */
    void (*log_submit)(void *context, const struct log_save *save);
    enum err (*log_read)(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count);
    enum err (*log_term)(void *context, uint64_t index, uint64_t *out_term);
    /* These correspond to log_index_of_bytes and log_thread_compact. Compaction keeps the entries that follow an
     * incoming snapshot. */
    uint64_t (*log_index_of_bytes)(void *context, uint64_t bytes);
    void (*log_compact)(void *context, uint64_t index);
    /* These correspond to store_is_full, store_poll, store_disk_use and store_reclaim. `reclaim` is never called if
     * the size of the disk is unknown. */
    bool (*store_is_full)(void *context);
    void (*store_poll)(void *context, uint64_t now_ms, uint64_t log_bytes);
    void (*disk_use)(void *context, struct disk_use *out);
    bool (*reclaim)(void *context, const struct reclaim_request *request);
    /* Asks the environment to close the store, and to start this replica anew. It may put that off; the replica asks in
     * each iteration. */
    void (*reopen_store)(void *context);
    /* Like reopen_store, but the store is deleted. Each start then sets options.lacks_store, until a snapshot has
     * arrived. */
    void (*drop_store)(void *context);
    /* Begin to verify the present rows, which are those of entry `index`, and return the newest such scrub. Both may be
     * NULL. */
    void (*scrub_begin)(void *context, uint64_t index);
    struct scrub (*scrub_get)(void *context);
    const struct disk_times *disk_times; /* may be NULL */
    /* Stores disk_times->snapshot_saved_s. May be NULL. */
    void (*snapshot_saved)(void *context, uint64_t time_s);
    /* Returns the validity of the certificates for ZooKeeper clients. May be NULL. */
    struct validity (*certificates)(void *context);
    /* Called when the ensemble has formed. The environment must take three steps in order. First it durably appends log
     * entry 1 (term 1, type MEMBERS, identity->founders, founded_ns). Then it makes `identity` durable. Finally, in a
     * later iteration, it calls replica_start. */
    void (*formed)(void *context, const struct replica_identity *identity);
    /* Sets the replicas to dial. The list can include this replica. */
    void (*members)(void *context, const struct raft_members *members);
    /* Starts sending a snapshot to the peer. The environment calls replica_snapshot_ended when the transfer is over.
     * Does nothing while a snapshot is already being sent to that peer. */
    void (*snapshot_wanted)(void *context, uint64_t replica);
    /* Fills the zeroed *out with the facts that the four-letter words report. */
    void (*host)(void *context, struct replica_host *out);
    /* Makes a backup for an admin. Returns ERR_BUSY if another save is running, or the error that ended
     * this save. This callback is NULL if saving is not supported. */
    enum err (*save)(void *context, const Wire__Save *wanted, struct save_state *out);
    /* Writes `count` random bytes. */
    void (*random)(void *context, void *to, size_t count);
    /* Returns CLOCK_MONOTONIC in microseconds, to measure durations. If this callback is NULL, the time of the current
     * iteration is used. */
    uint64_t (*clock_us)(void *context);
    /* Processes one SASL token of a client. *login is NULL at the first step. Fails with ERR_ACCESS if the login is
     * refused. This callback is NULL if SASL is not configured. */
    enum err (*login_step)(void *context, struct login **login, const void *token, size_t len,
                           struct login_answer *out);
    void (*login_free)(void *context, struct login *login);
    /* Called when the tree differs from the majority's tree at log entry `index`. Durably marks the tree as unusable
     * for all later starts. A call of `fail` follows. */
    void (*diverged)(void *context, uint64_t index);
    /* Reports a fatal error: logs a line and exits with status 1. */
    void (*fail)(void *context, enum err err, const char *what);
};

/* Whether a member wants /zookeeper/config to name the addresses for clients. The numbers are sent to peers. */
enum zk_publish {
    ZK_PUBLISH_UNKNOWN = 0,
    ZK_PUBLISH_UNSET = 1,
    ZK_PUBLISH_NO = 2,
    ZK_PUBLISH_YES = 3,
};

/* The options for ZooKeeper clients. A zeroed struct selects ZooKeeper's defaults. */
#define ZK_SUPER_USERS_MAX 16u /* each login is compared with all of them */

struct zk_options {
    uint32_t timeout_ms_min;   /* shortest session timeout; 0 means 4 s */
    uint32_t timeout_ms_max;   /* 0: 40 s */
    uint32_t packet_bytes_max; /* jute.maxbuffer; 0: ZK_PACKET_BYTES_MAX */
    /* Concurrent ZooKeeper clients per address; 0: no limit. */
    uint32_t connections_max;
    /* The enabled four-letter words, separated by commas; `*` means all. srvr is always enabled. */
    char words[ZK_WORDS_BYTES_MAX + 1];
    char super_digest[ZK_SUPER_DIGEST_BYTES_MAX + 1]; /* user:BASE64 of the superuser; "": none */
    /* The superusers that are authenticated by SASL or a certificate, each as SCHEME:NAME. */
    struct zk_super_users {
        size_t count;
        char name[ZK_SUPER_USERS_MAX][ZK_SUPER_DIGEST_BYTES_MAX + 1];
    } super_users;
    /* If true, a client can change the members if it has write access to /zookeeper/config. */
    bool reconfig_enabled;
    enum zk_publish publish_addresses; /* the setting; ZK_PUBLISH_UNKNOWN without one */
    /* The default ACL, as text. ZooKeeper clients see this ACL on the nodes that native clients create. If the text is
     * empty, such nodes are open to all. */
    char default_acl[ZK_DEFAULT_ACL_BYTES_MAX + 1];
    bool has_certificates; /* clients can authenticate with a certificate */
    /* If false, the quotas below /zookeeper/quota only count usage, and neither warn nor refuse. */
    bool enforce_quota;
    /* If true, a client that requests read-only mode is allowed to read while there is no leader. */
    bool read_only;
};

#define AUDIT_PATHS_MAX  16u /* each change is compared with all of them */
#define AUDIT_PATH_BYTES 512u

/* The audit log has all changes at and below these paths. */
struct audit_paths {
    size_t count;
    char path[AUDIT_PATHS_MAX][AUDIT_PATH_BYTES];
};

struct replica_options {
    struct replica_identity identity;
    /* The members in the configuration file (incarnations 0). A new ensemble is formed from them. */
    struct raft_members configured;
    uint32_t heartbeat_ms;
    uint32_t election_min_ms;
    uint32_t election_max_ms;
    uint32_t priority;       /* the healthy voter with the highest priority leads */
    uint64_t log_keep_bytes; /* how much log is retained for members that fall behind */
    size_t tail_bytes_max;   /* how much of it stays in memory; 0: RAFT_TAIL_BYTES_MAX */
    uint32_t feature_level;  /* the highest level that this replica advertises */
    /* Maximum size of a file that a client of this replica writes. 0 means FILE_BYTES_MAX. */
    uint64_t file_bytes_max;
    /* interval between the leader's searches for expired nodes; 0 disables them */
    uint32_t reap_ms;
    bool requires_login;  /* clients of other hosts must log in */
    bool lacks_peer_port; /* no other replica can connect to this one */
    bool join;            /* wait to join an ensemble; do not create one */
    bool lacks_store; /* the tree is empty until a snapshot arrives: do not call replica_start */
    bool
        is_damaged; /* with lacks_store: the store was not dropped, but is too damaged to be used */
    bool hides_tree; /* the HTTP port shows no names and no data of nodes */
    /* The advertised host:port for clients; "": no TCP. */
    char clients_at[ADDRESS_BYTES_MAX + 1];
    struct zk_options zookeeper;
    struct audit_paths audit_paths;
    uint64_t seed;
};

#define SUBJECT_BYTES 256u

/* The remote side of a client connection, as the environment sees it. */
struct client_origin {
    bool trusted;  /* the client uses the unix socket, and has uid 0 or this daemon's uid */
    bool is_local; /* the client runs on this host */
    uint32_t uid;  /* SO_PEERCRED; 65534 over TCP without a certificate */
    uint32_t gid;
    uint32_t *groups; /* the supplementary groups of an untrusted user; owned by the connection */
    size_t group_count;
    uint64_t key; /* id of the client's key; 0: none */
    char key_name[KEY_NAME_BYTES_MAX + 1];
    bool must_log_in; /* the client may do nothing but log in by SASL, which clears this */
    /* the key confines the client to a directory (nodes/client_key.h) */
    bool is_bound;
    bool read_only; /* the key is read-only */
    bool no_root;   /* the client is not allowed to act as root */
    /* the client is allowed to manage members, keys, sessions and zxids */
    bool admin;
    char address[128];           /* for log and status */
    char subject[SUBJECT_BYTES]; /* subject of the client's certificate; "": none */
};
