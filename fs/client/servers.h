/* SPDX-License-Identifier: Apache-2.0
 *
 * A client's list of servers: first those that the user named, then those learned from replicas.
 * Each entry records why the server could not be used.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

#define SERVERS_NAMED_MAX   16u /* limit on the servers that the user names; equals MEMBERS_MAX */
#define SERVERS_MAX         32u /* includes learned addresses, which may duplicate named servers */
#define SERVER_HOST_BYTES   256u
#define SERVER_REASON_BYTES 128u
#define SERVER_HEALTH_BYTES 400u

enum server_kind {
    SERVER_LEARNED, /* from a replica; all other kinds are preferred */
    SERVER_PROVEN,  /* learned, and it has worked */
    SERVER_NAMED,   /* by the user */
    SERVER_RELAY,   /* `address` is the path of a mount's relay file */
};

struct server {
    char *address;                /* as it was given: HOST, HOST:PORT or unix:/PATH; owned */
    char host[SERVER_HOST_BYTES]; /* a DNS name, an IP address or the path of a socket */
    uint16_t port;
    enum server_kind kind;
    uint64_t replica; /* the replica that answered last, or 0 */
    bool is_pool; /* different replicas have answered: a name with several addresses, or a proxy */
    bool is_member;                   /* a replica has given this address for a current member */
    bool is_former;                   /* it was a member's, and nothing has answered there since */
    bool is_away;                     /* the server has failed since it last answered */
    bool is_tried;                    /* an attempt has failed in this round */
    bool is_refusing;                 /* the server refused this client at the last attempt */
    bool is_foreign;                  /* it did so because it belongs to another ensemble */
    char reason[SERVER_REASON_BYTES]; /* why the last attempt failed; "" if unknown */
    /* the server's own explanation of why it is not serving, or "" */
    char health[SERVER_HEALTH_BYTES];
};

struct servers {
    struct server list[SERVERS_MAX];
    size_t count;
    size_t last_other; /* the server that ended the last round */
};

/* Parses "unix:/path,host:port,...". Fails with ERR_INVALID and a message in `error`. */
enum err servers_parse(const char *text, struct servers *out, struct buffer *error);
/* Appends a relay file to a parsed or empty list. */
void servers_add_relay(struct servers *servers, const char *path);
void servers_done(struct servers *servers);

/* Moves the servers on this host to the front and keeps their order. Shuffles the remaining servers, so that clients
 * with the same list do not all choose the same replica. */
void servers_spread(struct servers *servers);

/* Returns the server to try after `current`. A round has all preferred servers, and then one of the others. A host
 * behind a proxy or firewall cannot reach the addresses that it has learned, and each of them costs a timeout. A
 * former member is one of the others, and only once all remaining servers have failed. */
size_t servers_next(struct servers *servers, size_t current);
void servers_begin_round(struct servers *servers);

/* Lets the first round that leaves the preferred servers end at a random one of the others. Otherwise all hosts that name
 * a dead replica would move to the same one. */
void servers_scatter(struct servers *servers);

enum server_merit {
    SERVER_WORSE,
    SERVER_EQUAL, /* the one with fewer clients is better */
    SERVER_BETTER,
};

/* Compares a server with the one in use. Named servers are better than learned ones. Among the named ones, a Unix
 * socket and a server on this host keep their place in the list, and all others are equal. A pool equals itself. */
enum server_merit servers_compare(const struct servers *servers, size_t server, size_t in_use);

void server_note_welcome(struct server *server, uint64_t replica);

/* Records why the server cannot be used. `reason` is a phrase for a message. */
void server_note(struct server *server, const char *reason);

/* Marks an address as a member's. Returns true if it was new and valid, and has been added. In a full list it replaces a
 * former member's address, but never the server `in_use`. */
bool servers_learn(struct servers *servers, const char *address, size_t len, size_t in_use);

/* Marks an address as a former member's, if the list has it. */
void servers_note_former(struct servers *servers, const char *address, size_t len);

bool servers_all_refuse(const struct servers *servers);

/* Appends "ADDRESS: REASON; ADDRESS: REASON" for all servers. */
void servers_explain(const struct servers *servers, struct buffer *out);
