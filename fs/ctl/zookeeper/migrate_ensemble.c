/* SPDX-License-Identifier: Apache-2.0
 *
 * The ensemble as source or target of an import or export, over the native protocol. ACLs do not restrict a trusted
 * connection (root on a replica's Unix socket). Such a connection is also allowed to set fields that ZooKeeper clients
 * cannot set.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/node/acl.h"
#include "fs/ctl/zookeeper/migrate.h"

#define AT(task) AT_PATH((task)->path, strlen((task)->path))

/* Returns false if the request was not sent. The operation has then ended. */
static bool ask(struct migrate_task *task, Wire__Request *request, client_answer_fn *done)
{
    struct ctl *ctl = task->migration->ctl;
    struct call_options options = {.timeout_ms = ctl->timeout_ms, .done = done, .arg = task};
    enum err err = ERR_OK;

    if (client_call(ctl->client, request, &options, &err) == NULL) {
        migrate_done(task, err);
        return false;
    }
    return true;
}

/* ---- OP_LOOK and OP_LIST ---- */

static client_answer_fn on_children;

static void ask_children(struct migrate_task *task, uint64_t cookie)
{
    task->subject->more_names = 0;
    ask(task, REQUEST_CHILDREN(AT(task), .cookie = cookie, .bytes_max = READDIR_BYTES_MAX),
        on_children);
}

static void on_children(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;
    uint64_t cookie = 0;

    for (size_t i = 0; err == ERR_OK && i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        migrate_add_name(task->subject, entry->name.data, entry->name.len);
        cookie = entry->cookie;
    }
    if (err != ERR_OK || answer->end) {
        migrate_done(task, err);
    } else if (answer->n_entries == 0) {
        migrate_done(task, ERR_MALFORMED); /* Without progress the listing would never end. */
    } else if (task->migration->follows) {
        /* Fetch all pages now, because --follow compares whole directories. */
        ask_children(task, cookie);
    } else {
        task->subject->more_names = cookie;
        migrate_done(task, ERR_OK);
    }
}

static void on_looked(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;

    if (err != ERR_OK || answer->attr == NULL) {
        migrate_done(task, err != ERR_OK ? err : ERR_MALFORMED);
        return;
    }
    const Wire__Attr *attr = answer->attr;
    struct migrate_node *out = task->subject;
    out->data_bytes = attr->data_bytes;
    /* The sum wraps, because cversion is negative if a built-in child was never counted as created. */
    out->creates = attr->many_creates != 0 ? attr->many_creates
                                           : (uint32_t)(attr->cversion + attr->children) / 2;
    out->ttl_ms = attr->ttl_ms;
    out->container = attr->container;
    out->has_attributes = attr->has_xattrs;
    out->linked = attr->links > 1;
    out->owner = attr->owner;
    out->is_plain = attr->kind == WIRE__KIND__KIND_PLAIN;
    out->stamp = (struct migrate_stamp){.version = attr->version,
                                        .aversion = attr->aversion,
                                        .birth_ns = attr->birth_ns,
                                        .mtime_ns = attr->mtime_ns};
    out->special = attr->kind != WIRE__KIND__KIND_PLAIN && attr->kind != WIRE__KIND__KIND_FILE &&
                   attr->kind != WIRE__KIND__KIND_DIR;
    if (attr->children > 0) {
        ask_children(task, 0);
    } else {
        migrate_done(task, ERR_OK);
    }
}

/* ---- OP_READ ---- */

/* An import compares stored ACLs. If the node is protected only by its mode, `out` stays empty. The root gets the open
 * ACL in that case, because ZooKeeper clients can use the root without an ACL. */
static enum err take_stored_acl(const Wire__Answer *answer, struct buffer *out)
{
    bool is_root = answer->attr != NULL && answer->attr->ino == 0;

    if (answer->acl.len == 0 || (answer->acl_of_mode && is_root)) {
        return acl_append(out, &acl_open);
    }
    if (!answer->acl_of_mode) {
        buffer_append(out, answer->acl.data, answer->acl.len);
    }
    return ERR_OK;
}

/* ZooKeeper has no modes, so an export needs the ACL that says what clients may do here. */
static enum err take_effective_acl(const Wire__Answer *answer, struct migrate_node *out)
{
    if (answer->effective_acl.len == 0) {
        return ERR_OLD_REPLICAS;
    }
    out->has_mode = !ctl_is_equal(answer->effective_acl, answer->acl);
    buffer_append(&out->acl, answer->effective_acl.data, answer->effective_acl.len);
    return ERR_OK;
}

static void on_acl(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;
    struct buffer *acl = &task->subject->acl;

    buffer_clear(acl);
    if (err == ERR_OK && answer != NULL && answer->zxids != NULL) {
        task->subject->stamp.czxid = answer->zxids->czxid;
        task->subject->stamp.mzxid = answer->zxids->mzxid;
        task->subject->stamp.pzxid = answer->zxids->pzxid;
    }
    if (err == ERR_OK && answer != NULL) {
        err = task->migration->imports ? take_stored_acl(answer, acl)
                                       : take_effective_acl(answer, task->subject);
    }
    migrate_done(task, err);
}

static client_answer_fn on_data;

static void ask_data(struct migrate_task *task)
{
    ask(task,
        REQUEST_DATA(AT(task), .offset = task->subject->data.len, .bytes_max = FILE_BYTES_MAX),
        on_data);
}

/* Receives the node's data. Long data arrives in several answers. The read restarts if the node is written
 * meanwhile. */
static void on_data(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;
    struct buffer *data = &task->subject->data;

    if (err != ERR_OK || answer->attr == NULL) {
        migrate_done(task, err != ERR_OK ? err : ERR_MALFORMED);
        return;
    }
    if (data->len > 0 && answer->attr->version != task->transfer.version) {
        buffer_clear(data);
        ask_data(task);
        return;
    }
    task->transfer.version = answer->attr->version;
    task->subject->null_data = answer->attr->null_data;
    buffer_append(data, answer->data.data, answer->data.len);
    if (data->len >= answer->attr->data_bytes) {
        ask(task, REQUEST_XATTRS(AT(task)), on_acl);
    } else if (answer->data.len == 0) {
        migrate_done(task, ERR_MALFORMED); /* Without progress the read would never end. */
    } else {
        ask_data(task);
    }
}

/* ---- changes ---- */

/* Ends the operation with the replica's result. on_written also uses this callback when it drops the upload after a
 * failed write. If the drop succeeds, the operation fails with the write's error, which is saved in task->err. */
static void on_changed(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;

    (void)answer;
    migrate_done(task, err != ERR_OK ? err : task->err);
}

static void on_written(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;

    (void)answer;
    if (err == ERR_OK || task->transfer.upload == 0) {
        migrate_done(task, err);
        return;
    }
    task->err = err;
    ask(task, REQUEST_UPLOAD(task->transfer.upload, .drop = true), on_changed);
}

static client_answer_fn on_uploaded;

/* Continues an OP_MAKE or OP_SET_DATA. Uploads the next piece of long data. If no piece is left, sends the create or
 * write itself. */
static void send_data(struct migrate_task *task)
{
    const struct migrate_node *node = task->subject;
    uint64_t upload = task->transfer.upload;
    uint32_t parts = task->transfer.upload_parts;
    size_t sent = task->transfer.uploaded_bytes;
    struct upload_window *window = &task->migration->ctl->window;
    ProtobufCBinaryData data = wire_bytes(node->data.data, upload == 0 ? node->data.len : 0);

    if (upload != 0 && sent < node->data.len) {
        size_t len = MIN(node->data.len - sent, upload_window_step_bytes(window, node->data.len));
        data = wire_bytes(node->data.data + sent, len);
        task->transfer.part_bytes = len;
        task->transfer.sent_ms = clock_monotonic_ms();
        if (ask(task, REQUEST_UPLOAD(upload, .part = parts, .append = data), on_uploaded)) {
            upload_window_sent(window, len);
        }
    } else if (task->op == OP_MAKE) {
        ask(task,
            REQUEST_CREATE(AT(task), .kind = WIRE__KIND__KIND_PLAIN, .mode = PLAIN_MODE,
                           .data = data, .upload = upload, .upload_parts = parts,
                           .null_data = node->null_data, .container = node->container,
                           .ttl_ms = node->ttl_ms, .owner = node->owner,
                           .acl = wire_bytes(node->acl.data, node->acl.len)),
            on_written);
    } else {
        ask(task,
            REQUEST_WRITE(AT(task), .truncate = true, .append = data, .upload = upload,
                          .upload_parts = parts, .null_data = node->null_data),
            on_written);
    }
}

static void on_uploaded(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_task *task = arg;

    (void)answer;
    upload_window_answered(&task->migration->ctl->window, task->transfer.part_bytes,
                           task->transfer.sent_ms, clock_monotonic_ms());
    task->transfer.uploaded_bytes += task->transfer.part_bytes;
    task->transfer.upload_parts++;
    if (err == ERR_OK) {
        send_data(task);
    } else {
        migrate_done(task, err);
    }
}

static void send_stamp(struct migrate_task *task)
{
    const struct migrate_stamp *stamp = &task->subject->stamp;
    Wire__Zxids *zxids =
        WIRE(Zxids, zxids, .czxid = stamp->czxid, .mzxid = stamp->mzxid, .pzxid = stamp->pzxid);
    Wire__Request *request =
        REQUEST_STAMP(AT(task), .version = stamp->version, .aversion = stamp->aversion,
                      .birth_ns = stamp->birth_ns, .mtime_ns = stamp->mtime_ns);

    if (task->op == OP_SEAL) {
        request->op->stamp->zxids = zxids;
        request->op->stamp->children = task->subject->children;
        request->op->stamp->creates = task->subject->creates;
    }
    ask(task, request, on_changed);
}

/* ---- the side ---- */

static void start(struct migrate_task *task)
{
    struct ctl *ctl = task->migration->ctl;
    struct migrate_node *node = task->subject;

    switch (task->op) {
    case OP_LOOK:
        ask(task, REQUEST_LOOKUP(AT(task)), on_looked);
        break;
    case OP_LIST:
        ask_children(task, node->more_names);
        break;
    case OP_READ:
        buffer_clear(&node->data);
        ask_data(task);
        break;
    case OP_MAKE:
    case OP_SET_DATA:
        task->transfer.upload = ctl_needs_upload(ctl, node->data.len) ? ++ctl->last_upload : 0;
        task->transfer.uploaded_bytes = 0;
        task->transfer.upload_parts = 0;
        send_data(task);
        break;
    case OP_SET_ACL:
        ask(task,
            REQUEST_SETATTR(AT(task), .set_acl = true,
                            .acl = wire_bytes(node->acl.data, node->acl.len)),
            on_changed);
        break;
    case OP_STAMP:
    case OP_SEAL:
        send_stamp(task);
        break;
    case OP_RAISE:
        ask(task, REQUEST_SETATTR(AT(task), .creates_min = node->creates), on_changed);
        break;
    }
}

static bool fits(const char *path, const struct migrate_node *node)
{
    (void)path;
    return node->data.len <= FILE_BYTES_LIMIT;
}

const struct migrate_side migrate_ensemble = {
    .name = "the ensemble",
    .path_bytes_max = PATH_BYTES_MAX,
    .has_stamps = true,
    .fits = fits,
    .start = start,
};

/* ---- a session of ZooKeeper's library ---- */

static void ask_for_session(struct migrate_search *search, Wire__Request *request,
                            client_answer_fn *done)
{
    struct call_options options = {
        .timeout_ms = search->ctl->timeout_ms, .done = done, .arg = search};
    enum err err = ERR_OK;

    search->call = client_call(search->ctl->client, request, &options, &err);
    if (search->call == NULL) {
        search->done(search->arg, err, /* is_found */ false);
    }
}

static void on_sessions(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_search *search = arg;
    const Wire__Session *first =
        err == ERR_OK && answer->n_sessions > 0 ? answer->sessions[0] : NULL;

    search->call = NULL;
    search->done(search->arg, err,
                 first != NULL && first->id == search->session &&
                     first->timeout_ms == search->timeout_ms);
}

static void on_synced(void *arg, enum err err, const Wire__Answer *answer)
{
    struct migrate_search *search = arg;

    if (err == ERR_OK) {
        ask_for_session(search, REQUEST_SESSIONS(search->session - 1), on_sessions);
    } else {
        on_sessions(search, err, answer);
    }
}

void migrate_search_session(struct migrate_search *search)
{
    /* Another replica may have opened the session, and ours may lag. */
    ask_for_session(search, REQUEST_SYNC(), on_synced);
}
