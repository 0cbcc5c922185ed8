/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends and receives the messages of one connection. Each frame of common/net/stream.c carries one message, or a
 * piece of a long frame.
 */
#include "fs/client/link.h"

#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "common/net/pieces.h"
#include "common/wire/frame.h"
#include "fs/client/client_internal.h"
#include "fs/client/relay_socket.h"

/* Calls wait while this many bytes are unsent. The stream has a copy of them, and the socket's own buffer keeps the link busy. */
#define LINK_FULL_BYTES (512u * KIB)

/* Called when the stream is connected. If a key is used, client and server have already authenticated each other. */
static void on_connected(void *arg)
{
    struct link *link = arg;
    const struct client_options *options = &link->client->options;
    const char *host = options->host;
    struct utsname names;

    if (link == link->client->link) {
        /* The replica has spent a handshake on us. In a crowd that may have taken most of the time limit. */
        attach_wait(link->client, link->client->timers.connect_ms, 0);
    }
    if (host == NULL) {
        host = uname(&names) == 0 ? names.nodename : "";
    }
    Wire__ClientHello *hello = WIRE(
        ClientHello, client_hello, .version = PROTOCOL_VERSION,
        .program = wire_text(options->program), .release = wire_text(version_text),
        .takes_pieces = !stream_is_unix(link->stream), .small_data = options->promises,
        .host = wire_text(host),
        .mount_options = wire_text(options->mount_options != NULL ? options->mount_options : ""),
        .is_command = options->is_command, .takes_stale = options->promises || options->is_backup,
        .is_backup = options->is_backup, .zxid_seen = link->client->zxid_seen,
        .errors = wire_bytes(err_numbers, err_count),
        .name_bytes_max = options->promises ? NAME_BYTES_SHOWN : NAME_BYTES_MAX);
    link_send(link, TO_REPLICA(HELLO, hello, hello));
}

static void on_broken(void *arg, enum stream_break what, const char *reason)
{
    struct link *link = arg;
    struct client *client = link->client;

    if (link == client->probe.link) {
        server_note(&client->servers.list[client->probe.server], reason);
        probe_close(client);
    } else if (link == client->scout.link) {
        scout_failed(client);
    } else {
        CHECK(link == client->link);
        client_server(client)->health[0] = '\0';
        if (what == STREAM_INSECURE && stream_is_key_refused(link->stream)) {
            key_refused(client);
        }
        /* STREAM_INSECURE means that client and server do not have the same key. */
        attach_leave(client, reason, what == STREAM_INSECURE ? LEAVE_REFUSED : LEAVE_FOR_NEXT);
    }
}

static enum frame_state on_cut(void *arg, const uint8_t *bytes, size_t len, struct frame *out)
{
    struct link *link = arg;
    enum frame_state state = frame_parse(bytes, len, out);

    if (link == link->client->link) {
        /* The pong may be waiting behind a large answer on a slow link. */
        link->client->pings.silent_since_ms = uv_now(link->client->loop);
        /* A long answer comes whole through a unix socket that may lead to another host. */
        if (state == FRAME_PARTIAL && len > SMALL_DATA_BYTES_MAX) {
            link->client->calls.piece_ms = uv_now(link->client->loop);
        }
    }
    return state;
}

static void on_frame(void *arg, const struct frame *frame)
{
    struct link *link = arg;
    Wire__ToClient *message = NULL;
    bool is_piece = false;
    enum err err = pieces_take(&link->pieces, frame, &message, &is_piece);

    if (is_piece) {
        link->client->calls.piece_ms = uv_now(link->client->loop);
    }
    if (err != ERR_OK) {
        on_broken(link, STREAM_MALFORMED, "malformed message");
    }
    if (message == NULL) {
        return;
    }
    if (link == link->client->probe.link) {
        probe_message(link->client, message);
    } else if (link == link->client->scout.link) {
        scout_message(link->client, message);
    } else {
        CHECK(link == link->client->link);
        if (hold_offer(link->client, message)) {
            return;
        }
        attach_message(link->client, message);
    }
    wire_free(&message->base);
}

static void on_closed(void *arg)
{
    struct link *link = arg;
    struct client *client = link->client;

    buffer_done(&link->pieces);
    free(link);
    client_handle_closed(client);
}

static struct stream *dial(struct client *client, const struct server *server,
                           const struct stream_events *events, void *arg)
{
    const struct stream_target target = {
        .host = server->host, .port = server->port, .key = client->options.key};

    return stream_dial(&client->hub, &target, events, arg);
}

static struct stream *open_relay(struct client *client, const struct server *server,
                                 const struct stream_events *events, void *arg)
{
    int fd = relay_socket_open(server->address);

    return fd >= 0 ? stream_accept(&client->hub, fd, events, arg) : NULL;
}

struct stream *client_dial(struct client *client, const struct stream_events *events, void *arg)
{
    bool is_connected = client->phase >= PHASE_WELCOMED && !client_is_closing(client);
    struct stream *stream = is_connected ? dial(client, client_server(client), events, arg) : NULL;

    client->handles += stream != NULL ? 1 : 0;
    return stream;
}

void client_dial_closed(struct client *client)
{
    client_handle_closed(client);
}

struct link *link_open(struct client *client, size_t server)
{
    static const struct stream_events events = {.is_asking = true,
                                                .cut = on_cut,
                                                .connected = on_connected,
                                                .frame = on_frame,
                                                .broken = on_broken,
                                                .closed = on_closed};
    const struct server *to = &client->servers.list[server];
    struct link *link = xcalloc(1, sizeof *link);

    link->client = client;
    link->stream = (to->kind == SERVER_RELAY ? open_relay : dial)(client, to, &events, link);
    if (link->stream == NULL) {
        free(link);
        return NULL;
    }
    client->handles++;
    if (to->kind == SERVER_RELAY) {
        on_connected(link);
    }
    return link;
}

void link_send(struct link *link, const Wire__ToReplica *message)
{
    struct buffer *out = stream_send_begin(link->stream);

    if (out != NULL) {
        stream_send_end(link->stream, wire_frame(&message->base, NULL, 0, out));
    }
}

void link_send_frame(struct link *link, const struct buffer *frame)
{
    struct buffer *out = stream_send_begin(link->stream);

    if (out != NULL) {
        buffer_append(out, frame->data, frame->len);
        stream_send_end(link->stream, ERR_OK);
    }
}

bool link_is_full(const struct link *link)
{
    return stream_unsent_bytes(link->stream) >= LINK_FULL_BYTES;
}
