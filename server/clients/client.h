/* SPDX-License-Identifier: Apache-2.0
 *
 * A client of this replica, of any protocol: its connection, its session and its pending requests. A protocol
 * (server/native, server/zk) only parses requests and builds replies. It opens sessions and changes the tree through
 * command.h, waits through wait.h, and gets the outcomes through the callbacks of struct client_protocol. Event loop
 * thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/wire/client_name.h"
#include "server/base/env.h"
#include "server/clients/host_records.h"
#include "server/clients/share.h"
#include "server/clients/wait.h"

struct session;
struct tree_result;
struct tree_secrets;

/* The callbacks of a protocol. A callback must not free the client. */
struct client_protocol {
    /* If true, the replica stops reading from a client until the client's session is open. */
    bool needs_session;
    /* Called when a request to open or attach to a session was applied or refused. After a refusal, client->session is
     * 0. */
    void (*opened)(struct replica *replica, struct client *client,
                   const struct tree_result *result);
    /* Called when the command `call` was applied. If the command closed the client's own session, the connection is
     * closed after this call. If `tell_me` is true, the client has already been sent the command's changes as
     * events. */
    void (*applied)(struct replica *replica, struct client *client, uint64_t call,
                    const struct tree_result *result, bool tell_me);
    /* Called when the leader has confirmed the ping with the number `ping`. The confirmation says that the client was
     * alive at that ping. The callback is NULL if the protocol does not number its pings. */
    void (*confirmed)(struct replica *replica, struct client *client, uint64_t ping);
    /* Called when is_unconfirmed or is_drained was set. Makes the client look for another replica. */
    void (*send_away)(struct replica *replica, struct client *client);
    /* Called when the membership change that the client requested has begun (ERR_OK) or was refused. */
    void (*members_answered)(struct replica *replica, struct client *client, uint64_t call,
                             enum err err);
    /* Called when the connection has closed. The callback frees client->own and cancels the client's waits. */
    void (*closed)(struct replica *replica, struct client *client);
};

/* A connection starts as CONNECTED. It becomes GREETED when the replica has accepted its first message, and ATTACHED
 * when its request to open a session is applied. */
enum client_phase {
    CLIENT_CONNECTED,
    CLIENT_GREETED,
    CLIENT_ATTACHED,
};

/* The facts about a client that the audit log needs. */
struct client_audit {
    struct buffer login;         /* SCHEME:USER of a ZooKeeper client */
    struct buffer who;           /* the fields that name the client; empty until they are needed */
    struct buffer restored_path; /* of its newest Request.restores */
};

struct client {
    LIST_ENTRY(client) link;
    struct client_conn *conn;
    struct client_origin origin;
    const struct client_protocol *protocol; /* NULL: no message received yet */
    void *own;                              /* the protocol's state for this client */
    enum client_phase phase;
    bool opening;            /* an open or attach is in progress */
    bool is_closing;         /* the client has asked to close its session */
    bool is_unconfirmed;     /* a touch of its session is overdue, so the session might expire */
    bool is_drained;         /* the client was asked to move before a planned stop */
    bool was_full;           /* the network layer has stopped reading from the client */
    bool is_command;         /* see ClientHello */
    struct client_name name; /* for display */
    char version[VERSION_BYTES];             /* of its program; "": unknown */
    char mount_options[MOUNT_OPTIONS_BYTES]; /* see ClientHello; "": unknown */
    struct host_link host_link;
    struct client_audit audit;
    uint64_t reads;   /* number of reads requested */
    uint64_t session; /* 0: none */
    /* The session that this client's messages keep alive, or 0. It can be set before `session` is. */
    uint64_t renewed_session;
    uint64_t epoch; /* the epoch in which the client attached to the session */
    /* Number of the client's newest command in this epoch. Used only if the protocol does not number commands
     * itself. */
    uint64_t sequence;
    uint64_t ping;  /* number of the newest ping; 0: none yet */
    size_t waiting; /* pending requests, waits and commands */
    size_t waiting_bytes;
    size_t deferred_bytes; /* output that the protocol holds back behind a long answer */
    struct share share;
    LIST_HEAD(, proposal) proposals; /* its commands that are not applied yet */
    struct wait_list blocked; /* finished waits, blocked until the client reads its replies */
    TAILQ_ENTRY(client) in_blocked;
};

/* All clients of this replica. */
struct clients {
    LIST_HEAD(, client) all;
    size_t count;
    struct client own;  /* has no connection, and owns the proposals of command_end_session */
    size_t kept_bytes;  /* size of the requests that protocols have queued */
    bool is_overloaded; /* a global limit was reached and reading from clients is paused */
    struct shares shares;
    uint64_t last_renewer;
    uint64_t sessions_full_due_ms; /* earliest time for the next warning about too many sessions */
};

struct clients *clients_new(void);
/* Also frees all remaining clients. */
void clients_free(struct replica *replica);

/* ---- for the network layer ---- */

/* Fills in the origin, except the address, of a client that has authenticated with the key `name`. Returns false if
 * there is no such key. */
bool client_origin_of_key(struct replica *replica, const char *name, struct client_origin *out);

/* False if this replica may lack recent changes of the keys. */
bool client_keys_are_current(const struct replica *replica);

/* Looks up the secrets with which clients authenticate as the key `name`. Returns false if there is no such key. */
bool client_secrets_of_key(struct replica *replica, const char *name, struct tree_secrets *out);

/* Returns NULL if CONNECTIONS_MAX is reached. */
struct client *client_opened(struct replica *replica, struct client_conn *conn,
                             const struct client_origin *origin);
/* The connection has closed, for any reason. Frees `client`. */
void client_closed(struct replica *replica, struct client *client);
/* True if the caller must stop reading from this client until replica_env.client_resume is called. Reading stops for
 * three reasons. This client has too much work pending. Or it is writing, and all clients together have too much. Or
 * its session is being opened, and its protocol sets needs_session. */
bool client_is_full(struct replica *replica, struct client *client);

/* ---- for the protocols ---- */

/* Counts one more pending item of `bytes` bytes for `client`. */
void client_add_pending(struct client *client, size_t bytes);
/* Undoes client_add_pending. `client` can be NULL if the client has disconnected. */
void client_remove_pending(struct replica *replica, struct client *client, size_t bytes);
/* Makes the client the one whose messages keep the session alive on this replica, and whose pings are confirmed. */
void client_start_renewing(struct replica *replica, struct client *client, struct session *session);
void client_stop_renewing(struct replica *replica, struct client *client);
/* Marks the client's session as alive. Any message from the client is a sign of life. */
void client_touch(struct replica *replica, struct client *client);
/* Sends the bytes to a ZooKeeper client at once. Ordinary replies are sent through zk_client.c instead. */
void client_send_bytes(struct replica *replica, struct client *client, const void *bytes,
                       size_t len);
/* Sends the queued replies, then closes the connection. */
void client_end(struct replica *replica, struct client *client, const char *reason);
void clients_end(struct replica *replica, const char *reason);
/* Call after a key has lost a secret. Calls client_end for all clients that authenticated with the key. */
void clients_end_key(struct replica *replica, uint64_t key);
/* Call in each iteration. A global limit can pause the reading from clients. This function resumes the reading once the
 * total pending work is below half of each limit. */
void clients_resume(struct replica *replica);
