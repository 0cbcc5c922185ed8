/* SPDX-License-Identifier: Apache-2.0
 *
 * Distributes the replicas' key from the first host to the others. The first host shows a code that is valid until
 * its command ends. Both sides use the code as their pre-shared TLS key (common/net/tls.h). Without the code, nobody can
 * obtain the replicas' key or substitute another key. The hosts exchange these lines:
 *
 *     host 2, 3, ... sends   the list of hosts from its command line
 *     host 1 answers         "key KEY", or "other HOSTS" if its own command line lists different hosts
 *     host 2, 3, ... sends   "done"
 */
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/host/parse.h"
#include "common/net/tls.h"
#include "fs/ctl/admin/setup.h"

/* The code has 80 bits, so nobody can guess it while the command runs. Afterwards the code is useless. The alphabet
 * omits the easily confused characters 0, 1, I and O. */
#define CODE_LETTERS "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"
#define CODE_BYTES   16u
/* The pre-shared TLS key is named with this prefix and the id of the requesting host. */
#define KEY_NAME           "setup-"
#define WAIT_MS            3600000u
#define POLL_MS            1000u
#define EXCHANGE_MS        10000u /* idle timeout of a connection */
#define EXCHANGE_BYTES_MAX 8192u

struct code {
    char text[CODE_BYTES + 1];
};

/* ---- the code ---- */

static bool make_code(struct code *code)
{
    uint8_t bytes[CODE_BYTES];

    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes) {
        return message_fail(NULL, err_from_errno(errno), "cannot get random bytes: %s",
                            strerror(errno));
    }
    for (size_t i = 0; i < CODE_BYTES; i++) {
        code->text[i] = CODE_LETTERS[bytes[i] % (sizeof CODE_LETTERS - 1)];
    }
    code->text[CODE_BYTES] = '\0';
    return true;
}

/* Accepts lower case, and dashes or white space between the groups. */
static bool parse_code(const char *text, struct code *code)
{
    size_t len = 0;

    for (; *text != '\0'; text++) {
        char letter = (char)toupper((unsigned char)*text);
        if (strchr("- \t\r\n", letter) != NULL) {
            continue;
        }
        if (len == CODE_BYTES || strchr(CODE_LETTERS, letter) == NULL) {
            return false;
        }
        code->text[len++] = letter;
    }
    code->text[len] = '\0';
    return len == CODE_BYTES;
}

/* Reads the code from the terminal or a pipe. The code is never an argument, because other users can see the command
 * line. */
static bool ask_code(const char *host, struct code *code)
{
    char line[128];

    if (isatty(STDIN_FILENO) != 0) {
        (void)printf("Code that `quorumctl setup` shows on %s: ", host);
        (void)fflush(stdout);
    }
    if (fgets(line, sizeof line, stdin) == NULL) {
        return message_fail(NULL, ERR_INVALID,
                            "a code is needed on standard input: `quorumctl setup` shows it on %s",
                            host);
    }
    return parse_code(line, code) ||
           message_fail(NULL, ERR_INVALID,
                        "invalid code: enter the %u letters and digits that %s shows", CODE_BYTES,
                        host);
}

static struct tls_psk key_of_code(const struct code *code, size_t id)
{
    struct tls_psk psk = {.name = ""};

    (void)snprintf(psk.name, sizeof psk.name, KEY_NAME "%zu", id);
    memcpy(psk.secret, code->text, CODE_BYTES);
    return psk;
}

/* ---- a connection ---- */

struct exchange {
    int fd;
    struct tls *tls;
    enum tls_state state;
    struct buffer plain; /* decrypted input; the bytes from offset `at` on are unread */
    size_t at;
};

static void exchange_done(struct exchange *exchange)
{
    tls_free(exchange->tls);
    buffer_done(&exchange->plain);
    if (exchange->fd >= 0) {
        (void)close(exchange->fd);
    }
}

static bool send_all(int fd, const struct buffer *bytes)
{
    size_t sent = 0;

    while (sent < bytes->len) {
        ssize_t count = send(fd, bytes->data + sent, bytes->len - sent, MSG_NOSIGNAL);
        if (count <= 0) {
            return false;
        }
        sent += (size_t)count;
    }
    return true;
}

/* Feeds received bytes to TLS and sends its reply. */
static bool feed_tls(struct exchange *exchange, const void *bytes, size_t len)
{
    struct buffer out = {0};

    exchange->state = tls_take(exchange->tls, bytes, len, &exchange->plain, &out);
    bool is_sent = send_all(exchange->fd, &out);
    buffer_done(&out);
    return is_sent && exchange->state != TLS_FAILED;
}

static bool receive(struct exchange *exchange)
{
    uint8_t bytes[4096];
    ssize_t count = recv(exchange->fd, bytes, sizeof bytes, 0);

    return count > 0 && exchange->plain.len < EXCHANGE_BYTES_MAX &&
           feed_tls(exchange, bytes, (size_t)count);
}

/* Runs the handshake, in which both sides prove that they know the code. */
static bool handshake(struct exchange *exchange)
{
    while (exchange->state == TLS_HANDSHAKE) {
        if (!receive(exchange)) {
            return false;
        }
    }
    return exchange->state == TLS_SECURED;
}

/* Returns the next line without its newline, or NULL if no line arrived. The line is valid until the next call. */
static char *read_line(struct exchange *exchange)
{
    for (;;) {
        char *from = (char *)exchange->plain.data + exchange->at;
        size_t len = exchange->plain.len - exchange->at;
        char *end = len != 0 ? memchr(from, '\n', len) : NULL;
        if (end != NULL) {
            *end = '\0';
            exchange->at += (size_t)(end - from) + 1;
            return from;
        }
        if (exchange->state != TLS_SECURED || !receive(exchange)) {
            return NULL;
        }
    }
}

static bool write_line(struct exchange *exchange, const char *word, const char *rest)
{
    struct buffer line = {0};
    struct buffer out = {0};
    bool is_sent = buffer_printf(&line, "%s%s\n", word, rest) == ERR_OK &&
                   tls_send(exchange->tls, line.data, line.len, &out) == ERR_OK &&
                   send_all(exchange->fd, &out);

    buffer_done(&line);
    buffer_done(&out);
    return is_sent;
}

static void set_timeout(int fd, uint32_t ms)
{
    const struct timeval wait = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000};

    /* The send timeout also applies to connect(). */
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait);
}

/* Returns a socket, or -1 with a message in *out_error. */
static int connect_to(const struct setup_host *host, uint32_t timeout_ms, const char **out_error)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char service[8];
    int fd = -1;

    (void)snprintf(service, sizeof service, "%u", (unsigned)host->port);
    int status = getaddrinfo(host->host, service, &hints, &found);
    if (status != 0) {
        *out_error = gai_strerror(status);
        return -1;
    }
    for (const struct addrinfo *at = found; at != NULL && fd < 0; at = at->ai_next) {
        fd = socket(at->ai_family, at->ai_socktype | SOCK_CLOEXEC, at->ai_protocol);
        set_timeout(fd, timeout_ms);
        if (fd >= 0 && connect(fd, at->ai_addr, at->ai_addrlen) != 0) {
            *out_error = strerror(errno == EINPROGRESS ? ETIMEDOUT : errno);
            (void)close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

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

    if (strncmp(name, KEY_NAME, sizeof KEY_NAME - 1) != 0 ||
        parse_u64(name + sizeof KEY_NAME - 1, 2, key_server->setup->count, &id) != ERR_OK) {
        return false;
    }
    key_server->peer = (size_t)id - 1;
    *out = key_of_code(&key_server->code, (size_t)id);
    return true;
}

/* Formats the members as one line, which both sides compare. */
static bool members_line(const struct setup *setup, struct buffer *out)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < setup->count && err == ERR_OK; i++) {
        err = buffer_printf(out, " %s", setup->hosts[i].argument);
    }
    if (err == ERR_OK && setup->small != NULL) {
        err = buffer_printf(out, " --small %s", setup->small->argument);
    }
    return err == ERR_OK || message_fail(NULL, err, "out of memory");
}

static void send_key(struct key_server *key_server, struct exchange *exchange, const char *members)
{
    struct setup *setup = key_server->setup;

    if (!handshake(exchange)) {
        if (exchange->state == TLS_FAILED) {
            (void)printf("A host connected with a wrong code.\n");
        }
        return;
    }
    struct setup_host *host = &setup->hosts[key_server->peer];
    const char *theirs = read_line(exchange);
    if (theirs == NULL) {
        return;
    }
    if (strcmp(theirs, members) != 0) {
        (void)write_line(exchange, "other", members);
        (void)printf("%s was given a different list of hosts:%s\n", host->argument, theirs);
        return;
    }
    if (!write_line(exchange, "key ", setup->key)) {
        return;
    }
    const char *answer = read_line(exchange);
    if (answer != NULL && strcmp(answer, "done") == 0) {
        host->is_done = true;
        (void)printf("%s has the key.\n", host->argument);
    }
}

/* True if the host runs a replica. A replica sends the first byte on a new connection, whereas `quorumctl setup` waits
 * for its peer. */
static bool has_replica(const struct setup_host *host)
{
    const char *error = NULL;
    int fd = connect_to(host, POLL_MS / 2, &error);
    char byte = 0;
    bool has_one = fd >= 0 && recv(fd, &byte, 1, 0) == 1;

    if (fd >= 0) {
        (void)close(fd);
    }
    return has_one;
}

/* Marks the hosts that already run a replica as done: an earlier `quorumctl setup` has set them up. */
static void look_for_replicas(struct setup *setup)
{
    for (size_t i = 1; i < setup->count; i++) {
        struct setup_host *host = &setup->hosts[i];
        if (!host->is_done && has_replica(host)) {
            host->is_done = true;
            (void)printf("%s is already running its replica.\n", host->argument);
            (void)fflush(stdout);
        }
    }
}

static void serve(struct key_server *key_server, int listener, const char *members)
{
    const struct tls_server server = {.find = find_code, .arg = key_server};
    struct exchange exchange = {.fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)};
    uint8_t first = 0;

    if (exchange.fd < 0) {
        return;
    }
    set_timeout(exchange.fd, EXCHANGE_MS);
    if (recv(exchange.fd, &first, 1, MSG_PEEK) == 1 && first != TLS_FIRST_BYTE) {
        /* The peer does not speak TLS, so it is not `quorumctl setup`. The peer might be the replica of a host that is
         * already set up. So check which hosts run a replica. */
        look_for_replicas(key_server->setup);
    } else if (first != 0 && (exchange.tls = tls_new_server(&server)) != NULL) {
        send_key(key_server, &exchange, members);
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

/* Listens on all addresses, because the other hosts might resolve this host's name differently. Returns the socket, or
 * -1 with errno set. */
static int listen_on(uint16_t port)
{
    const int on = 1;
    const int off = 0;
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    const struct sockaddr_in any_4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has_6 = fd >= 0 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0;

    fd = fd >= 0 ? fd : socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, has_6 ? (const struct sockaddr *)&any : (const struct sockaddr *)&any_4,
             has_6 ? sizeof any : sizeof any_4) != 0 ||
        listen(fd, SOMAXCONN) != 0) {
        int error = errno;
        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

static void print_instructions(const struct setup *setup, const struct code *code)
{
    (void)printf("Run the same command on the other hosts, and enter this code there:\n");
    (void)printf("\n    %.4s-%.4s-%.4s-%.4s\n\n", code->text, code->text + 4, code->text + 8,
                 code->text + 12);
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
    uint64_t until_ms = clock_monotonic_ms() + WAIT_MS;
    int listener = listen_on(port);

    if (listener < 0 && errno == EADDRINUSE) {
        (void)printf("Port %u is in use: the replica is already running. (If another host still "
                     "lacks the key, stop the replica and run this command again.)\n",
                     (unsigned)port);
        return true;
    }
    if (listener < 0) {
        return message_fail(NULL, err_from_errno(errno), "port %u: %s", (unsigned)port,
                            strerror(errno));
    }
    look_for_replicas(setup);
    bool is_ok = make_code(&key_server.code) && members_line(setup, &members);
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

    if (!feed_tls(exchange, NULL, 0) || !handshake(exchange)) {
        return exchange->state == TLS_FAILED
                   ? message_fail(NULL, ERR_ACCESS, "the code is not the one that %s shows now",
                                  first->argument)
                   : complain_of_first(first, "the connection was closed");
    }
    bool is_asked =
        members_line(setup, &members) && write_line(exchange, "", (const char *)members.data);
    buffer_done(&members);
    const char *answer = is_asked ? read_line(exchange) : NULL;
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
    return setup_write_key(setup) && (write_line(exchange, "done", "") ||
                                      complain_of_first(first, "the connection was closed"));
}

bool setup_take_key(struct setup *setup)
{
    const struct setup_host *first = &setup->hosts[0];
    struct code code;
    const char *error = "out of memory";

    if (!ask_code(first->argument, &code)) {
        return false;
    }
    const struct tls_psk psk = key_of_code(&code, setup->own + 1);
    struct exchange exchange = {.fd = connect_to(first, setup->ctl->timeout_ms, &error)};
    exchange.tls = exchange.fd >= 0 ? tls_new_client(&psk) : NULL;
    bool is_taken =
        exchange.tls != NULL ? fetch_key(setup, &exchange) : complain_of_first(first, error);
    exchange_done(&exchange);
    return is_taken;
}
