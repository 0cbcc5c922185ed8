/* SPDX-License-Identifier: Apache-2.0
 *
 * The ids of a ZooKeeper client, and the ACLs that it sets.
 */
#pragma once

#include "common/wire/jute.h"
#include "server/base/state.h"

struct zk_call;
struct zk_client;

/* Gives a new connection its first id, the IP address. */
void zk_auth_begin(struct zk_client *zk, const char *address);
/* Adds the id of a user who was authenticated by SASL or by a certificate. May fail with ERR_TOO_BIG. */
enum err zk_auth_add_user(const struct zk_options *options, struct zk_client *zk,
                          const char *scheme, const char *user);
/* Answers an auth request: adds the proven id to the client, or ends the connection. */
void zk_authenticate(struct replica *replica, struct client *client, const struct zk_call *call);
/* Answers one step of a SASL login. */
void zk_sasl(struct replica *replica, struct client *client, const struct zk_call *call);
/* Refuses the request `xid` of a client that must log in first, and ends the connection. */
void zk_require_login(struct replica *replica, struct client *client, int32_t xid);
/* Reads an ACL from `in` and converts it to the stored form. Replaces the scheme `auth` with the client's ids. Fails
 * with ERR_ACL_INVALID if the ACL is not acceptable, and with ERR_MALFORMED if an id is null.
 * Consumes the whole ACL even after an error. */
enum err zk_acl_take(struct jute_in *in, const struct zk_client *zk, struct buffer *out);
