/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens the sockets that a replica listens on. server/net/listener.c implements each socket.
 */
#include "server/host/ports.h"

#include "common/logging.h"
#include "server/host/addresses.h"
#include "server/host/identity.h"
#include "server/net/listener.h"

static enum err open_tcp(struct ports *ports, uv_loop_t *loop, enum port_kind kind,
                         const struct config_address *address, struct buffer *error)
{
    struct port *port = &ports->port[ports->count];
    enum err err = listener_open_tcp(loop, address->host, address->port, &port->listener, error);

    port->kind = kind;
    ports->count += err == ERR_OK ? 1u : 0u;
    return err;
}

static enum err open_unix(struct ports *ports, uv_loop_t *loop, const char *path,
                          struct buffer *error)
{
    struct port *port = &ports->port[ports->count];
    enum err err = listener_open_unix(loop, path, &port->listener, error);

    port->kind = PORT_CLIENTS;
    ports->count += err == ERR_OK ? 1u : 0u;
    return err;
}

/* A failure is no error if the HTTP port is only the default: another program may have it. */
static enum err open_http(struct ports *ports, uv_loop_t *loop, const struct config *config,
                          struct buffer *error)
{
    enum err err = open_tcp(ports, loop, PORT_HTTP, &config->http, error);

    if (err != ERR_OK && config->http_is_default) {
        log_info("daemon", "no_http_port", "reason=\"%s\" action=\"set http in the configuration\"",
                 error->data != NULL ? (const char *)error->data : err_name(err));
        buffer_clear(error);
        return ERR_OK;
    }
    return err;
}

/* Records the ports for --check, which must tell them from the ports of other programs. */
static void note_ports(const struct ports *opened, const struct config *config, int lock_fd)
{
    uint16_t ports[PORTS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < config->listen_count; i++) {
        ports[count++] = config->listen[i].port;
    }
    ports[count++] = config->peer_listen.port;
    if (opened->count != 0 && opened->port[opened->count - 1].kind == PORT_HTTP) {
        ports[count++] = config->http.port;
    }
    identity_note_ports(lock_fd, ports, count);
}

enum err ports_open(struct ports *ports, uv_loop_t *loop, const struct config *config, int lock_fd,
                    struct buffer *error)
{
    enum err err = addresses_check_overlap(config, error);

    for (size_t i = 0; i < config->listen_count && err == ERR_OK; i++) {
        err = open_tcp(ports, loop, PORT_CLIENTS, &config->listen[i], error);
    }
    if (err == ERR_OK && config->socket[0] != '\0') {
        err = open_unix(ports, loop, config->socket, error);
    }
    if (err == ERR_OK && config->peer_listen.host[0] != '\0') {
        err = open_tcp(ports, loop, PORT_PEERS, &config->peer_listen, error);
    }
    if (err == ERR_OK && config->http.host[0] != '\0') {
        err = open_http(ports, loop, config, error);
    }
    if (err == ERR_OK) {
        note_ports(ports, config, lock_fd);
    }
    return err;
}

enum err ports_start(struct ports *ports, enum port_kind kind, void (*ready)(void *arg, int fd),
                     void *arg)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < ports->count && err == ERR_OK; i++) {
        if (ports->port[i].kind == kind) {
            err = listener_start(ports->port[i].listener, ready, arg);
        }
    }
    return err;
}

void ports_close(struct ports *ports)
{
    for (size_t i = 0; i < ports->count; i++) {
        listener_close(ports->port[i].listener);
    }
    ports->count = 0;
}
