/* SPDX-License-Identifier: Apache-2.0
 *
 * What a replica and its surroundings know of each other: who it is, how it is configured, and the
 * functions that the process gives it. A replica opens no socket and no file, and reads no clock.
 */
#ifndef QUORUMFS_SERVER_BASE_ENV_H
#define QUORUMFS_SERVER_BASE_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/wire.h"
#include "server/log/log.h"
#include "server/raft/raft.h"

struct replica;
struct client;      /* one client connection, as the parts of a replica see it */
struct client_conn; /* the same, as the rim sees it (net/client_conn.c) */

#define ENSEMBLE_ID_BYTES 16u

struct login; /* of a ZooKeeper client, which proves who it is in several steps */

/* What came of a step. */
struct login_answer {
    const char *token; /* for the client; valid until the next step */
    size_t len;
    char user[256];   /* "": another step is needed */
    char reason[256]; /* why it was refused */
};

/* Who this replica is: the content of the data folder's identity file. */
struct replica_identity {
    uint64_t id;
    uint64_t incarnation;
    bool formed; /* false: the fields below are not set, the folder is empty */
    uint8_t ensemble[ENSEMBLE_ID_BYTES];
    struct raft_members founders; /* log entry 1 */
    int64_t founded_ns;           /* its time */
};

/* What replicas tell of themselves when they meet. */
struct replica_hello {
    uint64_t id;
    uint64_t incarnation;
    uint8_t ensemble[ENSEMBLE_ID_BYTES];
    size_t ensemble_len;    /* ENSEMBLE_ID_BYTES, or 0: its folder is empty */
    uint64_t members_index; /* of the newest members that it knows to be committed; 0: none */
    uint32_t feature_level; /* the highest that it knows */
    char address[ADDRESS_BYTES_MAX + 1];
    char clients[ADDRESS_BYTES_MAX + 1]; /* host:port where it takes them; "": by no TCP */
    size_t member_count;                 /* ids of those members */
    uint64_t member[MEMBERS_MAX];
};

/* What only the rim knows of the process and the machine. Texts that are not known are empty. */
struct replica_host {
    uint16_t client_port; /* the first of them; 0: none */
    char data[512];       /* folder */
    uint64_t store_bytes; /* of its files; of the log's: */
    uint64_t log_bytes;
    uint64_t files_open; /* descriptors of the process, and how many it may have */
    uint64_t files_max;
    char name[256]; /* of the host */
    char system[65];
    char machine[65];
    char release[65];
    char user[65];
    char home[256];
    char folder[512]; /* working directory */
    uint64_t memory_free_bytes;
    uint64_t memory_total_bytes;
};

#define SAVE_PATH_BYTES 600u

/* How far a Save is. */
struct save_state {
    bool is_ready;
    uint64_t bytes;
    char path[SAVE_PATH_BYTES];
};

#define PEER_HAS_OTHER_KEY "it has another key" /* a peer_trouble */

/* What the rim does for the conductor. None calls back into the conductor. */
struct replica_env {
    void *context;
    /* To another replica; dropped if its connection is not up (Raft and resends cope). */
    void (*peer_send_raft)(void *context, const struct raft_message *message);
    void (*peer_send)(void *context, uint64_t replica, const Wire__PeerMessage *message);
    bool (*peer_is_connected)(void *context, uint64_t replica);
    /* Why the connection to it is not up, as plain text (text_plain); "": it is up, or the reason is unknown. Valid
     * until the next event. May be NULL. */
    const char *(*peer_trouble)(void *context, uint64_t replica);
    /* Whether less than FORWARD_UNSENT_BYTES_MAX to it are unsent. */
    bool (*peer_has_room)(void *context, uint64_t replica);
    /* To a client: packed at once. Above SEND_QUEUE_BYTES_MAX the rim closes the connection and
     * calls client_closed in a later turn. */
    void (*client_send)(void *context, struct client_conn *conn, const Wire__ToClient *message);
    /* The same to a ZooKeeper client: bytes as they are. */
    void (*client_send_bytes)(void *context, struct client_conn *conn, const void *bytes,
                              size_t len);
    /* Whether little is unsent to it, and `for_large`: little of the large answers to all. */
    bool (*client_has_room)(void *context, struct client_conn *conn, bool for_large);
    /* Ends the connection after what was sent; `reason` goes into the log line. */
    void (*client_close)(void *context, struct client_conn *conn, const char *reason);
    /* The client is not full any more: read on. */
    void (*client_resume)(void *context, struct client_conn *conn);
    /* The log (log_thread_submit, log_read). */
    enum err (*log_submit)(void *context, const struct log_save *save);
    enum err (*log_read)(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count);
    enum err (*log_term)(void *context, uint64_t index, uint64_t *out_term);
    /* log_index_of_bytes; log_thread_compact, but for what a snapshot under way needs. */
    uint64_t (*log_index_of_bytes)(void *context, uint64_t bytes);
    void (*log_compact)(void *context, uint64_t index);
    /* The store (store_is_full, store_poll, store_disk_space). */
    bool (*store_is_full)(void *context);
    void (*store_poll)(void *context, uint64_t now_ms, uint64_t log_bytes);
    void (*disk_space)(void *context, uint64_t *out_total, uint64_t *out_free);
    /* The ensemble has formed: append log entry 1 (term 1, type MEMBERS, identity->founders,
     * founded_ns) durably, then make `identity` durable, then call replica_start in a later turn. */
    void (*formed)(void *context, const struct replica_identity *identity);
    /* These are the replicas to dial from now on (the own one may be among them). */
    void (*members)(void *context, const struct raft_members *members);
    /* That peer needs a snapshot; replica_snapshot_ended tells its end. Asked again while it is
     * under way: no effect. */
    void (*snapshot_wanted)(void *context, uint64_t replica);
    /* What the four-letter words tell of the machine; it is zeroed before. */
    void (*host)(void *context, struct replica_host *out);
    /* A snapshot in a file, for an admin. ERR_BUSY: for another one; or the error that ended it. NULL: there is none. */
    enum err (*save)(void *context, const Wire__Save *wanted, struct save_state *out);
    /* `count` random bytes. */
    void (*random)(void *context, void *to, size_t count);
    /* CLOCK_MONOTONIC in microseconds, for struct figures only. NULL: these get the time of the turn. */
    uint64_t (*clock_us)(void *context);
    /* Takes a token of a client for its login by SASL, *login NULL at its beginning. ERR_ACCESS: refused;
     * ERR_MEMORY. NULL: SASL is not set up. */
    enum err (*login_step)(void *context, struct login **login, const void *token, size_t len,
                           struct login_answer *out);
    void (*login_free)(void *context, struct login *login);
    /* The tree of this replica is wrong, as a majority says of entry `index`: makes durable that no start may serve
     * it. `fail` follows. */
    void (*diverged)(void *context, uint64_t index);
    /* An error after which this replica must not go on: log line, exit status 1. */
    void (*fail)(void *context, enum err err, const char *what);
};

/* What the configuration says of ZooKeeper clients. All zeros: as ZooKeeper's defaults. */
struct zk_options {
    uint32_t timeout_ms_min;   /* of sessions; 0: 4 s */
    uint32_t timeout_ms_max;   /* 0: 40 s */
    uint32_t packet_bytes_max; /* jute.maxbuffer; 0: ZK_PACKET_BYTES_MAX */
    /* Of ZooKeeper clients of one address at a time; 0: no limit. */
    uint32_t connections_max;
    /* The four-letter words that are answered, with commas between them; `*` are all. srvr always
     * is. */
    char words[ZK_WORDS_BYTES_MAX + 1];
    char super_digest[ZK_SUPER_DIGEST_BYTES_MAX +
                      1]; /* user:BASE64 that may do everything; "": nobody */
    /* The same of somebody who has logged in by SASL or shown a certificate: SCHEME:NAME. */
    char super_user[ZK_SUPER_DIGEST_BYTES_MAX + 1];
    bool reconfig_enabled; /* those who may write /zookeeper/config may change the members */
    /* For them, of the nodes of all other clients, as text; "": everybody may do everything. */
    char default_acl[ZK_DEFAULT_ACL_BYTES_MAX + 1];
    bool has_certificates; /* clients can prove with one who they are */
    bool enforce_quota;    /* quotas below /zookeeper/quota warn and refuse, else they only count */
    bool read_only;        /* without a leader, clients that want to may read */
};

struct replica_options {
    struct replica_identity identity;
    /* The initial members of the configuration (incarnations 0), to form an ensemble with. */
    struct raft_members configured;
    uint32_t heartbeat_ms;
    uint32_t election_min_ms;
    uint32_t election_max_ms;
    uint64_t log_keep_bytes; /* of log, for members that fall behind */
    uint32_t feature_level;  /* the highest that this replica tells the others that it knows */
    uint64_t file_bytes_max; /* what its clients may make of data; 0: FILE_BYTES_MAX */
    uint32_t reap_ms;        /* a leader looks so often for nodes that are due; 0: never */
    bool join;               /* never found an ensemble: wait for one */
    /* host:port where clients are taken, for others to be told; "": by no TCP. */
    char clients_at[ADDRESS_BYTES_MAX + 1];
    struct zk_options zookeeper;
    uint64_t seed;
};

#define UID_NOBODY    65534u
#define SUBJECT_BYTES 256u

/* What the rim knows of the other side of a client connection. */
struct client_origin {
    bool trusted; /* unix socket and uid 0 or the uid of this daemon */
    uint32_t uid; /* SO_PEERCRED; 65534 over TCP without a certificate */
    uint32_t gid;
    uint64_t key;                /* id of the key that it has proved; 0: none */
    bool is_bound;               /* to a directory by its key (tree_client_key.h) */
    bool read_only;              /* its key is */
    bool no_root;                /* it may not speak for root */
    bool admin;                  /* may manage members, keys, sessions and zxids */
    char address[128];           /* for log and status */
    char subject[SUBJECT_BYTES]; /* of the certificate that it has shown; "": none */
};

#endif
