/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits of quorumfs, with their units and reasons. A request that would exceed a limit is refused, unless the
 * comment describes another effect.
 */
#pragma once

#define KIB 1024u
#define MIB (1024u * 1024u)

/* Tree. */
/* A path from the root of the tree. Programs use relative paths of up to PATH_MAX in directories that may be deep too. */
#define PATH_BYTES_MAX 16384u
/* PATH_MAX of Linux. It limits the target of a link, the directory of a key, a mount or an import, and all paths below
 * FEATURE_LONG_PATHS. */
#define SHORT_PATH_BYTES_MAX 4096u
#define NAME_BYTES_MAX       (SHORT_PATH_BYTES_MAX - 1u) /* a name that fills such a path */
/* NAME_MAX of Linux, and the maximum length of a name in log entries below FEATURE_POSIX. */
#define NAME_BYTES_OLD 255u
/* NAME_MAX of Linux, and the longest name that a mount creates. */
#define SHORT_NAME_BYTES_MAX 255u
/* Longest name that a mount shows. This is FUSE_NAME_MAX of Linux 5.15. */
#define NAME_BYTES_SHOWN     1024u
#define XATTR_NAME_BYTES_MAX 255u /* XATTR_NAME_MAX of Linux */
/* Maximum size of the file data in one log entry. This is also the minimum of the setting file_bytes_max. */
#define FILE_BYTES_MAX (1u * MIB)
/* Maximum size of one node's data. This is also the default of the setting file_bytes_max. */
#define FILE_BYTES_LIMIT   (64u * MIB)
#define DATA_CHUNK_BYTES   (1u * MIB)   /* large data is stored in rows of this size */
#define UPLOAD_PARTS_MAX   1024u        /* parts of one uploaded write */
#define UPLOADED_BYTES_MAX (128u * MIB) /* all uploaded writes of a session */
/* Each uploaded part counts as this many extra bytes toward UPLOADED_BYTES_MAX. Otherwise tiny parts could create an
 * unlimited number of rows. */
#define UPLOAD_PART_BYTES 1024u
/* An uploaded chunk (ChunkOp) counts with its size divided by this number, because a transaction takes it over without
 * loading it. So a session can upload almost 4 GiB of chunks. */
#define UPLOADED_CHUNK_DIVISOR 32u
/* The data of one put or restore. The rest of a session's uploads is for the parts of the transaction. */
#define COPY_BYTES_MAX   (UINT64_C(3072) * MIB)
#define FILE_NAMES_MAX   1000u       /* hard links of a file; a change is reported for each */
#define XATTRS_BYTES_MAX (64u * KIB) /* names and values of the stored attributes of a node */
/* Size of one POSIX ACL. This is as much as Linux reads at once. */
#define POSIX_ACL_BYTES_MAX   4096u
#define DATA_INLINE_BYTES_MAX 1024u /* data up to this size is stored in the node's row */
/* Maximum length of the holder (user.znode.holder) that is stored in a node's row. */
#define HOLDER_BYTES_MAX 255u
/* The name of the program that has a lock. Linux keeps no more of the name of a process. */
#define LOCK_PROGRAM_BYTES_MAX 15u
#define LOCK_COMMAND_BYTES_MAX 31u /* the name of a script may be longer than that of a process */
/* Maximum length of the last writer's identity. The identity is stored in the node's row. */
#define WRITER_BYTES_MAX 160u
#define ACL_BYTES_MAX    (16u * KIB) /* a node's ACL, or a ZooKeeper client's ids */
#define ACL_LINES_MAX    256u        /* lines that a client may set at once */
#define GROUPS_MAX       1024u /* supplementary groups in an identity; each change carries them */
#define GROUPS_OLD_MAX   64u   /* the same below FEATURE_CALLERS */
#define PATCH_RANGES_MAX 4096u /* ranges in one write command */
#define MULTI_PARTS_MAX  4096u /* changes in one transaction */
#define SEEN_MAX         96u   /* conditions of one change; a mount with more uses a barrier */
/* Changes in one transaction of a ZooKeeper client or of quorumctl. No request of ZK_PACKET_BYTES_MAX can hold more. */
#define MULTI_PARTS_LIMIT 65536u
/* Maximum size of the rows that one transaction writes. All these rows are held in memory. */
#define MULTI_BYTES_MAX (256u * MIB)
#define TTL_MS_MAX      0xffffffffffull /* 40 bits as in ZooKeeper, about 34 years */
/* Highest zxid that can be imported. The upper half of the positive range is left for later zxids. */
#define ZXID_ABOVE_MAX 0x3fffffffffffffffull
/* Maximum number of ZxidOps that take effect. Each one raises the zxids that ZooKeeper clients see. */
#define ZXID_BASES_MAX 256u
#define QUOTAS_MAX     1024u /* directories with a quota; all in memory */
/* a quota can be set only on a subtree with at most this many nodes */
#define QUOTA_COUNT_MAX         100000u
#define HISTORIES_MAX           1024u /* directories with a history setting; all kept in memory */
#define HISTORY_KEEP_MS_DEFAULT (30ull * 24 * 3600 * 1000)
/* 100 years, so that sums of ages cannot overflow. */
#define HISTORY_KEEP_MS_MAX     (36500ull * 24 * 3600 * 1000)
#define HISTORY_BYTES_DEFAULT   (1024ull * MIB)
#define LOG_PAGE_MAX            256u  /* changes in the answer to a LogRead */
#define REPORT_OUTPUT_BYTES_MAX 400u  /* output of a failed reload in a host's report */
#define OWN_NAMES_BYTES_MAX     2048u /* in a host's report: more than a hundred names of values */
/* One recursive RemoveOp removes at most this many nodes. That takes about 10 ms. */
#define REMOVE_NODES_MAX  250u
#define SUBTREE_NODES_MAX 1000000u /* nodes that quorumctl compares or copies in memory */
#define LOG_CHANGES_MAX   1000000u /* changes that quorumctl log holds in memory */
#define REAP_MAX          1000u    /* nodes named in one ReapOp */

/* Rollouts. */
/* Maximum number of nodes that `quorumctl watch` copies for one reload: all that one deploy can create. */
#define RELOAD_NODES_MAX (MULTI_PARTS_LIMIT + 1u)
#define RELOAD_BYTES_MAX COPY_BYTES_MAX /* data of these nodes */
/* Maximum length of the path in a report or pin. The path is relative to the directory that has the history. */
#define WATCHED_PATH_BYTES_MAX 1024u
/* While more reports of hosts (ReportOp) than this are stored, reports of ended sessions are removed early. */
#define REPORTS_KEPT_MAX SESSIONS_MAX
/* maximum number of pins in the tree; a host reads all pins for each reload */
#define PINS_MAX             128u
#define PINS_PER_HISTORY_MAX 32u
/* Maximum length of the host patterns in a pin. A rollout matches the patterns against every host that it counts. */
#define PIN_PATTERNS_BYTES_MAX 1024u
#define STAGE_EXTRA_RANKS_MAX  64u /* single hosts in a stage: one for each path that has no other */
/* The same with Stage.more_ranks. A replica searches them once for each host that it lists. */
#define STAGE_RANKS_MAX      2048u
#define CLOSED_DIR_BYTES_MAX 255u             /* ReportOp.closed_dir, which is only shown */
#define ROLLBACK_PROGRAM     "quorumctl undo" /* the program that the history records for a rollback */
#define DEPLOY_PROGRAM       "quorumctl deploy" /* the program that the history records for a deploy */
#define DEPLOYER_BYTES_MAX   400u /* user, host, process and note of a deploy; stored in its pin */
#define NOTE_BYTES_MAX       200u /* the note of a transaction; `quorumctl log` shows it on one line */
/* A user sees the output of a failed reload only with read permission on the whole subtree. The permission check visits
 * at most this many nodes. For a larger subtree, the output is hidden. */
#define OUTPUT_NODES_MAX 1000u

/* Log entries and messages. */
#define COMMAND_BYTES_MAX   (FILE_BYTES_MAX + 64u * KIB) /* data plus the rest of the command */
#define FRAME_BYTES_MAX     (4u * MIB)   /* one frame: some entries, or one answer */
#define FRAME_RAW_BYTES_MAX (3u * MIB)   /* raw bytes after the message of a frame */
#define READDIR_BYTES_MAX   (256u * KIB) /* one page of a directory listing */

/* Sessions and connections. */
/* Number of answers that are stored per session. This covers all writes in flight, plus one cancel request per
 * write. */
#define SESSION_WINDOW       512u
#define WRITES_IN_FLIGHT_MAX 256u    /* unanswered writes of one session */
#define SESSIONS_MAX         262144u /* sessions of an ensemble: two each for 100,000 hosts */
#define ZK_SESSIONS_MAX      196608u /* ZooKeeper sessions; the rest is kept for mounts */
/* A lapsed session ends after this time, which only serves to collect the sessions of dead hosts. */
#define LAPSE_S             (24u * 3600u)
#define LAPSED_SESSIONS_MAX (SESSIONS_MAX / 2u) /* the rest is kept for living clients */
/* The answers of an expired session are kept for a week, which outlasts the repair of a network. A busy mount has 15 KiB
 * of them, so those of 16,000 such hosts fit. */
#define KEPT_ANSWERS_S         (7u * 24u * 3600u)
#define KEPT_ANSWERS_BYTES_MAX (256u * MIB)
#define KEPT_SESSION_BYTES_MAX (4u * MIB) /* one session must not displace all others */
/* Below FEATURE_FLEETS, the limits for sessions, keys and reports are smaller by this factor (tree_fleet_limit). */
#define FLEET_FACTOR         4u
#define CONNECTIONS_MAX      32768u /* client connections of a replica */
#define FILES_RESERVED       512u   /* descriptors reserved for store, log and replicas */
#define REQUESTS_WAITING_MAX 4096u  /* waiting requests of one connection */
/* If the pending writes of a connection reach this size, the replica stops reading from that connection. */
#define WRITES_WAITING_BYTES_MAX (16u * MIB)
/* Work of one client that is on its way through the log at once: this many nodes, or 4 MiB. More commands wait. */
#define WORK_IN_FLIGHT_MAX 1024u
#define PROPOSALS_MAX      65536u /* writes that are pending in one replica */
/* Limit for the total size of the waiting writes. Above this size, the replica stops reading from any connection that
 * sends writes. */
#define PROPOSALS_BYTES_MAX (96u * MIB)
/* If this many bytes to the leader are still unsent, a follower stops forwarding commands. */
#define FORWARD_UNSENT_BYTES_MAX (4u * MIB)
/* Unsent bytes of one connection. Above this, the connection is closed. */
#define SEND_QUEUE_BYTES_MAX (16u * MIB)
/* Open relay files of a mount; each has a connection to a replica. */
#define RELAYS_MAX 1024u
/* Bytes that wait in one relay: room for a request and an answer with the largest data. */
#define RELAY_BYTES_MAX (2u * COMMAND_BYTES_MAX)
/* Unsent bytes of all clients together, besides large answers. Above this, the replica closes connections of clients
 * that do not keep up with reading. */
#define SEND_QUEUES_BYTES_MAX (64u * MIB)
/* A longer message is a large answer. It is sent in pieces of this size, each 0.13 s at 2 Mbit/s. With their headers
 * the pieces fit buffers of 32 KiB. */
#define SEND_PIECE_BYTES (31u * KIB)
/* Memory of the unsent large answers on all connections. Above this, no new large answer is started. It holds the
 * largest file, because readers of the same data share it. */
#define LARGE_ANSWERS_BYTES_MAX (80u * MIB)
/* Cache promises of one session. At the limit, the oldest promise is revoked. */
#define PROMISES_PER_SESSION_MAX 1000000u
#define ZK_PACKET_BYTES_MAX      0xfffffu /* one request: ZooKeeper's jute.maxbuffer */
/* Limit for the queued requests of all ZooKeeper clients together. At this size, the replica stops reading from every
 * client that has a queued request. */
#define ZK_WAITING_BYTES_MAX   (64u * MIB)
#define ZK_LISTING_PAGE        2000u /* names read per iteration of the event loop, in one listing */
#define ZK_DIR_CACHE_NAMES_MIN 100u  /* smallest directory whose names are cached */
/* Memory for all cached listings. A directory that does not fit is read twice for each listing: once to count its
 * names, and once to send them. */
#define ZK_DIR_CACHE_BYTES_MAX (96u * MIB)
#define ZK_DIR_CACHE_IDLE_MS   600000u /* cache lifetime after the last listing */
#define ZK_DIR_CACHE_PAGE      8000u   /* names loaded into the cache per iteration */
/* Size of one answer to a multi-read. It holds the largest file and 16 MiB more. */
#define ZK_MULTI_READ_BYTES_MAX (FILE_BYTES_LIMIT + 16u * MIB)
/* Memory for the watches of one connection. It is enough for 400,000 watches on paths of 64 bytes. */
#define ZK_WATCHES_BYTES_MAX      (128u * MIB)
#define ZK_WATCHES_ALL_BYTES_MAX  (1024u * MIB) /* watches of all connections of a replica */
#define ZK_WATCH_BYTES            256u          /* overhead per watch, besides its path */
#define ZK_WORDS_BYTES_MAX        255u          /* length of the list of four-letter words */
#define ZK_CONNECTIONS_DEFAULT    60u           /* per address: ZooKeeper's maxClientCnxns */
#define ZK_TIMEOUT_MS_MIN         4000u         /* session timeout: 2 ZooKeeper ticks of 2 s */
#define ZK_TIMEOUT_MS_MAX         40000u        /* 20 ticks, unless the configuration says more */
#define ZK_SUPER_DIGEST_BYTES_MAX 255u
#define ZK_DEFAULT_ACL_BYTES_MAX  255u  /* length of zk_default_acl in a configuration */
#define PASSWORD_BYTES            16u   /* length of a session's password */
#define PROGRAM_BYTES_MAX         64u   /* stored length of a client's name, for display */
#define HOST_NAME_BYTES_MAX       64u   /* HOST_NAME_MAX of Linux */
#define VERSION_BYTES             64u   /* the version of another program, with its NUL */
#define SESSIONS_PAGE_MAX         1000u /* sessions in one answer */
#define SHOWN_PATH_BYTES_MAX \
    1024u /* a path in such an answer is cut, so that the answer fits a frame */
#define LOCKS_PAGE_MAX        1000u  /* locks of a node in an answer */
#define LOCKS_PER_SESSION_MAX 65536u /* locks held and waited for */
/* Maximum number of ephemeral nodes per session, including the children of these nodes. ZooKeeper sessions have no such
 * limit. */
#define EPHEMERALS_PER_SESSION_MAX 10000u
/* When a session ends, one log entry removes at most this many of its nodes. That takes about 10 ms. */
#define ENDING_NODES_MAX 250u
/* Replaces ENDING_NODES_MAX at feature levels below FEATURE_PARTS. At those levels, the first log entry removes up to
 * EPHEMERALS_PER_SESSION_MAX nodes. Only a ZooKeeper session can have more. Each later entry removes this many. */
#define ENDING_NODES_OLD           1000u
#define ENDING_LOCKS_MAX           1000u /* locks released per log entry when a session ends */
#define ENDING_UPLOAD_PARTS_MAX    1000u /* uploaded parts dropped per log entry when a session ends */
#define SESSION_TIMEOUT_MS_MIN     1000u
#define SESSION_TIMEOUT_MS_MAX     600000u
#define SESSION_TIMEOUT_MS_DEFAULT 10000u
/* The time that a job with a lock has from SIGTERM until SIGKILL, at an unmount or under quorumctl. With the unmount, it is
 * less than TimeoutStopSec of quorumfs@.service. */
#define STOP_GRACE_MS 20000u

#define UID_NOBODY 65534u /* uid and gid of an unauthenticated client */

/* Keys of hosts and replicas. */
#define KEY_NAME_BYTES_MAX 64u
#define KEY_SECRET_BYTES   32u
/* Characters allowed in key names. */
#define KEY_NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_@"
#define KEYS_MAX            262144u /* keys of hosts; as many as sessions */
#define KEYS_PAGE_MAX       256u    /* keys in one answer */

/* The list of hosts. A host is listed for HOST_KEEP_MS after it was last seen, and its key then counts as unused. */
#define HOST_KEEP_MS INT64_C(2592000000) /* 30 days */
#define MOUNT_OPTIONS_BYTES \
    192u /* of the options that a host's mounts show, with a NUL; one mount needs less */
#define HOST_RECORDS_MAX     (2u * SESSIONS_MAX) /* one for each host, replica and version; 160 MiB */
#define HOSTS_FILE_BYTES_MAX (256u * MIB)        /* several times what these records need */
#define HOSTS_PAGE_MAX       500u                /* hosts in one answer */

/* Maximum number of host names that one event loop resolves at once. Each lookup has its own thread. The limit is twice
 * the maximum length of a client's server list. */
#define LOOKUPS_MAX          64u
#define LOOKUP_HOST_BYTES    256u /* the longest DNS name, with its NUL */
#define LOOKUP_ADDRESSES_MAX 32u  /* addresses of one name: IPv4 and IPv6 for each member */

/* Consensus. */
#define MEMBERS_MAX       16u         /* voters and learners */
#define ADDRESS_BYTES_MAX 255u        /* host:port of a member */
#define CONFIG_BYTES_MAX  (16u * KIB) /* member list in /zookeeper/config */
/* total size of the entries in one append message */
#define APPEND_BYTES_MAX      (1u * MIB + 128u * KIB)
#define APPEND_ENTRIES_MAX    1024u      /* number of entries in one append message */
#define INFLIGHT_MESSAGES_MAX 64u        /* unanswered append messages per peer */
#define INFLIGHT_BYTES_MAX    (8u * MIB) /* bytes of these messages */
/* Maximum size of a leader's uncommitted entries. Above this size, new proposals must wait. */
#define UNCOMMITTED_BYTES_MAX (16u * MIB)
#define RAFT_TAIL_BYTES_MAX   (32u * MIB) /* entries that the core keeps in memory */
/* Bytes of entries that stay in memory even after they are applied and replicated. */
#define RAFT_TAIL_BYTES_MIN (256u * KIB)
#define READS_WAITING_MAX   65536u /* read-index requests that wait for a heartbeat round */

/* Log and store. */
#define LOG_SEGMENT_BYTES   (64u * MIB) /* a segment is sealed at this size */
#define LOG_GROUP_BYTES_MAX (4u * MIB)  /* entries of one fdatasync */
/* Size of the overlay, which holds the applied rows that are not yet in RocksDB. Above this size, no further log
 * entries are applied. */
#define OVERLAY_BYTES_MAX (32u * MIB)
/* Large values go on to RocksDB's memtable in batches of this size, so that they are not in memory three times. */
#define OVERLAY_LARGE_BYTES  (1u * MIB)
#define LOG_KEEP_BYTES       (256u * MIB) /* entries kept for members that fall behind */
#define SNAPSHOT_CHUNK_BYTES (1u * MIB)   /* data in one SnapshotChunk */
#define SNAPSHOT_FILES_MAX   100000u      /* files in one snapshot */
#define ROWS_FETCHED_MAX     64u          /* rows prefetched at once for the event loop */
/* The store is flushed each time the log or the overlay has grown by this much. This limits the replay at startup. */
#define STORE_FLUSH_BYTES (16u * MIB)

/* The tree leaves a quarter of a disk to the log and to garbage, but no more than this. */
#define DISK_HEADROOM_PART      4u
#define DISK_HEADROOM_BYTES_MAX (512u * MIB)

/* The recent changes that a replica keeps for clients (server/clients/recent_changes.h). */
#define RECENT_CHANGES_MAX         100000u     /* changes remembered */
#define RECENT_CHANGES_BYTES_MAX   (32u * MIB) /* memory for these changes */
#define WATCHES_PER_CONNECTION_MAX 64u
#define WATCH_BYTES_MAX            (64u * KIB) /* changes in one message, roughly */

/* A replica keeps removed nodes for a while, because programs on a mount might still use them
 * (server/native/removed_nodes.h). These are the limits. */
#define REMOVED_NODES_BYTES_MAX (64u * MIB)
#define REMOVED_NODES_KEEP_MS   60000u
/* It also keeps the removed and replaced data of files with several chunks, for mounts that are in the middle of them.
 * The times count from the last read. They allow for a slow link, and for a move to another replica. */
#define KEPT_DATA_BYTES_MAX \
    (256u * MIB) /* exceeded only for data that is younger than KEPT_DATA_MS_MIN */
#define KEPT_DATA_MS_MIN 5000u
/* And it keeps the recent versions of smaller files in memory, until mirrors on slow links have fetched them. */
#define RECENT_DATA_BYTES_MAX (32u * MIB)
#define RECENT_DATA_KEEP_MS   60000u

/* Mount. */
#define FETCH_REQUESTS_MAX 8u      /* chunks of one file that are requested at a time */
#define NAMES_KNOWN_MAX    100000u /* cached name lookups (fs/mount/nodes/names.h) */
/* Memory for the cached nodes in the view of the past. It holds about 50,000 nodes. */
#define VIEW_NODES_BYTES_MAX (16u * MIB)
/* Data up to this size is sent with a lookup or an event. That costs about as much as the request that it saves. */
#define SMALL_DATA_BYTES_MAX (4u * KIB)
#define REFILLS_MAX          1024u /* changed names that a mount fetches again unasked (refill.h) */
#define REFILL_BYTES_MAX     (1u * MIB) /* a larger file is fetched again only while it is open */
/* Reading ahead (fs/mount/nodes/prefetch.h). Each node costs a replica a promise, for each host that guesses wrong. */
#define PREFETCH_NODES_MAX      4000u       /* nodes that no program has asked for */
#define PREFETCH_BYTES_MAX      (8u * MIB)  /* data that no program has read */
#define PREFETCH_FILE_BYTES_MAX (16u * KIB) /* a larger file is fetched only when it is read */
#define PREFETCH_CALLS_MAX      256u        /* requests in flight */
/* Nodes of a mirror. They need about 160 MiB, besides their data. Above this number, the mount works without one. */
#define MIRROR_NODES_MAX 100000u
/* Memory for the messages that wait for a mirror's next state. Beyond it, the mirror catches up as after a break. */
#define MIRROR_BACKLOG_BYTES_MAX (64u * MIB)
