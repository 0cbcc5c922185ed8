/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports: the answers to stat, cons, wchc, wchp and dump, in the format of ZooKeeper 3.8. There may be a million
 * lines, so one page is sent per iteration. Each line shows the state when it is written.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "server/zk/zk_words.h"

#include "common/base/array.h"
#include "common/base/text.h"

#define PAGE_STEPS    1000u        /* maximum number of connections or watches per iteration */
#define PAGE_BYTES    (128u * KIB) /* approximate maximum of bytes sent per iteration */
#define SESSIONS_PAGE 200u         /* sessions collected in one step */
/* Each node counts as this many steps, because finding its path takes several lookups. */
#define NODE_COST 4u

/* The phases of `dump`, in their order. */
enum dump_phase {
    COLLECT_SESSIONS,
    WRITE_SESSIONS,
    WRITE_NODES,
    COLLECT_CONNECTIONS,
    WRITE_CONNECTIONS,
};

/* A session or connection and its expiry time, in monotonic ms. */
struct expiry {
    uint64_t at_ms; /* expiry time from end_of_tick; on a follower, a session's timeout instead */
    uint64_t session;
    size_t address; /* for a connection: offset in dump.addresses */
};

struct dump {
    enum dump_phase phase;
    ARRAY(struct expiry) expiries;
    struct buffer addresses;
    struct buffer path; /* scratch space for the path of a node */
    size_t at;          /* index of the next expiry */
    size_t set_left;    /* expiries left in the current set */
    uint64_t after;     /* WRITE_NODES: ino of the last node visited, or 0 */
    bool has_head;      /* WRITE_NODES: the session id has been written */
    size_t owners;      /* sessions with ephemeral nodes */
    bool is_leading;    /* this replica was the leader when the dump began */
};

struct zk_report {
    TAILQ_ENTRY(zk_report) link;
    struct replica *replica;
    struct client *client;
    enum zk_report_kind kind;
    struct buffer *out;     /* the page being written */
    size_t left;            /* budget left in this iteration; each line costs at least 1 */
    struct zk_client *next; /* next connection to list, or NULL */
    struct zk_watch_cursor cursor;
    uint64_t group; /* the last cursor.group whose heading was written */
    struct dump dump;
};

/* Returns the next connection and advances; NULL at the end. */
static const struct zk_client *next_connection(struct zk_report *report)
{
    const struct zk_client *zk = report->next;

    report->next = zk != NULL ? LIST_NEXT(zk, link) : NULL;
    return zk;
}

/* Writes a path on a line of its own. Mounts can create names with newlines, and clients can watch such paths. */
static void put_path(struct buffer *out, const char *indent, const uint8_t *path, size_t len)
{
    buffer_printf(out, "%s", indent);
    text_escape(out, path, len, /* blanks_too */ false);
    buffer_printf(out, "\n");
}

/* ---- stat, cons ---- */

static struct zk_connection describe(const struct zk_client *zk)
{
    const struct zk_latency *latency = &zk->counts.latency;

    return (struct zk_connection){
        .address = zk->client->origin.address,
        .is_read = zk->has_connect_request && !zk->client->was_full,
        .outstanding = zk->client->waiting,
        .received = zk->counts.received,
        .sent = zk->counts.sent,
        .session = zk->client->session,
        .timeout_ms = zk->timeout_ms,
        .established_ms = zk->connected_ns / 1000000,
        .last_operation = zk_type_name(zk->last.type),
        .last_xid = zk->last.xid,
        .last_zxid = zk->last.zxid,
        .last_answered_ms = zk->last.answered_ms,
        .last_latency_ms = zk->last.latency_ms,
        .min_latency_ms = latency->min,
        .average_latency_ms = latency->count == 0 ? 0 : latency->total / latency->count,
        .max_latency_ms = latency->max,
    };
}

void zk_connections(const struct replica *replica,
                    void (*each)(void *arg, const struct zk_connection *connection), void *arg)
{
    const struct zk_client *zk = NULL;

    LIST_FOREACH(zk, &replica->zk->clients, link)
    {
        const struct zk_connection connection = describe(zk);
        each(arg, &connection);
    }
}

static void put_details(const struct zk_connection *connection, struct buffer *out)
{
    buffer_printf(out, ",sid=0x%" PRIx64 ",lop=%s,est=%" PRId64 ",to=%" PRIu32, connection->session,
                  connection->last_operation, connection->established_ms, connection->timeout_ms);
    if (connection->last_xid >= 0) {
        buffer_printf(out, ",lcxid=0x%" PRIx64, (uint64_t)connection->last_xid);
    }
    buffer_printf(out, ",lzxid=0x%" PRIx64 ",lresp=%" PRIu64 ",llat=%" PRIu64,
                  connection->last_zxid, connection->last_answered_ms, connection->last_latency_ms);
    buffer_printf(out, ",minlat=%" PRIu64 ",avglat=%" PRIu64 ",maxlat=%" PRIu64,
                  connection->min_latency_ms, connection->average_latency_ms,
                  connection->max_latency_ms);
}

/* Writes the line for the next connection. Like all step functions, returns false if there is nothing left to write. */
static bool step_connections(struct zk_report *report)
{
    const struct zk_client *zk = next_connection(report);

    if (zk == NULL) {
        return false;
    }
    const struct zk_connection connection = describe(zk);
    buffer_printf(report->out, " /%s[%d](queued=%" PRIu64 ",recved=%" PRIu64 ",sent=%" PRIu64,
                  connection.address, connection.is_read ? 1 : 0, connection.outstanding,
                  connection.received, connection.sent);
    if (report->kind == REPORT_CONS && connection.session != 0) {
        put_details(&connection, report->out);
    }
    buffer_printf(report->out, ")\n");
    return true;
}

/* ---- wchc, wchp ---- */

/* Writes a watch, after the heading of its session (wchc) or path (wchp). ZooKeeper shows only data watches. */
static void put_watch(struct zk_report *report, const struct zk_watched *watch)
{
    const struct client *client = watch->watcher->client;

    if (client == NULL || (watch->bits & WATCH_ANY_DATA) == 0) {
        return;
    }
    bool is_first = report->group != report->cursor.group;
    report->group = report->cursor.group;
    if (report->kind == REPORT_WCHC) {
        if (is_first) {
            buffer_printf(report->out, "0x%" PRIx64 "\n", client->session);
        }
        put_path(report->out, "\t", watch->path, watch->len);
    } else {
        if (is_first) {
            put_path(report->out, "", watch->path, watch->len);
        }
        buffer_printf(report->out, "\t0x%" PRIx64 "\n", client->session);
    }
}

static bool step_watches(struct zk_report *report)
{
    bool is_by_path = report->kind == REPORT_WCHP;
    struct zk_watched watch;

    /* Write the cursor's next watch. wchc lists the watches by client, so it skips this step until zk_cursor_move below
     * has selected a client. Until then the cursor iterates over all paths, which is the order of wchp. */
    if ((is_by_path || report->cursor.path == NULL) && zk_cursor_next(&report->cursor, &watch)) {
        put_watch(report, &watch);
        return true;
    }
    const struct zk_client *zk = is_by_path ? NULL : next_connection(report);
    if (zk != NULL) {
        zk_cursor_move(&report->cursor, &zk->watcher);
    }
    return zk != NULL;
}

/* ---- dump: expiry times of sessions and connections, and the ephemeral nodes ---- */

static size_t count_of(const struct dump *dump)
{
    return dump->expiries.count;
}

static struct expiry *expiry_at(const struct dump *dump, size_t at)
{
    return &dump->expiries.items[at];
}

/* Rounds a time up to the end of its ZooKeeper tick. `dump` groups the sessions into sets, one set for each tick in
 * which sessions expire. */
static uint64_t end_of_tick(uint64_t ms)
{
    return (ms / ZK_TICK_MS + 1) * ZK_TICK_MS;
}

struct session_page {
    struct zk_report *report;
    size_t left;
};

static bool collect_session(void *arg, const struct tree_session *session)
{
    struct session_page *page = arg;
    struct zk_report *report = page->report;
    const struct session *known = sessions_find(report->replica->sessions, session->id);
    /* A follower does not know when sessions expire, so it shows their timeouts instead. */
    struct expiry expiry = {.at_ms = session->timeout_ms, .session = session->id};

    if (page->left == 0) {
        return false;
    }
    page->left--;
    if (report->dump.is_leading) {
        expiry.at_ms = known != NULL ? end_of_tick(known->deadline_ms) : 0;
    }
    ARRAY_APPEND(&report->dump.expiries, expiry);
    return true;
}

/* Collects one page of sessions. Returns true after the last. */
static bool collect_sessions(struct zk_report *report)
{
    struct tree *tree = report->replica->tree;
    struct dump *dump = &report->dump;
    struct session_page page = {.report = report, .left = SESSIONS_PAGE};
    size_t before = count_of(dump);

    tree_sessions(tree, before != 0 ? expiry_at(dump, before - 1)->session : 0, collect_session,
                  &page);
    for (size_t i = before; i < count_of(dump); i++) {
        dump->owners += tree_session_ephemerals(tree, expiry_at(dump, i)->session) != 0 ? 1 : 0;
    }
    zk_spend(&report->left, SESSIONS_PAGE);
    return page.left != 0;
}

static void collect_connection(struct zk_report *report, const struct zk_client *zk)
{
    const char *address = zk->client->origin.address;
    struct expiry expiry = {.at_ms = end_of_tick(zk->arrived_ms + zk->timeout_ms),
                            .session = zk->client->session,
                            .address = report->dump.addresses.len};

    buffer_append(&report->dump.addresses, address, strlen(address) + 1);
    ARRAY_APPEND(&report->dump.expiries, expiry);
}

static int compare_expiries(const void *a, const void *b)
{
    const struct expiry *left = a;
    const struct expiry *right = b;

    if (left->at_ms != right->at_ms) {
        return left->at_ms < right->at_ms ? -1 : 1;
    }
    return (left->session > right->session) - (left->session < right->session);
}

/* Returns the number of expiries in the set that begins at index `at`. */
static size_t set_size(const struct dump *dump, size_t at)
{
    size_t end = at;

    while (end < count_of(dump) && expiry_at(dump, end)->at_ms == expiry_at(dump, at)->at_ms) {
        end++;
    }
    return end - at;
}

/* Sorts the expiries and writes their heading. `title` is "Session" or "Connections". */
static void begin_sets(struct zk_report *report, const char *title)
{
    struct dump *dump = &report->dump;
    size_t sets = 0;

    if (count_of(dump) > 1) {
        qsort(dump->expiries.items, count_of(dump), sizeof(struct expiry), compare_expiries);
    }
    for (size_t i = 0; i < count_of(dump); i += set_size(dump, i)) {
        sets++;
    }
    buffer_printf(report->out, "%s Sets (%zu)/(%zu):\n", title, sets, count_of(dump));
}

/* Returns the next expiry. If that is the first of its set, writes a heading with the date in Java's format. */
static const struct expiry *next_in_set(struct zk_report *report)
{
    struct dump *dump = &report->dump;

    if (dump->set_left == 0) {
        int64_t in_ms =
            (int64_t)expiry_at(dump, dump->at)->at_ms - (int64_t)report->replica->now_ms;
        time_t at = (time_t)(report->replica->time_ns / 1000000000 + in_ms / 1000);
        struct tm fields = {0};
        char date[64];
        bool has_date = gmtime_r(&at, &fields) != NULL &&
                        strftime(date, sizeof date, "%a %b %d %H:%M:%S UTC %Y", &fields) != 0;
        dump->set_left = set_size(dump, dump->at);
        buffer_printf(report->out, "%zu expire at %s:\n", dump->set_left, has_date ? date : "");
    }
    dump->set_left--;
    return expiry_at(dump, dump->at++);
}

static void put_expiry(struct zk_report *report)
{
    struct dump *dump = &report->dump;

    if (dump->phase == WRITE_CONNECTIONS) {
        const struct expiry *expiry = next_in_set(report);
        buffer_printf(report->out, "\tip: /%s sessionId: 0x%" PRIx64 "\n",
                      (const char *)dump->addresses.data + expiry->address, expiry->session);
    } else if (dump->is_leading) {
        const struct expiry *expiry = next_in_set(report);
        buffer_printf(report->out, "\t0x%" PRIx64 "\n", expiry->session);
    } else {
        const struct expiry *expiry = expiry_at(dump, dump->at++);
        buffer_printf(report->out, "0x%" PRIx64 "\t%" PRIu64 "ms\n", expiry->session,
                      expiry->at_ms);
    }
}

static bool put_node(void *arg, uint64_t ino)
{
    struct zk_report *report = arg;
    struct dump *dump = &report->dump;

    if (report->left == 0) {
        return false;
    }
    zk_spend(&report->left, NODE_COST);
    if (tree_path(report->replica->tree, ino, &dump->path) == ERR_OK) {
        if (!dump->has_head) {
            dump->has_head = true;
            buffer_printf(report->out, "0x%" PRIx64 ":\n", expiry_at(dump, dump->at)->session);
        }
        put_path(report->out, "\t", dump->path.data, dump->path.len);
    }
    dump->after = ino;
    return true;
}

/* Writes as many ephemeral nodes of the current session as this iteration allows. */
static void put_nodes(struct zk_report *report)
{
    struct dump *dump = &report->dump;
    uint64_t session = expiry_at(dump, dump->at)->session;

    if (tree_ephemerals(report->replica->tree, session, dump->after, put_node, report)) {
        dump->at++;
        dump->after = 0;
        dump->has_head = false;
    }
}

/* Ends the current phase, and writes the heading of the next one. */
static void next_phase(struct zk_report *report)
{
    struct dump *dump = &report->dump;

    dump->phase++;
    dump->at = 0;
    if (dump->phase == WRITE_SESSIONS && dump->is_leading) {
        buffer_printf(report->out, "SessionTracker dump:\n");
        begin_sets(report, "Session");
    } else if (dump->phase == WRITE_SESSIONS) {
        buffer_printf(report->out, "SessionTracker dump:\nGlobal Sessions(%zu):\n", count_of(dump));
    } else if (dump->phase == WRITE_NODES) {
        buffer_printf(report->out, "ephemeral nodes dump:\nSessions with Ephemerals (%zu):\n",
                      dump->owners);
    } else if (dump->phase == COLLECT_CONNECTIONS) {
        dump->expiries.count = 0;
    } else {
        buffer_printf(report->out, "Connections dump:\n");
        begin_sets(report, "Connections");
    }
}

static bool step_dump(struct zk_report *report)
{
    enum dump_phase phase = report->dump.phase;
    bool has_next = report->dump.at < count_of(&report->dump);

    if (phase == COLLECT_SESSIONS) {
        if (collect_sessions(report)) {
            next_phase(report);
        }
    } else if (phase == COLLECT_CONNECTIONS && report->next != NULL) {
        collect_connection(report, next_connection(report));
    } else if (phase == WRITE_NODES && has_next) {
        put_nodes(report);
    } else if (phase != COLLECT_CONNECTIONS && has_next) {
        put_expiry(report);
    } else if (phase != WRITE_CONNECTIONS) {
        next_phase(report);
    } else {
        return false;
    }
    return true;
}

/* ---- pages ---- */

static void report_free(struct replica *replica, struct zk_report *report)
{
    TAILQ_REMOVE(&replica->zk->reports, report, link);
    LIST_REMOVE(&report->cursor, link);
    ARRAY_DONE(&report->dump.expiries);
    buffer_done(&report->dump.addresses);
    buffer_done(&report->dump.path);
    free(report);
}

/* Sends the next page. Frees the report after the last. */
static void send_page(struct replica *replica, struct zk_report *report)
{
    static bool (*const steps[])(struct zk_report * report) = {[REPORT_STAT] = step_connections,
                                                               [REPORT_CONS] = step_connections,
                                                               [REPORT_WCHC] = step_watches,
                                                               [REPORT_WCHP] = step_watches,
                                                               [REPORT_DUMP] = step_dump};
    struct client *client = report->client;
    AUTO(buffer_done) struct buffer page = {0};
    bool has_more = true;

    report->out = &page;
    report->left = PAGE_STEPS;
    while (has_more && report->left > 0 && page.len < PAGE_BYTES) {
        report->left--;
        has_more = steps[report->kind](report);
    }
    if (!has_more && report->kind != REPORT_DUMP) {
        buffer_printf(report->out, "\n");
    }
    if (!has_more && report->kind == REPORT_STAT) {
        zk_put_server(replica, report->out);
    }
    report->out = NULL;
    if (page.len != 0) {
        client_send_bytes(replica, client, page.data, page.len);
    }
    if (!has_more) {
        report_free(replica, report);
        zk_word_answered(replica, client);
    }
}

void zk_report_begin(struct replica *replica, struct client *client, enum zk_report_kind kind)
{
    struct zk_report *report = xmalloc(sizeof *report);

    *report = (struct zk_report){.replica = replica,
                                 .client = client,
                                 .kind = kind,
                                 .next = LIST_FIRST(&replica->zk->clients),
                                 .dump.is_leading = replica->leader == replica->identity.id};
    zk_cursor_begin(&replica->zk->watches, &report->cursor);
    TAILQ_INSERT_TAIL(&replica->zk->reports, report, link);
    send_page(replica, report);
}

void zk_reports_closed(struct replica *replica, const struct zk_client *zk)
{
    struct zk_report *report = TAILQ_FIRST(&replica->zk->reports);

    while (report != NULL) {
        struct zk_report *next = TAILQ_NEXT(report, link);
        report->next = report->next == zk ? LIST_NEXT(zk, link) : report->next;
        if (report->client == zk->client) {
            report_free(replica, report);
        }
        report = next;
    }
}

bool zk_reports_iteration(struct replica *replica)
{
    struct zk_report *report = NULL;

    TAILQ_FOREACH(report, &replica->zk->reports, link)
    {
        if (!zk_of(report->client)->is_ending &&
            zk_can_send(replica, report->client, /* for_large */ false)) {
            TAILQ_REMOVE(&replica->zk->reports, report, link);
            TAILQ_INSERT_TAIL(&replica->zk->reports, report, link);
            send_page(replica, report);
            return !TAILQ_EMPTY(&replica->zk->reports);
        }
    }
    return false;
}
