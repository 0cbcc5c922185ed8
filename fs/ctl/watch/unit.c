/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the state of a unit with systemctl, of version 219 or later. See unit.h.
 */
#include "fs/ctl/watch/unit.h"

#include <string.h>

#include "common/host/parse.h"

#define LOOK_MS 30000u /* systemctl itself gives up after 25 s */

#define SYSTEMCTL(verb) "systemctl --no-ask-password " verb " -- \"$" UNIT_VARIABLE "\""
#define PROPERTIES \
    "LoadState,ActiveState,SubState,Result,Job,CanReload,NRestarts,ActiveEnterTimestampMonotonic"

struct property {
    char text[32]; /* empty if it is missing */
};

static struct property property_of(const char *output, const char *name)
{
    struct property property = {""};
    size_t len = strlen(name);

    for (const char *line = output; *line != '\0'; line += strspn(line, "\n")) {
        size_t line_len = strcspn(line, "\n");
        if (strncmp(line, name, len) == 0 && line[len] == '=') {
            (void)snprintf(property.text, sizeof property.text, "%.*s", (int)(line_len - len - 1),
                           line + len + 1);
        }
        line += line_len;
    }
    return property;
}

static bool has(const char *output, const char *name, const char *value)
{
    return strcmp(property_of(output, name).text, value) == 0;
}

static enum unit_state state_of(const struct unit *unit, const char *output)
{
    if (has(output, "ActiveState", "") ||
        !(has(output, "LoadState", "loaded") || has(output, "LoadState", "masked"))) {
        return UNIT_UNKNOWN;
    }
    if (has(output, "SubState", "auto-restart")) {
        return UNIT_FAILED;
    }
    if (!has(output, "Job", "") && !has(output, "Job", "0")) {
        return UNIT_CHANGING;
    }
    if (has(output, "ActiveState", "inactive")) {
        return unit->must_run ? UNIT_FAILED : UNIT_STOPPED;
    }
    if (has(output, "ActiveState", "failed")) {
        return has(output, "LoadState", "masked") ? UNIT_STOPPED : UNIT_FAILED;
    }
    return has(output, "ActiveState", "active") ? UNIT_RUNNING : UNIT_CHANGING;
}

static void count_restarts(struct unit *unit, const char *output)
{
    uint64_t restarts = 0;

    unit->counts_restarts = !has(output, "NRestarts", "");
    const char *name = unit->counts_restarts ? "NRestarts" : "ActiveEnterTimestampMonotonic";
    (void)parse_u64(property_of(output, name).text, 0, UINT64_MAX, &restarts);
    unit->has_crashed = unit->has_looked && restarts > unit->restarts &&
                        (unit->counts_restarts || unit->restarts != 0);
    unit->restarts = restarts;
    unit->has_looked = unit->state != UNIT_UNKNOWN;
}

void unit_parse(struct unit *unit, const char *output)
{
    unit->state = state_of(unit, output);
    unit->can_reload = has(output, "CanReload", "yes");
    count_restarts(unit, output);
    if (has(output, "LoadState", "")) {
        (void)snprintf(unit->text, sizeof unit->text, "cannot ask systemd for the unit %s: %.*s",
                       unit->name, (int)strcspn(output, "\n"), output);
    } else if (unit->state == UNIT_UNKNOWN) {
        (void)snprintf(unit->text, sizeof unit->text,
                       "systemd cannot load the unit %s (%s); correct 'service'", unit->name,
                       property_of(output, "LoadState").text);
    } else {
        (void)snprintf(
            unit->text, sizeof unit->text,
            "the unit %s %sis %s (%s, result %s); see 'journalctl -u %s'", unit->name,
            unit->has_crashed ? "has died, and " : "", property_of(output, "ActiveState").text,
            property_of(output, "SubState").text, property_of(output, "Result").text, unit->name);
    }
}

enum unit_state unit_look(struct unit *unit)
{
    struct buffer output = {0};

    if (unit->name == NULL) {
        return UNIT_RUNNING;
    }
    unit->shell->timeout_ms = LOOK_MS;
    (void)shell_run(unit->shell, SYSTEMCTL("show -p " PROPERTIES), /* captures */ true);
    shell_tail(unit->shell, &output);
    unit_parse(unit, buffer_append_u8(&output, '\0') == ERR_OK ? (const char *)output.data : "");
    buffer_done(&output);
    return unit->state;
}

const char *unit_command(const struct unit *unit, bool must_start)
{
    /* reset-failed lifts the limit on starts, which a crashing service or a series of changes has used up. */
    return unit->can_reload && !must_start
               ? SYSTEMCTL("reload")
               : SYSTEMCTL("reset-failed") " 2>/dev/null; " SYSTEMCTL("restart");
}
