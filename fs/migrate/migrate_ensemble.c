/* SPDX-License-Identifier: Apache-2.0
 *
 * The ensemble as source or target of an import or export, over the native protocol. A trusted
 * connection (root on a replica's Unix socket) is bound by no ACL and may set fields that no
 * ZooKeeper client can.
 */
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "fs/migrate/migrate.h"

#define PIECE_BYTES (512u * KIB) /* piece size for data that is too long for one request */

struct ensemble {
    struct migrate_side side;
    struct migration *migration;
    uint64_t stages; /* stage ids used so far */
};

/* An operation of struct migrate_side, which may take several requests. */
struct question {
    struct ensemble *ensemble;
    struct migrate_task *task;
    struct migrate_node *out;
    const char *path;                          /* owned by the task, which outlives the operation */
    uint32_t version;                          /* version of the data that was read */
    const struct migrate_node *node;           /* the node to write, for make and set_data */
    void (*change)(struct question *question); /* sends the change once long data is staged */
    uint64_t stage;                            /* 0: none */
    uint32_t stage_parts;
    enum err err; /* the change's error, kept while its stage is dropped */
};

#define AT(question) AT_PATH((question)->path, strlen((question)->path))

static void end(struct question *question, enum err err)
{
    migrate_done(question->task, err);
    free(question);
}

static struct question *question_new(struct migrate_side *side, struct migrate_task *task,
                                     const char *path, struct migrate_node *out)
{
    struct question *question = calloc(1, sizeof *question);

    if (question == NULL) {
        migrate_done(task, ERR_MEMORY);
        return NULL;
    }
    question->ensemble = (struct ensemble *)side;
    question->task = task;
    question->path = path;
    question->out = out;
    return question;
}

static void ask(struct question *question, Wire__Request *request, client_answer_fn *done)
{
    struct ctl *ctl = question->ensemble->migration->ctl;
    struct call_options options = {.timeout_ms = ctl->timeout_ms, .done = done, .arg = question};
    enum err err = ERR_OK;

    if (client_call(ctl->client, request, &options, &err) == NULL) {
        end(question, err);
    }
}

static void on_changed(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    end(arg, err);
}

/* ---- looking ---- */

static void ask_children(struct question *question, uint64_t cookie);

/* --follow compares whole directories. Otherwise one page at a time is enough. */
static bool wants_all(const struct question *question)
{
    return question->ensemble->migration->seen != NULL;
}

static void on_children(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;
    uint64_t cookie = 0;

    for (size_t i = 0; err == ERR_OK && i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        err = buffer_append_be16(&question->out->names, (uint16_t)entry->name.len);
        if (err == ERR_OK) {
            err = buffer_append(&question->out->names, entry->name.data, entry->name.len);
        }
        cookie = entry->cookie;
    }
    if (err == ERR_OK && !answer->end && answer->n_entries == 0) {
        err = ERR_MALFORMED; /* The listing would never end. */
    }
    if (err == ERR_OK && !answer->end && !wants_all(question)) {
        question->out->more_names = cookie;
        end(question, ERR_OK);
    } else if (err != ERR_OK || answer->end) {
        end(question, err);
    } else {
        ask_children(question, cookie);
    }
}

static void ask_children(struct question *question, uint64_t cookie)
{
    ask(question, REQUEST_CHILDREN(AT(question), .cookie = cookie, .bytes_max = READDIR_BYTES_MAX),
        on_children);
}

static void on_looked(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;
    struct migrate_node *out = question->out;

    if (err == ERR_OK && answer->attr == NULL) {
        err = ERR_MALFORMED;
    }
    if (err != ERR_OK) {
        end(question, err);
        return;
    }
    const Wire__Attr *attr = answer->attr;
    out->data_bytes = attr->data_bytes;
    out->creates = ((uint64_t)attr->cversion + attr->children) / 2;
    out->ttl_ms = attr->ttl_ms;
    out->container = attr->container;
    out->has_attributes = attr->has_xattrs;
    out->linked = attr->links > 1;
    out->ephemeral = attr->owner != 0;
    out->stamp = (struct migrate_stamp){.version = attr->version,
                                        .aversion = attr->aversion,
                                        .birth_ns = attr->birth_ns,
                                        .mtime_ns = attr->mtime_ns};
    out->special = attr->kind != WIRE__KIND__KIND_PLAIN && attr->kind != WIRE__KIND__KIND_FILE &&
                   attr->kind != WIRE__KIND__KIND_DIR;
    if (attr->children > 0) {
        ask_children(question, 0);
    } else {
        end(question, ERR_OK);
    }
}

static void look(struct migrate_side *side, struct migrate_task *task, const char *path,
                 struct migrate_node *out)
{
    struct question *question = question_new(side, task, path, out);

    if (question != NULL) {
        ask(question, REQUEST_LOOKUP(AT(question)), on_looked);
    }
}

static void look_further(struct migrate_side *side, struct migrate_task *task, const char *path,
                         struct migrate_node *out)
{
    struct question *question = question_new(side, task, path, out);
    uint64_t cookie = out->more_names;

    out->more_names = 0;
    if (question != NULL) {
        ask_children(question, cookie);
    }
}

/* ---- reading ---- */

/* Leaves the ACL empty if the node's mode governs ZooKeeper clients. The root is always open to them. */
static void on_acl(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;
    struct buffer *acl = &question->out->acl;

    buffer_clear(acl);
    if (err == ERR_OK && answer != NULL) {
        bool is_root = answer->attr != NULL && answer->attr->ino == 0;
        if (answer->acl.len == 0 || (answer->acl_of_mode && is_root)) {
            err = acl_append(acl, &acl_open);
        } else if (!answer->acl_of_mode) {
            err = buffer_append(acl, answer->acl.data, answer->acl.len);
        }
    }
    end(question, err);
}

static void ask_data(struct question *question);

/* Long data takes several answers. The read restarts if the node is written meanwhile. */
static void on_data(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;
    struct buffer *data = &question->out->data;

    if (err == ERR_OK && answer->attr == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK && data->len > 0 && answer->attr->version != question->version) {
        buffer_clear(data);
        ask_data(question);
        return;
    }
    if (err == ERR_OK) {
        question->version = answer->attr->version;
        question->out->null_data = answer->attr->null_data;
        err = buffer_append(data, answer->data.data, answer->data.len);
    }
    if (err == ERR_OK && answer->data.len == 0 && data->len < answer->attr->data_bytes) {
        err = ERR_MALFORMED; /* The read would never end. */
    }
    if (err != ERR_OK) {
        end(question, err);
    } else if (data->len < answer->attr->data_bytes) {
        ask_data(question);
    } else {
        ask(question, REQUEST_XATTRS(AT(question)), on_acl);
    }
}

static void ask_data(struct question *question)
{
    ask(question,
        REQUEST_DATA(AT(question), .offset = question->out->data.len, .bytes_max = FILE_BYTES_MAX),
        on_data);
}

static void read_node(struct migrate_side *side, struct migrate_task *task, const char *path,
                      struct migrate_node *out)
{
    struct question *question = question_new(side, task, path, out);

    if (question != NULL) {
        buffer_clear(&out->data);
        ask_data(question);
    }
}

/* ---- changing ---- */

static bool fits(const char *path, const struct migrate_node *node)
{
    (void)path;
    return node->data.len <= FILE_BYTES_LIMIT;
}

/* The data to send inline with the change; empty if it was staged. */
static ProtobufCBinaryData short_data(const struct question *question)
{
    const struct buffer *data = &question->node->data;

    return question->stage != 0 ? wire_bytes(NULL, 0) : wire_bytes(data->data, data->len);
}

static void on_dropped(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;

    (void)answer;
    end(question, err == ERR_OK ? question->err : err);
}

static void on_written(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;

    (void)answer;
    if (err == ERR_OK || question->stage == 0) {
        end(question, err);
        return;
    }
    question->err = err;
    ask(question, REQUEST_STAGE(question->stage, .drop = true), on_dropped);
}

static void make_node(struct question *question)
{
    const struct migrate_node *node = question->node;

    ask(question,
        REQUEST_CREATE(AT(question), .kind = WIRE__KIND__KIND_PLAIN, .mode = PLAIN_MODE,
                       .data = short_data(question), .stage = question->stage,
                       .stage_parts = question->stage_parts, .null_data = node->null_data,
                       .container = node->container, .ttl_ms = node->ttl_ms,
                       .acl = wire_bytes(node->acl.data, node->acl.len)),
        on_written);
}

static void write_data(struct question *question)
{
    ask(question,
        REQUEST_WRITE(AT(question), .truncate = true, .append = short_data(question),
                      .stage = question->stage, .stage_parts = question->stage_parts,
                      .null_data = question->node->null_data),
        on_written);
}

static void on_staged(void *arg, enum err err, const Wire__Answer *answer);

/* Sends the next piece of long data or, after the last piece, the change. */
static void send_data(struct question *question)
{
    const struct buffer *data = &question->node->data;
    size_t sent = (size_t)question->stage_parts * PIECE_BYTES;

    if (data->len <= FILE_BYTES_MAX || sent >= data->len) {
        question->change(question);
        return;
    }
    if (question->stage == 0) {
        question->stage = ++question->ensemble->stages;
    }
    ask(question,
        REQUEST_STAGE(question->stage, .part = question->stage_parts,
                      .append = wire_bytes(data->data + sent, data->len - sent < PIECE_BYTES
                                                                  ? data->len - sent
                                                                  : PIECE_BYTES)),
        on_staged);
}

static void on_staged(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;

    (void)answer;
    question->stage_parts++;
    if (err == ERR_OK) {
        send_data(question);
    } else {
        end(question, err);
    }
}

static void make(struct migrate_side *side, struct migrate_task *task, const char *path,
                 const struct migrate_node *node)
{
    struct question *question = question_new(side, task, path, NULL);

    if (question != NULL) {
        question->node = node;
        question->change = make_node;
        send_data(question);
    }
}

static void set_data(struct migrate_side *side, struct migrate_task *task, const char *path,
                     const struct migrate_node *node)
{
    struct question *question = question_new(side, task, path, NULL);

    if (question != NULL) {
        question->node = node;
        question->change = write_data;
        send_data(question);
    }
}

static void set_acl(struct migrate_side *side, struct migrate_task *task, const char *path,
                    const struct migrate_node *node)
{
    struct question *question = question_new(side, task, path, NULL);

    if (question != NULL) {
        ask(question,
            REQUEST_SETATTR(AT(question), .set_acl = true,
                            .acl = wire_bytes(node->acl.data, node->acl.len)),
            on_changed);
    }
}

static void stamp(struct migrate_side *side, struct migrate_task *task, const char *path,
                  const struct migrate_node *node)
{
    struct question *question = question_new(side, task, path, NULL);

    if (question != NULL) {
        ask(question,
            REQUEST_STAMP(AT(question), .version = node->stamp.version,
                          .aversion = node->stamp.aversion, .birth_ns = node->stamp.birth_ns,
                          .mtime_ns = node->stamp.mtime_ns),
            on_changed);
    }
}

static void raise_numbers(struct migrate_side *side, struct migrate_task *task, const char *path,
                          uint64_t have, uint64_t wanted)
{
    struct question *question = question_new(side, task, path, NULL);

    (void)have; /* The ensemble knows the current number. */
    if (question != NULL) {
        ask(question, REQUEST_SETATTR(AT(question), .creates_min = wanted), on_changed);
    }
}

/* ---- the side ---- */

struct migrate_side *migrate_ensemble_new(struct migration *migration)
{
    struct ensemble *ensemble = calloc(1, sizeof *ensemble);

    if (ensemble == NULL) {
        migrate_fail(migration, NULL, NULL, ERR_MEMORY, NULL);
        return NULL;
    }
    ensemble->migration = migration;
    ensemble->side = (struct migrate_side){
        .name = "the ensemble",
        .path_bytes_max = PATH_BYTES_MAX,
        .fits = fits,
        .look = look,
        .look_further = look_further,
        .read = read_node,
        .make = make,
        .set_data = set_data,
        .set_acl = set_acl,
        .stamp = stamp,
        .raise = raise_numbers,
    };
    return &ensemble->side;
}

void migrate_ensemble_free(struct migrate_side *side)
{
    free((struct ensemble *)side);
}
