/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends patches. A large patch is sent in parts, several at a time. A final entry then refers to these parts by the id
 * of their stage. A failed stage is dropped by one more entry, or at the end of the session.
 */
#include "fs/mount/files/send.h"
#include "fs/mount/base/process.h"
#include "fs/mount/files/publish.h"

#include <stdlib.h>

#include "common/check.h"
#include "common/limits.h"
#include "common/logging.h"

#define PART_BYTES          (512u * KIB)
#define PARTS_IN_FLIGHT_MAX 4u

/* A stage in flight. */
struct staging {
    struct mount *mount;
    struct sending sending;
    uint64_t stage;
    uint32_t parts; /* number of parts sent */
    unsigned in_flight;
    struct patch_cursor cursor;
    enum err err; /* the first failure: no more is sent */
};

static enum err call(struct mount *mount, Wire__Request *request, uint32_t timeout_ms,
                     client_answer_fn *done, void *arg)
{
    struct call_options options = {.timeout_ms = timeout_ms, .done = done, .arg = arg};
    enum err err = timeout_ms != 0 && mount_is_without_leader(mount) ? ERR_NO_LEADER : ERR_OK;
    if (err == ERR_OK) {
        (void)client_call(mount->client, request, &options, &err);
    }
    return err;
}

/* Rights and content as one entry. */
struct pair {
    struct rights_op rights;
    Wire__Part parts[2];
    Wire__Part *pointers[2];
    Wire__MultiOp multi;
};

/* Turns the write into a transaction that sets the permissions first, so no event shows the new content with the old
 * permissions. If another host has changed the permissions meanwhile, its change wins. */
static void put_rights_before(const struct rights *rights, Wire__Op *op, struct pair *out)
{
    *out = (struct pair){
        .parts = {*WIRE(Part, part, .body_case = WIRE__PART__BODY_SETATTR,
                        .setattr = &out->rights.setattr),
                  *WIRE(Part, part, .body_case = WIRE__PART__BODY_WRITE, .write = op->write)},
        .pointers = {&out->parts[0], &out->parts[1]},
        .multi = *WIRE(MultiOp, multi_op, .parts = out->pointers, .n_parts = 2),
    };
    rights_to_wire(rights, op->write->at, &out->rights);
    op->body_case = WIRE__OP__BODY_MULTI;
    op->multi = &out->multi;
}

/* Sends the entry that changes the data or creates the file. With a stage, the staged parts supply the bytes. */
static enum err send_write(struct mount *mount, const struct sending *sending,
                           const struct staging *staging, client_answer_fn *done, void *arg)
{
    Wire__Request *request = REQUEST_WRITE(AT_INO(sending->ino), .if_version = sending->if_version,
                                           .version = sending->version);
    Wire__WriteOp *write = request->op->write;
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    struct pair pair;
    enum err err = patch_op(sending->patch, staging == NULL /* with its bytes */, write);
    if (err != ERR_OK) {
        return err;
    }
    if (sending->create != NULL) {
        create = *sending->create;
        create.content = write;
        request->op->body_case = WIRE__OP__BODY_CREATE;
        request->op->create = &create;
    } else if (sending->rights->are_set && !sending->rights->are_ahead) {
        put_rights_before(sending->rights, request->op, &pair);
    }
    if (staging != NULL) {
        write->stage = staging->stage;
        write->stage_parts = staging->parts;
    }
    request->fence = *sending->fence;
    request->identity = sending->caller != NULL ? &sending->caller->identity : NULL;
    process_set_author(sending->author, request);
    err = call(mount, request, sending->timeout_ms, done, arg);
    patch_op_done(write);
    return err;
}

/* ---- stages ---- */

static void dropped(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)arg;
    (void)answer;
    if (err != ERR_OK) {
        log_warn("send", "stage_left", "error=%s", err_name(err));
    }
}

static void stage_drop(const struct staging *staging)
{
    /* If this call fails, the end of the session drops the stage. */
    (void)call(staging->mount, REQUEST_STAGE(staging->stage, .drop = true),
               staging->sending.timeout_ms, dropped, NULL);
}

static void stage_end(struct staging *staging, enum err err, const Wire__Answer *answer)
{
    struct sending sending = staging->sending;
    if (err != ERR_OK) {
        stage_drop(staging);
    }
    free(staging);
    sending.done(sending.arg, err, answer);
}

static void written(void *arg, enum err err, const Wire__Answer *answer)
{
    stage_end(arg, err, answer);
}

static void stage_go_on(struct staging *staging);

static void part_answered(void *arg, enum err err, const Wire__Answer *answer)
{
    struct staging *staging = arg;
    (void)answer;
    CHECK(staging->in_flight > 0);
    staging->in_flight--;
    if (staging->err == ERR_OK) {
        staging->err = err;
    }
    if (err == ERR_OK) {
        staging->sending.progress(staging->sending.arg);
    }
    stage_go_on(staging);
}

/* False: no part is left, or sending failed. */
static bool send_part(struct staging *staging)
{
    Wire__Request *request = REQUEST_STAGE(staging->stage, .part = staging->parts);
    Wire__StageOp *stage = request->op->stage;
    enum err err = patch_part(staging->sending.patch, &staging->cursor, PART_BYTES, stage);
    if (err == ERR_OK && stage->n_ranges == 0 && stage->append.len == 0) {
        return false;
    }
    if (err == ERR_OK) {
        err = call(staging->mount, request, staging->sending.timeout_ms, part_answered, staging);
    }
    patch_part_done(stage);
    if (err != ERR_OK) {
        staging->err = err;
        return false;
    }
    staging->parts++;
    staging->in_flight++;
    return true;
}

static void stage_go_on(struct staging *staging)
{
    while (staging->err == ERR_OK && staging->in_flight < PARTS_IN_FLIGHT_MAX &&
           send_part(staging)) {
    }
    if (staging->in_flight > 0) {
        return;
    }
    enum err err = staging->err;
    if (err == ERR_OK) {
        err = send_write(staging->mount, &staging->sending, staging, written, staging);
    }
    if (err != ERR_OK) {
        stage_end(staging, err, NULL);
    }
}

enum err send_patch(struct mount *mount, const struct sending *sending)
{
    if (patch_bytes(sending->patch) <= FILE_BYTES_MAX) {
        return send_write(mount, sending, NULL, sending->done, sending->arg);
    }
    struct staging *staging = calloc(1, sizeof *staging);
    if (staging == NULL) {
        return ERR_MEMORY;
    }
    staging->mount = mount;
    staging->sending = *sending;
    staging->stage = ++mount->publishes->last_stage;
    while (staging->in_flight < PARTS_IN_FLIGHT_MAX && send_part(staging)) {
    }
    if (staging->in_flight == 0) {
        enum err err = staging->err;
        free(staging);
        return err;
    }
    return ERR_OK;
}
