/* SPDX-License-Identifier: Apache-2.0
 *
 * See unit.h.
 */
#include "fs/ctl/agent/unit.h"

#include <stdio.h>
#include <string.h>

#include "common/host/parse.h"

#define STATUS_OF_SIGTERM \
    "143" /* Java exits with it when it is stopped, and systemd calls that a failure */

struct property {
    char text[32]; /* empty if it is missing */
};

/* Returns the value, which ends with its line. */
static const char *find_value(const char *output, const char *name)
{
    size_t len = strlen(name);

    for (const char *line = output; *line != '\0'; line += strspn(line, "\n")) {
        if (strncmp(line, name, len) == 0 && line[len] == '=') {
            return line + len + 1;
        }
        line += strcspn(line, "\n");
    }
    return "";
}

static struct property property_of(const char *output, const char *name)
{
    struct property property;
    const char *value = find_value(output, name);

    (void)snprintf(property.text, sizeof property.text, "%.*s", (int)strcspn(value, "\n"), value);
    return property;
}

/* Takes the next name of a list. Returns false at its end. systemctl quotes a name that has a backslash. */
static bool next_name(const char **list, char out[static UNIT_NAME_BYTES])
{
    const char *word = *list + strspn(*list, " ");
    size_t len = strcspn(word, " \n");
    size_t quotes = len >= 2 && word[0] == '"' ? 1 : 0;
    size_t count = 0;

    for (size_t i = quotes; i < len - quotes && count < UNIT_NAME_BYTES - 1; i++) {
        i += word[i] == '\\' ? quotes : 0;
        out[count++] = word[i];
    }
    out[count] = '\0';
    *list = word + len;
    return len != 0;
}

static void find_socket(const char *output, char out[static UNIT_NAME_BYTES])
{
    for (const char *list = find_value(output, "TriggeredBy"); next_name(&list, out);) {
        const char *suffix = strrchr(out, '.');
        if (suffix != NULL && strcmp(suffix, ".socket") == 0) {
            return;
        }
    }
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
    if (unit->is_inactive) {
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
    if (unit->has_crashed && unit->counts_restarts) {
        unit->is_recovering = true;
    }
    unit->restarts = restarts;
    unit->has_looked = unit->state != UNIT_UNKNOWN;
}

void unit_parse(struct unit *unit, const char *output)
{
    unit->is_inactive =
        has(output, "ActiveState", "inactive") ||
        (has(output, "ActiveState", "failed") && has(output, "Result", "exit-code") &&
         has(output, "ExecMainStatus", STATUS_OF_SIGTERM));
    find_socket(output, unit->socket);
    unit->state = state_of(unit, output);
    unit->can_reload = has(output, "CanReload", "yes");
    count_restarts(unit, output);
    if (has(output, "LoadState", "")) {
        (void)snprintf(unit->text, sizeof unit->text,
                       "cannot ask systemd for the unit %.100s: %.*s", unit->name,
                       (int)strcspn(output, "\n"), output);
    } else if (unit->state == UNIT_UNKNOWN) {
        (void)snprintf(unit->text, sizeof unit->text,
                       "systemd cannot load the unit %.100s (%s); correct 'service'", unit->name,
                       property_of(output, "LoadState").text);
    } else {
        (void)snprintf(
            unit->text, sizeof unit->text,
            "the unit %.100s %sis %s (%s, result %s); see 'journalctl -u %.100s'", unit->name,
            unit->has_crashed ? "has died, and " : "", property_of(output, "ActiveState").text,
            property_of(output, "SubState").text, property_of(output, "Result").text, unit->name);
    }
}

void unit_parse_socket(struct unit *unit, const char *output)
{
    if (unit->state != UNIT_STOPPED && unit->state != UNIT_FAILED) {
        return;
    }
    if (has(output, "ActiveState", "active")) {
        unit->state = UNIT_LISTENING;
    } else if (has(output, "ActiveState", "failed")) {
        unit->state = UNIT_FAILED;
    }
}

bool unit_find_instance(const char *output, size_t index, char out[static UNIT_NAME_BYTES])
{
    const char *id = find_value(output, "Id");
    const char *suffix = memrchr(id, '.', strcspn(id, "\n"));

    if (suffix == NULL || !has(output, "Type", "oneshot")) {
        return false;
    }
    size_t len = (size_t)(suffix - id);
    for (const char *list = find_value(output, "PropagatesReloadTo"); next_name(&list, out);) {
        if (strlen(out) > len && strncmp(out, id, len) == 0 && out[len] == '@' && index-- == 0) {
            return true;
        }
    }
    return false;
}
