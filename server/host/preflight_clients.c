/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the sessions of the running replica, as `quorumctl session ls` does. The server's package has to warn without
 * quorumctl, so this file speaks the few messages itself.
 */
#include "server/host/preflight_clients.h"

#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "common/wire/frame.h"
#include "common/wire/wire.h"
#include "server/host/config_keys.h"

#define ANSWER_S   5 /* for each message; the replica may be frozen */
#define READ_BYTES 65536u

struct survey {
    int fd;
    struct buffer input;
    uint64_t after; /* the last session seen */
    bool is_complete;
    size_t refused;
    char example[64]; /* the address of a refused client */
};

/* ---- the connection ---- */

static enum err connect_to(struct survey *survey, const struct sockaddr *address, socklen_t len)
{
    const struct timeval limit = {.tv_sec = ANSWER_S};

    survey->fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (survey->fd < 0 ||
        setsockopt(survey->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) != 0 ||
        setsockopt(survey->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) != 0 ||
        connect(survey->fd, address, len) != 0) {
        return ERR_CLOSED;
    }
    return ERR_OK;
}

static enum err connect_by_tcp(struct survey *survey, const struct config_address *listen)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    const char *host = config_is_any_host(listen->host) ? "127.0.0.1" : listen->host;
    struct addrinfo *found = NULL;
    char port[8];

    (void)snprintf(port, sizeof port, "%u", (unsigned)listen->port);
    if (getaddrinfo(host, port, &hints, &found) != 0) {
        return ERR_CLOSED;
    }
    enum err err = connect_to(survey, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return err;
}

static enum err connect_to_replica(struct survey *survey, const struct config *config)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (config->socket[0] == '\0') {
        return connect_by_tcp(survey, &config->listen[0]);
    }
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%.*s",
                   (int)sizeof address.sun_path - 1, config->socket);
    return connect_to(survey, (const struct sockaddr *)&address, sizeof address);
}

static enum err send_message(const struct survey *survey, const Wire__ToReplica *message)
{
    struct buffer frame = {0};
    enum err err = wire_frame(&message->base, NULL, 0, &frame);

    if (err == ERR_OK &&
        send(survey->fd, frame.data, frame.len, MSG_NOSIGNAL) != (ssize_t)frame.len) {
        err = ERR_CLOSED;
    }
    buffer_done(&frame);
    return err;
}

/* Waits for the next message. The caller frees it with wire_free. */
static enum err receive(struct survey *survey, ProtobufCMessage **out)
{
    struct buffer *input = &survey->input;
    enum frame_state state = FRAME_PARTIAL;
    struct frame frame;

    while (input->len == 0 ||
           (state = frame_parse(input->data, input->len, &frame)) == FRAME_PARTIAL) {
        ssize_t len = recv(survey->fd, buffer_reserve(input, READ_BYTES), READ_BYTES, 0);
        if (len <= 0) {
            return ERR_CLOSED;
        }
        input->len += (size_t)len;
    }
    if (state == FRAME_MALFORMED) {
        return ERR_MALFORMED;
    }
    enum err err = wire_unpack(&wire__to_client__descriptor, frame.message, frame.message_len, out);
    buffer_consume(input, frame.total_len);
    return err;
}

/* ---- the sessions ---- */

static enum err take_page(struct survey *survey, const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_sessions; i++) {
        const Wire__Session *session = answer->sessions[i];
        if (session->is_zookeeper && session->is_here && !session->is_identified &&
            session->key.len == 0) {
            survey->refused++;
            text_plain(survey->example, sizeof survey->example, session->address.data,
                       session->address.len);
        }
        survey->after = session->id;
    }
    survey->is_complete = answer->end || answer->n_sessions == 0;
    return err_from_number(answer->err);
}

/* Takes a message, and asks for the next page if it is due. */
static enum err take(struct survey *survey, const Wire__ToClient *message)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        enum err err = take_page(survey, message->answer);
        if (err != ERR_OK || survey->is_complete) {
            return err;
        }
    } else if (message->body_case != WIRE__TO_CLIENT__BODY_WELCOME) {
        /* Health takes the place of Welcome until the replica serves, and then it has no sessions. */
        survey->is_complete = message->body_case == WIRE__TO_CLIENT__BODY_HEALTH;
        return ERR_OK;
    }
    Wire__Request *request =
        WIRE(Request, request, .call = 1, .body_case = WIRE__REQUEST__BODY_SESSIONS,
             .sessions = WIRE(SessionsRead, sessions_read, .after = survey->after));
    return send_message(survey,
                        WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_REQUEST,
                             .request = request));
}

static enum err ask(struct survey *survey)
{
    Wire__ClientHello *hello =
        WIRE(ClientHello, client_hello, .version = PROTOCOL_VERSION,
             .program = wire_text("quorumd"), .release = wire_text(version_text),
             .errors = wire_bytes(err_numbers, err_count), .is_command = true);
    enum err err =
        send_message(survey, WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_HELLO,
                                  .hello = hello));

    while (err == ERR_OK && !survey->is_complete) {
        ProtobufCMessage *message = NULL;
        err = receive(survey, &message);
        if (err == ERR_OK) {
            err = take(survey, (const Wire__ToClient *)message);
            wire_free(message);
        }
    }
    return err;
}

void preflight_clients(const struct config *config)
{
    struct survey survey = {.fd = -1};

    if (config->plain != PLAIN_NONE) {
        return;
    }
    enum err err = connect_to_replica(&survey, config);
    if (err == ERR_OK) {
        err = ask(&survey);
    }
    if (survey.refused != 0) {
        logging_print(LOG_LEVEL_WARN,
                      "quorumd: warning: connected ZooKeeper clients: %zu, such as %s. After a "
                      "restart, those "
                      "without a certificate are refused: set 'plain = loopback' first\n",
                      survey.refused, survey.example);
    } else if (err != ERR_OK) {
        logging_print(
            LOG_LEVEL_WARN,
            "quorumd: warning: the running replica does not list its clients. If it has ZooKeeper "
            "clients without a certificate, set 'plain = loopback' before a restart\n");
    }
    if (survey.fd >= 0) {
        (void)close(survey.fd);
    }
    buffer_done(&survey.input);
}
