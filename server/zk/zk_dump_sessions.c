/* SPDX-License-Identifier: Apache-2.0
 *
 * The four-letter word `dump`: expiry times of sessions and connections, and the ephemeral nodes. There may be 65,000
 * sessions with a million nodes, so the answer is built in steps (zk_report.h). The texts are ZooKeeper 3.8's.
 *
 *     SESSIONS --(all gathered)--> SESSION_LINES --> NODES --> CONNECTIONS --(all gathered)--> CONNECTION_LINES
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "server/zk/zk_internal.h"

#define DATE_BYTES    64u
#define SESSIONS_PAGE 200u /* sessions gathered in one step */
#define NODE_COST     4u   /* in steps: finding a path takes several lookups */

enum dump_step {
    SESSIONS,
    SESSION_LINES,
    NODES,
    CONNECTIONS,
    CONNECTION_LINES,
};

/* A session or connection and its expiry time, in monotonic ms. */
struct ending {
    uint64_t at_ms; /* the end of the tick in which it expires */
    uint64_t session;
    size_t address; /* for a connection: offset in zk_dump.addresses */
};

struct zk_dump {
    enum dump_step step;
    struct buffer endings; /* array of struct ending */
    struct buffer addresses;
    size_t at;       /* index of the next ending */
    size_t left;     /* endings left in the current set */
    uint64_t after;  /* NODES: the session's last visited inode; 0: none */
    bool has_head;   /* NODES: the session id has been written */
    size_t owners;   /* sessions with ephemeral nodes */
    bool is_leading; /* this replica led when the dump began; followers know no expiry times */
};

void zk_dump_free(struct zk_dump *dump)
{
    if (dump != NULL) {
        buffer_done(&dump->endings);
        buffer_done(&dump->addresses);
        free(dump);
    }
}

static struct ending *endings_of(const struct zk_dump *dump, size_t *out_count)
{
    *out_count = dump->endings.len / sizeof(struct ending);
    return (struct ending *)(void *)dump->endings.data;
}

/* ---- gathering ---- */

/* Sessions that expire in the same tick form one set. */
static uint64_t end_of_tick(uint64_t ms)
{
    return (ms / ZK_TICK_MS + 1) * ZK_TICK_MS;
}

struct page {
    struct replica *replica;
    struct zk_dump *dump;
    size_t left;
    enum err err;
};

static bool gather_session(void *arg, const struct tree_session *session)
{
    struct page *page = arg;
    const struct session *known = sessions_find(page->replica->sessions, session->id);
    struct ending ending = {.at_ms = known != NULL ? end_of_tick(known->deadline_ms) : 0,
                            .session = session->id};

    if (page->left == 0) {
        return false;
    }
    page->left--;
    /* A follower knows no expiry times and shows the timeouts instead. */
    ending.at_ms = page->dump->is_leading ? ending.at_ms : session->timeout_ms;
    page->err = buffer_append(&page->dump->endings, &ending, sizeof ending);
    return page->err == ERR_OK;
}

/* Gathers one page of sessions. Sets *out_end after the last. */
static enum err gather_sessions(struct replica *replica, struct zk_dump *dump, bool *out_end)
{
    struct page page = {.replica = replica, .dump = dump, .left = SESSIONS_PAGE};
    size_t before = 0;
    size_t count = 0;
    struct ending *endings = endings_of(dump, &before);

    tree_sessions(replica->tree, before != 0 ? endings[before - 1].session : 0, gather_session,
                  &page);
    endings = endings_of(dump, &count);
    for (size_t i = before; i < count; i++) {
        dump->owners += tree_session_ephemerals(replica->tree, endings[i].session) != 0 ? 1 : 0;
    }
    *out_end = page.left != 0;
    return page.err;
}

static enum err gather_connection(struct zk_dump *dump, const struct zk_client *zk)
{
    const char *address = zk->client->origin.address;
    struct ending ending = {.at_ms = end_of_tick(zk->came_ms + zk->timeout_ms),
                            .session = zk->client->session,
                            .address = dump->addresses.len};
    enum err err = buffer_append(&dump->addresses, address, strlen(address) + 1);

    if (err != ERR_OK) {
        return err;
    }
    return buffer_append(&dump->endings, &ending, sizeof ending);
}

/* ---- lines ---- */

static int compare_endings(const void *a, const void *b)
{
    const struct ending *left = a;
    const struct ending *right = b;

    if (left->at_ms != right->at_ms) {
        return left->at_ms < right->at_ms ? -1 : 1;
    }
    return left->session < right->session ? -1 : left->session > right->session ? 1 : 0;
}

/* As Java shows a date: "Sat Nov 28 10:45:46 UTC 2026". */
static void format_date(const struct replica *replica, uint64_t at_ms, char to[DATE_BYTES])
{
    time_t at = (time_t)(replica->time_ns / 1000000000 +
                         ((int64_t)at_ms - (int64_t)replica->now_ms) / 1000);
    struct tm fields = {0};

    if (gmtime_r(&at, &fields) == NULL ||
        strftime(to, DATE_BYTES, "%a %b %d %H:%M:%S UTC %Y", &fields) == 0) {
        to[0] = '\0';
    }
}

static size_t count_same(const struct ending *endings, size_t count, size_t at)
{
    size_t end = at;

    while (end < count && endings[end].at_ms == endings[at].at_ms) {
        end++;
    }
    return end - at;
}

static size_t count_sets(const struct ending *endings, size_t count)
{
    size_t sets = 0;

    for (size_t i = 0; i < count; i += count_same(endings, count, i)) {
        sets++;
    }
    return sets;
}

/* Sorts the gathered endings and writes their heading. `what` is "Session" or "Connections". */
static enum err put_sets(struct zk_dump *dump, const char *what, struct buffer *out)
{
    size_t count = 0;
    struct ending *endings = endings_of(dump, &count);

    if (count > 1) {
        qsort(endings, count, sizeof *endings, compare_endings);
    }
    dump->at = 0;
    dump->left = 0;
    return buffer_printf(out, "%s Sets (%zu)/(%zu):\n", what, count_sets(endings, count), count);
}

/* Writes the next ending, preceded by a heading if it starts a set. */
static enum err put_ending(const struct replica *replica, struct zk_dump *dump, struct buffer *out)
{
    size_t count = 0;
    const struct ending *endings = endings_of(dump, &count);
    const struct ending *ending = &endings[dump->at];
    char date[DATE_BYTES];
    enum err err = ERR_OK;

    if (dump->left == 0) {
        dump->left = count_same(endings, count, dump->at);
        format_date(replica, ending->at_ms, date);
        err = buffer_printf(out, "%zu expire at %s:\n", dump->left, date);
    }
    dump->left--;
    dump->at++;
    if (dump->step == CONNECTION_LINES) {
        zk_note(&err, buffer_printf(out, "\tip: /%s sessionId: 0x%" PRIx64 "\n",
                                    (const char *)dump->addresses.data + ending->address,
                                    ending->session));
    } else {
        zk_note(&err, buffer_printf(out, "\t0x%" PRIx64 "\n", ending->session));
    }
    return err;
}

static enum err put_session(const struct replica *replica, struct zk_dump *dump, struct buffer *out)
{
    size_t count = 0;
    const struct ending *ending = &endings_of(dump, &count)[dump->at];

    if (dump->is_leading) {
        return put_ending(replica, dump, out);
    }
    dump->at++;
    return buffer_printf(out, "0x%" PRIx64 "\t%" PRIu64 "ms\n", ending->session, ending->at_ms);
}

/* ---- ephemeral nodes ---- */

struct nodes {
    struct tree *tree;
    struct zk_dump *dump;
    struct buffer *out;
    struct buffer path;
    uint64_t session;
    size_t *left; /* steps left in this turn */
    enum err err;
};

static bool put_node(void *arg, uint64_t ino)
{
    struct nodes *nodes = arg;

    if (*nodes->left == 0 || nodes->err != ERR_OK) {
        return false;
    }
    *nodes->left -= *nodes->left < NODE_COST ? *nodes->left : NODE_COST;
    if (tree_path(nodes->tree, ino, &nodes->path) == ERR_OK) {
        if (!nodes->dump->has_head) {
            nodes->dump->has_head = true;
            zk_note(&nodes->err, buffer_printf(nodes->out, "0x%" PRIx64 ":\n", nodes->session));
        }
        zk_note(&nodes->err, buffer_printf(nodes->out, "\t%.*s\n", (int)nodes->path.len,
                                           (const char *)nodes->path.data));
    }
    nodes->dump->after = ino;
    return true;
}

/* Writes as many ephemeral nodes of the current session as this turn allows. */
static enum err put_nodes(struct replica *replica, struct zk_report *report, struct buffer *out)
{
    struct zk_dump *dump = report->dump;
    size_t count = 0;
    struct nodes nodes = {.tree = replica->tree,
                          .dump = dump,
                          .out = out,
                          .session = endings_of(dump, &count)[dump->at].session,
                          .left = &report->left};

    if (tree_ephemerals(replica->tree, nodes.session, dump->after, put_node, &nodes)) {
        dump->at++;
        dump->after = 0;
        dump->has_head = false;
    }
    buffer_done(&nodes.path);
    return nodes.err;
}

/* ---- the steps ---- */

static enum err begin_session_lines(struct zk_dump *dump, struct buffer *out)
{
    size_t count = 0;
    enum err err = buffer_printf(out, "SessionTracker dump:\n");

    (void)endings_of(dump, &count);
    dump->step = SESSION_LINES;
    if (err != ERR_OK) {
        return err;
    }
    return dump->is_leading ? put_sets(dump, "Session", out)
                            : buffer_printf(out, "Global Sessions(%zu):\n", count);
}

static enum err begin_nodes(struct zk_dump *dump, struct buffer *out)
{
    dump->step = NODES;
    dump->at = 0;
    return buffer_printf(out, "ephemeral nodes dump:\nSessions with Ephemerals (%zu):\n",
                         dump->owners);
}

static enum err begin_connection_lines(struct zk_dump *dump, struct buffer *out)
{
    enum err err = buffer_printf(out, "Connections dump:\n");

    dump->step = CONNECTION_LINES;
    if (err != ERR_OK) {
        return err;
    }
    return put_sets(dump, "Connections", out);
}

static enum err put_next(struct replica *replica, struct zk_report *report, struct buffer *out,
                         bool *out_end)
{
    struct zk_dump *dump = report->dump;
    struct zk_client *zk = report->next;
    bool is_last = dump->at == dump->endings.len / sizeof(struct ending);
    enum err err = ERR_OK;

    switch (dump->step) {
    case SESSIONS:
        err = gather_sessions(replica, dump, &is_last);
        report->left -= report->left < SESSIONS_PAGE ? report->left : SESSIONS_PAGE;
        return err == ERR_OK && is_last ? begin_session_lines(dump, out) : err;
    case SESSION_LINES:
        return is_last ? begin_nodes(dump, out) : put_session(replica, dump, out);
    case NODES:
        if (!is_last) {
            return put_nodes(replica, report, out);
        }
        buffer_clear(&dump->endings);
        dump->step = CONNECTIONS;
        break;
    case CONNECTIONS:
        if (zk == NULL) {
            return begin_connection_lines(dump, out);
        }
        report->next = LIST_NEXT(zk, link);
        return gather_connection(dump, zk);
    case CONNECTION_LINES:
        *out_end = is_last;
        return is_last ? ERR_OK : put_ending(replica, dump, out);
    }
    return ERR_OK;
}

static enum err put(struct replica *replica, struct zk_report *report, struct buffer *out,
                    bool *out_end)
{
    if (report->dump == NULL) {
        report->dump = calloc(1, sizeof *report->dump);
        if (report->dump == NULL) {
            return ERR_MEMORY;
        }
        report->dump->is_leading = replica->leader == replica->identity.id;
    }
    return put_next(replica, report, out, out_end);
}

const struct zk_report_kind zk_dump_sessions = {put, NULL};
