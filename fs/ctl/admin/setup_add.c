/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl setup --add: the side of a new host that joins a running ensemble; members_add.c is the member's side. The new
 * host shows the code and listens (exchange.h), because its port for replicas is still free. So no replica has to stop.
 *
 *     the new host sends   the line "small" or "server"
 *     the member sends     a block with the key, and one with the end of the configuration
 *     the new host sends   the line "done", once it has saved both
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/admin/exchange.h"

#define POLL_MS  1000
#define OFFER_MS 120000u /* the member changes the ensemble before it answers */

enum outcome {
    OUTCOME_NOTHING, /* a stranger, or a member whose command has ended early */
    OUTCOME_SAVED,
    OUTCOME_FAILED, /* the error was printed */
};

static bool find_code(void *arg, const char *name, struct tls_psk *out)
{
    *out = exchange_key_of_code(arg, EXCHANGE_ADDED);
    return strcmp(name, out->name) == 0;
}

static enum outcome take_offer(struct setup *setup, struct exchange *exchange)
{
    struct buffer key = {0};
    enum outcome outcome = OUTCOME_NOTHING;

    exchange_set_timeout(exchange->fd, OFFER_MS);
    buffer_clear(&setup->received);
    if (exchange_write_line(exchange, setup->small != NULL ? "small" : "server", "") &&
        exchange_read_block(exchange, &key) && exchange_read_block(exchange, &setup->received)) {
        outcome = setup_write_received(setup, &key) ? OUTCOME_SAVED : OUTCOME_FAILED;
        explicit_bzero(key.data, key.len);
    }
    if (outcome == OUTCOME_SAVED) {
        /* If this line is lost, the member's command is repeated and finds the replica. */
        (void)exchange_write_line(exchange, "done", "");
    }
    buffer_done(&key);
    return outcome;
}

static enum outcome serve(struct setup *setup, int listener, struct code *code)
{
    const struct tls_server server = {.find = find_code, .arg = code};
    struct exchange exchange;
    enum outcome outcome = OUTCOME_NOTHING;

    if (exchange_accept(&exchange, listener, &server)) {
        outcome = take_offer(setup, &exchange);
    }
    exchange_done(&exchange);
    (void)fflush(stdout);
    return outcome;
}

static void print_instructions(const struct setup_host *own, const struct code *code)
{
    (void)printf("On the host of a running replica, run `quorumctl members add %s`.\n"
                 "If this host takes the place of another, add `--replace OLDHOST`.\n"
                 "Enter this code there:\n",
                 own->argument);
    exchange_print_code(code);
    (void)printf("Waiting ...\n");
    (void)fflush(stdout);
}

bool setup_await_member(struct setup *setup)
{
    const struct setup_host *own = &setup->hosts[setup->own];
    uint64_t until_ms = clock_monotonic_ms() + EXCHANGE_WAIT_MS;
    enum outcome outcome = OUTCOME_NOTHING;
    struct code code;

    if (!exchange_make_code(&code)) {
        return false;
    }
    int listener = exchange_listen(own->port);
    if (listener < 0) {
        return message_fail(NULL, err_from_errno(errno), "port %u: %s", (unsigned)own->port,
                            strerror(errno));
    }
    print_instructions(own, &code);
    while (outcome == OUTCOME_NOTHING && clock_monotonic_ms() < until_ms) {
        if (poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, POLL_MS) > 0) {
            outcome = serve(setup, listener, &code);
        }
    }
    (void)close(listener);
    if (outcome == OUTCOME_NOTHING) {
        return message_fail(NULL, ERR_TIMEOUT,
                            "no member connected within an hour: run this command again");
    }
    return outcome == OUTCOME_SAVED;
}
