/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader keeps /zookeeper/config in step with the members.
 */
#include "server/ensemble/reconfig.h"

#include <stdio.h>
#include <string.h>

#include "common/base/version.h"
#include "common/host/parse.h"
#include "server/ensemble/members.h"

#define CHECK_MS 100u /* check interval; a membership change triggers a check at once */

/* Reads and parses the member list that is published in the tree (/zookeeper/config). */
static enum err read_published(const struct replica *replica, struct buffer *text,
                               struct quorum_servers *out_servers, uint64_t *out_version)
{
    struct buffer error = {0};
    enum err err = ERR_OK;

    *out_version = 0;
    *out_servers = (struct quorum_servers){.count = 0};
    if (tree_config_get(replica->tree, out_version, text)) {
        err = quorum_text_read(text->data, text->len, out_servers, &error);
    }
    buffer_done(&error);
    if (err == ERR_INVALID) {
        /* If the text cannot be parsed, treat it as empty. Such a text was written by a different program, and the
         * leader will replace it. */
        out_servers->count = 0;
        err = ERR_OK;
    }
    return err;
}

/* Returns a member's address for clients, as announced in the member's hello. If this replica has received no such
 * hello, returns the address that is published in the tree. */
static const char *clients_of(const struct replica *replica, const struct raft_member *member,
                              const struct quorum_servers *published)
{
    const struct peer *peer = peers_find(replica->peers, member->id);
    const struct quorum_server *server = quorum_servers_find(published, member->id);

    if (member->id == replica->identity.id) {
        return replica->options.clients_at;
    }
    if (peer != NULL && peer->known && peer->incarnation == member->incarnation) {
        return peer->clients;
    }
    return server != NULL ? server->clients : "";
}

static bool is_loopback(const char *clients)
{
    char host[ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;

    return parse_address(clients, /* default_port */ 0, host, sizeof host, &port) == ERR_OK &&
           parse_is_loopback(host);
}

/* Removes the loopback addresses, because a remote client would look for those replicas on its own host. If all
 * addresses are loopback addresses, nothing is removed. */
static void forget_loopback(struct quorum_servers *servers)
{
    bool has_other = false;

    for (size_t i = 0; i < servers->count; i++) {
        const char *clients = servers->server[i].clients;
        has_other = has_other || (clients[0] != '\0' && !is_loopback(clients));
    }
    for (size_t i = 0; i < servers->count && has_other; i++) {
        if (is_loopback(servers->server[i].clients)) {
            servers->server[i].clients[0] = '\0';
        }
    }
}

static void fill_servers(const struct replica *replica, const struct raft_members *members,
                         const struct quorum_servers *published, struct quorum_servers *out)
{
    out->count = members->count;
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        struct quorum_server *server = &out->server[i];
        *server = (struct quorum_server){.id = member->id, .voter = member->voter};
        memcpy(server->address, member->address, sizeof server->address);
        (void)snprintf(server->clients, sizeof server->clients, "%s",
                       clients_of(replica, member, published));
    }
    forget_loopback(out);
}

enum err reconfig_servers(const struct replica *replica, const struct raft_members *members,
                          struct quorum_servers *out)
{
    struct quorum_servers published;
    struct buffer text = {0};
    uint64_t version = 0;
    enum err err = read_published(replica, &text, &published, &version);

    buffer_done(&text);
    if (err == ERR_OK) {
        fill_servers(replica, members, &published, out);
    }
    return err;
}

/* Appends the expected config text to `wanted` and compares it with the text in the tree. Fails with ERR_MEMBERS_BUSY
 * while a membership change is in progress. */
static enum err compare(const struct replica *replica, struct buffer *wanted, bool *out_same,
                        uint64_t *out_version)
{
    uint64_t index = 0;
    const struct raft_members *members = raft_members_committed(replica->raft, &index);
    struct quorum_servers published;
    struct quorum_servers servers = {.count = 0};
    struct buffer text = {0};
    enum err err = read_published(replica, &text, &published, out_version);

    if (err == ERR_OK && (raft_members_is_joint(members) || members_now(replica) != members)) {
        err = ERR_MEMBERS_BUSY;
    }
    if (err == ERR_OK) {
        fill_servers(replica, members, &published, &servers);
    }
    for (size_t i = 0; i < servers.count && err == ERR_OK; i++) {
        err = quorum_text_put(wanted, &servers.server[i]);
    }
    *out_same = (members->count == 1 && published.count == 0) ||
                (wanted->len != 0 && wanted->len == text.len &&
                 memcmp(wanted->data, text.data, text.len) == 0);
    buffer_done(&text);
    return err;
}

static enum err propose(const struct replica *replica, const struct buffer *members, bool renews)
{
    Wire__ConfigOp *config = WIRE(
        ConfigOp, config_op, .members = wire_bytes(members->data, members->len), .renews = renews);

    return replica_propose_op(replica, WIRE_OP(CONFIG, .config = config));
}

void reconfig_turn(struct replica *replica)
{
    struct buffer wanted = {.max = CONFIG_BYTES_MAX};
    uint64_t version = 0;
    uint64_t index = 0;
    bool same = false;

    if (!replica->leader_ready || tree_feature_level(replica->tree) < FEATURE_ZOOKEEPER) {
        return;
    }
    (void)raft_members_committed(replica->raft, &index);
    if (replica->now_ms < replica->reconfig.due_ms && index == replica->reconfig.index) {
        return;
    }
    /* Any failure is retried at the next check. */
    replica->reconfig.due_ms = replica->now_ms + CHECK_MS;
    replica->reconfig.index = index;
    if (compare(replica, &wanted, &same, &version) == ERR_OK && !same) {
        (void)propose(replica, &wanted, /* renews */ false);
    }
    buffer_done(&wanted);
}

enum err reconfig_renew(const struct replica *replica)
{
    struct buffer members = {0};
    uint64_t version = 0;
    bool can_renew = tree_feature_level(replica->tree) >= FEATURE_RECONFIGS &&
                     tree_config_get(replica->tree, &version, &members);
    enum err err = can_renew ? propose(replica, &members, /* renews */ true) : ERR_OK;

    buffer_done(&members);
    return err;
}

bool reconfig_is_published(const struct replica *replica, uint64_t *out_version)
{
    struct buffer wanted = {.max = CONFIG_BYTES_MAX};
    bool same = false;
    enum err err = compare(replica, &wanted, &same, out_version);

    buffer_done(&wanted);
    return err == ERR_OK && same;
}
