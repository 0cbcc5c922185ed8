/* SPDX-License-Identifier: Apache-2.0
 *
 * The servers of a client: those that its user named, then those that these have told of, and why each could not
 * be used.
 */
#ifndef QUORUMFS_CLIENT_SERVERS_H
#define QUORUMFS_CLIENT_SERVERS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buffer.h"
#include "common/err.h"

#define SERVERS_NAMED_MAX   16u /* as many as members of an ensemble (MEMBERS_MAX), */
#define SERVERS_MAX         32u /* which may have other names */
#define SERVER_REASON_BYTES 128u
#define SERVER_HEALTH_BYTES 400u

struct server {
    char *address;                    /* as it was given, for link_open; owned */
    bool is_refusing;                 /* it would not have us when it was tried last; why: */
    char reason[SERVER_REASON_BYTES]; /* it could not be used then; "": unknown */
    char health
        [SERVER_HEALTH_BYTES]; /* it runs, and has said why it does not serve; "": it has not */
};

struct servers {
    struct server list[SERVERS_MAX];
    size_t count;
};

/* "unix:/path,host:port,..."; ERR_INVALID (`error` gets a sentence), ERR_MEMORY. */
enum err servers_parse(const char *text, struct servers *out, struct buffer *error);
void servers_done(struct servers *servers);

/* Puts them into the order in which they are tried: first those on this host, as they were given, then the others by
 * chance, so that clients with the same list do not all choose the same replica. */
void servers_spread(struct servers *servers);

/* Keeps why the server cannot be used, as a part of a sentence. */
void server_note(struct server *server, const char *reason);

/* Adds an address that is not there yet; without room, or if it is none, it is not learned. */
void servers_learn(struct servers *servers, const char *address, size_t len);

bool servers_all_refuse(const struct servers *servers);

/* Appends "ADDRESS: REASON; ADDRESS: REASON" of all. */
void servers_explain(const struct servers *servers, struct buffer *out);

#endif
