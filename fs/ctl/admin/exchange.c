/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes and reads codes, and runs blocking TLS connections whose pre-shared key is a code.
 */
#include "fs/ctl/admin/exchange.h"

#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/host/parse.h"

/* The alphabet omits the easily confused characters 0, 1, I and O. */
#define CODE_LETTERS       "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"
#define EXCHANGE_MS        10000u /* idle timeout of a connection */
#define EXCHANGE_BYTES_MAX 65536u /* far more than a key and a configuration */
#define PROBE_MS           500u

/* ---- the code ---- */

bool exchange_make_code(struct code *code)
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

void exchange_print_code(const struct code *code)
{
    (void)printf("\n    %.4s-%.4s-%.4s-%.4s\n\n", code->text, code->text + 4, code->text + 8,
                 code->text + 12);
}

bool exchange_ask_code(const char *host, struct code *code)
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

struct tls_psk exchange_key_of_code(const struct code *code, size_t id)
{
    struct tls_psk psk = {.name = ""};

    (void)snprintf(psk.name, sizeof psk.name, EXCHANGE_KEY_NAME "%zu", id);
    memcpy(psk.secret, code->text, CODE_BYTES);
    return psk;
}

/* ---- a connection ---- */

void exchange_done(struct exchange *exchange)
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

bool exchange_feed(struct exchange *exchange, const void *bytes, size_t len)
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
           exchange_feed(exchange, bytes, (size_t)count);
}

bool exchange_handshake(struct exchange *exchange)
{
    while (exchange->state == TLS_HANDSHAKE) {
        if (!receive(exchange)) {
            return false;
        }
    }
    return exchange->state == TLS_SECURED;
}

char *exchange_read_line(struct exchange *exchange)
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

bool exchange_write_line(struct exchange *exchange, const char *word, const char *rest)
{
    AUTO_FREE char *line = xprintf("%s%s\n", word, rest);
    AUTO(buffer_done) struct buffer out = {0};

    return tls_send(exchange->tls, line, strlen(line), &out) == ERR_OK &&
           send_all(exchange->fd, &out);
}

bool exchange_read_block(struct exchange *exchange, struct buffer *out)
{
    const char *line = exchange_read_line(exchange);
    uint64_t len = 0;

    if (line == NULL || parse_u64(line, 1, EXCHANGE_BYTES_MAX, &len) != ERR_OK) {
        return false;
    }
    while (exchange->plain.len - exchange->at < len) {
        if (exchange->state != TLS_SECURED || !receive(exchange)) {
            return false;
        }
    }
    const uint8_t *block = exchange->plain.data + exchange->at;
    exchange->at += len;
    buffer_append(out, block, len);
    buffer_printf(out, "%s", "");
    return true;
}

bool exchange_write_block(struct exchange *exchange, const struct buffer *block)
{
    char len[24];
    struct buffer out = {0};

    (void)snprintf(len, sizeof len, "%zu", block->len);
    bool is_sent = exchange_write_line(exchange, len, "") &&
                   tls_send(exchange->tls, block->data, block->len, &out) == ERR_OK &&
                   send_all(exchange->fd, &out);
    buffer_done(&out);
    return is_sent;
}

void exchange_set_timeout(int fd, uint32_t ms)
{
    const struct timeval wait = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000};

    /* The send timeout also applies to connect(). */
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait);
}

int exchange_connect(const struct setup_host *host, uint32_t timeout_ms, const char **out_error)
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
        if (fd < 0) {
            /* A failed connect to an earlier address tells more than a lack of IPv6. */
            if (at == found) {
                *out_error = strerror(errno);
            }
            continue;
        }
        exchange_set_timeout(fd, timeout_ms);
        if (connect(fd, at->ai_addr, at->ai_addrlen) != 0) {
            *out_error = strerror(errno == EINPROGRESS ? ETIMEDOUT : errno);
            (void)close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

/* A replica sends the first byte on a new connection, whereas `quorumctl setup` waits for its peer. */
bool exchange_finds_replica(const struct setup_host *host)
{
    const char *error = NULL;
    int fd = exchange_connect(host, PROBE_MS, &error);
    char byte = 0;
    bool has_one = fd >= 0 && recv(fd, &byte, 1, 0) == 1;

    if (fd >= 0) {
        (void)close(fd);
    }
    return has_one;
}

int exchange_listen(uint16_t port)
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

bool exchange_accept(struct exchange *exchange, int listener, const struct tls_server *server)
{
    uint8_t first = 0;

    *exchange = (struct exchange){.fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)};
    if (exchange->fd < 0) {
        return false;
    }
    exchange_set_timeout(exchange->fd, EXCHANGE_MS);
    if (recv(exchange->fd, &first, 1, MSG_PEEK) != 1 || first != TLS_FIRST_BYTE) {
        return false;
    }
    exchange->tls = tls_new_server(server);
    if (exchange->tls != NULL && exchange_handshake(exchange)) {
        return true;
    }
    if (exchange->state == TLS_FAILED) {
        (void)printf("A host connected with a wrong code.\n");
    }
    return false;
}
