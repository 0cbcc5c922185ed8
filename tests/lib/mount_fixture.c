/* SPDX-License-Identifier: Apache-2.0
 *
 * The stand-ins of mount_fixture.h. This file is linked before the libraries, so its functions replace theirs.
 */
#include "tests/lib/mount_fixture.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/clock.h"
#include "fs/client/watch.h"
#include "fs/mount/base/option_table.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/kernel/inval.h"
#include "fs/mount/life/modules.h"
#include "fs/mount/ops/ops.h"

#define SHOWN_BYTES_MAX 32u /* An event shows only the length of longer data. */
#define PAGE_ENTRIES    5u

/* Appends to a text if the condition holds. */
#define NOTE_IF(condition, text, ...) ((condition) ? buffer_printf(text, __VA_ARGS__) : (void)0)

struct mount_fixture env;
struct inode *root;
struct inode *dir;
struct inode *file;

int mount_setup_empty(void **state)
{
    (void)state;
    memset(&env, 0, sizeof env);
    static char mountpoint[] = "/mnt";
    static char root_path[] = "/";
    env.options.mountpoint = mountpoint;
    env.options.subtree = root_path;
    option_table_preset(&env.options);
    env.status = (struct client_status){.leader = 1, .replica = 1, .is_attached = true};
    assert_int_equal(uv_loop_init(&env.loop), 0);
    mount->options = &env.options;
    mount->loop = &env.loop;
    mount->root_ino = 1;
    /* These pointers are opaque to the mount, and the stand-ins below ignore them. */
    mount->client = (struct client *)(void *)&env;
    mount->device = (struct device *)(void *)&env;
    mount->inval = (struct inval *)(void *)&env;
    mount->handover = handover_open(handover_create());
    assert_non_null(mount->handover);
    assert_int_equal(modules_new(mount), ERR_OK);
    /* The link is known to be fast. */
    mount->publishes->uploads.window = (struct upload_window){
        .grown_bytes = 2 * MIB - upload_window_bytes(&(struct upload_window){0}),
        .answered_ms = uv_now(&env.loop)};
    return 0;
}

int mount_setup_file(void **state)
{
    (void)mount_setup_empty(state);
    file = fixture_file(FILE_INO, 3);
    return 0;
}

int mount_setup_tree(void **state)
{
    (void)mount_setup_file(state);
    root = fixture_dir(1, 1);
    dir = fixture_dir(DIR_INO, 2);
    return 0;
}

int mount_teardown(void **state)
{
    (void)state;
    modules_end(mount);
    assert_int_equal(mount->publishes->patch_bytes, 0);
    modules_free(mount);
    (void)close(mount->handover->fd);
    handover_close(mount->handover);
    assert_int_equal(uv_run(&env.loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&env.loop), 0);
    for (size_t i = 0; i < env.call_count; i++) {
        buffer_done(&env.call[i].text);
    }
    buffer_done(&env.events);
    return 0;
}

void fixture_run_once(void)
{
    struct pollfd events = {.fd = uv_backend_fd(&env.loop), .events = POLLIN};
    (void)poll(&events, 1, uv_backend_timeout(&env.loop));
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
}

/* ---- Events ---- */

void fixture_expect_events(const char *text, const char *source, int line)
{
    const char *events = env.events.len > 0 ? (const char *)env.events.data + strlen("; ") : "";
    if (strcmp(events, text) != 0) {
        fail_msg("%s:%d: the events are \"%s\", not \"%s\"", source, line, events, text);
    }
    buffer_clear(&env.events);
}

void fixture_reply(struct fixture_waiter *waiter, const char *result)
{
    assert_false(waiter->is_answered);
    waiter->is_answered = true;
    buffer_printf(&env.events, "; %s -> %s", waiter->name, result);
}

struct fixture_waiter *fixture_waiter(const char *name)
{
    assert_true(env.waiter_count < FIXTURE_CALLS_MAX);
    env.waiters[env.waiter_count].name = name;
    return &env.waiters[env.waiter_count++];
}

fuse_req_t fixture_request(const char *name)
{
    return (fuse_req_t)(void *)fixture_waiter(name);
}

/* ---- Nodes ---- */

static struct inode *take(const Wire__Attr *attr)
{
    struct inode *inode = inode_take(mount, attr, 1 /* grant */, true /* make */);
    assert_non_null(inode);
    inode_add_lookup(inode, inode_nodeid(mount, attr->ino, inode_face(attr)));
    return inode;
}

struct inode *fixture_file(uint64_t ino, uint64_t zxid)
{
    return take(ATTR(FILE, ino, zxid, ));
}

struct inode *fixture_dir(uint64_t ino, uint64_t zxid)
{
    return take(ATTR(DIR, ino, zxid, ));
}

Wire__Answer *fixture_page(size_t count, uint64_t grant, bool end)
{
    static const char *const names[PAGE_ENTRIES] = {"n0", "n1", "n2", "n3", "n4"};
    static Wire__Attr attrs[PAGE_ENTRIES];
    static Wire__Entry entries[PAGE_ENTRIES];
    static Wire__Entry *list[PAGE_ENTRIES];
    static Wire__Answer page;
    for (size_t i = 0; i < PAGE_ENTRIES; i++) {
        attrs[i] = *ATTR(FILE, 10 + i, 5, );
        entries[i] =
            *WIRE(Entry, entry, .name = wire_text(names[i]), .cookie = 16 + i, .attr = &attrs[i]);
        list[i] = &entries[i];
    }
    page = *WIRE(Answer, answer, .entries = list, .n_entries = count, .grant = grant, .end = end);
    return &page;
}

size_t fixture_invalidations(uint64_t nodeid, const char *name)
{
    size_t count = 0;
    for (const struct fixture_pushed *at = env.pushed; at < env.pushed + env.pushed_count; at++) {
        count += at->nodeid == nodeid && strcmp(at->name, name != NULL ? name : "") == 0;
    }
    return count;
}

void file_cache(const char *text)
{
    file->attr.data_bytes = strlen(text);
    content_set(mount, file, content_new(text, strlen(text), file->attr.mzxid));
    assert_non_null(file->content);
}

struct handle *file_open(int flags, pid_t pid)
{
    struct handle *handle = handle_open(mount, file, flags, pid);
    assert_non_null(handle);
    return handle;
}

void file_write(uint64_t offset, const char *text)
{
    assert_int_equal(publish_write(mount, file, offset, text, strlen(text)), ERR_OK);
}

static void on_published(struct publish_waiter *waiter, enum err err)
{
    fixture_reply((struct fixture_waiter *)(void *)waiter, err_name(err));
}

struct publish_waiter *file_publish(const char *name)
{
    struct publish_waiter *waiter = &fixture_waiter(name)->publish;
    waiter->done = on_published;
    return publish_now(file, waiter) ? waiter : NULL;
}

void file_expect(const char *text)
{
    struct content *content = publish_content(file);
    assert_non_null(content);
    assert_int_equal(content->len, strlen(text));
    assert_memory_equal(content->data, text, strlen(text));
    assert_int_equal(publish_length(file, NULL), strlen(text));
    content_unref(content);
}

/* ---- The replica ---- */

struct fixture_call *fixture_call(const char *prefix)
{
    struct fixture_call *call = env.call;
    while (call < env.call + env.call_count &&
           (call->is_answered ||
            strncmp((const char *)call->text.data, prefix, strlen(prefix)) != 0)) {
        call++;
    }
    if (call == env.call + env.call_count) {
        fail_msg("no call \"%s\" waits for an answer", prefix);
    }
    return call;
}

void fixture_answer(struct fixture_call *call, enum err err, const Wire__Answer *answer)
{
    assert_true(call < env.call + env.call_count && !call->is_answered);
    call->is_answered = true;
    call->options.done(call->options.arg, err, answer);
}

/* ---- Instead of libfuse ---- */

int fuse_reply_err(fuse_req_t req, int err)
{
    static const char *const names[] = {
        [0] = "OK",        [EAGAIN] = "EAGAIN", [EDQUOT] = "EDQUOT",
        [EFBIG] = "EFBIG", [EINTR] = "EINTR",   [EINVAL] = "EINVAL",
        [EIO] = "EIO",     [ENOMEM] = "ENOMEM", [ETIMEDOUT] = "ETIMEDOUT"};
    bool has_name = (size_t)err < sizeof names / sizeof names[0] && names[err] != NULL;
    fixture_reply((struct fixture_waiter *)(void *)req, has_name ? names[err] : strerror(err));
    return 0;
}

void fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data)
{
    (void)req;
    env.interrupt = func;
    env.interrupt_arg = data;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
    static struct fuse_ctx context;
    (void)req;
    context.pid = env.tid != 0 ? env.tid : getpid();
    return &context;
}

void *fuse_req_userdata(fuse_req_t req)
{
    (void)req;
    return mount;
}

/* ---- Instead of fs/client ---- */

static void note_ino(struct buffer *text, uint64_t ino)
{
    NOTE_IF(ino != FILE_INO, text, " ino=%" PRIu64, ino);
}

static void note_ranges(struct buffer *text, Wire__Range *const *ranges, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ProtobufCBinaryData data = ranges[i]->data;
        buffer_printf(text, " %" PRIu64 ":", ranges[i]->offset);
        NOTE_IF(data.len <= SHOWN_BYTES_MAX, text, "%.*s", (int)data.len, (const char *)data.data);
        NOTE_IF(data.len > SHOWN_BYTES_MAX, text, "%zuK", data.len / 1024);
    }
}

static void note_write(struct fixture_call *call, const Wire__WriteOp *write)
{
    struct buffer *text = &call->text;
    call->upload = write->upload;
    buffer_printf(text, "write%s", write->truncate ? " truncate" : "");
    note_ranges(text, write->ranges, write->n_ranges);
    NOTE_IF(write->append.len > 0, text, " +%.*s", (int)write->append.len,
            (const char *)write->append.data);
    NOTE_IF(write->if_version, text, " if_version");
    NOTE_IF(write->upload_parts > 0, text, " parts=%" PRIu32, write->upload_parts);
    note_ino(text, write->at->ino);
}

static void note_chunk(struct fixture_call *call, const Wire__Part *part)
{
    assert_int_equal(part->body_case, WIRE__PART__BODY_CHUNK);
    const Wire__ChunkOp *chunk = part->chunk;
    call->upload = chunk->upload;
    call->chunk = chunk->number;
    call->chunk_hash = XXH3_64bits(chunk->data.data, chunk->data.len);
    buffer_printf(&call->text, "chunk %" PRIu32 " %c:%zuK", chunk->number, chunk->data.data[0],
                  chunk->data.len / 1024);
}

/* Records a SetattrOp followed by a WriteOp. */
static void note_permissions_and_write(struct fixture_call *call, const Wire__MultiOp *multi)
{
    assert_int_equal(multi->n_parts, 2);
    assert_int_equal(multi->parts[0]->body_case, WIRE__PART__BODY_SETATTR);
    assert_int_equal(multi->parts[1]->body_case, WIRE__PART__BODY_WRITE);
    const Wire__SetattrOp *setattr = multi->parts[0]->setattr;
    assert_true(setattr->set_mode && setattr->set_uid && setattr->set_gid);
    assert_non_null(setattr->yields);
    assert_int_equal(setattr->at->ino, multi->parts[1]->write->at->ino);
    buffer_printf(&call->text, "rights %o %u:%u, ", setattr->mode, setattr->uid, setattr->gid);
    note_write(call, multi->parts[1]->write);
}

static void note_lock(struct buffer *text, const Wire__LockOp *lock)
{
    static const char *const types[] = {[WIRE__LOCK_TYPE__LOCK_TYPE_NONE] = "unlock",
                                        [WIRE__LOCK_TYPE__LOCK_TYPE_READ] = "share",
                                        [WIRE__LOCK_TYPE__LOCK_TYPE_WRITE] = "lock"};
    if (lock->cancel != 0) {
        buffer_printf(text, "cancel %" PRIu64, lock->cancel);
    } else {
        buffer_printf(text, "%s", types[lock->type]);
        NOTE_IF(lock->space == WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK, text, " flock");
        NOTE_IF(lock->owner != USUAL_OWNER, text, " owner=%" PRIu64, lock->owner);
    }
    note_ino(text, lock->ino);
}

static void note_op(struct fixture_call *call, const Wire__Op *op, bool tell_me)
{
    struct buffer *text = &call->text;
    if (op->body_case == WIRE__OP__BODY_STAGE) {
        call->upload = op->stage->upload;
        NOTE_IF(op->stage->drop, text, "drop");
        NOTE_IF(!op->stage->drop, text, "part %" PRIu32, op->stage->part);
        note_ranges(text, op->stage->ranges, op->stage->n_ranges);
    } else if (op->body_case == WIRE__OP__BODY_REMOVE) {
        buffer_printf(text, "remove%s%s", op->remove->owned ? " owned" : "",
                      tell_me ? " tell_me" : "");
        note_ino(text, op->remove->at->ino);
    } else if (op->body_case == WIRE__OP__BODY_LOCK) {
        note_lock(text, op->lock);
        call->lock_start = op->lock->start;
        call->lock_end = op->lock->end;
    } else if (op->body_case == WIRE__OP__BODY_WRITE) {
        note_write(call, op->write);
    } else if (op->body_case == WIRE__OP__BODY_MULTI && op->multi->n_parts == 1) {
        note_chunk(call, op->multi->parts[0]);
    } else if (op->body_case == WIRE__OP__BODY_MULTI) {
        note_permissions_and_write(call, op->multi);
    } else {
        buffer_printf(
            text, "%s",
            protobuf_c_message_descriptor_get_field(&wire__op__descriptor, op->body_case)->name);
    }
}

static void note_request(struct fixture_call *call, const Wire__Request *request)
{
    struct buffer *text = &call->text;
    if (request->body_case == WIRE__REQUEST__BODY_OP) {
        note_op(call, request->op, request->tell_me);
    } else if (request->body_case == WIRE__REQUEST__BODY_DATA) {
        buffer_printf(text, "read");
        NOTE_IF(request->data->offset > 0, text, " from=%" PRIu64, request->data->offset);
        NOTE_IF(request->data->mzxid != 0, text, " of=%" PRIu64, request->data->mzxid);
        note_ino(text, request->data->at->ino);
    } else if (request->body_case == WIRE__REQUEST__BODY_LOCK) {
        buffer_printf(text, "query %" PRIu64, request->lock->ticket);
        note_ino(text, request->lock->ino);
    } else {
        buffer_printf(
            text, "%s",
            protobuf_c_message_descriptor_get_field(&wire__request__descriptor, request->body_case)
                ->name);
    }
    NOTE_IF(request->fence != 0, text, " fence=%" PRIu64, request->fence);
    NOTE_IF(request->identity != NULL && request->identity->uid != 0, text, " uid=%" PRIu32,
            request->identity->uid);
}

struct call *client_call(struct client *client, Wire__Request *request,
                         const struct call_options *options, enum err *out_err)
{
    (void)client;
    *out_err = env.call_err;
    if (env.call_err != ERR_OK) {
        return NULL;
    }
    assert_true(env.call_count < FIXTURE_CALLS_MAX);
    struct fixture_call *call = &env.call[env.call_count++];
    call->options = *options;
    note_request(call, request);
    buffer_printf(&env.events, "; %s", (const char *)call->text.data);
    return (struct call *)(void *)call;
}

void client_cancel(struct client *client, struct call *call)
{
    (void)client;
    (void)call;
}

void client_time_out(struct client *client, struct call *call)
{
    (void)client, (void)call;
}

enum err client_replace_call(struct client *client, struct call *call, Wire__Request *request)
{
    (void)client, (void)call, (void)request;
    fail_msg("%s", "no test of the fixture shortens a change");
    return ERR_INVALID;
}

void client_keep_call(struct call *call, enum keep keep)
{
    (void)call, (void)keep;
}

enum err client_watch(struct client *client, const struct client_watch_options *options,
                      struct client_watch **out)
{
    (void)client, (void)options, (void)out;
    return ERR_OLD_REPLICAS;
}

bool client_awaits_own_events(const struct client *client)
{
    (void)client;
    return false;
}

void client_watch_more(struct client_watch *watch)
{
    (void)watch;
}

void client_watch_end(struct client_watch *watch)
{
    (void)watch;
}

void client_forget(struct client *client, uint64_t ino, uint64_t grant)
{
    (void)client;
    assert_true(env.forgotten_count < FIXTURE_PUSHED_MAX);
    env.forgotten[env.forgotten_count++] = (struct client_promise){.ino = ino, .zxid = grant};
}

enum err client_reclaim(struct client *client, const struct client_promise *promises, size_t count,
                        void (*done)(void *arg, enum err err), void *arg)
{
    (void)client;
    assert_true(count <= FIXTURE_CALLS_MAX);
    env.reclaims++;
    env.reclaimed_count = count;
    memcpy(env.reclaimed, promises, count * sizeof *promises);
    env.reclaim_done = done;
    env.reclaim_arg = arg;
    return env.reclaim_err;
}

void client_status(const struct client *client, struct client_status *out)
{
    (void)client;
    *out = env.status;
    out->lease_valid = out->lease_valid && (out->lease_until_ms == 0 || env.holds_lease ||
                                            clock_boottime_ms() < out->lease_until_ms);
}

/* ---- Instead of inval.c and device.c ---- */

static void push(uint64_t nodeid, bool attr_only, const void *name, size_t len)
{
    assert_true(env.pushed_count < FIXTURE_PUSHED_MAX);
    struct fixture_pushed *pushed = &env.pushed[env.pushed_count++];
    *pushed = (struct fixture_pushed){.nodeid = nodeid, .attr_only = attr_only};
    memcpy(pushed->name, name, len);
}

void inval_inode(struct inval *inval, uint64_t nodeid, bool attr_only)
{
    (void)inval;
    env.inodes_given++;
    push(nodeid, attr_only, "", 0);
}

void inval_extend(struct inval *inval, uint64_t nodeid, const struct growth *growth)
{
    env.growth = *growth;
    inval_inode(inval, nodeid, false /* attr_only */);
}

void inval_name(struct inval *inval, uint64_t parent_nodeid, const void *name, size_t len)
{
    (void)inval;
    push(parent_nodeid, false, name, len);
}

uint64_t inval_lent_name(struct inval *inval, uint64_t parent_nodeid, const char *name,
                         bool expires)
{
    (void)inval;
    push(parent_nodeid, expires, name, strlen(name));
    return env.pushed_count;
}

uint64_t inval_names_done(struct inval *inval)
{
    (void)inval;
    return env.names_done;
}

bool inval_name_was_found(struct inval *inval, uint64_t number)
{
    (void)inval;
    return number == env.name_found;
}

void inval_inode_forget(struct inval *inval, uint64_t nodeid)
{
    (void)inval;
    (void)nodeid;
}

uint64_t inval_inodes_queued(const struct inval *inval)
{
    (void)inval;
    return env.inodes_given;
}

uint64_t inval_inodes_done(struct inval *inval)
{
    (void)inval;
    return env.inodes_done;
}

bool inval_inode_waits(struct inval *inval, uint64_t nodeid)
{
    (void)inval;
    return env.inodes_done < env.inodes_given && fixture_invalidations(nodeid, NULL) > 0;
}

uint64_t inval_running_ms(struct inval *inval, uint64_t *out_nodeid)
{
    (void)inval;
    *out_nodeid = 4;
    return env.lasts_ms;
}

dev_t device_number(const struct device *device)
{
    (void)device;
    return 0;
}

void device_abort(const struct device *device)
{
    (void)device;
    env.cuts++;
}

void device_forget_attr(struct device *device, uint64_t nodeid)
{
    (void)device;
    (void)nodeid;
    env.attr_drops++;
}

void device_drop_dentry(struct device *device)
{
    (void)device;
}

bool device_lists_attrs(const struct device *device)
{
    (void)device;
    return true;
}

bool device_is_resent(const struct device *device)
{
    (void)device;
    return false;
}

bool device_kills_privilege(const struct device *device)
{
    (void)device;
    return false;
}

bool ops_inject_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    (void)req, (void)parent, (void)name;
    return false;
}
