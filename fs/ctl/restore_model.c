/* SPDX-License-Identifier: Apache-2.0
 *
 * The model of a restore's plan: paths of its nodes, the list of parts, and the first error. See restore_plan.h.
 */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "fs/ctl/restore_plan.h"

#define TEMPORARY_NAME ".quorumctl-restore-%zu"

bool plan_check(struct plan *plan, size_t node, enum err err)
{
    if (plan->err == ERR_OK && err != ERR_OK) {
        plan->err = err;
        plan->failed = node;
    }
    return plan->err == ERR_OK;
}

/* Concatenated protobuf messages parse as one message with their lists merged. */
void plan_add(struct plan *plan, size_t node, Wire__Part *part)
{
    if (plan->err != ERR_OK) {
        return;
    }
    (void)plan_check(
        plan, node,
        wire_pack(&WIRE(MultiOp, multi_op, .parts = &part, .n_parts = 1)->base, &plan->packed));
    (void)plan_check(plan, node, buffer_append_be64(&plan->subjects, node));
    if (plan->packed.len > FILE_BYTES_MAX || plan->subjects.len / 8 > MULTI_PARTS_LIMIT) {
        (void)plan_check(plan, SUBTREE_NONE, ERR_TOO_BIG);
    }
}

/* Puts a slash and a name before the text. */
static enum err prepend(struct buffer *path, const char *name, size_t len)
{
    if (buffer_reserve(path, len + 1) == NULL) {
        return ERR_MEMORY;
    }
    memmove(path->data + len + 1, path->data, path->len);
    path->data[0] = '/';
    memcpy(path->data + 1, name, len);
    path->len += len + 1;
    return ERR_OK;
}

ProtobufCBinaryData plan_at(struct plan *plan, size_t node, size_t slot)
{
    struct buffer *path = &plan->paths[slot];
    const char *top = plan->today->top;
    size_t above_len = (size_t)(strrchr(top, '/') - top);
    enum err err = ERR_OK;

    buffer_clear(path);
    for (size_t at = node; err == ERR_OK && at != SUBTREE_NONE; at = plan->nodes[at].parent) {
        const char *name = plan->nodes[at].name;
        char temporary[48];
        if (name == NULL) {
            (void)snprintf(temporary, sizeof temporary, TEMPORARY_NAME, at);
            name = temporary;
        }
        if (name[0] != '\0' || at == node) { /* Only the root has an empty name. */
            err = prepend(path, name, strlen(name));
        }
    }
    if (err == ERR_OK && above_len != 0) {
        err = prepend(path, top + 1, above_len - 1);
    }
    (void)plan_check(plan, node, err);
    return wire_bytes(path->data, path->len);
}

void plan_tell(struct plan *plan, size_t node, const char *format, ...)
{
    struct buffer *why = &plan->nodes[node].why;
    char *text = NULL;
    va_list arguments;

    va_start(arguments, format);
    int len = vasprintf(&text, format, arguments);
    va_end(arguments);
    if (plan_check(plan, node, len < 0 ? ERR_MEMORY : ERR_OK)) {
        (void)plan_check(plan, node, buffer_printf(why, "%s%s", why->len != 0 ? ", " : "", text));
    }
    free(len < 0 ? NULL : text);
}

void plan_guard(struct plan *plan, size_t node)
{
    const Wire__Attr *attr = &plan->today->nodes[node].attr;

    plan_add(plan, node,
             PLAN_PART(CHECK, check,
                       WIRE(CheckOp, check_op, .at = AT_INO(attr->ino), .if_version = true,
                            .version = attr->version)));
}

void plan_unlock(struct plan *plan, size_t node, uint32_t bits)
{
    if (node == SUBTREE_NONE || plan->user.is_root) {
        return;
    }
    struct plan_node *model = &plan->nodes[node];
    if (model->uid == plan->user.uid && (model->mode & bits) != bits) {
        model->mode |= bits;
        plan_add(plan, node,
                 PLAN_PART(SETATTR, setattr,
                           WIRE(SetattrOp, setattr_op, .at = PLAN_AT(plan, node, 0),
                                .set_mode = true, .mode = model->mode)));
    }
}

const char *plan_path(const struct plan *plan, size_t node)
{
    size_t past = plan->nodes[node].past;

    return past != SUBTREE_NONE ? plan->past->nodes[past].path : plan->today->nodes[node].path;
}
