/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the checks of a start (daemon.c), in the same order, but changes nothing.
 */
#include "server/host/preflight.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/logging.h"
#include "net/tls.h"
#include "server/host/addresses.h"
#include "server/host/data_inspect.h"
#include "server/host/identity.h"
#include "server/net/listener.h"

/* ---- addresses ---- */

/* True if the replica running on the data folder has this port. Older releases did not record their ports. */
static bool has_port(const struct identity_found *found, uint16_t port)
{
    char text[16];

    (void)snprintf(text, sizeof(text), " %u ", (unsigned)port);
    return found->is_used && (found->ports[0] == '\0' || strstr(found->ports, text) != NULL);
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
    enum err err = addresses_check_overlap(config, error);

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

/* An unresolvable member would make a first start wait forever. Later it is only a warning: the log defines the
 * members, and a host that has left the DNS must not make a reload fail. */
static enum err try_members(const struct config *config, const struct identity_found *found,
                            struct buffer *error)
{
    enum err err = addresses_check_members(config, error);

    if (err != ERR_OK && found->has_identity && found->identity.formed && error->data != NULL) {
        log_warn("config", "member_unknown", "reason=\"%s\"", (const char *)error->data);
        buffer_clear(error);
        return ERR_OK;
    }
    return err;
}

static enum err try_certificates(const struct config *config, struct buffer *error)
{
    struct tls_certificates *certificates = NULL;
    enum err err = config->tls_cert[0] == '\0'
                       ? ERR_OK
                       : tls_certificates_read(config->tls_cert, config->tls_key, config->tls_ca,
                                               &certificates, error);

    tls_certificates_free(certificates);
    return err;
}

enum err preflight(const struct config *config, bool *out_is_running, struct buffer *error)
{
    struct identity_found found;
    enum err err = identity_inspect(config->data, config->id, &found, error);

    *out_is_running = found.is_used;
    if (err == ERR_OK) {
        err = try_addresses(config, &found, error);
    }
    if (err == ERR_OK) {
        err = try_certificates(config, error);
    }
    if (err == ERR_OK) {
        err = try_members(config, &found, error);
    }
    return err == ERR_OK && found.has_identity && !found.is_used
               ? data_inspect(config, &found.identity, error)
               : err;
}
