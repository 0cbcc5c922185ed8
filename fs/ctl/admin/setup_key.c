/* SPDX-License-Identifier: Apache-2.0
 *
 * Distributes the replicas' key from the first host to the others. The first host shows the code
 * (exchange.h). The hosts exchange these lines:
 *
 *     host 2, 3, ... sends   the list of hosts from its command line
 *     host 1 answers         "key KEY", or "other HOSTS" if its own command line lists different hosts
 *     host 2, 3, ... sends   "done"
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/exchange.h"

#define POLL_MS 1000u

/* ---- the first host ---- */

struct key_server {
    struct setup *setup;
    struct code code;
    size_t peer; /* index of the requesting host */
};

static bool find_code(void *arg, const char *name, struct tls_psk *out)
{
    struct key_server *key_server = arg;
    uint64_t id = 0;

    if (strncmp(name, EXCHANGE_KEY_NAME, sizeof EXCHANGE_KEY_NAME - 1) != 0 ||
        parse_u64(name + sizeof EXCHANGE_KEY_NAME - 1, 2, key_server->setup->count, &id) !=
            ERR_OK) {
        return false;
    }
    key_server->peer = (size_t)id - 1;
    *out = exchange_key_of_code(&key_server->code, (size_t)id);
    return true;
}

/* Formats the members as one line, which both sides compare. */
static void members_line(const struct setup *setup, struct buffer *out)
{
    for (size_t i = 0; i < setup->count; i++) {
        buffer_printf(out, " %s", setup->hosts[i].argument);
    }
    if (setup->small != NULL) {
        buffer_printf(out, " --small %s", setup->small->argument);
    }
}

static void send_key(struct key_server *key_server, struct exchange *exchange, const char *members)
{
    struct setup *setup = key_server->setup;
    struct setup_host *host = &setup->hosts[key_server->peer];
    const char *theirs = exchange_read_line(exchange);

    if (theirs == NULL) {
        return;
    }
    if (strcmp(theirs, members) != 0) {
        (void)exchange_write_line(exchange, "other", members);
        (void)printf("%s was given a different list of hosts:%s\n", host->argument, theirs);
        return;
    }
    if (!exchange_write_line(exchange, "key ", setup->key)) {
        return;
    }
    const char *answer = exchange_read_line(exchange);
    if (answer != NULL && strcmp(answer, "done") == 0) {
        host->is_done = true;
        (void)printf("%s has the key.\n", host->argument);
    }
}

/* Marks the hosts that already run a replica as done: an earlier `quorumctl setup` has set them up. */
static void look_for_replicas(struct setup *setup)
{
    for (size_t i = 1; i < setup->count; i++) {
        struct setup_host *host = &setup->hosts[i];
        if (!host->is_done && exchange_finds_replica(host)) {
            host->is_done = true;
            (void)printf("%s is already running its replica.\n", host->argument);
            (void)fflush(stdout);
        }
    }
}

static void serve(struct key_server *key_server, int listener, const char *members)
{
    const struct tls_server server = {.find = find_code, .arg = key_server};
    struct exchange exchange;

    if (exchange_accept(&exchange, listener, &server)) {
        send_key(key_server, &exchange, members);
    } else if (exchange.tls == NULL) {
        /* The peer does not speak TLS, so it might be the replica of a host that is already set up. */
        look_for_replicas(key_server->setup);
    }
    exchange_done(&exchange);
    (void)fflush(stdout);
}

static bool all_are_done(const struct setup *setup)
{
    for (size_t i = 1; i < setup->count; i++) {
        if (!setup->hosts[i].is_done) {
            return false;
        }
    }
    return true;
}

static void print_instructions(const struct setup *setup, const struct code *code)
{
    (void)printf("Run the same command on the other hosts, and enter this code there:\n");
    exchange_print_code(code);
    (void)printf("Waiting for");
    for (size_t i = 1; i < setup->count; i++) {
        if (!setup->hosts[i].is_done) {
            (void)printf(" %s", setup->hosts[i].argument);
        }
    }
    (void)printf(" ...\n");
    (void)fflush(stdout);
}

bool setup_give_key(struct setup *setup)
{
    struct key_server key_server = {.setup = setup};
    struct buffer members = {0};
    uint16_t port = setup->hosts[0].port;
    uint64_t until_ms = clock_monotonic_ms() + EXCHANGE_WAIT_MS;
    int listener = exchange_listen(port);

    if (listener < 0 && errno == EADDRINUSE) {
        (void)printf("Port %u is in use: the replica is already running. (If another host lacks "
                     "the key, run `quorumctl setup --add` there.)\n",
                     (unsigned)port);
        return true;
    }
    if (listener < 0) {
        return message_fail(NULL, err_from_errno(errno), "port %u: %s", (unsigned)port,
                            strerror(errno));
    }
    look_for_replicas(setup);
    members_line(setup, &members);
    bool is_ok = exchange_make_code(&key_server.code);
    if (is_ok && !all_are_done(setup)) {
        print_instructions(setup, &key_server.code);
    }
    while (is_ok && !all_are_done(setup)) {
        struct pollfd poll_fd = {.fd = listener, .events = POLLIN};
        if (poll(&poll_fd, 1, (int)POLL_MS) > 0) {
            serve(&key_server, listener, (const char *)members.data);
        } else if (clock_monotonic_ms() > until_ms) {
            is_ok = message_fail(NULL, ERR_TIMEOUT,
                                 "not all hosts connected within an hour: run this command again");
        } else {
            look_for_replicas(setup);
        }
    }
    buffer_done(&members);
    (void)close(listener);
    return is_ok;
}

/* ---- the other hosts ---- */

static bool complain_of_first(const struct setup_host *first, const char *reason)
{
    return message_fail(NULL, ERR_CLOSED,
                        "%s, port %u: %s. `quorumctl setup` must be running on that host, and the "
                        "port must be open between the hosts",
                        first->host, (unsigned)first->port, reason);
}

static bool fetch_key(struct setup *setup, struct exchange *exchange)
{
    const struct setup_host *first = &setup->hosts[0];
    struct buffer members = {0};

    if (!exchange_feed(exchange, NULL, 0) || !exchange_handshake(exchange)) {
        return exchange->state == TLS_FAILED
                   ? message_fail(NULL, ERR_ACCESS, "the code is not the one that %s shows now",
                                  first->argument)
                   : complain_of_first(first, "the connection was closed");
    }
    members_line(setup, &members);
    bool is_asked = exchange_write_line(exchange, "", (const char *)members.data);
    buffer_done(&members);
    const char *answer = is_asked ? exchange_read_line(exchange) : NULL;
    if (answer == NULL) {
        return complain_of_first(first, "no answer");
    }
    if (strncmp(answer, "key ", 4) != 0 || strlen(answer + 4) >= sizeof setup->key) {
        return message_fail(
            NULL, ERR_CONFIG,
            "%s was given a different list of hosts:%s. The command must be the same everywhere",
            first->argument, answer + strcspn(answer, " "));
    }
    (void)snprintf(setup->key, sizeof setup->key, "%s", answer + 4);
    return setup_write_key(setup) && (exchange_write_line(exchange, "done", "") ||
                                      complain_of_first(first, "the connection was closed"));
}

bool setup_take_key(struct setup *setup)
{
    const struct setup_host *first = &setup->hosts[0];
    struct code code;
    const char *error = NULL;

    if (exchange_finds_replica(first)) {
        return message_fail(NULL, ERR_EXISTS,
                            "%s runs its replica already. To join its ensemble, run `quorumctl "
                            "setup --add %s` here",
                            first->argument, setup->hosts[setup->own].argument);
    }
    if (!exchange_ask_code(first->argument, &code)) {
        return false;
    }
    const struct tls_psk psk = exchange_key_of_code(&code, setup->own + 1);
    AUTO(exchange_done)
    struct exchange exchange = {.fd = exchange_connect(first, setup->ctl->timeout_ms, &error)};
    if (exchange.fd < 0) {
        return complain_of_first(first, error);
    }
    exchange.tls = tls_new_client(&psk);
    return fetch_key(setup, &exchange);
}
