/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the health part of quorumctl status. The replica evaluates the health; this file only formats it.
 */
#include "fs/ctl/health.h"

#include <inttypes.h>
#include <string.h>

#include "common/text.h"

#define ROW "%-6s %-8s %-5s %9s %8s %7s  %-*s  "

/* ---- text ---- */

void health_print_summary(const Wire__Health *health)
{
    (void)printf("%-14s ", "health");
    if (health == NULL) {
        (void)printf("not reported: this replica runs an older release");
    } else if (health->summary.len != 0) {
        ctl_print_name(health->summary.data, health->summary.len);
    } else {
        ctl_print_name(health->state.data, health->state.len);
    }
    (void)putchar('\n');
}

static void print_member(const Wire__MemberHealth *member, int version_width)
{
    bool reports = member->version.len != 0;
    char id[24];
    char role[16];
    char version[64];
    char clock[40] = "-";
    char lag[24] = "-";

    (void)snprintf(id, sizeof id, "%" PRIu64, member->id);
    text_plain(role, sizeof role, member->role.data, member->role.len);
    text_plain(version, sizeof version, member->version.data, member->version.len);
    if (!reports) {
        (void)snprintf(version, sizeof version, "%s", member->unreachable ? "-" : "not reported");
    }
    if (member->clock_known) {
        int64_t ms = member->clock_ahead_ms;
        (void)snprintf(clock, sizeof clock, "%c%s", ms < 0 ? '-' : '+',
                       text_of_ms(ms < 0 ? -(uint64_t)ms : (uint64_t)ms).text);
    }
    if (member->lag_known) {
        (void)snprintf(lag, sizeof lag, "%" PRIu64, member->lag_entries);
    }
    (void)printf(ROW, id, role, member->unreachable ? "down" : "up",
                 reports ? text_of_bytes(member->disk_free_bytes).text : "-", clock, lag,
                 version_width, version);
    ctl_print_name(member->address.data, member->address.len);
    (void)putchar('\n');
}

void health_print_members(const Wire__Health *health)
{
    size_t width = strlen("not reported");

    if (health == NULL || health->n_members == 0) {
        return;
    }
    for (size_t i = 0; i < health->n_members; i++) {
        size_t len = health->members[i]->version.len;
        width = len > width && len < 64 ? len : width;
    }
    (void)printf("\n" ROW "ADDRESS\n", "MEMBER", "ROLE", "STATE", "DISK FREE", "CLOCK", "LAG",
                 (int)width, "VERSION");
    for (size_t i = 0; i < health->n_members; i++) {
        print_member(health->members[i], (int)width);
    }
}

/* ---- JSON ---- */

static void put_number(json_t *object, const char *key, bool is_known, json_int_t value)
{
    (void)json_object_set_new(object, key, is_known ? json_integer(value) : json_null());
}

static json_t *member_json(const Wire__MemberHealth *member)
{
    bool reports = member->version.len != 0;
    json_t *object = json_object();

    ctl_json_number(object, "id", member->id);
    ctl_json_bytes(object, "address", member->address.data, member->address.len);
    ctl_json_bytes(object, "role", member->role.data, member->role.len);
    (void)json_object_set_new(object, "is_up", json_boolean(!member->unreachable));
    put_number(object, "unreachable_since_s", member->unreachable, member->unreachable_since_s);
    if (reports) {
        ctl_json_bytes(object, "version", member->version.data, member->version.len);
    } else {
        (void)json_object_set_new(object, "version", json_null());
    }
    put_number(object, "disk_bytes", reports, (json_int_t)member->disk_bytes);
    put_number(object, "disk_free_bytes", reports, (json_int_t)member->disk_free_bytes);
    put_number(object, "clock_ahead_ms", member->clock_known, member->clock_ahead_ms);
    put_number(object, "lag", member->lag_known, (json_int_t)member->lag_entries);
    return object;
}

static json_t *verdict_json(const Wire__Health *health)
{
    json_t *object = json_object();
    json_t *reasons = json_array();

    for (size_t i = 0; i < health->n_reasons; i++) {
        const Wire__HealthReason *from = health->reasons[i];
        json_t *reason = json_object();
        ctl_json_bytes(reason, "kind", from->kind.data, from->kind.len);
        ctl_json_number(reason, "member", from->member);
        ctl_json_bytes(reason, "text", from->text.data, from->text.len);
        (void)json_array_append_new(reasons, reason);
    }
    ctl_json_bytes(object, "state", health->state.data, health->state.len);
    ctl_json_bytes(object, "summary", health->summary.data, health->summary.len);
    put_number(object, "spare_voters", /* is_known */ true, health->spare_voters);
    (void)json_object_set_new(object, "reasons", reasons);
    return object;
}

void health_put_json(json_t *object, const Wire__Health *health)
{
    json_t *members = json_array();

    for (size_t i = 0; health != NULL && i < health->n_members; i++) {
        (void)json_array_append_new(members, member_json(health->members[i]));
    }
    (void)json_object_set_new(object, "health",
                              health != NULL ? verdict_json(health) : json_null());
    (void)json_object_set_new(object, "members", members);
}
