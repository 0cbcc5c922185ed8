/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl members add HOST: gives the key and a configuration to a host where `quorumctl setup --add` waits, and makes it
 * a member. setup_add.c has the messages. The steps are:
 *
 *   1. Prove the code. Nothing has changed until then.
 *   2. Add the host as a learner. That reserves its id, and does not change the majority.
 *   3. If the old member is dead, remove its key and then the member. It would otherwise count in a majority of four.
 *   4. Send the key and the configuration, and wait until the host votes.
 *   5. If the old member runs, remove it only now. So the ensemble can survive a failure all the time.
 *
 * An old member with the address of the new one goes before step 2. Each step finds out from the list of members whether
 * it is still needed, so a command that was cut short can be repeated.
 */
#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/exchange.h"
#include "fs/ctl/admin/members.h"

struct addition {
    struct ctl *ctl;
    const struct setup_host *host;
    char address[ADDRESS_BYTES_MAX + 10]; /* of the host, with brackets and a port */
    uint64_t id;                          /* of the new member; 0 until it has one */
    const Wire__Answer *before;           /* the members at the start */
    const Wire__Member *old;              /* NULL if no member remains to be removed */
    bool takes_old_address;
    bool is_small;
    uint64_t until_ms;
};

/* ---- what is left to do ---- */

static const Wire__Member *find_member(const Wire__Answer *answer, const struct setup_host *wanted)
{
    for (size_t i = 0; i < answer->n_members; i++) {
        const ProtobufCBinaryData *bytes = &answer->members[i]->address;
        char address[ADDRESS_BYTES_MAX + 1];
        char host[ADDRESS_BYTES_MAX + 1];
        uint16_t port = 0;
        text_plain(address, sizeof address, bytes->data, bytes->len);
        if (parse_address(address, SETUP_PEER_PORT, host, sizeof host, &port) == ERR_OK &&
            strcasecmp(host, wanted->host) == 0 && port == wanted->port) {
            return answer->members[i];
        }
    }
    return NULL;
}

static bool read_members(struct ctl *ctl, const Wire__Answer **out)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_ask(ctl, REQUEST_SYNC(), NULL);

    if (err == ERR_OK) {
        err = ctl_fetch(ctl, REQUEST_MEMBERS(), &answer);
    }
    if (err != ERR_OK) {
        (void)ctl_fail(ctl, "add", err);
        return false;
    }
    *out = answer;
    return true;
}

/* Sets `id` if an earlier run has added the host, and finds the old member. */
static bool plan(struct addition *add, const struct setup_host *old, bool has_replica)
{
    const Wire__Member *same = find_member(add->before, add->host);
    const char *name = add->host->argument;

    add->old = old != NULL ? find_member(add->before, old) : NULL;
    if (same == NULL && has_replica) {
        return message_fail("add", ERR_STRANGER,
                            "%s runs a replica that is no member at this address. If it was "
                            "removed, stop it, move away its quorumd.conf and its data, and run "
                            "`quorumctl setup --add %s` there",
                            name, name);
    }
    if (same != NULL && (has_replica || same->incarnation == 0)) {
        add->id = same->id;
        text_plain(add->address, sizeof add->address, same->address.data, same->address.len);
        if (add->old == same) {
            add->old = NULL;
        }
        return true;
    }
    if (same != NULL && same != add->old) {
        return message_fail("add", ERR_ADDRESS_USED,
                            "member %" PRIu64 " has this address. Start its replica, or, if the "
                            "host is a new one, add --replace %s",
                            same->id, name);
    }
    add->takes_old_address = same != NULL;
    if (old != NULL && add->old == NULL &&
        (strcasecmp(old->host, add->host->host) != 0 || old->port != add->host->port)) {
        return message_fail("add", ERR_MEMBER_NONE,
                            "no member has the address %s: take one from 'quorumctl members', or "
                            "leave out --replace",
                            old->argument);
    }
    return true;
}

/* ---- changing the members ---- */

static Wire__MembersChange adding(const struct addition *add)
{
    return *WIRE(MembersChange, members_change, .action = WIRE__MEMBERS_ACTION__MEMBERS_ADD,
                 .id = add->id, .address = wire_text(add->address));
}

/* Only the leader knows which ids the removed members had. */
static bool add_learner(struct addition *add)
{
    enum err err = ERR_MEMBER_USED;

    add->id = add->before->members[add->before->n_members - 1]->id;
    while (err == ERR_MEMBER_USED && add->id < MEMBERS_ID_MAX) {
        add->id++;
        const Wire__MembersChange change = adding(add);
        err = members_request(add->ctl, &change, add->until_ms);
    }
    return ctl_end(add->ctl, "add", err) == CTL_OK;
}

/* The key goes first, because a repeated command no longer finds a member that was removed. */
static bool remove_old(struct addition *add)
{
    const Wire__Member *old = add->old;

    CHECK(old != NULL);
    if (old->connected) {
        members_warn_of_keys(add->ctl, old);
    } else if (!members_remove_keys(add->ctl, old)) {
        return false;
    }
    if (!members_apply(add->ctl,
                       WIRE(MembersChange, members_change,
                            .action = WIRE__MEMBERS_ACTION__MEMBERS_REMOVE, .id = old->id),
                       add->until_ms)) {
        return false;
    }
    (void)printf("Removed member %" PRIu64 ", %s. Erase its disk, which has the tree and all\n"
                 "keys. If you cannot, see \"A stolen replica\" in docs/using/security.md.\n",
                 old->id, ESCAPED(old->address));
    add->old = NULL;
    return true;
}

static bool make_room(struct addition *add)
{
    if ((add->takes_old_address && !remove_old(add)) || (add->id == 0 && !add_learner(add))) {
        return false;
    }
    return add->old == NULL || add->old->connected || remove_old(add);
}

/* ---- the new host ---- */

static void put_configuration(const struct addition *add, const struct offer *offer,
                              const Wire__Answer *now, struct buffer *to)
{
    buffer_printf(to, "id = %" PRIu64 "\n%s", add->id,
                  offer->settings.len != 0 ? (const char *)offer->settings.data : "");
    if (offer->priority != 0 && !add->is_small) {
        buffer_printf(to, "priority = %" PRIu64 "\n", offer->priority);
    }
    buffer_printf(to, "\n[members]\n");
    for (size_t i = 0; i < now->n_members; i++) {
        const Wire__Member *member = now->members[i];
        if (member->id != add->id) {
            buffer_printf(to, "%" PRIu64 " = %s\n", member->id, ESCAPED(member->address));
        }
    }
    buffer_printf(to, "%" PRIu64 " = %s\n", add->id, add->address);
}

static bool complain_of_host(const struct addition *add, const char *reason)
{
    return message_fail("add", ERR_CLOSED,
                        "%s, port %u: %s. `quorumctl setup --add %s` must be running on that host, "
                        "and the port must be open. Then run this command again",
                        add->host->host, (unsigned)add->host->port, reason, add->host->argument);
}

/* Connects only after the code has been typed, because the host does not wait for long on a silent connection. */
static bool greet(struct addition *add, struct exchange *exchange)
{
    const char *error = NULL;
    struct code code;

    if (!exchange_ask_code(add->host->argument, &code)) {
        return false;
    }
    const struct tls_psk psk = exchange_key_of_code(&code, EXCHANGE_ADDED);
    exchange->fd = exchange_connect(add->host, add->ctl->timeout_ms, &error);
    if (exchange->fd < 0) {
        return complain_of_host(add, error);
    }
    exchange->tls = tls_new_client(&psk);
    const char *kind = exchange_feed(exchange, NULL, 0) && exchange_handshake(exchange)
                           ? exchange_read_line(exchange)
                           : NULL;
    if (kind == NULL && exchange->state == TLS_FAILED) {
        return message_fail("add", ERR_ACCESS, "the code is not the one that %s shows now",
                            add->host->argument);
    }
    add->is_small = kind != NULL && strcmp(kind, "small") == 0;
    return kind != NULL || complain_of_host(add, "the connection was closed");
}

static bool send_offer(const struct addition *add, const struct offer *offer,
                       struct exchange *exchange)
{
    const Wire__Answer *now = NULL;
    struct buffer text = {0};

    if (!read_members(add->ctl, &now)) {
        return false;
    }
    put_configuration(add, offer, now, &text);
    bool is_sent =
        exchange_write_block(exchange, &offer->key) && exchange_write_block(exchange, &text);
    buffer_done(&text);
    const char *answer = is_sent ? exchange_read_line(exchange) : NULL;
    if (answer == NULL || strcmp(answer, "done") != 0) {
        return complain_of_host(add, "the host has not confirmed the key");
    }
    (void)printf("%s has the key. Waiting until it has the tree ...\n", add->host->argument);
    (void)fflush(stdout);
    return true;
}

/* ---- the command ---- */

static void print_next_step(const struct addition *add, const Wire__Answer *now)
{
    const char *comma = "";

    (void)printf("%s is member %" PRIu64 ", and votes.\n", add->host->argument, add->id);
    if (add->is_small) {
        return;
    }
    (void)printf("To mount the tree there, run:\n\n    quorumctl join ");
    for (size_t i = 0; i < now->n_members; i++) {
        const Wire__Member *member = now->members[i];
        if (member->clients.len != 0 && (add->old == NULL || member->id != add->old->id)) {
            (void)printf(member->clients.data[0] == '[' ? "%s'%s'" : "%s%s", comma,
                         ESCAPED(member->clients));
            comma = ",";
        }
    }
    (void)printf(" /mnt/q\n\n");
}

static bool finish(struct addition *add)
{
    const Wire__MembersChange change = adding(add);
    const Wire__Answer *now = NULL;

    if (!members_apply(add->ctl, &change, add->until_ms) || !read_members(add->ctl, &now)) {
        return false;
    }
    print_next_step(add, now);
    return add->old == NULL || remove_old(add);
}

bool members_add_host(struct ctl *ctl, const struct setup_host *host, const struct setup_host *old,
                      uint64_t wait_ms)
{
    struct addition add = {.ctl = ctl, .host = host};
    struct exchange exchange = {.fd = -1};
    struct offer offer = {0};
    bool has_replica = exchange_finds_replica(host);

    (void)snprintf(add.address, sizeof add.address,
                   strchr(host->host, ':') != NULL ? "[%s]:%u" : "%s:%u", host->host,
                   (unsigned)host->port);
    /* The prompt comes first, because nothing would keep a connection alive meanwhile. */
    bool is_done = has_replica || (offer_read(&offer) && greet(&add, &exchange));
    add.until_ms = clock_monotonic_ms() + wait_ms;
    is_done = is_done && ctl_connect(ctl, /* session */ false) && read_members(ctl, &add.before) &&
              plan(&add, old, has_replica) && make_room(&add) &&
              (has_replica || send_offer(&add, &offer, &exchange));
    exchange_done(&exchange);
    offer_done(&offer);
    return is_done && finish(&add);
}
