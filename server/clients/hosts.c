/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins the keys of the tree with the host records. A host is a name together with a key. It has a record for each
 * replica and version that it has used, and these records follow each other in the table.
 */
#include "server/clients/hosts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "server/clients/host_records.h"
#include "server/ensemble/members.h"

struct page {
    Wire__Hosts out; /* must be first: the caller gets a pointer to it */
    struct replica *replica;
    int64_t kept_from_ms;       /* a host or key that was last seen earlier is out of use */
    struct host_id at;          /* the next host, or the beginning of the next key */
    struct tree_client_key key; /* the key at.key, or zeroed */
    Wire__Host *pointers[HOSTS_PAGE_MAX];
    Wire__Host rows[HOSTS_PAGE_MAX];
    char key_names[HOSTS_PAGE_MAX][KEY_NAME_BYTES_MAX + 1];
    char mount_options[HOSTS_PAGE_MAX][MOUNT_OPTIONS_BYTES];
    uint64_t unheard[MEMBERS_MAX];
};

static bool is_of_host(const struct host_record *record, const struct host_id *id)
{
    return record != NULL && record->id.key == id->key && strcmp(record->id.name, id->name) == 0;
}

/* Adds up the records of the host `id`. Returns the record after them. The version is the oldest one that is connected,
 * because that tells whether the host needs an upgrade. For a host that is away, it is the last one, and the mirror
 * ages from the last contact on. */
static const struct host_record *add_up(const struct replica *replica, const struct host_id *id,
                                        char out_options[MOUNT_OPTIONS_BYTES], Wire__Host *out)
{
    const struct host_record *record = host_records_seek(replica, id);
    const char *version = "";
    struct host_mirror mirror = {.health = WIRE__MIRROR_HEALTH__MIRROR_NONE};

    out_options[0] = '\0';
    out->commands_only = id->name[0] != '\0';
    for (; is_of_host(record, id); record = host_records_next(record)) {
        int64_t seen_ms = host_record_seen_ms(replica, record);
        if (host_record_is_live(replica, record)) {
            bool is_oldest = !out->connected || strverscmp(record->id.version, version) < 0;
            version = is_oldest ? record->id.version : version;
            mirror = out->connected ? mirror : (struct host_mirror){.stale_ms = 0};
            if (record->connections[HOST_MOUNT] != 0) {
                mirror = host_mirror_worst(mirror, record->mirror);
                host_options_add(out_options, record->mount_options);
            }
            out->connected = true;
            out->mounts += record->connections[HOST_MOUNT];
            out->watches += record->connections[HOST_WATCH];
        } else if (!out->connected && seen_ms >= out->seen_ms) {
            version = record->id.version;
            mirror = host_mirror_worst(record->mirror, (struct host_mirror){.stale_ms = seen_ms});
        }
        out->commands_only = out->commands_only && record->commands_only;
        out->name = wire_text(record->id.name);
        out->seen_ms = MAX(out->seen_ms, seen_ms);
    }
    out->version = wire_text(version);
    out->mirror = mirror.health;
    out->mount_options = wire_text(out->name.len != 0 ? out_options : "");
    if (mirror.health != WIRE__MIRROR_HEALTH__MIRROR_NONE && mirror.stale_ms > 0) {
        out->mirror_age_ms = (uint64_t)MAX(replica->time_ns / 1000000 - mirror.stale_ms, 0);
    }
    return record;
}

static void add_row(struct page *page, const Wire__Host *host)
{
    size_t i = page->out.n_hosts++;

    memcpy(page->key_names[i], page->key.name, sizeof page->key.name);
    page->rows[i] = *host;
    page->rows[i].key = wire_text(page->key_names[i]);
    page->pointers[i] = &page->rows[i];
}

/* Lists the host at page->at, and advances page->at. Returns false if the key has no further host. */
static bool list_host(struct page *page)
{
    Wire__Host host = WIRE__HOST__INIT;
    const struct host_record *next =
        add_up(page->replica, &page->at, page->mount_options[page->out.n_hosts], &host);
    bool is_in_use = host.seen_ms >= page->kept_from_ms;
    bool is_key = page->at.name[0] == '\0';

    if (is_key && page->at.key != 0 && !is_in_use) {
        int64_t known_ms = MAX(page->key.added_ns / 1000000, host_records_since_ms(page->replica));
        host.seen_ms = host.seen_ms != 0 ? host.seen_ms : known_ms;
        add_row(page, &host);
    } else if (!is_key && is_in_use) {
        add_row(page, &host);
    }
    if (next == NULL || next->id.key != page->at.key) {
        return false;
    }
    memcpy(page->at.name, next->id.name, sizeof page->at.name);
    return true;
}

static bool take_key(void *arg, const struct tree_client_key *key)
{
    *(struct tree_client_key *)arg = *key;
    return false;
}

/* Moves to the beginning of the next key. Returns false if there is none. */
static bool next_key(struct page *page)
{
    page->key.id = 0;
    if (page->at.key != UINT64_MAX) {
        tree_client_keys(page->replica->tree, page->at.key, take_key, &page->key);
    }
    page->at = (struct host_id){.key = page->key.id};
    return page->key.id != 0;
}

static void list_unheard(struct page *page)
{
    const struct raft_members *members = members_now(page->replica);

    for (size_t i = 0; i < members->count; i++) {
        const struct peer *peer = peers_find(page->replica->peers, members->member[i].id);
        if (peer != NULL && !host_records_hears(page->replica, peer)) {
            page->unheard[page->out.n_unheard++] = peer->id;
        }
    }
}

enum err hosts_page(struct replica *replica, const Wire__HostsRead *read, Wire__Hosts **out)
{
    if (read->name.len > HOST_NAME_BYTES_MAX) {
        return ERR_INVALID;
    }
    struct page *page = xcalloc(1, sizeof *page);
    page->out = *WIRE(Hosts, hosts, .hosts = page->pointers, .unheard = page->unheard,
                      .is_full = host_records_are_full(replica));
    page->replica = replica;
    page->kept_from_ms = MAX(replica->time_ns / 1000000 - HOST_KEEP_MS, 1);
    page->at.key = read->key;
    if (read->name.len != 0) {
        memcpy(page->at.name, read->name.data, read->name.len);
    }
    bool has_more = read->key == 0 || tree_client_key_get(replica->tree, read->key, &page->key) ||
                    next_key(page);
    for (size_t i = 0; has_more && i < HOSTS_PAGE_MAX; i++) {
        has_more = list_host(page) || next_key(page);
    }
    page->out.end = !has_more;
    page->out.next_key = page->at.key;
    page->out.next_name = wire_text(page->at.name);
    list_unheard(page);
    *out = &page->out;
    return ERR_OK;
}
