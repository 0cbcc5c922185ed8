/* SPDX-License-Identifier: Apache-2.0
 *
 * A running ZooKeeper as source or target, through its C library.
 *
 * The library has two threads, and one of them runs our callbacks. A callback copies the answer to the operation's
 * output and appends the request to the queue `answered`. The event loop reads that queue. Only the event loop uses the
 * remaining state.
 *
 * An import stops if its next session at the source belongs to the target, or if both ZooKeeper and quorumfs have answered
 * srvr at the source's addresses. A source that is the target ensemble from the start is accepted only with another path.
 * Another ensemble of quorumfs works as a source.
 *
 * In an export, times to live need ZooKeeper's extended types. A sequence number is raised by creating and removing
 * children, which triggers watches. While the export fills a directory that it could not write, that ACL also names the
 * digest user quorumctl-export with a random password. A later --merge into such nodes needs the superuser.
 *
 * Invariants:
 *   1. A request enters the list `sent` when the library gets it, and stays there until the loop has taken the answer.
 *      All other requests wait in the list `lost` to be sent.
 *   2. An operation ends when its last request has ended.
 *   3. An import sends no request in a session before it has looked for that session in its target. The target can
 *      take over the source's address, and a copy onto itself would undo the writes of its clients.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>
/* ZooKeeper's headers also define a struct buffer. */
#define buffer zookeeper_buffer
#include <zookeeper/zookeeper.h>
#undef buffer

#include "common/node/acl.h"
#include "fs/ctl/zookeeper/migrate.h"

#define SESSION_TIMEOUT_MS 30000
#define SIGNAL_CHECK_MS    200u /* while no server answers */
/* Two ensembles of quorumfs use the same session ids. So each import adds up to this much to its timeout, by which it
 * tells its own session from another. */
#define SESSION_MARK_MS       997
#define PACKET_OVERHEAD_BYTES 256u /* bytes of a create besides path, data and ACL */
#define SCHEME_BYTES          16u  /* size of the scheme of an --auth, with its NUL */
#define OWN_USER              "quorumctl-export:"
#define COUNTER_NAME          "/quorumctl-counter"
#define COUNTER_PAIRS         100u /* create/delete pairs in one transaction */
#define COUNTER_BUFFER        8    /* room for the created path, which is not needed */
#define NEEDS_LOGIN           "it requires a login, and quorumctl cannot log in by SASL; "

/* One packet to ZooKeeper, which is sent again if its connection is lost. */
struct request {
    STAILQ_ENTRY(request) link;
    LIST_ENTRY(request) in_sent;
    struct side *side;
    struct migrate_task *task;
    bool reads_acl;        /* this request reads the ACL; OP_READ sends another one for the data */
    struct request *other; /* the operation's second request, while that is pending */
    int rc;
    enum err err;  /* error from copying the answer */
    uint64_t left; /* for OP_RAISE: number of creates that remain */
    struct raise_ops *ops;
};

STAILQ_HEAD(requests, request);

/* A transaction that creates and deletes the same child many times. Each create raises the parent's sequence number.
 * ZooKeeper has no other way to raise that number. */
struct raise_ops {
    char path[PATH_BYTES_MAX + sizeof COUNTER_NAME];
    char made[COUNTER_BUFFER];
    zoo_op_t op[2 * COUNTER_PAIRS];
    zoo_op_result_t result[2 * COUNTER_PAIRS];
};

struct side {
    struct migrate_side side;
    struct migration *migration;
    zhandle_t *handle;
    LIST_HEAD(, request) sent;
    uv_async_t woken;
    uv_timer_t timer;             /* runs while no server answers */
    uint64_t give_up_ms;          /* while `timer` runs */
    const char *const *all_auths; /* SCHEME:PROOF each */
    const char *const *auths;     /* the credentials that the library has not accepted yet */
    /* For migrate_node.admits_session: a digest login with a random password, or "" until a node needs one. */
    char own_login[sizeof OWN_USER + 32];
    bool has_own_login;   /* the library has accepted it for the present session */
    struct requests lost; /* requests that wait for a connection */
    atomic_int state;     /* last reported state of the session */
    atomic_bool auth_refused;
    atomic_bool
        needs_login; /* a server has closed the session, because it lacks a required login */
    struct migrate_search search; /* invariant 3 */
    bool is_checked;              /* the search has allowed the present session */
    bool was_elsewhere;           /* some session was not at the target */
    pthread_mutex_t mutex;        /* protects `answered` */
    struct requests answered;
};

static const struct {
    int rc;
    enum err err;
} codes[] = {
    {ZOK, ERR_OK},
    {ZNONODE, ERR_NO_NODE},
    {ZNODEEXISTS, ERR_EXISTS},
    {ZNOAUTH, ERR_ACCESS},
    {ZAUTHFAILED, ERR_ACCESS},
    {ZSESSIONCLOSEDREQUIRESASLAUTH, ERR_ACCESS},
    {ZBADVERSION, ERR_BAD_VERSION},
    {ZNOTEMPTY, ERR_NOT_EMPTY},
    {ZINVALIDACL, ERR_ACL_INVALID},
    {ZNOCHILDRENFOREPHEMERALS, ERR_EPHEMERAL_CHILDREN},
    {ZBADARGUMENTS, ERR_INVALID},
    {ZUNIMPLEMENTED, ERR_UNSUPPORTED},
    {ZSESSIONEXPIRED, ERR_SESSION_EXPIRED},
    {ZCONNECTIONLOSS, ERR_CLOSED},
    {ZOPERATIONTIMEOUT, ERR_CLOSED},
    {ZINVALIDSTATE, ERR_SESSION_EXPIRED},
    {ZCLOSING, ERR_CLOSED},
    {ZMARSHALLINGERROR, ERR_MALFORMED},
    {-125, ERR_QUOTA}, /* QuotaExceeded, which has no name in the library */
};

static enum err err_of(int rc)
{
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        if (codes[i].rc == rc) {
            return codes[i].err;
        }
    }
    return ERR_INTERNAL;
}

/* ---- on the threads of the library ---- */

static void note_required_login(struct side *side, int rc)
{
    if (rc == ZSESSIONCLOSEDREQUIRESASLAUTH) {
        side->needs_login = true;
        (void)uv_async_send(&side->woken);
    }
}

static void answered(struct request *request, int rc)
{
    struct side *side = request->side;

    request->rc = rc;
    note_required_login(side, rc);
    (void)pthread_mutex_lock(&side->mutex);
    STAILQ_INSERT_TAIL(&side->answered, request, link);
    (void)pthread_mutex_unlock(&side->mutex);
    (void)uv_async_send(&side->woken);
}

static struct request *request_of(const void *data)
{
    return (struct request *)(uintptr_t)data;
}

static void on_watch(zhandle_t *handle, int type, int state, const char *path, void *context)
{
    struct side *side = context;

    (void)handle, (void)path;
    if (type == ZOO_SESSION_EVENT) {
        side->state = state;
        (void)uv_async_send(&side->woken);
    }
}

static void on_auth(int rc, const void *data)
{
    struct side *side = (struct side *)(uintptr_t)data;

    if (rc == ZAUTHFAILED) {
        side->auth_refused = true;
        (void)uv_async_send(&side->woken);
    }
}

/* Converts ZooKeeper's Stat. A Stat does not show whether a node is a container or has a time to live. */
static void take_stat(const struct Stat *stat, struct migrate_node *out)
{
    out->data_bytes = (uint64_t)stat->dataLength;
    /* ZooKeeper reports cversion = 2 * creates - numChildren. Solve this equation for `creates`. cversion can be
     * negative, because a server's built-in nodes count as children but were never created. */
    out->creates = ((uint32_t)stat->cversion + (uint32_t)stat->numChildren) / 2;
    out->owner = (uint64_t)stat->ephemeralOwner;
    out->stamp = migrate_stamp(stat->version, stat->aversion, stat->ctime, stat->mtime);
}

static void on_looked(int rc, const struct String_vector *names, const struct Stat *stat,
                      const void *data)
{
    struct request *request = request_of(data);
    struct migrate_node *out = request->task->subject;

    buffer_clear(&out->names);
    if (rc == ZOK) {
        take_stat(stat, out);
        for (int32_t i = 0; i < names->count && request->err == ERR_OK; i++) {
            size_t len = strlen(names->data[i]);
            if (len <= UINT16_MAX) {
                migrate_add_name(out, names->data[i], len);
            } else {
                request->err = ERR_TOO_BIG;
            }
        }
    }
    answered(request, rc);
}

static void on_data(int rc, const char *value, int len, const struct Stat *stat, const void *data)
{
    struct request *request = request_of(data);

    (void)stat;
    buffer_clear(&request->task->subject->data);
    request->task->subject->null_data = rc == ZOK && len < 0;
    if (rc == ZOK && len > 0) {
        buffer_append(&request->task->subject->data, value, (size_t)len);
    }
    answered(request, rc);
}

/* True if ZooKeeper has replaced the password hash with an x. ZooKeeper does so for clients that are not allowed to set
 * the ACL. */
static bool is_masked(const struct acl_line *line)
{
    return acl_is_scheme(line, "digest") && line->id_len >= 2 &&
           memcmp(line->id + line->id_len - 2, ":x", 2) == 0;
}

static enum err take_line(const struct ACL *acl, struct buffer *out)
{
    size_t scheme_len = strlen(acl->id.scheme);
    size_t id_len = strlen(acl->id.id);
    const struct acl_line line = {.perms = (uint32_t)acl->perms,
                                  .scheme = (const uint8_t *)acl->id.scheme,
                                  .scheme_len = (uint8_t)scheme_len,
                                  .id = (const uint8_t *)acl->id.id,
                                  .id_len = (uint16_t)id_len};

    if (scheme_len > UINT8_MAX || id_len > UINT16_MAX) {
        return ERR_ACL_INVALID;
    }
    return is_masked(&line) ? ERR_ACCESS : acl_append(out, &line);
}

static void on_acl(int rc, struct ACL_vector *acl, struct Stat *stat, const void *data)
{
    struct request *request = request_of(data);

    (void)stat;
    buffer_clear(&request->task->subject->acl);
    for (int32_t i = 0; rc == ZOK && i < acl->count && request->err == ERR_OK; i++) {
        request->err = take_line(&acl->data[i], &request->task->subject->acl);
    }
    answered(request, rc);
}

static void on_made(int rc, const char *path, const void *data)
{
    (void)path;
    answered(request_of(data), rc);
}

static void on_stat(int rc, const struct Stat *stat, const void *data)
{
    (void)stat;
    answered(request_of(data), rc);
}

static void on_void(int rc, const void *data)
{
    answered(request_of(data), rc);
}

/* ---- sending ---- */

/* Converts an ACL to the library's form. The strings follow the vector in the same allocation. */
static void acl_vector(const struct buffer *list, struct ACL_vector *out)
{
    struct acl_line line;
    size_t at = 0;
    size_t count = 0;

    while (acl_next(list->data, list->len, &at, &line)) {
        count++;
    }
    /* list->len bytes are enough for the strings. Each encoded ACL line has two strings and 7 bytes of numbers. The
     * numbers are not copied, which leaves room for the two NULs. */
    out->data = xcalloc(1, count * sizeof *out->data + list->len + 1);
    char *strings = (char *)(out->data + count);
    out->count = 0;
    at = 0;
    while (acl_next(list->data, list->len, &at, &line)) {
        struct ACL *acl = &out->data[out->count++];
        acl->perms = (int32_t)line.perms;
        acl->id.scheme = strings;
        memcpy(strings, line.scheme, line.scheme_len);
        strings += line.scheme_len + 1;
        acl->id.id = strings;
        memcpy(strings, line.id, line.id_len);
        strings += line.id_len + 1;
    }
}

/* Returns the data length to pass to ZooKeeper's library, which expects -1 for null data. */
static int data_len(const struct migrate_node *node)
{
    return node->null_data ? -1 : (int)node->data.len;
}

static int send_raise(struct request *request)
{
    struct raise_ops *ops = request->ops;
    uint64_t pairs = MIN(request->left, COUNTER_PAIRS);

    for (uint64_t i = 0; i < pairs; i++) {
        zoo_create_op_init(&ops->op[2 * i], ops->path, "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_PERSISTENT,
                           ops->made, (int)sizeof ops->made);
        zoo_delete_op_init(&ops->op[2 * i + 1], ops->path, -1);
    }
    return zoo_amulti(request->side->handle, (int)(2 * pairs), ops->op, ops->result, on_void,
                      request);
}

static int send_one(struct request *request, struct ACL_vector *acl)
{
    zhandle_t *handle = request->side->handle;
    const char *path = request->task->path;
    const struct migrate_node *node = request->task->subject;

    switch (request->task->op) {
    case OP_LOOK:
        return zoo_aget_children2(handle, path, 0, on_looked, request);
    case OP_READ:
        return request->reads_acl ? zoo_aget_acl(handle, path, on_acl, request)
                                  : zoo_aget(handle, path, 0, on_data, request);
    case OP_MAKE: {
        int mode = node->ttl_ms != 0 ? ZOO_PERSISTENT_WITH_TTL : ZOO_PERSISTENT;
        return zoo_acreate_ttl(handle, path, (const char *)node->data.data, data_len(node), acl,
                               node->container ? ZOO_CONTAINER : mode,
                               node->ttl_ms != 0 ? (int64_t)node->ttl_ms : -1, on_made, request);
    }
    case OP_SET_DATA:
        return zoo_aset(handle, path, (const char *)node->data.data, data_len(node), -1, on_stat,
                        request);
    case OP_SET_ACL:
        return zoo_aset_acl(handle, path, -1, acl, on_void, request);
    case OP_RAISE:
        return send_raise(request);
    case OP_LIST: /* OP_LOOK returns all names. */
    case OP_STAMP:
    case OP_SEAL:
        break;
    }
    return ZUNIMPLEMENTED;
}

/* Ends a request. An operation with two requests completes only when both have ended, and fails with the first
 * error. */
static void end(struct request *request, enum err err)
{
    struct migrate_task *task = request->task;

    if (task->err == ERR_OK) {
        task->err = err;
    }
    if (request->other != NULL) {
        request->other->other = NULL;
    } else {
        migrate_done(task, task->err);
    }
    free(request->ops);
    free(request);
}

/* True if the error concerns the connection or the session rather than the node. */
static bool is_connection_error(enum err err)
{
    return err == ERR_CLOSED || err == ERR_SESSION_EXPIRED;
}

/* Logs in as a user that only this program knows, once a node needs that. */
static enum err add_own_login(struct side *side, bool is_needed)
{
    uint64_t random[2];

    if (is_needed && side->own_login[0] == '\0') {
        if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
            return ERR_IO;
        }
        (void)snprintf(side->own_login, sizeof side->own_login,
                       OWN_USER "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    }
    if (side->own_login[0] == '\0' || side->has_own_login) {
        return ERR_OK;
    }
    enum err err = err_of(zoo_add_auth(side->handle, "digest", side->own_login,
                                       (int)strlen(side->own_login), on_auth, side));
    side->has_own_login = err == ERR_OK;
    return err;
}

/* Converts the ACL that a node gets at the target. The scheme `auth` stands for the logins of this session. */
static enum err target_acl(const struct migrate_node *node, struct ACL_vector *out)
{
    static const struct acl_line session = {.perms = ACL_ALL,
                                            .scheme = (const uint8_t *)"auth",
                                            .scheme_len = 4,
                                            .id = (const uint8_t *)""};
    AUTO(buffer_done) struct buffer list = {0};

    buffer_append(&list, node->acl.data, node->acl.len);
    if (node->admits_session) {
        TRY(acl_append(&list, &session));
    }
    acl_vector(&list, out);
    return ERR_OK;
}

static void send_request(struct request *request)
{
    const struct migrate_task *task = request->task;
    struct ACL_vector acl = {0};

    if (*request->side->auths != NULL || !request->side->is_checked) {
        STAILQ_INSERT_TAIL(&request->side->lost, request, link);
        (void)uv_async_send(&request->side->woken);
        return;
    }
    bool has_acl = task->op == OP_MAKE || task->op == OP_SET_ACL;
    enum err err = has_acl ? target_acl(task->subject, &acl) : ERR_OK;
    if (err == ERR_OK) {
        err = add_own_login(request->side, task->subject->admits_session);
    }
    request->err = ERR_OK;
    LIST_INSERT_HEAD(&request->side->sent, request, in_sent);
    if (err == ERR_OK) {
        err = err_of(send_one(request, &acl));
    }
    free(acl.data);
    if (err != ERR_OK) {
        LIST_REMOVE(request, in_sent);
    }
    if (is_connection_error(err) && !request->side->migration->failed) {
        STAILQ_INSERT_TAIL(&request->side->lost, request, link);
    } else if (err != ERR_OK) {
        end(request, err);
    }
}

/* ---- on the loop ---- */

/* Removes and returns the first request. Returns NULL if the list is empty. */
static struct request *pop(struct requests *requests)
{
    struct request *request = STAILQ_FIRST(requests);

    if (request != NULL) {
        STAILQ_REMOVE_HEAD(requests, link);
    }
    return request;
}

static void take_answer(struct request *request)
{
    struct side *side = request->side;
    enum err err = err_of(request->rc);

    LIST_REMOVE(request, in_sent);
    if (is_connection_error(err) && !side->migration->failed) {
        request->task->uncertain = request->task->uncertain || request->task->op == OP_MAKE;
        STAILQ_INSERT_TAIL(&side->lost, request, link);
        return;
    }
    if (err == ERR_OK) {
        err = request->err;
    }
    if (err == ERR_OK && request->task->op == OP_RAISE) {
        request->left -= MIN(request->left, COUNTER_PAIRS);
        if (request->left > 0 && !side->migration->ctl->interrupted) {
            send_request(request);
            return;
        }
    }
    end(request, err);
}

static void end_lost(struct side *side, enum err err)
{
    for (struct request *request; (request = pop(&side->lost)) != NULL;) {
        end(request, err);
    }
}

static void on_deadline(uv_timer_t *timer)
{
    struct side *side = timer->data;

    if (side->migration->ctl->interrupted) {
        side->migration->failed = true; /* Further requests end at once, and print no error. */
    } else if (uv_now(timer->loop) >= side->give_up_ms) {
        migrate_fail(side->migration, NULL, side->side.name, ERR_CLOSED, "no server answers");
    } else {
        return;
    }
    end_lost(side, ERR_CLOSED);
}

/* Starts the timer that limits the wait for an unreachable ZooKeeper. Does nothing if the timer is already running. */
static void start_deadline(struct side *side)
{
    if (!uv_is_active((uv_handle_t *)&side->timer)) {
        side->give_up_ms = uv_now(side->timer.loop) + side->migration->unreachable_ms_max;
        (void)uv_timer_start(&side->timer, on_deadline, SIGNAL_CHECK_MS, SIGNAL_CHECK_MS);
    }
}

static void send_lost(struct side *side)
{
    struct requests lost = STAILQ_HEAD_INITIALIZER(lost);

    STAILQ_CONCAT(&lost, &side->lost);
    for (struct request *request; (request = pop(&lost)) != NULL;) {
        send_request(request);
    }
}

/* Parses SCHEME:PROOF; false if malformed. */
static bool parse_auth(const char *auth, char scheme[SCHEME_BYTES], const char **out_proof)
{
    const char *colon = strchr(auth, ':');
    size_t len = colon != NULL ? (size_t)(colon - auth) : SCHEME_BYTES;

    if (len >= SCHEME_BYTES) {
        return false;
    }
    memcpy(scheme, auth, len);
    scheme[len] = '\0';
    *out_proof = colon + 1;
    return true;
}

/* Passes the credentials to ZooKeeper's client library. The library then sends them to each server. It accepts
 * credentials only while it is connected or connecting. Returns false if the library has not accepted all credentials
 * yet. */
static bool send_auths(struct side *side)
{
    char scheme[SCHEME_BYTES];
    const char *proof = NULL;

    while (*side->auths != NULL && parse_auth(*side->auths, scheme, &proof) &&
           zoo_add_auth(side->handle, scheme, proof, (int)strlen(proof), on_auth, side) == ZOK) {
        side->auths++;
    }
    return *side->auths == NULL;
}

static void discard_log(const char *message)
{
    (void)message;
}

static bool open_session(struct side *side)
{
    side->state = ZOO_CONNECTING_STATE;
    side->auths = side->all_auths;
    side->has_own_login = false;
    side->is_checked = !side->migration->imports || side->migration->dry;
    side->handle = zookeeper_init2((const char *)side->migration->place.hosts.data, on_watch,
                                   SESSION_TIMEOUT_MS + 1 + getpid() % SESSION_MARK_MS, NULL, side,
                                   ZOO_NO_LOG_CLIENTENV, discard_log);
    if (side->handle == NULL) {
        migrate_fail(side->migration, NULL, side->side.name, ERR_INVALID, "no such host");
        return false;
    }
    /* Resolve host names again only when a connection is lost, not before each packet. */
    (void)zoo_set_servers_resolution_delay(side->handle, -1);
    return true;
}

static void take_answers(struct side *side)
{
    struct requests answers = STAILQ_HEAD_INITIALIZER(answers);

    (void)pthread_mutex_lock(&side->mutex);
    STAILQ_CONCAT(&answers, &side->answered);
    (void)pthread_mutex_unlock(&side->mutex);
    for (struct request *request; (request = pop(&answers)) != NULL;) {
        take_answer(request);
    }
}

/* Replaces an expired session. This is harmless: the session owns no nodes. */
static void renew_session(struct side *side)
{
    struct request *request = NULL;

    start_deadline(side);
    (void)zookeeper_close(side->handle); /* The library calls no callback after this. */
    side->handle = NULL;
    take_answers(side);
    for (request = LIST_FIRST(&side->sent); request != NULL; request = LIST_FIRST(&side->sent)) {
        request->rc = ZCLOSING;
        take_answer(request);
    }
    (void)open_session(side);
}

/* An import may copy from one path of the ensemble to another, if that is what it began with. */
static void on_searched(void *arg, enum err err, bool is_at_target)
{
    struct side *side = arg;
    struct migration *migration = side->migration;

    if (err == ERR_CANCELED) {
        return; /* by side_free */
    }
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, migration->target->name, err, NULL);
    } else if (is_at_target &&
               (side->was_elsewhere || strcmp(migration->from, migration->to) == 0)) {
        migrate_taken_over(migration);
    } else if (side->handle != NULL &&
               (uint64_t)zoo_client_id(side->handle)->client_id == side->search.session) {
        side->is_checked = true;
        side->was_elsewhere = !is_at_target;
    }
    (void)uv_async_send(&side->woken);
}

static void check_session(struct side *side)
{
    if (side->search.call == NULL && !STAILQ_EMPTY(&side->lost)) {
        side->search =
            (struct migrate_search){.ctl = side->migration->ctl,
                                    .session = (uint64_t)zoo_client_id(side->handle)->client_id,
                                    .timeout_ms = (uint32_t)zoo_recv_timeout(side->handle),
                                    .done = on_searched,
                                    .arg = side};
        migrate_search_session(&side->search);
    }
}

static void on_woken(uv_async_t *async)
{
    struct side *side = async->data;
    int state = side->state;
    bool auth_refused = side->auth_refused;

    take_answers(side);
    if (side->needs_login) {
        migrate_fail(side->migration, NULL, side->side.name, ERR_ACCESS,
                     side->migration->imports ? NEEDS_LOGIN "read its dataDir with --files"
                                              : NEEDS_LOGIN "write a new dataDir with --files");
    } else if (auth_refused || state == ZOO_AUTH_FAILED_STATE) {
        migrate_fail(side->migration, NULL, side->side.name, ERR_ACCESS,
                     "ZooKeeper refused the credentials");
    } else if (state == ZOO_EXPIRED_SESSION_STATE && !side->migration->failed) {
        renew_session(side);
    }
    if (side->migration->failed) {
        end_lost(side, ERR_CLOSED);
    } else if ((state == ZOO_CONNECTED_STATE || state == ZOO_READONLY_STATE) && send_auths(side)) {
        (void)uv_timer_stop(&side->timer);
        if (side->is_checked) {
            send_lost(side);
        } else {
            check_session(side);
        }
    } else {
        start_deadline(side);
    }
}

/* ---- the side ---- */

static void on_synced(int rc, const char *path, const void *data)
{
    (void)path;
    note_required_login((struct side *)(uintptr_t)data, rc);
}

static void start(struct migrate_task *task)
{
    struct side *side = (struct side *)task->side;
    struct request *request = xcalloc(1, sizeof *request);
    struct request *acl = task->op == OP_READ ? xcalloc(1, sizeof *acl) : NULL;
    struct raise_ops *ops = task->op == OP_RAISE ? xcalloc(1, sizeof *ops) : NULL;

    *request = (struct request){.side = side, .task = task, .other = acl, .ops = ops};
    if (acl != NULL) {
        *acl = (struct request){.side = side, .task = task, .other = request, .reads_acl = true};
    } else if (ops != NULL) {
        (void)snprintf(ops->path, sizeof ops->path, "%s" COUNTER_NAME,
                       task->path[1] != '\0' ? task->path : "");
        request->left = task->node.creates - task->there.creates;
    } else if (task->op == OP_LOOK && task->dir == NULL) {
        /* Sync first, because this server might lag. The following reads must see all acknowledged writes. */
        (void)zoo_async(side->handle, task->path, on_synced, side);
    }
    send_request(request);
    if (acl != NULL) {
        send_request(acl);
    }
}

uint64_t migrate_packet_bytes(const char *path, const struct migrate_node *node)
{
    return strlen(path) + node->data.len + 2 * node->acl.len + PACKET_OVERHEAD_BYTES;
}

/* True if the create request for this node fits ZooKeeper's packet limit. A larger packet makes ZooKeeper close the
 * connection. */
static bool fits(const char *path, const struct migrate_node *node)
{
    return migrate_packet_bytes(path, node) <= ZK_PACKET_BYTES_MAX;
}

static void side_free(struct migrate_side *base)
{
    struct side *side = (struct side *)base;

    while (side->search.call != NULL) {
        client_cancel(side->search.ctl->client, side->search.call);
        (void)uv_run(&side->search.ctl->loop, UV_RUN_ONCE);
    }
    if (side->handle != NULL) {
        (void)zookeeper_close(side->handle); /* The library calls no callback after this. */
    }
    uv_close((uv_handle_t *)&side->woken, NULL);
    uv_close((uv_handle_t *)&side->timer, NULL);
    (void)uv_run(&side->migration->ctl->loop, UV_RUN_NOWAIT); /* completes the closes */
    (void)pthread_mutex_destroy(&side->mutex);
    free(side);
}

static bool are_auths(const char *const *auths)
{
    char scheme[SCHEME_BYTES];
    const char *proof = NULL;

    while (*auths != NULL && parse_auth(*auths, scheme, &proof)) {
        auths++;
    }
    return *auths == NULL;
}

struct migrate_side *migrate_zookeeper_new(struct migration *migration, const char *const *auths)
{
    struct side *side = xcalloc(1, sizeof *side);

    *side = (struct side){
        .side = {.name = "ZooKeeper",
                 .obeys_acls = true,
                 .fits = fits,
                 .start = start,
                 .free = side_free},
        .migration = migration,
        .woken.data = side,
        .timer.data = side,
        .all_auths = auths,
        .lost = STAILQ_HEAD_INITIALIZER(side->lost),
        .mutex = PTHREAD_MUTEX_INITIALIZER,
        .answered = STAILQ_HEAD_INITIALIZER(side->answered),
    };
    (void)uv_async_init(&migration->ctl->loop, &side->woken, on_woken);
    (void)uv_timer_init(&migration->ctl->loop, &side->timer);
    start_deadline(side);
    if (!are_auths(auths)) {
        migrate_fail(migration, NULL, side->side.name, ERR_INVALID,
                     "each --auth and each line of --auth-file needs the form SCHEME:PROOF");
    } else if (open_session(side)) {
        return &side->side;
    }
    side_free(&side->side);
    return NULL;
}
