/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the host key of a member that leaves. The ensemble does not record which key belongs to a member, but `join` names
 * a key after its host. A key is removed only if that name fits, and no other host has used it. Any doubt gives a warning.
 *
 * The key of a member that is still connected, or whose host is online, stays valid. `members remove` on another host warns
 * of such a key too. If no key fits the host's name, the warning lists the keys of offline hosts.
 */
#include <netdb.h>
#include <string.h>
#include <strings.h>

#include "common/base/array.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/members.h"

#define LISTED_MAX 10u /* keys in one warning */

NAMED_ARRAY(host_rows, const Wire__Host *);

struct search {
    char host[NI_MAXHOST]; /* the name of the member's host, or its address if it has none */
    struct host_rows rows; /* the hosts that have a key; they point into ctl->answers */
};

static void name_host(const Wire__Member *member, char out[static NI_MAXHOST])
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char address[ADDRESS_BYTES_MAX + 1];
    char name[NI_MAXHOST];
    uint16_t port = 0;

    text_plain(address, sizeof address, member->address.data, member->address.len);
    if (parse_address(address, 0, out, NI_MAXHOST, &port) != ERR_OK ||
        getaddrinfo(out, NULL, &hints, &found) != 0) {
        return;
    }
    if (getnameinfo(found->ai_addr, found->ai_addrlen, name, sizeof name, NULL, 0, NI_NAMEREQD) ==
        0) {
        text_plain(out, NI_MAXHOST, name, strlen(name));
    }
    freeaddrinfo(found);
}

static enum err read_rows(struct ctl *ctl, struct host_rows *out)
{
    Wire__HostsRead read = WIRE__HOSTS_READ__INIT;
    Wire__Answer *answer = NULL;

    do {
        TRY(ctl_fetch(ctl, REQUEST(HOSTS, hosts, &read), &answer));
        if (answer->hosts == NULL) {
            return ERR_MALFORMED;
        }
        for (size_t i = 0; i < answer->hosts->n_hosts; i++) {
            const Wire__Host *row = answer->hosts->hosts[i];
            if (row->key.len != 0) {
                ARRAY_APPEND(out, row);
            }
        }
        read.key = answer->hosts->next_key;
        read.name = answer->hosts->next_name;
    } while (!answer->hosts->end);
    return ERR_OK;
}

/* True if the names are equal, or if one is the other with a domain. */
static bool is_same_host(const char *host, ProtobufCBinaryData name)
{
    size_t len = strlen(host);
    size_t shorter = len < name.len ? len : name.len;

    if (shorter == 0 || strncasecmp(host, (const char *)name.data, shorter) != 0) {
        return false;
    }
    return len == name.len || (len > name.len ? host[shorter] : (char)name.data[shorter]) == '.';
}

static bool is_of_member(const struct search *search, const Wire__Host *row)
{
    return is_same_host(search->host, row->name) || is_same_host(search->host, row->key);
}

/* True if the key has the name of the member's host, and only one host has used it, which is offline. */
static bool is_surely_unused(const struct search *search, const Wire__Host *row)
{
    for (size_t i = 0; i < search->rows.count; i++) {
        const Wire__Host *other = search->rows.items[i];
        if (other != row && ctl_is_equal(other->key, row->key)) {
            return false;
        }
    }
    return !row->connected && is_same_host(search->host, row->key);
}

static void warn_of_offline_keys(const struct search *search)
{
    struct buffer list = {0};
    size_t count = 0;

    for (size_t i = 0; i < search->rows.count; i++) {
        const Wire__Host *row = search->rows.items[i];
        if (!row->connected && ++count <= LISTED_MAX) {
            buffer_printf(&list, " %s", ESCAPED(row->key));
        }
    }
    if (list.len != 0) {
        message_warn("no key is named after %s. If that host had one, it stays valid until "
                     "'quorumctl key rm'. The hosts of these keys are offline:%s%s",
                     search->host, (const char *)list.data, count > LISTED_MAX ? " ..." : "");
    }
    buffer_done(&list);
}

/* Opens its own session. The command has none, because it may remove its own replica, and could not close one then. */
static enum err remove_key(const struct ctl *ctl, ProtobufCBinaryData name)
{
    struct ctl local = {.command = ctl->command,
                        .servers = ctl->servers,
                        .key_file = ctl->key_file,
                        .is_ensemble_chosen = true,
                        .timeout_ms = ctl->timeout_ms};
    enum err err = ERR_CLOSED;

    if (ctl_connect(&local, /* session */ true)) {
        Wire__KeyOp *key = WIRE(KeyOp, key_op, .name = name, .remove = true);
        err = ctl_ask(&local, REQUEST_OP(KEY, key, key), NULL);
    }
    ctl_close(&local);
    return err;
}

static enum err settle_key(const struct ctl *ctl, const struct search *search,
                           const Wire__Host *row, bool may_remove)
{
    if (!may_remove || !is_surely_unused(search, row)) {
        message_warn("the key of %s stays valid; once no host needs it, run: quorumctl key rm %s",
                     search->host, ESCAPED(row->key));
        return ERR_OK;
    }
    TRY(remove_key(ctl, row->key));
    (void)printf("Removed the key %s.\n", ESCAPED(row->key));
    return ERR_OK;
}

static void search_done(struct search *search)
{
    ARRAY_DONE(&search->rows);
}

static enum err settle_keys(struct ctl *ctl, const Wire__Member *member, bool may_remove)
{
    AUTO(search_done) struct search search = {.host = ""};
    bool is_found = false;

    TRY(read_rows(ctl, &search.rows));
    if (search.rows.count != 0) {
        name_host(member, search.host);
    }
    for (size_t i = 0; i < search.rows.count; i++) {
        if (is_of_member(&search, search.rows.items[i])) {
            is_found = true;
            TRY(settle_key(ctl, &search, search.rows.items[i], may_remove));
        }
    }
    if (!is_found) {
        warn_of_offline_keys(&search);
    }
    return ERR_OK;
}

void members_warn_of_keys(struct ctl *ctl, const Wire__Member *member)
{
    enum err err = settle_keys(ctl, member, /* may_remove */ false);

    if (err != ERR_OK) {
        message_warn("cannot look for the key of the member's host: %s; see 'quorumctl key ls'",
                     err_text(err));
    }
}

bool members_remove_keys(struct ctl *ctl, const Wire__Member *member)
{
    return ctl_end(ctl, "key", settle_keys(ctl, member, /* may_remove */ true)) == CTL_OK;
}
