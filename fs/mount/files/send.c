/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a change to the log. A patch of up to FILE_BYTES_MAX bytes becomes one log entry. A larger patch is uploaded in
 * parts (a "stage"), several at a time. Readers do not see these parts. A final log entry then applies the parts to the
 * file (wire.proto, StageOp). If the upload fails, the parts are dropped by one more log entry or at the end of the
 * session.
 */
#include "fs/mount/files/publish_internal.h"

#include <stdlib.h>

#include "common/check.h"
#include "common/limits.h"
#include "common/logging.h"

#define PART_BYTES          (512u * KIB)
#define PARTS_IN_FLIGHT_MAX 4u

static enum err call(struct publish *publish, Wire__Request *request, client_answer_fn *done)
{
    if (publish->timeout_ms != 0 && mount_is_without_leader(publish->mount)) {
        return ERR_NO_LEADER;
    }
    struct call_options options = {.timeout_ms = publish->timeout_ms, .done = done, .arg = publish};
    enum err err = ERR_OK;
    (void)client_call(publish->mount->client, request, &options, &err);
    return err;
}

/* Sends a transaction that sets owner and mode first and then writes. This way no event shows the new content with the
 * old permissions. If another host has changed owner or mode meanwhile, that host's values are kept. */
static enum err call_with_rights(struct publish *publish, Wire__Request *request,
                                 client_answer_fn *done)
{
    Wire__WriteOp *write = request->op->write;
    struct rights_op rights;
    rights_to_wire(&publish->sent.rights, write->at, &rights);
    Wire__Part *parts[] = {
        WIRE(Part, part, .body_case = WIRE__PART__BODY_SETATTR, .setattr = &rights.setattr),
        WIRE(Part, part, .body_case = WIRE__PART__BODY_WRITE, .write = write),
    };
    Wire__Op op = *request->op;
    op.body_case = WIRE__OP__BODY_MULTI;
    op.multi = WIRE(MultiOp, multi_op, .parts = parts, .n_parts = 2);
    Wire__Request transaction = *request;
    transaction.op = &op;
    return call(publish, &transaction, done);
}

/* Sends the log entry that changes the data or creates the file. If the data was uploaded in parts beforehand (a
 * "stage"), the entry refers to those parts. */
static enum err send_write(struct publish *publish, client_answer_fn *done)
{
    const struct change *change = &publish->sent;
    Wire__Request *request =
        REQUEST_WRITE(AT_INO(publish->inode->ino), .if_version = change->precondition.is_set,
                      .version = change->precondition.version, .stage = publish->stage.id,
                      .stage_parts = publish->stage.parts);
    Wire__WriteOp *write = request->op->write;
    enum err err = patch_op(&change->patch, publish->stage.id == 0 /* with_bytes */, write);
    if (err != ERR_OK) {
        return err;
    }
    if (change->are_times_seen) {
        write->seen_mtime_ns = change->mtime_ns;
        write->seen_ctime_ns = publish_shown_ctime_ns(publish, change);
    }
    request->fence = change->fence;
    request->identity = change->caller != NULL ? &change->caller->identity : NULL;
    process_set_author(&change->author, request);

    const Wire__CreateOp *naming = unnamed_create(publish->unnamed);
    Wire__CreateOp create;
    if (naming != NULL) {
        create = *naming;
        create.content = write;
        request->op->body_case = WIRE__OP__BODY_CREATE;
        request->op->create = &create;
    }
    bool has_rights = naming == NULL && change->rights.are_set && !change->rights.are_ahead;
    err = has_rights ? call_with_rights(publish, request, done) : call(publish, request, done);
    free(write->ranges);
    return err;
}

/* ---- stages ---- */

/* Does not use `arg`, which may have been freed by now. */
static void stage_dropped(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)arg, (void)answer;
    if (err != ERR_OK) {
        log_warn("send", "stage_left", "error=%s", err_name(err));
    }
}

static void stage_end(void *arg, enum err err, const Wire__Answer *answer)
{
    struct publish *publish = arg;
    /* Drop the uploaded parts, because they take the room of later uploads. The call has no timeout, so that it
     * outlasts an outage. If it fails, the parts are dropped when the session ends. */
    if (err != ERR_OK) {
        enum err ignored = ERR_OK;
        (void)client_call(publish->mount->client, REQUEST_STAGE(publish->stage.id, .drop = true),
                          &(struct call_options){.done = stage_dropped}, &ignored);
    }
    publish_answered(publish, err, answer);
}

static void part_answered(void *arg, enum err err, const Wire__Answer *answer);

/* Sends parts until PARTS_IN_FLIGHT_MAX are in flight, none is left, or one has failed. */
static void send_parts(struct publish *publish)
{
    struct stage *stage = &publish->stage;
    while (stage->err == ERR_OK && stage->parts_in_flight < PARTS_IN_FLIGHT_MAX) {
        Wire__Request *request = REQUEST_STAGE(stage->id, .part = stage->parts);
        Wire__StageOp *part = request->op->stage;
        stage->err = patch_part(&publish->sent.patch, &stage->cursor, PART_BYTES, part);
        if (stage->err != ERR_OK || (part->n_ranges == 0 && part->append.len == 0)) {
            return;
        }
        stage->err = call(publish, request, part_answered);
        free(part->ranges);
        if (stage->err == ERR_OK) {
            stage->parts++;
            stage->parts_in_flight++;
        }
    }
}

static void part_answered(void *arg, enum err err, const Wire__Answer *answer)
{
    struct publish *publish = arg;
    struct stage *stage = &publish->stage;
    (void)answer;
    CHECK(stage->parts_in_flight > 0);
    stage->parts_in_flight--;
    if (err == ERR_OK) {
        publish_progressed(publish);
    } else if (stage->err == ERR_OK) {
        stage->err = err;
    }
    send_parts(publish);
    if (stage->parts_in_flight > 0) {
        return;
    }
    err = stage->err == ERR_OK ? send_write(publish, stage_end) : stage->err;
    if (err != ERR_OK) {
        stage_end(publish, err, NULL);
    }
}

enum err publish_send(struct publish *publish)
{
    publish->stage = (struct stage){0};
    if (patch_bytes(&publish->sent.patch) <= FILE_BYTES_MAX) {
        return send_write(publish, publish_answered);
    }
    publish->stage.id = ++publish->mount->publishes->last_stage;
    send_parts(publish);
    return publish->stage.parts_in_flight > 0 ? ERR_OK : publish->stage.err;
}
