/* SPDX-License-Identifier: Apache-2.0
 *
 * Executes the reads of native clients against the current state of the tree, and sends the answers with their
 * promises.
 */
#include "server/native/read.h"

#include <string.h>
#include <sys/stat.h>

#include "common/check.h"
#include "server/native/removed_nodes.h"
#include "server/tree/tree_cached.h"

Wire__Answer read_answer(const struct replica *replica, const Wire__Request *request,
                         uint64_t grant)
{
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = request->call;
    answer.zxid = replica->applied_index;
    answer.grant = grant;
    return answer;
}

Wire__Answer read_node_answer(const struct replica *replica, struct client *client,
                              const Wire__Request *request, const Wire__Address *at)
{
    bool is_past = at != NULL && at->zxid != 0;
    Wire__Answer answer = read_answer(replica, request, is_past ? 0 : answer_grants(client));
    answer.past = is_past;
    return answer;
}

struct tree_address read_address(const Wire__Address *at)
{
    struct tree_address address = {0};
    if (at != NULL) {
        address.path = at->path.data;
        address.path_len = at->path.len;
        address.ino = at->ino;
        address.name = at->name.data;
        address.name_len = at->name.len;
        address.zxid = at->zxid;
    }
    return address;
}

struct tree_identity read_identity(const struct client *client, const Wire__Identity *claimed)
{
    const Wire__Identity who = request_identity(client, claimed);

    return (struct tree_identity){
        .trusted = who.trusted,
        .uid = who.uid,
        .gid = who.gid,
        .group_count = who.n_groups < GROUPS_MAX ? who.n_groups : GROUPS_MAX,
        .groups = who.groups,
    };
}

void read_quota(struct replica *replica, uint64_t ino, Wire__Quota *out, Wire__Answer *answer)
{
    struct tree_quota quota;
    if (!tree_quota_get(replica->tree, ino, &quota)) {
        return;
    }
    wire__quota__init(out);
    out->ino = quota.ino;
    out->nodes_max = quota.nodes_max;
    out->bytes_max = quota.bytes_max;
    out->nodes = quota.nodes;
    out->bytes = quota.bytes;
    answer->quota = out;
}

static void read_lookup(struct replica *replica, struct client *client,
                        const Wire__Request *request)
{
    Wire__Answer answer = read_node_answer(replica, client, request, request->lookup->at);
    struct tree_address at = read_address(request->lookup->at);
    struct tree_identity who = read_identity(client, request->identity);
    struct node_attr attr;
    struct node_attr parent = {.ino = UINT64_MAX};
    struct buffer target = {0};
    enum err err = tree_lookup(replica->tree, &at, &who, &attr, &parent);
    Wire__Attr wire_attr;
    Wire__Attr wire_parent;
    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        answer.attr = &wire_attr;
        answer_promise(replica, client, &answer, attr.ino);
        if (attr.kind == NODE_SYMLINK) {
            struct tree_identity trusted = {.trusted = true};
            err = tree_read(replica->tree, &at, &trusted, 0, PATH_BYTES_MAX, &attr, &target);
            answer.data = wire_bytes(target.data, target.len);
        }
    }
    if ((err == ERR_OK || err == ERR_NO_NODE) && parent.ino != UINT64_MAX) {
        attr_to_wire(&parent, &wire_parent);
        answer.parent_attr = &wire_parent;
        answer_promise(replica, client, &answer, parent.ino);
    }
    answer.err = (int32_t)err;
    answer_send(replica, client, &answer);
    buffer_done(&target);
}

/* Reads a removed node from replica->removed_nodes. An untrusted client needs both a promise on the node and read
 * permission. */
static enum err read_removed(struct replica *replica, const struct client *client,
                             const struct tree_identity *who, const Wire__DataRead *read,
                             uint64_t bytes_max, struct node_attr *out_attr, struct buffer *out)
{
    const struct node_attr *attr = removed_nodes_find(replica->removed_nodes, read->at->ino);
    if (attr == NULL || read->at->name.len > 0 || read->at->path.len > 0) {
        return ERR_STALE;
    }
    bool may_read = who->uid == attr->uid || (attr->mode & S_IROTH) != 0;
    if (!who->trusted &&
        !(may_read && watch_has(replica->watches, &native_of(client)->watcher, attr->ino))) {
        return ERR_STALE;
    }
    uint64_t rest = read->offset < attr->data_bytes ? attr->data_bytes - read->offset : 0;
    uint64_t len = rest < bytes_max ? rest : bytes_max;
    *out_attr = *attr;
    return len > 0 ? removed_nodes_read(replica->removed_nodes, attr->ino, read->offset,
                                        (size_t)len, out)
                   : ERR_OK;
}

/* The identity for a data read. A mount's kernel has checked the mode at open, so the file's owner may go on reading
 * even if the mode has changed since. */
static struct tree_identity reader_of(struct replica *replica, const struct client *client,
                                      const struct tree_address *at, const Wire__Identity *claimed)
{
    struct tree_identity who = read_identity(client, claimed);
    struct node_attr attr;
    bool is_opened = !who.trusted && native_of(client)->promises && at->path_len == 0;

    if (is_opened && tree_lookup(replica->tree, at, &who, &attr, NULL) == ERR_OK) {
        who.trusted = attr.uid == who.uid;
    }
    return who;
}

static uint64_t data_bytes_max(const Wire__DataRead *read)
{
    return read->bytes_max < FILE_BYTES_MAX ? read->bytes_max : FILE_BYTES_MAX;
}

static void read_data(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_node_answer(replica, client, request, request->data->at);
    struct tree_address at = read_address(request->data->at);
    struct tree_identity who = reader_of(replica, client, &at, request->identity);
    uint64_t bytes_max = data_bytes_max(request->data);
    struct node_attr attr;
    struct buffer data = {0};
    enum err err =
        tree_read(replica->tree, &at, &who, request->data->offset, bytes_max, &attr, &data);
    if (err == ERR_STALE) {
        err = read_removed(replica, client, &who, request->data, bytes_max, &attr, &data);
        answer.removed_ino = err == ERR_OK ? attr.ino : 0;
    }
    Wire__Attr wire_attr;
    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        answer.attr = &wire_attr;
        answer.data = wire_bytes(data.data, data.len);
        answer_promise(replica, client, &answer, attr.ino);
    }
    answer.err = (int32_t)err;
    answer_send(replica, client, &answer);
    buffer_done(&data);
}

static void read_lock(struct replica *replica, struct client *client, const Wire__Request *request)
{
    const Wire__LockRead *read = request->lock;
    Wire__Answer answer = read_answer(replica, request, 0);
    enum lock_space space = (enum lock_space)read->space;
    struct tree_lock wanted = {
        .type = (enum lock_type)read->type,
        .session = client->session,
        .owner = read->owner,
        .start = read->start,
        .end = read->end,
    };
    struct tree_lock found;
    Wire__Lock lock = WIRE__LOCK__INIT;
    if (read->type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE &&
        tree_lock_conflict(replica->tree, read->ino, space, &wanted, &found)) {
        lock.type = (Wire__LockType)found.type;
        lock.start = found.start;
        lock.end = found.end;
        lock.session = found.session;
        lock.pid = found.pid;
        answer.lock = &lock;
    }
    answer.queued =
        read->ticket != 0 && tree_lock_waits(replica->tree, read->ino, space, read->ticket);
    answer.fence = tree_lock_fence(replica->tree, read->ino);
    answer_send(replica, client, &answer);
}

static void read_statfs(struct replica *replica, struct client *client,
                        const Wire__Request *request)
{
    Wire__Answer answer = read_answer(replica, request, 0);
    struct tree_address at = read_address(request->statfs->at);
    struct tree_identity who = read_identity(client, request->identity);
    struct node_attr attr;
    Wire__Quota quota;
    struct buffer path = {0};
    if (request->statfs->at != NULL) {
        answer.err = (int32_t)tree_lookup(replica->tree, &at, &who, &attr, NULL);
    }
    if (request->statfs->at != NULL && answer.err == (int32_t)ERR_OK) {
        read_quota(replica, attr.ino, &quota, &answer);
        if (tree_path(replica->tree, attr.ino, &path) == ERR_OK) {
            answer.name = wire_bytes(path.data, path.len);
        }
    }
    answer.total_nodes = tree_node_count(replica->tree);
    answer.total_bytes = tree_data_bytes(replica->tree);
    answer.name_bytes_max = (uint32_t)tree_name_bytes_max(replica->tree);
    replica->env.disk_space(replica->env.context, &answer.disk_bytes_total,
                            &answer.disk_bytes_free);
    answer_send(replica, client, &answer);
    buffer_done(&path);
}

static void read_sync(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_answer(replica, request, 0);
    answer_send(replica, client, &answer);
}

static void read_status(struct replica *replica, struct client *client,
                        const Wire__Request *request)
{
    status_answer(replica, client, request->call);
}

static void read_members(struct replica *replica, struct client *client,
                         const Wire__Request *request)
{
    status_members_answer(replica, client, request->call);
}

/* ---- access checks ---- */

/* Checks that the client's key covers all addresses in the message. */
static enum err check_nodes(struct replica *replica, const struct client *client,
                            const ProtobufCMessage *message)
{
    return tree_scope_check_all(replica->tree, client->origin.key, message);
}

/* A removed node is in no directory any more. A client that holds a promise on it may go on reading it. */
static enum err check_data(struct replica *replica, const struct client *client,
                           const ProtobufCMessage *message)
{
    const Wire__DataRead *read = (const void *)message;
    enum err err = check_nodes(replica, client, message);
    bool is_known = err == ERR_STALE && read->at != NULL &&
                    removed_nodes_find(replica->removed_nodes, read->at->ino) != NULL &&
                    watch_has(replica->watches, &native_of(client)->watcher, read->at->ino);

    return is_known ? ERR_OK : err;
}

/* Like check_nodes, but refuses an address in a past state. The node that had the path at that time may have moved to a
 * directory that the client cannot access. */
static enum err check_present(struct replica *replica, const struct client *client,
                              const ProtobufCMessage *message)
{
    const Wire__Address *at = message->descriptor == &wire__locks_read__descriptor
                                  ? ((const Wire__LocksRead *)(const void *)message)->at
                                  : ((const Wire__StatfsRead *)(const void *)message)->at;

    return at != NULL && at->zxid != 0 ? ERR_INVALID : check_nodes(replica, client, message);
}

/* A session may ask about its own locks, wherever the node is now. */
static enum err check_lock(struct replica *replica, const struct client *client,
                           const ProtobufCMessage *message)
{
    const Wire__LockRead *read = (const void *)message;
    const struct tree_address at = {.ino = read->ino};
    enum err err = tree_scope_check(replica->tree, client->origin.key, &at);
    bool is_party =
        err == ERR_STALE && tree_lock_involves(replica->tree, read->ino, client->session);

    return is_party ? ERR_OK : err;
}

static enum err check_admin(struct replica *replica, const struct client *client,
                            const ProtobufCMessage *message)
{
    bool has_key = client->origin.key != 0;

    (void)replica;
    if (client->origin.admin) {
        return ERR_OK;
    }
    /* Return the errors that older clients expect. */
    if (!has_key && message->descriptor == &wire__members_change__descriptor) {
        return ERR_ACCESS;
    }
    return !has_key && message->descriptor == &wire__session_kill__descriptor ? ERR_PERM
                                                                              : ERR_NOT_ADMIN;
}

/* The handler of each request other than an operation, and the access check that runs before it. confine.c then
 * filters the answer. */
static const struct read {
    void (*answer)(struct replica *replica, struct client *client, const Wire__Request *request);
    enum err (*check)(struct replica *replica, const struct client *client,
                      const ProtobufCMessage *message);
} reads[] = {
    [WIRE__REQUEST__BODY_LOOKUP] = {read_lookup, check_nodes},
    [WIRE__REQUEST__BODY_DATA] = {read_data, check_data},
    [WIRE__REQUEST__BODY_CHILDREN] = {read_children, check_nodes},
    [WIRE__REQUEST__BODY_XATTRS] = {read_xattrs, check_nodes},
    [WIRE__REQUEST__BODY_LOCK] = {read_lock, check_lock},
    [WIRE__REQUEST__BODY_STATFS] = {read_statfs, check_present},
    [WIRE__REQUEST__BODY_SYNC] = {read_sync, check_nodes},
    [WIRE__REQUEST__BODY_STATUS] = {read_status, check_nodes},
    [WIRE__REQUEST__BODY_MEMBERS] = {read_members, check_nodes},
    [WIRE__REQUEST__BODY_MEMBERS_CHANGE] = {status_members_change, check_admin},
    [WIRE__REQUEST__BODY_SESSIONS] = {status_sessions_answer, check_nodes},
    [WIRE__REQUEST__BODY_SESSION_KILL] = {session_kill, check_admin},
    [WIRE__REQUEST__BODY_KEYS] = {read_keys, check_admin},
    [WIRE__REQUEST__BODY_SAVE] = {save_answer, check_admin},
    [WIRE__REQUEST__BODY_LOCKS] = {read_locks, check_present},
    [WIRE__REQUEST__BODY_HISTORY] = {read_history, check_nodes},
    [WIRE__REQUEST__BODY_LOG] = {read_log, check_nodes},
    [WIRE__REQUEST__BODY_ROLLOUT] = {read_rollout, check_nodes},
    [WIRE__REQUEST__BODY_SLOW] = {read_slow, check_admin},
};

void answer_read(struct replica *replica, struct client *client, const Wire__Request *request)
{
    size_t kind = request->body_case;
    CHECK(kind < sizeof reads / sizeof reads[0] && reads[kind].answer != NULL); /* see request.c */
    /* Every member of the union is a pointer to a message. */
    const ProtobufCMessage *message = (const void *)request->lookup;
    enum err err = reads[kind].check(replica, client, message);
    if (err == ERR_OK) {
        reads[kind].answer(replica, client, request);
    } else {
        answer_error(replica, client, request->call, err);
    }
}

bool answer_is_cached(struct replica *replica, const Wire__Request *request)
{
    const Wire__Address *at = NULL;
    struct tree_extra_rows rest = {0};

    if (request->body_case == WIRE__REQUEST__BODY_LOOKUP) {
        at = request->lookup->at;
    } else if (request->body_case == WIRE__REQUEST__BODY_DATA) {
        at = request->data->at;
        rest.offset = request->data->offset;
        rest.bytes = data_bytes_max(request->data);
    } else if (request->body_case == WIRE__REQUEST__BODY_CHILDREN) {
        at = request->children->at;
        rest.has_page = true;
        rest.cookie = request->children->cookie;
    } else if (request->body_case == WIRE__REQUEST__BODY_XATTRS) {
        at = request->xattrs->at;
        rest.has_more = true;
    } else if (request->body_case == WIRE__REQUEST__BODY_STATFS) {
        at = request->statfs->at;
    } else {
        return true; /* The request reads no node. */
    }
    const struct tree_address address = read_address(at);
    return tree_is_cached(replica->tree, &address, &rest);
}
