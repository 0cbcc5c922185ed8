/* SPDX-License-Identifier: Apache-2.0
 *
 * Four-letter words, which people and monitoring tools send to the client port instead of a ConnectRequest. Texts, keys
 * and their order are ZooKeeper 3.8's, because tools parse them. Keys that have no meaning in quorumfs are left out.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/version.h"
#include "server/zk/zk_internal.h"

#define VERSION     "3.8.0-quorumfs-" QUORUMFS_RELEASE /* tools expect ZooKeeper's version first */
#define NOT_SERVING "This ZooKeeper instance is not currently serving requests\n"

static struct replica_host host_of(const struct replica *replica)
{
    struct replica_host host = {.client_port = 0};

    replica->env.host(replica->env.context, &host);
    return host;
}

/* ---- state of the replica ---- */

/* A replica without a leader serves only in read-only mode, as in ZooKeeper. Monitoring relies on that. */
static bool is_serving(const struct replica *replica)
{
    return (replica->serving && replica->leader != 0) || replica->zk->serves_read_only;
}

static bool is_alone(const struct replica *replica)
{
    return members_now(replica)->count == 1;
}

static const char *mode_name(const struct replica *replica)
{
    const struct raft_member *self = raft_members_find(members_now(replica), replica->identity.id);

    if (replica->zk->serves_read_only) {
        return "read-only";
    }
    if (is_alone(replica)) {
        return "standalone";
    }
    if (replica->leader == replica->identity.id) {
        return "leader";
    }
    return self != NULL && !self->voter ? "observer" : "follower";
}

static size_t count_outstanding(const struct replica *replica)
{
    const struct zk_client *zk = NULL;
    size_t count = 0;

    LIST_FOREACH(zk, &replica->zk->clients, link)
    {
        count += zk->client->waiting;
    }
    return count;
}

/* ---- srvr, stat, cons ---- */

static enum err put_version(struct buffer *out)
{
    return buffer_printf(out, "Zookeeper version: %s\n", VERSION);
}

static enum err put_server(struct replica *replica, struct buffer *out)
{
    const struct zk *zk = replica->zk;
    const struct zk_latency *latency = &zk->counts.latency;
    enum err err = buffer_printf(out, "Latency min/avg/max: %" PRIu64 "/", latency->min);

    zk_note(&err, zk_put_average(out, latency));
    zk_note(&err,
            buffer_printf(out,
                          "/%" PRIu64 "\nReceived: %" PRIu64 "\nSent: %" PRIu64
                          "\nConnections: %zu\nOutstanding: %zu\nZxid: 0x%" PRIx64
                          "\nMode: %s\nNode count: %" PRIu64 "\n",
                          latency->max, zk->counts.received, zk->counts.sent,
                          replica->zk->client_count, count_outstanding(replica),
                          zk_applied(replica), mode_name(replica), tree_node_count(replica->tree)));
    if (!is_alone(replica) && replica->leader == replica->identity.id) {
        const struct zk_sizes *sizes = &zk->proposals;
        zk_note(&err, sizes->any ? buffer_printf(out,
                                                 "Proposal sizes last/min/max: %" PRIu64 "/%" PRIu64
                                                 "/%" PRIu64 "\n",
                                                 sizes->last, sizes->min, sizes->max)
                                 : buffer_printf(out, "Proposal sizes last/min/max: -1/-1/-1\n"));
    }
    return err;
}

/* The number in brackets is 1 if the server is reading from the connection. */
static enum err put_connection(const struct client *client, struct buffer *out)
{
    const struct zk_client *zk = zk_of(client);

    return buffer_printf(out, " /%s[%d](queued=%zu,recved=%" PRIu64 ",sent=%" PRIu64,
                         client->origin.address, zk->asked && !client->was_full ? 1 : 0,
                         client->waiting, zk->counts.received, zk->counts.sent);
}

static enum err put_connection_details(const struct client *client, struct buffer *out)
{
    const struct zk_client *zk = zk_of(client);
    const struct zk_last *last = &zk->last;
    const struct zk_latency *latency = &zk->counts.latency;
    enum err err = ERR_OK;

    if (client->session == 0) {
        return ERR_OK;
    }
    err =
        buffer_printf(out, ",sid=0x%" PRIx64 ",lop=%s,est=%" PRId64 ",to=%" PRIu32, client->session,
                      zk_last_operation(last), zk->since_ns / 1000000, zk->timeout_ms);
    if (last->xid >= 0) {
        zk_note(&err, buffer_printf(out, ",lcxid=0x%" PRIx64, (uint64_t)last->xid));
    }
    zk_note(&err,
            buffer_printf(out,
                          ",lzxid=0x%" PRIx64 ",lresp=%" PRIu64 ",llat=%" PRIu64 ",minlat=%" PRIu64
                          ",avglat=%" PRIu64 ",maxlat=%" PRIu64,
                          last->zxid, last->answered_ms, last->latency_ms, latency->min,
                          latency->count == 0 ? 0 : latency->total / latency->count, latency->max));
    return err;
}

/* Writes the line of the next connection. */
static enum err put_next(struct zk_report *report, bool with_details, struct buffer *out,
                         bool *out_end)
{
    struct zk_client *zk = report->next;
    enum err err = ERR_OK;

    *out_end = zk == NULL;
    if (zk == NULL) {
        return ERR_OK;
    }
    report->next = LIST_NEXT(zk, link);
    err = put_connection(zk->client, out);
    if (with_details) {
        zk_note(&err, put_connection_details(zk->client, out));
    }
    zk_note(&err, buffer_printf(out, ")\n"));
    return err;
}

static enum err put_short(struct replica *replica, struct zk_report *report, struct buffer *out,
                          bool *out_end)
{
    (void)replica;
    return put_next(report, /* with_details */ false, out, out_end);
}

static enum err put_long(struct replica *replica, struct zk_report *report, struct buffer *out,
                         bool *out_end)
{
    (void)replica;
    return put_next(report, /* with_details */ true, out, out_end);
}

static enum err word_srvr(struct replica *replica, struct buffer *out)
{
    enum err err = put_version(out);

    if (err != ERR_OK) {
        return err;
    }
    return put_server(replica, out);
}

static enum err word_stat(struct replica *replica, struct buffer *out)
{
    enum err err = put_version(out);

    (void)replica;
    zk_note(&err, buffer_printf(out, "Clients:\n"));
    return err;
}

static enum err put_stat_end(struct replica *replica, struct buffer *out)
{
    enum err err = buffer_printf(out, "\n");

    if (err != ERR_OK) {
        return err;
    }
    return put_server(replica, out);
}

static const struct zk_report_kind connections_short = {put_short, put_stat_end};
static const struct zk_report_kind connections_long = {put_long, zk_put_line_end};

/* ---- mntr ---- */

static enum err put_row(struct buffer *out, const char *key, uint64_t value)
{
    return buffer_printf(out, "zk_%s\t%" PRIu64 "\n", key, value);
}

/* Writes the rows that only a leader has. Every active peer counts as synced. */
static enum err put_followers(const struct replica *replica, struct buffer *out)
{
    const struct raft_members *members = members_now(replica);
    struct raft_status raft;
    uint64_t quorum = 1;
    uint64_t learners = 0;
    uint64_t followers = 0;
    uint64_t observers = 0;
    enum err err = ERR_OK;

    replica_raft_status(replica, &raft);
    for (size_t i = 0; i < raft.peer_count; i++) {
        const struct raft_member *member = raft_members_find(members, raft.peer[i].id);
        bool votes = member != NULL && member->voter;
        quorum += votes ? 1 : 0;
        if (raft.peer[i].active) {
            learners++;
            followers += votes ? 1 : 0;
            observers += votes ? 0 : 1;
        }
    }
    zk_note(&err, put_row(out, "synced_followers", followers));
    zk_note(&err, put_row(out, "synced_non_voting_followers", 0));
    zk_note(&err, put_row(out, "synced_observers", observers));
    zk_note(&err, put_row(out, "learners", learners));
    zk_note(&err, put_row(out, "followers", learners)); /* as it was called before 3.6 */
    zk_note(&err, put_row(out, "quorum_size", quorum));
    zk_note(&err, put_row(out, "pending_syncs", waits_count(replica)));
    zk_note(&err, put_row(out, "leader_uptime", replica->now_ms - replica->zk->leads_since_ms));
    return err;
}

static enum err put_sizes(struct buffer *out, const struct zk_sizes *sizes, const char *what)
{
    if (!sizes->any) {
        return buffer_printf(out, "zk_last_%s\t-1\nzk_max_%s\t-1\nzk_min_%s\t-1\n", what, what,
                             what);
    }
    return buffer_printf(
        out, "zk_last_%s\t%" PRIu64 "\nzk_max_%s\t%" PRIu64 "\nzk_min_%s\t%" PRIu64 "\n", what,
        sizes->last, what, sizes->max, what, sizes->min);
}

static enum err put_tree(struct replica *replica, struct buffer *out)
{
    enum err err = put_row(out, "znode_count", tree_node_count(replica->tree));

    zk_note(&err, put_row(out, "watch_count", zk_watches_count(replica->zk->watches)));
    zk_note(&err, put_row(out, "ephemerals_count", tree_owned_count(replica->tree)));
    zk_note(&err, put_row(out, "approximate_data_size", tree_data_bytes(replica->tree)));
    zk_note(&err, put_row(out, "global_sessions", sessions_count(replica->sessions)));
    if (!is_alone(replica)) {
        zk_note(&err, put_row(out, "local_sessions", 0)); /* All sessions are global. */
    }
    return err;
}

static enum err put_counters(struct replica *replica, struct buffer *out)
{
    const struct zk *zk = replica->zk;
    struct replica_host host = host_of(replica);
    enum err err = buffer_printf(out, "zk_avg_latency\t");

    zk_note(&err, zk_put_average(out, &zk->counts.latency));
    zk_note(&err, buffer_printf(out, "\n"));
    zk_note(&err, put_row(out, "max_latency", zk->counts.latency.max));
    zk_note(&err, put_row(out, "min_latency", zk->counts.latency.min));
    zk_note(&err, put_row(out, "packets_received", zk->counts.received));
    zk_note(&err, put_row(out, "packets_sent", zk->counts.sent));
    zk_note(&err, put_row(out, "num_alive_connections", replica->zk->client_count));
    zk_note(&err, put_row(out, "outstanding_requests", count_outstanding(replica)));
    zk_note(&err, put_row(out, "uptime", replica->now_ms - replica->started_ms));
    zk_note(&err, put_row(out, "open_file_descriptor_count", host.files_open));
    zk_note(&err, put_row(out, "max_file_descriptor_count", host.files_max));
    zk_note(&err, put_sizes(out, &zk->answers, "client_response_size"));
    zk_note(&err, put_row(out, "auth_failed_count", zk->auth_failed));
    zk_note(&err, put_row(out, "connection_request_count", zk->sessions_asked));
    zk_note(&err, put_row(out, "connection_rejected", zk->refused));
    zk_note(&err, put_row(out, "large_requests_rejected", zk->too_large));
    zk_note(&err, put_row(out, "bytes_received_count", zk->received_bytes));
    zk_note(&err, put_row(out, "response_bytes", zk->sent_bytes));
    return err;
}

static enum err word_mntr(struct replica *replica, struct buffer *out)
{
    bool leads = replica->leader == replica->identity.id;
    enum err err =
        buffer_printf(out, "zk_version\t%s\nzk_server_state\t%s\n", VERSION, mode_name(replica));

    if (!is_alone(replica)) {
        zk_note(&err, buffer_printf(out, "zk_peer_state\t%s - broadcast\n",
                                    leads                                         ? "leading"
                                    : strcmp(mode_name(replica), "observer") == 0 ? "observing"
                                                                                  : "following"));
    }
    if (err == ERR_OK) {
        err = put_counters(replica, out);
    }
    if (err == ERR_OK) {
        err = put_tree(replica, out);
    }
    if (err == ERR_OK && leads && !is_alone(replica)) {
        err = put_followers(replica, out);
        zk_note(&err, put_sizes(out, &replica->zk->proposals, "proposal_size"));
    }
    return err;
}

/* ---- conf, envi, dirs ---- */

/* The port on which this replica listens for other replicas; 0: unknown. */
static unsigned long peer_port(const struct replica *replica)
{
    const struct raft_member *self = raft_members_find(members_now(replica), replica->identity.id);
    const char *colon = self != NULL ? strrchr(self->address, ':') : NULL;

    return colon != NULL ? strtoul(colon + 1, NULL, 10) : 0;
}

/* Elections use the peer port too. initLimit and syncLimit are the election timeout in ticks: after that much silence a
 * follower looks for another leader. The members are listed as in /zookeeper/config. */
static enum err put_members(const struct replica *replica, struct buffer *out)
{
    unsigned limit = (replica->options.election_max_ms + ZK_TICK_MS - 1) / ZK_TICK_MS;
    unsigned long port = peer_port(replica);
    struct buffer text = {0};
    enum err err = buffer_printf(out,
                                 "initLimit=%u\nsyncLimit=%u\nelectionAlg=3\nelectionPort=%lu\n"
                                 "quorumPort=%lu\npeerType=%d\nmembership: \n",
                                 limit, limit, port, port,
                                 strcmp(mode_name(replica), "observer") == 0 ? 1 : 0);

    if (tree_config_text(replica->tree, &text) == 0) {
        zk_note(&err, buffer_printf(&text, "version=0")); /* No leader has written it yet. */
    }
    /* No line end: ZooKeeper's has none. */
    zk_note(&err, buffer_append(out, text.data, text.len));
    buffer_done(&text);
    return err;
}

static enum err word_conf(struct replica *replica, struct buffer *out)
{
    const struct zk_options *options = &replica->zk->options;
    struct replica_host host = host_of(replica);
    enum err err = buffer_printf(
        out,
        "clientPort=%u\nsecureClientPort=-1\ndataDir=%s/store\ndataDirSize=%" PRIu64
        "\ndataLogDir=%s/log\ndataLogSize=%" PRIu64 "\ntickTime=%u\nmaxClientCnxns=%" PRIu32
        "\nminSessionTimeout=%" PRIu32 "\nmaxSessionTimeout=%" PRIu32
        "\nclientPortListenBacklog=-1\nserverId=%" PRIu64 "\n",
        (unsigned)host.client_port, host.data, host.store_bytes, host.data, host.log_bytes,
        ZK_TICK_MS, options->connections_max, options->timeout_ms_min, options->timeout_ms_max,
        is_alone(replica) ? 0 : replica->identity.id);

    return err == ERR_OK && !is_alone(replica) ? put_members(replica, out) : err;
}

static enum err word_envi(struct replica *replica, struct buffer *out)
{
    struct replica_host host = host_of(replica);

    return buffer_printf(
        out,
        "Environment:\nzookeeper.version=%s\nhost.name=%s\nos.name=%s\nos.arch=%s\nos.version=%s\n"
        "user.name=%s\nuser.home=%s\nuser.dir=%s\nos.memory.free=%" PRIu64
        "MB\nos.memory.max=%" PRIu64 "MB\nos.memory.total=%" PRIu64 "MB\n",
        VERSION, host.name, host.system, host.machine, host.release, host.user, host.home,
        host.folder, host.memory_free_bytes / MIB, host.memory_total_bytes / MIB,
        host.memory_total_bytes / MIB);
}

static enum err word_dirs(struct replica *replica, struct buffer *out)
{
    struct replica_host host = host_of(replica);

    return buffer_printf(out, "datadir_size: %" PRIu64 "\nlogdir_size: %" PRIu64 "\n",
                         host.store_bytes, host.log_bytes);
}

/* ---- the short ones ---- */

static enum err word_ruok(struct replica *replica, struct buffer *out)
{
    (void)replica;
    return buffer_printf(out, "imok");
}

static enum err word_isro(struct replica *replica, struct buffer *out)
{
    const char *how = replica->zk->serves_read_only ? "ro" : "rw";

    return buffer_printf(out, "%s", is_serving(replica) ? how : "null");
}

static enum err word_crst(struct replica *replica, struct buffer *out)
{
    struct zk_client *zk = NULL;

    LIST_FOREACH(zk, &replica->zk->clients, link)
    {
        zk_count_reset_client(zk);
    }
    return buffer_printf(out, "Connection stats reset.\n");
}

static enum err word_srst(struct replica *replica, struct buffer *out)
{
    zk_count_reset(replica->zk);
    return buffer_printf(out, "Server stats reset.\n");
}

/* ---- the table ---- */

struct word {
    char name[5];
    bool always; /* answered even if the replica is not serving */
    enum err (*answer)(struct replica *replica, struct buffer *out);
    /* lines that follow `answer`; both NULL: the word is never answered */
    const struct zk_report_kind *lines;
};

/* gtmk and stmk are never answered: their trace mask belongs to ZooKeeper's own log. */
static const struct word words[] = {
    {"ruok", true, word_ruok, NULL},
    {"srvr", false, word_srvr, NULL},
    {"stat", false, word_stat, &connections_short},
    {"mntr", false, word_mntr, NULL},
    {"cons", false, NULL, &connections_long},
    {"conf", false, word_conf, NULL},
    {"envi", true, word_envi, NULL},
    {"dirs", false, word_dirs, NULL},
    {"isro", true, word_isro, NULL},
    {"wchs", false, zk_dump_watches, NULL},
    {"wchc", false, NULL, &zk_watches_by_session},
    {"wchp", false, NULL, &zk_watches_by_path},
    {"crst", false, word_crst, NULL},
    {"srst", false, word_srst, NULL},
    {"dump", false, NULL, &zk_dump_sessions},
    {"gtmk", true, NULL, NULL},
    {"stmk", true, NULL, NULL},
};

static const struct word *find_word(const uint8_t name[static 4])
{
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (memcmp(words[i].name, name, 4) == 0) {
            return &words[i];
        }
    }
    return NULL;
}

/* Follows ZooKeeper's 4lw.commands.whitelist. srvr is always allowed because zkServer.sh needs it, and isro is allowed
 * in read-only mode because read-only clients need it. */
static bool is_allowed(const struct zk_options *options, const char *name)
{
    const char *at = options->words;

    if (strcmp(name, "srvr") == 0 || (options->read_only && strcmp(name, "isro") == 0)) {
        return true;
    }
    while (*at != '\0') {
        size_t len = strcspn(at, ", \t");
        if ((len == 4 && memcmp(at, name, 4) == 0) || (len == 1 && *at == '*')) {
            return true;
        }
        at += len;
        at += strspn(at, ", \t");
    }
    return false;
}

/* If the word must be refused, writes the reason and returns true. */
static bool refuse_word(const struct replica *replica, const struct word *word, struct buffer *out,
                        enum err *out_err)
{
    bool has_answer = word->answer != NULL || word->lines != NULL;

    if (!has_answer || !is_allowed(&replica->zk->options, word->name)) {
        *out_err = buffer_printf(out, "%s is not executed because it is not in the whitelist.\n",
                                 word->name);
        return true;
    }
    if (!is_serving(replica) && !word->always) {
        *out_err = buffer_printf(out, NOT_SERVING);
        return true;
    }
    return false;
}

enum err zk_word_text(struct replica *replica, const char *name, struct buffer *out)
{
    const struct word *word = strlen(name) == 4 ? find_word((const uint8_t *)name) : NULL;

    return word != NULL && word->answer != NULL ? word->answer(replica, out) : ERR_NO_NODE;
}

void zk_word_answered(struct replica *replica, struct client *client)
{
    zk_of(client)->counts.sent++;
    replica->zk->counts.sent++;
    client_end(replica, client, "a four-letter word");
}

enum err zk_word(struct replica *replica, struct client *client, const uint8_t name[static 4])
{
    const struct word *word = find_word(name);
    struct buffer out = {.max = SEND_QUEUE_BYTES_MAX};
    bool is_refused = false;
    enum err err = ERR_OK;

    if (word == NULL || client->protocol != NULL) {
        return ERR_MALFORMED;
    }
    err = zk_client_begin(replica, client);
    if (err != ERR_OK) {
        return err;
    }
    zk_count_received(replica, client, 4);
    is_refused = refuse_word(replica, word, &out, &err);
    if (!is_refused && word->answer != NULL) {
        err = word->answer(replica, &out);
    }
    if (err == ERR_OK && out.len != 0) {
        client_send_bytes(replica, client, out.data, out.len);
    }
    buffer_done(&out);
    if (err == ERR_OK && !is_refused && word->lines != NULL) {
        return zk_report_begin(replica, client, word->lines);
    }
    if (err == ERR_OK) {
        zk_word_answered(replica, client);
    }
    return err;
}
