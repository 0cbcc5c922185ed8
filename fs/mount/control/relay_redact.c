/* SPDX-License-Identifier: Apache-2.0
 *
 * See relay_redact.h.
 */
#include "fs/mount/control/relay_redact.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/limits.h"
#include "common/node/path.h"

#define NOTHING wire_bytes(NULL, 0)

static bool begins_with(ProtobufCBinaryData bytes, const char *text)
{
    return bytes.len >= strlen(text) && memcmp(bytes.data, text, strlen(text)) == 0;
}

static bool is_text(ProtobufCBinaryData bytes, const char *text)
{
    return bytes.len == strlen(text) && begins_with(bytes, text);
}

/* ---- nodes ---- */

static bool is_inside(const struct relay_scope *scope, ProtobufCBinaryData path)
{
    return path.len != 0 && path_is_within(path.data, path.len, scope->top.data, scope->top.len);
}

/* A rename with one path outside becomes a removal or a creation. Returns false if no path is inside. */
static bool redact_change(const struct relay_scope *scope, Wire__LoggedChange *change)
{
    bool has_from = is_inside(scope, change->path);
    bool has_to = is_inside(scope, change->to_path);

    if (change->to_path.len != 0 && has_from != has_to) {
        change->kind = has_from && !change->exchanged ? WIRE__EVENT_KIND__EVENT_REMOVED
                                                      : WIRE__EVENT_KIND__EVENT_CREATED;
        if (has_to) {
            change->path = change->to_path;
        }
        change->to_path = NOTHING;
        change->replaced = false;
        change->exchanged = false;
    }
    return has_from || has_to;
}

static void redact_log(const struct relay_scope *scope, Wire__Answer *answer)
{
    size_t kept = 0;

    for (size_t i = 0; i < answer->n_changes; i++) {
        if (redact_change(scope, answer->changes[i])) {
            answer->changes[kept++] = answer->changes[i];
        }
    }
    answer->n_changes = kept;
}

/* A replica shows trusted.* to each caller that overrides modes, such as root in a container. */
static void redact_xattrs(const struct relay_scope *scope, Wire__Answer *answer)
{
    size_t kept = 0;

    for (size_t i = 0; i < answer->n_xattrs; i++) {
        if (scope->is_sys_admin || !begins_with(answer->xattrs[i]->name, "trusted.")) {
            answer->xattrs[kept++] = answer->xattrs[i];
        }
    }
    answer->n_xattrs = kept;
}

/* A replica shows an agent's output to the same key and user without a look at any mode. The agents of this host share the
 * mount's key, and count as root on a socket and as nobody over TCP. */
static void redact_reports(const struct relay_scope *scope, const Wire__Answer *answer)
{
    const Wire__Identity *who = scope->identity;

    if (who->trusted || (who->uid != 0 && who->uid != UID_NOBODY)) {
        return;
    }
    for (size_t i = 0; i < answer->n_reports; i++) {
        Wire__HostReport *report = answer->reports[i];
        report->output_hidden = report->output_hidden || report->output.len != 0;
        report->output = NOTHING;
        report->closed_dir = NOTHING;
    }
}

/* ---- health ---- */

/* The kinds are listed, so that the text of one that a newer replica adds is hidden. */
static bool may_name_address(const Wire__HealthReason *reason)
{
    static const char *const without[] = {"behind",      "disk",    "clock",
                                          "certificate", "damaged", "differs"};

    for (size_t i = 0; i < sizeof without / sizeof without[0]; i++) {
        if (is_text(reason->kind, without[i])) {
            return false;
        }
    }
    return true;
}

static void put_reason(const Wire__HealthReason *reason, struct buffer *out)
{
    if (may_name_address(reason)) {
        buffer_printf(out, "member %" PRIu64 " is ", reason->member);
        buffer_append(out, reason->kind.data, reason->kind.len);
    } else {
        buffer_append(out, reason->text.data, reason->text.len);
    }
}

/* Writes the summary anew into the empty buffer `summary`, to which the texts of `health` then point. Only a replica that
 * does not serve yet names hosts in its refusal, and that one sends a Health alone. */
static enum err redact_health(Wire__Health *health, ProtobufCBinaryData refusal,
                              struct buffer *summary)
{
    const char *separator = ": ";

    for (size_t i = 0; i < health->n_members; i++) {
        health->members[i]->address = wire_text("-");
    }
    for (size_t i = 0; i < health->state.len; i++) {
        buffer_append_u8(summary, health->state.data[i] == '_' ? ' ' : health->state.data[i]);
    }
    if (refusal.len != 0) {
        buffer_printf(summary, ": %.*s", (int)refusal.len, (const char *)refusal.data);
        separator = "; ";
    }
    size_t at = summary->len;
    for (size_t i = 0; i < health->n_reasons; i++) {
        buffer_printf(summary, "%s", separator);
        size_t begin = summary->len;
        put_reason(health->reasons[i], summary);
        health->reasons[i]->text.len = summary->len - begin;
        separator = "; ";
    }
    /* The buffer moves while it grows, so the pointers are set last. */
    for (size_t i = 0; i < health->n_reasons && summary->err == ERR_OK; i++) {
        at += strlen(separator);
        health->reasons[i]->text.data = summary->data + at;
        at += health->reasons[i]->text.len;
    }
    health->summary = wire_bytes(summary->data, summary->len);
    return summary->err;
}

/* ---- messages ---- */

static enum err redact_answer(const struct relay_scope *scope, Wire__Answer *answer,
                              struct buffer *summary)
{
    /* For a file with hard links, these can be of a name outside, or in a closed directory. */
    answer->whole_name = NOTHING;
    if (begins_with(answer->name, "/")) {
        answer->name = NOTHING;
    }
    answer->parent_attr = NULL; /* The parent of the relay's directory is outside. */
    redact_log(scope, answer);
    redact_xattrs(scope, answer);
    redact_reports(scope, answer);
    if (answer->status == NULL || answer->status->health == NULL) {
        return ERR_OK;
    }
    return redact_health(answer->status->health, answer->status->refusal, summary);
}

enum err relay_redact(const struct relay_scope *scope, Wire__ToClient *message,
                      struct buffer *to_caller)
{
    struct buffer summary = {0};
    enum err err = ERR_OK;

    if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        err = redact_answer(scope, message->answer, &summary);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_HEALTH) {
        err = redact_health(message->health, NOTHING, &summary);
    }
    if (err == ERR_OK) {
        err = wire_frame(&message->base, NULL, 0, to_caller);
    }
    buffer_done(&summary);
    return err;
}
