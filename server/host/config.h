/* SPDX-License-Identifier: Apache-2.0
 *
 * The configuration of a replica: an INI file, checked as a whole before anything starts.
 *
 *     id = 1                               own number among the members
 *     data = /var/lib/quorumfs             folder; its parent must exist
 *     listen = 127.0.0.1:2181              clients (repeatable); `none`: no TCP
 *     advertise = db1.example:2181         where clients are told to connect; default: by listen
 *     plain = loopback                     unencrypted clients: of this machine only, or `everywhere`
 *     socket = /run/quorumfs/quorumd.sock  clients; `none`: no unix socket
 *     peer_listen = 127.0.0.1:2888         replicas; default: the own address under [members]
 *     http = 127.0.0.1:8080                metrics, health checks and a page of its state; or `none`
 *     key_file = /etc/quorumfs/peer.key    shared secret of the replicas, mode 0600; needed when
 *                                          there are two members or more, or a peer_listen
 *     old_key_file = PATH                  the key before it, while it is being replaced; also accepted
 *     log_level = info                     error, warn, info, debug
 *     heartbeat_ms = 50
 *     election_min_ms = 300                at least 3 heartbeats
 *     election_max_ms = 600                more than election_min_ms
 *     file_bytes_max = 64M                 how long a file may become, 1M to 64M
 *     cache_bytes_max = SIZE               memory for nodes that are used; default: an eighth of all
 *     container_check_ms = 60000           how often a leader looks for containers and nodes with a
 *                                          time to live that are due
 *     tls_cert = PATH                      certificate of this replica, for clients that have one (PEM),
 *     tls_key = PATH                       its key,
 *     tls_ca = PATH                        and the authorities whose clients are accepted
 *     zk_words = srvr                      four-letter words that are answered; `*`: all
 *     zk_connections_max = 60              of ZooKeeper clients of one address; 0: no limit
 *     jute_maxbuffer = 1M                  largest request of a ZooKeeper client: 1M to 64M
 *     zk_timeout_ms_min = 4000             of their sessions
 *     zk_timeout_ms_max = 40000
 *     zk_super_digest = super:BASE64       which of them no ACL binds; default: none
 *     zk_super_user = sasl:NAME            the same by SASL, or x509:NAME by a certificate
 *     zk_read_only = false                 without a leader, clients that want to may read
 *     zk_reconfig_enabled = false          whether they may change the members, who may write
 *                                          /zookeeper/config
 *     zk_default_acl = world:anyone:r      the ACL that nodes of others have for ZooKeeper clients; default:
 *                                          none: their modes bind them
 *     zk_enforce_quota = false             quotas below /zookeeper/quota warn and refuse
 *     zk_sasl_users = FILE                 a line NAME = PASSWORD for each user of DIGEST-MD5
 *     zk_sasl_keytab = FILE                for Kerberos: the key of zookeeper/HOST@REALM
 *     zk_sasl_remove_host = false          kafka/host1@REALM is known as kafka@REALM
 *     zk_sasl_remove_realm = false         and without @REALM
 *     [members]                            the initial voters, the same in every file
 *     1 = 127.0.0.1:2888
 *
 * How it is written: common/ini.h. Keys, sections and words count in capitals too. Relative paths belong
 * to the working directory. Thread: any.
 */
#ifndef QUORUMFS_SERVER_HOST_CONFIG_H
#define QUORUMFS_SERVER_HOST_CONFIG_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/logging.h"
#include "server/base/env.h"
#include "server/raft/raft.h"

#define LISTEN_MAX        8u
#define KEY_BYTES_MIN     16u
#define KEY_BYTES_MAX     1024u
#define CONFIG_PORT       2181u
#define CONFIG_HTTP_PORT  8080u
#define CONFIG_PATH_BYTES 512u

struct config_address {
    char host[ADDRESS_BYTES_MAX + 1];
    uint16_t port;
};

struct config {
    uint64_t id;
    char data[CONFIG_PATH_BYTES];
    struct config_address listen[LISTEN_MAX];
    size_t listen_count;
    struct config_address advertise; /* host "": by `listen`; port 0: that of `listen` */
    bool plain_everywhere;
    char socket[CONFIG_PATH_BYTES];    /* "": none */
    struct config_address peer_listen; /* host "": a single replica without peers */
    struct config_address http;        /* host "": none */
    bool http_is_default;              /* nobody asked for it: another program may have the port */
    char key_file[CONFIG_PATH_BYTES];  /* "": none */
    uint8_t key[KEY_BYTES_MAX];        /* its content */
    size_t key_len;
    char old_key_file[CONFIG_PATH_BYTES]; /* "": none */
    uint8_t old_key[KEY_BYTES_MAX];
    size_t old_key_len;
    enum log_level log_level;
    uint32_t heartbeat_ms;
    uint32_t election_min_ms;
    uint32_t election_max_ms;
    uint32_t feature_level;   /* the highest that is used; for upgrades that are to be held back */
    uint64_t file_bytes_max;  /* data of a node, FILE_BYTES_MAX to FILE_BYTES_LIMIT */
    uint64_t cache_bytes_max; /* 0: a part of the memory */
    uint32_t container_check_ms;
    uint64_t log_keep_bytes; /* of log, for replicas that fall behind */
    struct zk_options zookeeper;
    char tls_cert[CONFIG_PATH_BYTES]; /* for clients with certificates; "": none */
    char tls_key[CONFIG_PATH_BYTES];
    char tls_ca[CONFIG_PATH_BYTES];
    char sasl_users[CONFIG_PATH_BYTES];  /* names and passwords for DIGEST-MD5; "": none */
    char sasl_keytab[CONFIG_PATH_BYTES]; /* for Kerberos; "": none */
    bool sasl_remove_host;               /* kafka/host1@REALM is known as kafka@REALM */
    bool sasl_remove_realm;              /* and without @REALM */
    bool join;                           /* never found an ensemble: wait to be added to one */
    struct raft_members members;         /* voters by ascending id, incarnations 0 */
};

/* The embedded default: one replica, id 1, data in ./quorum-data, 127.0.0.1:2181, the socket in
 * the data folder. */
void config_default(struct config *config);

/* Reads the file over the defaults (socket then: /run/quorumfs/quorumd.sock). ERR_CONFIG with one
 * sentence in `error` that names file, line (where there is one), key and value: unknown section or
 * key, key twice, bad value, missing id or data, id not among the members, address twice, listen
 * address that is not loopback, key file unreadable, open to others or of a wrong length. */
enum err config_read(const char *path, struct config *config, struct buffer *error);

/* host:port where clients are told to connect: `advertise`, or the first `listen` address that other hosts can reach,
 * or the first one. All addresses of this machine are told as the one that it has among the members. "": clients are
 * not taken by TCP, or it does not fit. */
void config_clients_at(const struct config *config, char *out, size_t out_bytes);

#define CONFIG_PORTS_MAX (LISTEN_MAX + 2u)

struct config_port {
    const char *key;
    const struct config_address *address;
};

/* The TCP addresses without which the replica does not start, in the order in which it opens them. Returns how many. */
size_t config_list_ports(const struct config *config, struct config_port out[CONFIG_PORTS_MAX]);

/* Of the log, which whole segments are removed from. */
size_t config_segment_bytes(const struct config *config);

#endif
