/* SPDX-License-Identifier: Apache-2.0
 *
 * The connection over which one host gives the replicas' key to another. The host that waits shows a code, which is valid
 * until its command ends. Both sides use the code as their pre-shared TLS key (common/net/tls.h). Without the code, nobody
 * can obtain the replicas' key or substitute another key. All functions block.
 */
#pragma once

#include "common/net/tls.h"
#include "fs/ctl/admin/setup.h"

#define CODE_BYTES        16u      /* 80 bits, so nobody can guess a code while its command runs */
#define EXCHANGE_WAIT_MS  3600000u /* for which a code is valid at most */
#define EXCHANGE_KEY_NAME "setup-" /* followed by the id of a founder, or by EXCHANGE_ADDED */
#define EXCHANGE_ADDED    0u

struct code {
    char text[CODE_BYTES + 1];
};

struct exchange {
    int fd;
    struct tls *tls;
    enum tls_state state;
    struct buffer plain; /* decrypted input; the bytes from offset `at` on are unread */
    size_t at;
};

/* On failure, prints an error and returns false. */
bool exchange_make_code(struct code *code);
void exchange_print_code(const struct code *code);
/* Reads the code that `host` shows from the terminal or a pipe. The code is never an argument, because other users can see
 * the command line. On failure, prints an error and returns false. */
bool exchange_ask_code(const char *host, struct code *code);
struct tls_psk exchange_key_of_code(const struct code *code, size_t id);

/* Closes the connection. */
void exchange_done(struct exchange *exchange);
/* Feeds received bytes to TLS and sends its reply. A client begins with no bytes. */
bool exchange_feed(struct exchange *exchange, const void *bytes, size_t len);
/* Runs the handshake, in which both sides prove that they know the code. A wrong code leaves the state TLS_FAILED. */
bool exchange_handshake(struct exchange *exchange);

/* Returns the next line without its newline, or NULL if no line arrived. The line is valid until the next read. */
char *exchange_read_line(struct exchange *exchange);
bool exchange_write_line(struct exchange *exchange, const char *word, const char *rest);
/* A block is a line with a length, and then that many bytes. The reader appends them to `out`, with a NUL behind. */
bool exchange_read_block(struct exchange *exchange, struct buffer *out);
bool exchange_write_block(struct exchange *exchange, const struct buffer *block);

void exchange_set_timeout(int fd, uint32_t ms);
/* Returns a socket, or -1 with a message in *out_error. */
int exchange_connect(const struct setup_host *host, uint32_t timeout_ms, const char **out_error);
bool exchange_finds_replica(const struct setup_host *host);
/* Listens on all addresses, because the other hosts might resolve this host's name differently. Returns the socket, or
 * -1 with errno set. */
int exchange_listen(uint16_t port);
/* Accepts a connection, and returns true if the peer knows the code. Call exchange_done in any case. */
bool exchange_accept(struct exchange *exchange, int listener, const struct tls_server *server);
