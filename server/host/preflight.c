/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the same checks as a start (daemon.c), but changes nothing.
 */
#include "server/host/preflight.h"

#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/net/tls.h"
#include "server/host/config_keys.h"
#include "server/host/data.h"
#include "server/host/ports.h"
#include "server/host/preflight_space.h"
#include "server/net/listener.h"

/* <fcntl.h> defines unused macros with these names. */
#undef LOCK_READ
#undef LOCK_WRITE
#include "server/tree/tree.h"

/* ---- addresses ---- */

/* True if a replica is running on the data directory and listens on this port. */
static bool has_port(const struct identity_found *found, uint16_t port)
{
    char text[16];

    (void)snprintf(text, sizeof(text), " %u ", (unsigned)port);
    return found->is_used && strstr(found->ports, text) != NULL;
}

static enum err try_tcp(const struct config_address *address, const struct identity_found *found,
                        struct buffer *error)
{
    enum err err = listener_try_tcp(address->host, address->port, error);

    if (err == ERR_BUSY && has_port(found, address->port)) {
        buffer_clear(error);
        return ERR_OK;
    }
    return err;
}

static enum err try_unix(const char *path, const struct identity_found *found, struct buffer *error)
{
    long pid = 0;
    enum err err = listener_try_unix(path, &pid, error);

    if (err == ERR_BUSY && found->is_used && (uint64_t)pid == found->pid) {
        buffer_clear(error);
        return ERR_OK;
    }
    return err;
}

static enum err try_addresses(const struct config *config, const struct identity_found *found,
                              struct buffer *error)
{
    struct config_port ports[CONFIG_PORTS_MAX];
    size_t count = config_list_ports(config, ports);
    enum err err = ports_check_overlap(config, error);

    for (size_t i = 0; i < config->listen_count && err == ERR_OK; i++) {
        err = try_tcp(ports[i].address, found, error);
    }
    if (err == ERR_OK && config->socket[0] != '\0') {
        err = try_unix(config->socket, found, error);
    }
    for (size_t i = config->listen_count; i < count && err == ERR_OK; i++) {
        err = try_tcp(ports[i].address, found, error);
    }
    return err;
}

/* Resolves the host names of the other members. Fails with ERR_NO_NODE if a name cannot be resolved. */
static enum err resolve_members(const struct config *config, struct buffer *error)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};

    for (size_t i = 0; i < config->members.count; i++) {
        const struct raft_member *member = &config->members.member[i];
        const struct config_address address = config_address_of(member);
        struct addrinfo *list = NULL;
        if (member->id == config->id) {
            continue;
        }
        int status = getaddrinfo(address.host, NULL, &hints, &list);
        if (status != 0) {
            return EXPLAIN(error, ERR_NO_NODE,
                           "member %" PRIu64 ": cannot resolve %s: %s; correct the name, or "
                           "add it to the DNS or to /etc/hosts",
                           member->id, address.host, gai_strerror(status));
        }
        freeaddrinfo(list);
    }
    return ERR_OK;
}

/* Resolves the members' host names. At the first start a failure is an error, because the replica would wait forever
 * for that member. At later starts a failure is only a warning. By then the log defines the members, and a reload must
 * succeed even if a host has left the DNS. */
static enum err try_members(const struct config *config, const struct identity_found *found,
                            struct buffer *error)
{
    enum err err = resolve_members(config, error);

    if (err != ERR_OK && found->has_identity && found->identity.formed && error->data != NULL) {
        log_warn("config", "member_unknown", "reason=\"%s\"", (const char *)error->data);
        buffer_clear(error);
        return ERR_OK;
    }
    return err;
}

static enum err try_certificates(const struct config *config, struct validity *out,
                                 struct buffer *error)
{
    struct tls_certificates *certificates = NULL;
    enum err err = config->tls_cert[0] == '\0'
                       ? ERR_OK
                       : tls_certificates_read(config->tls_cert, config->tls_key, config->tls_ca,
                                               &certificates, error);

    *out = tls_certificates_validity(certificates);
    tls_certificates_free(certificates);
    return err;
}

/* ---- log and tree ---- */

static enum err check_tree(const struct config *config, const struct data *data,
                           const struct tree *tree, struct buffer *error)
{
    const struct log_state *state = &data->log_state;
    uint64_t applied = tree_applied_index(tree);
    uint32_t level = tree_feature_level(tree);
    uint64_t term = 0;

    if (level > config->feature_level) {
        return EXPLAIN(error, ERR_UNSUPPORTED,
                       "%s has feature level %u, but this program or its configuration allows "
                       "only %u: a newer quorumd is needed",
                       config->data, (unsigned)level, (unsigned)config->feature_level);
    }
    if (state->first_index > applied + 1 || state->last_index < applied ||
        (applied >= state->first_index &&
         (log_term(data->log, applied, &term) != ERR_OK || term != tree_applied_term(tree)))) {
        return data_explain_mismatch(data, applied, error);
    }
    return ERR_OK;
}

/* Checks the store, unless a snapshot will replace it. A start rebuilds a missing store from the log, which
 * must then begin with entry 1. */
static enum err try_store(const struct config *config, struct data *data, struct buffer *error)
{
    if (data_has(data->dir, "incoming.complete") || data_has(data->dir, "store.dropped")) {
        return ERR_OK;
    }
    if (!data_has(data->dir, "store")) {
        return data->log_state.first_index > 1 ? data_explain_mismatch(data, /* applied */ 0, error)
                                               : ERR_OK;
    }
    enum err err =
        data_open_store(data->dir, (struct store_options){.read_only = true}, &data->store, error);
    if (err != ERR_OK) {
        return err;
    }
    const struct kv rows = store_kv(data->store);
    struct tree *tree = tree_new(&rows);
    err = tree != NULL ? check_tree(config, data, tree, error) : data_explain_no_tree(data, error);
    tree_free(tree);
    if (err != ERR_OK) {
        return err;
    }
    return data_check_vote(data, error);
}

static enum err try_data(const struct config *config, const struct replica_identity *identity,
                         struct buffer *error)
{
    struct data data = {.dir = config->data, .identity = *identity};
    enum err err = identity_refuse_diverged(config->data, error);

    if (err == ERR_OK) {
        err = data_open_log(config, DATA_LOG_READ_ONLY, &data.log, &data.log_state, error);
    }
    if (err == ERR_OK) {
        err = data_check_log(&data, error);
    }
    if (err == ERR_OK && identity->formed) {
        err = try_store(config, &data, error);
    }
    data_close(&data);
    return err;
}

enum err preflight(const struct config *config, struct preflight_result *out, struct buffer *error)
{
    struct identity_found found;
    enum err err = identity_inspect(config->data, config->id, &found, error);

    *out = (struct preflight_result){.is_running = found.is_used};
    if (err == ERR_OK) {
        err = try_addresses(config, &found, error);
    }
    if (err == ERR_OK) {
        err = try_certificates(config, &out->certificates, error);
    }
    if (err == ERR_OK) {
        err = try_members(config, &found, error);
    }
    if (err != ERR_OK || found.is_used) {
        return err;
    }
    err = preflight_space(config->data, error);
    return err == ERR_OK && found.has_identity ? try_data(config, &found.identity, error) : err;
}
