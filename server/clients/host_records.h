/* SPDX-License-Identifier: Apache-2.0
 *
 * Records which hosts are connected to which replica, and when each was last seen (docs/internals/replica.md, "The
 * list of hosts"). Each replica counts its own connections, and sends the changes to the others. The records are only
 * displayed (hosts.h). Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <sys/queue.h>

#include "common/base/limits.h"
#include "common/wire/wire.h"

struct client;
struct host_records;
struct peer;
struct replica;

/* The purpose of a connection. */
enum host_role {
    HOST_MOUNT,
    HOST_WATCH,
    HOST_OTHER,
};
#define HOST_ROLES 3u

/* Records are ordered by these fields. */
struct host_id {
    uint64_t key; /* 0: none */
    /* "" stands for all hosts with the key. Such a record lasts as long as the key, and so keeps its last use. */
    char name[HOST_NAME_BYTES_MAX + 1];
    char version[VERSION_BYTES]; /* of the client; "": unknown */
    uint64_t replica;
};

/* The reports of mounts about their mirrors. */
struct host_mirror {
    Wire__MirrorHealth health;
    int64_t stale_ms; /* when the file stopped following the tree, since 1970; 0 if it follows */
};

/* The connections of one host to one replica. */
struct host_record {
    struct host_id id;
    uint32_t connections[HOST_ROLES];
    bool commands_only; /* as in Host */
    int64_t
        seen_ms; /* since 1970; while there are connections, the last sign of life can be later */
    struct host_mirror mirror; /* the worst of `links`; the last one stays when the host leaves */
    LIST_HEAD(, host_link) links; /* the connections to this replica that have reported a mirror */
    char mount_options[MOUNT_OPTIONS_BYTES]; /* of the connected mounts, as in Host */
    LIST_HEAD(, host_link) mounts;           /* the mounts that are connected to this replica */
};

/* The records that count one connection. Starts zeroed. */
struct host_link {
    struct host_record *host;
    struct host_record *key;
    enum host_role role;
    uint64_t heard_ms; /* time of the last host_records_count */
    struct host_mirror mirror;
    LIST_ENTRY(host_link) in_host; /* if mirror.health is set */
    const char *mount_options;     /* the client's, if it is in host->mounts; else NULL */
    LIST_ENTRY(host_link) in_mounts;
};

struct host_records *host_records_new(void);
void host_records_free(struct host_records *records);

/* Counts the client's connection in this role, in place of its earlier one. HOST_OTHER counts only with a key, so that
 * a quorumctl on the host of a replica leaves no record. If the table is full, only the key's use is recorded. A
 * client without a session stops counting half a minute after the last call. */
void host_records_count(struct replica *replica, struct client *client, enum host_role role);
void host_records_uncount(struct replica *replica, struct client *client);

/* Records what a ping says about the client's mirror. */
void host_records_note_mirror(struct replica *replica, struct client *client,
                              const Wire__Ping *ping);

/* Returns the worse health and the earlier time. */
struct host_mirror host_mirror_worst(struct host_mirror a, struct host_mirror b);

/* Adds to the list `all` the words of `more` that it lacks. */
void host_options_add(char all[MOUNT_OPTIONS_BYTES], const char *more);

/* Sends changed records to the peers, and drops old ones. Returns the time of the next call. */
uint64_t host_records_iteration(struct replica *replica);
/* Merges the records of the replica `from`. Fails with ERR_MALFORMED if a name is too long. */
enum err host_records_take(struct replica *replica, uint64_t from,
                           const Wire__HostRecords *message);
/* Sends all records again, because a peer has connected. */
void host_records_resend(struct replica *replica);
/* Ends the connections that a peer has reported, because its own connection has closed. */
void host_records_peer_closed(struct replica *replica, uint64_t id);

/* A number that grows with each change of a record. */
uint64_t host_records_changes(const struct replica *replica);
/* Appends all records as frames, for a file. Fails like wire_frame. */
enum err host_records_pack(const struct replica *replica, struct buffer *out);
/* Merges the result of host_records_pack. Fails with ERR_MALFORMED at damage, and keeps the records before it. */
enum err host_records_unpack(struct replica *replica, const uint8_t *bytes, size_t len);

/* ---- reading ---- */

/* Return the first record at or after `id`, and the record after `record`, or NULL. Valid until the next change. */
const struct host_record *host_records_seek(const struct replica *replica,
                                            const struct host_id *id);
const struct host_record *host_records_next(const struct host_record *record);
/* True if the record has connections, and its replica is heard from. */
bool host_record_is_live(const struct replica *replica, const struct host_record *record);
/* The last time at which the record was live, in ms since 1970. */
int64_t host_record_seen_ms(const struct replica *replica, const struct host_record *record);
/* The time at which the ensemble began to keep records, in ms since 1970. */
int64_t host_records_since_ms(const struct replica *replica);
/* True if the peer tells this replica about its hosts. */
bool host_records_hears(const struct replica *replica, const struct peer *peer);
/* True if the table refuses new hosts. */
bool host_records_are_full(const struct replica *replica);
