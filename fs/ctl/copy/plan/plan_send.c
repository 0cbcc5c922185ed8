/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the transaction of a plan (plan.h), in three steps:
 *
 *   1. The data of the files goes into uploads, in batches. The replicas copy past data themselves.
 *   2. The parts that do not fit into one request go into another upload.
 *   3. One request applies all parts.
 *
 * Nobody sees an upload, and other clients can write between the batches. If the command ends before step 3, the uploads
 * end with its session.
 */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/ctl/copy/plan/plan.h"

/* The parts in one request. A replica may add a default ACL to each part, and the result must fit into a log entry. */
#define PIECE_PARTS 1500u
#define PIECE_BYTES (256u * KIB) /* The last part of a piece can exceed this. */
/* Chunks in one batch. Each one that is copied from a history costs several lookups, and has a path of up to 4 KiB. */
#define BATCH_CHUNKS 200u
/* A chunk that the replicas copy from a history crosses no link, and only their disks delay other clients. So it counts for this
 * fraction of its size in the upload window. */
#define COPY_DIVISOR 256u
#define PART_MS      1u /* time that each part adds to the timeout of the transaction */

/* Replicas know who the user is only on a unix socket. */
static void find_user(struct ctl *ctl, struct plan_user *out)
{
    struct client_status status;

    client_status(ctl->client, &status);
    *out = (struct plan_user){
        .is_root = status.trusted && !status.no_root, .uid = geteuid(), .gid = getegid()};
    if (out->is_root) {
        return;
    }
    if (!status.is_unix) {
        out->uid = UID_NOBODY;
        out->gid = UID_NOBODY;
        return;
    }
    int count = getgroups(GROUPS_MAX, out->groups);
    out->group_count = count > 0 ? (size_t)count : 0;
}

enum err plan_prepare(struct plan *plan, struct ctl *ctl)
{
    struct client_status status;

    /* The client learns its rights only from a replica that has answered. */
    client_status(ctl->client, &status);
    if (status.state != CLIENT_READY) {
        TRY(ctl_ask(ctl, REQUEST_STATUS(), NULL));
    }
    find_user(ctl, &plan->user);
    return ERR_OK;
}

bool plan_is_conflict(const struct plan *plan, enum err err)
{
    return plan->err != ERR_NOT_EMPTY &&
           (err == ERR_BAD_VERSION || err == ERR_STALE || err == ERR_NO_NODE || err == ERR_EXISTS ||
            err == ERR_NOT_EMPTY || err == ERR_NOT_DIR || err == ERR_IS_DIR || err == ERR_LOOP);
}

bool plan_is_overruled(enum err err)
{
    return err == ERR_SUPERSEDED || err == ERR_LOCK_LOST || err == ERR_CANCELED;
}

/* Sets plan->failed to the node of the part that has failed. `subjects` has be64(node) for each part. */
static void blame(struct plan *plan, const uint8_t *subjects, size_t count, enum err err,
                  const Wire__Answer *answer)
{
    for (size_t i = 0; err != ERR_OK && answer != NULL && i < MIN(answer->n_parts, count); i++) {
        if (answer->parts[i]->err == (int32_t)err && plan->failed == SUBTREE_NONE) {
            plan->failed = get_be64(subjects + 8 * i);
        }
    }
}

/* ---- data ---- */

struct upload {
    struct plan *plan;
    struct pipeline pipeline;
    struct buffer subjects; /* be64(node) for each chunk or piece so far */
    struct buffer packed;   /* the next batch */
    size_t first;           /* the first chunk of that batch */
    size_t bytes;           /* its data */
    uint64_t sent_bytes;
    struct buffer scratch; /* the data of a local chunk, or the path of a past one */
};

static enum err take_batch(void *arg, size_t first, enum err err, const Wire__Answer *answer)
{
    const struct upload *upload = arg;

    blame(upload->plan, upload->subjects.data + 8 * first, upload->subjects.len / 8 - first, err,
          answer);
    return err;
}

static enum err send_batch(struct upload *upload)
{
    ProtobufCMessage *message = NULL;

    TRY(wire_unpack(&wire__multi_op__descriptor, upload->packed.data, upload->packed.len,
                    &message));
    pipeline_add(&upload->pipeline, REQUEST_OP(MULTI, multi, (Wire__MultiOp *)message),
                 upload->first,
                 upload->plan->local != NULL ? upload->bytes : upload->bytes / COPY_DIVISOR);
    wire_free(message);
    upload->sent_bytes += upload->bytes;
    ctl_progress("copying: %" PRIu64 " MiB", upload->sent_bytes / MIB);
    buffer_clear(&upload->packed);
    upload->first = upload->subjects.len / 8;
    upload->bytes = 0;
    return upload->pipeline.err;
}

/* Adds a chunk, or a piece of one, that moves `bytes` of data. */
static enum err add_part(struct upload *upload, size_t index, Wire__Part *part, size_t bytes)
{
    size_t count = upload->subjects.len / 8 - upload->first;
    size_t bytes_max = upload->plan->local != NULL
                           ? upload_window_part_bytes(&upload->pipeline.ctl->window)
                           : DATA_CHUNK_BYTES;
    bool is_full = upload->bytes + bytes > bytes_max || count == BATCH_CHUNKS;

    if (is_full && count != 0) {
        TRY(send_batch(upload));
    }
    upload->bytes += bytes;
    TRY(node_pack_part(part, &upload->packed));
    buffer_append_be64(&upload->subjects, index);
    return ERR_OK;
}

static enum err add_chunk(struct upload *upload, size_t index, uint32_t number)
{
    struct plan *plan = upload->plan;
    const struct ctl *ctl = upload->pipeline.ctl;
    const struct subtree_node *wanted = &plan->wanted->nodes[plan->nodes[index].wanted];
    struct buffer *scratch = &upload->scratch;
    size_t bytes =
        MIN(wanted->attr.data_bytes - (uint64_t)number * DATA_CHUNK_BYTES, DATA_CHUNK_BYTES);
    Wire__Part *part = PART(CHUNK, Chunk, chunk, .upload = wanted->upload, .number = number);

    if (plan->local == NULL) {
        subtree_source(plan->wanted, wanted, scratch);
        part->chunk->from =
            AT_PAST(scratch->data, scratch->len, subtree_source_zxid(plan->wanted, wanted));
        return add_part(upload, index, part, bytes);
    }
    TRY(local_tree_chunk(plan->local, wanted, number, scratch));
    for (size_t at = 0; at < bytes; at += part->chunk->data.len) {
        size_t len = upload_window_part_bytes(&ctl->window);
        part->chunk->data = wire_bytes(scratch->data + at, MIN(bytes - at, len));
        TRY(add_part(upload, index, part, part->chunk->data.len));
    }
    return ERR_OK;
}

static enum err send_chunks(struct upload *upload)
{
    struct plan *plan = upload->plan;

    for (size_t i = 0; i < plan->count; i++) {
        struct subtree_node *wanted =
            plan->nodes[i].needs_upload ? &plan->wanted->nodes[plan->nodes[i].wanted] : NULL;
        if (wanted == NULL || wanted->is_uploaded) {
            continue;
        }
        wanted->is_uploaded = true;
        for (uint32_t number = 0; number < howmany(wanted->attr.data_bytes, DATA_CHUNK_BYTES);
             number++) {
            TRY(add_chunk(upload, i, number));
        }
    }
    if (upload->packed.len == 0) {
        return ERR_OK;
    }
    return send_batch(upload);
}

static enum err upload_data(struct plan *plan)
{
    struct upload upload = {
        .plan = plan,
        .pipeline = {
            .ctl = plan->current->ctl, .is_upload = true, .take = take_batch, .arg = &upload}};
    enum err err = send_chunks(&upload);
    enum err failed = pipeline_wait(&upload.pipeline);

    ctl_progress_end();
    buffer_done(&upload.subjects);
    buffer_done(&upload.packed);
    buffer_done(&upload.scratch);
    return err != ERR_OK ? err : failed;
}

/* ---- the transaction ---- */

/* Returns how many of the parts go into one request of about `bytes_max`, and their size. */
static size_t count_piece(const Wire__MultiOp *multi, size_t bytes_max, size_t *out_bytes)
{
    size_t taken = 0;

    for (*out_bytes = 0; taken < MIN(multi->n_parts, PIECE_PARTS) && *out_bytes < bytes_max;
         taken++) {
        *out_bytes += protobuf_c_message_get_packed_size(&multi->parts[taken]->base);
    }
    return taken;
}

/* Uploads the first parts of `multi` if there are too many for one request. Only the others stay in `multi`. */
static enum err upload_parts(struct ctl *ctl, Wire__MultiOp *multi, size_t all_bytes)
{
    struct pipeline pipeline = {.ctl = ctl, .is_upload = true};
    uint32_t all = (uint32_t)multi->n_parts;

    while (pipeline.err == ERR_OK) {
        /* Half of the upload is kept for pieces that end at PIECE_PARTS. */
        size_t part_bytes = upload_window_step_bytes(&ctl->window, 2 * all_bytes);
        size_t bytes_max = upload_window_fits(&ctl->window, all_bytes) ? all_bytes : part_bytes;
        size_t bytes = 0;
        size_t count = count_piece(multi, MIN(bytes_max, PIECE_BYTES), &bytes);
        if (count == multi->n_parts) {
            break;
        }
        multi->upload = multi->upload != 0 ? multi->upload : ++ctl->last_upload;
        multi->part_count = all;
        pipeline_add(&pipeline,
                     REQUEST_UPLOAD(multi->upload, .part = multi->upload_parts++,
                                    .changes = multi->parts, .n_changes = count),
                     /* item */ 0, bytes);
        multi->parts += count;
        multi->n_parts -= count;
    }
    return pipeline_wait(&pipeline);
}

static enum err send_parts(struct plan *plan, Wire__MultiOp multi,
                           const struct plan_options *options, uint64_t *out_zxid)
{
    struct ctl *ctl = plan->current->ctl;
    Wire__Request *request = REQUEST_OP(MULTI, multi, &multi);
    size_t count = multi.n_parts;
    uint32_t timeout_ms = ctl->timeout_ms;
    AUTO_ANSWER Wire__Answer *answer = NULL;

    TRY(upload_parts(ctl, &multi, plan->packed.len));
    multi.must_fit_history = !options->is_forced;
    if (options->note != NULL) {
        multi.note = wire_text(options->note);
    }
    if (plan->local == NULL) {
        request->restores = wire_text(plan->current->top);
    }
    if (options->program != NULL) {
        request->program = wire_text(options->program);
        request->program_uid = geteuid();
    }
    ctl->timeout_ms += timeout_ms != 0 ? (uint32_t)count * PART_MS : 0;
    enum err err = ctl_ask_details(ctl, request, &answer);
    ctl->timeout_ms = timeout_ms;
    *out_zxid = err == ERR_OK && answer != NULL ? answer->zxid : 0;
    blame(plan, plan->subjects.data, count, err, answer);
    return err;
}

static enum err upload_and_send(struct plan *plan, const struct plan_options *options,
                                uint64_t *out_zxid)
{
    TRY(upload_data(plan));
    /* The limits of wire_unpack are those of one request, and these bytes are our own. */
    Wire__MultiOp *multi =
        memory_or_end(wire__multi_op__unpack(NULL, plan->packed.len, plan->packed.data));
    if (plan->condition != NULL && options->renew != NULL) {
        multi->parts[0]->check->change_zxid = options->renew(options->arg);
    }
    enum err err = send_parts(plan, *multi, options, out_zxid);
    wire__multi_op__free_unpacked(multi, NULL);
    return err;
}

enum err plan_send(struct plan *plan, const struct plan_options *options, uint64_t *out_zxid)
{
    enum err err = upload_and_send(plan, options, out_zxid);

    if (err == ERR_QUOTA || err == ERR_CROSS_QUOTA) {
        TRY(plan_make_smaller(plan, err));
        return upload_and_send(plan, options, out_zxid);
    }
    return err;
}
