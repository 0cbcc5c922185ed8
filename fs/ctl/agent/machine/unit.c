/* SPDX-License-Identifier: Apache-2.0
 *
 * See unit.h.
 */
#include "fs/ctl/agent/machine/unit.h"

#include <stdio.h>
#include <string.h>

#include "common/host/parse.h"

/* How the last run of a unit has ended. */
enum ending {
    ENDING_UNKNOWN, /* also if a later start has failed */
    ENDING_STOP,    /* systemd has stopped it */
    ENDING_EXIT,    /* its process has ended by itself */
};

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

static uint64_t time_of(const char *output, const char *name)
{
    uint64_t time_us = 0;

    (void)parse_u64(property_of(output, name).text, 0, UINT64_MAX, &time_us);
    return time_us;
}

static bool has_bad_result(const char *output)
{
    return !has(output, "Result", "success") && !has(output, "Result", "");
}

/* A stop makes the unit leave the state "active" before its process ends. A process that ends by itself comes first. */
static enum ending ending_of(const char *output)
{
    uint64_t started_us = time_of(output, "InactiveExitTimestampMonotonic");
    uint64_t entered_us = time_of(output, "ActiveEnterTimestampMonotonic");
    uint64_t left_us = time_of(output, "ActiveExitTimestampMonotonic");
    uint64_t exited_us = time_of(output, "ExecMainExitTimestampMonotonic");

    if (left_us == 0 || started_us > left_us || has(output, "Result", "watchdog") ||
        has(output, "Result", "oom-kill")) {
        return ENDING_UNKNOWN;
    }
    /* It had no main process while it was active. Only a stop ends such a unit if it remains after an exit. */
    if (exited_us <= entered_us) {
        return has(output, "RemainAfterExit", "yes") ? ENDING_STOP : ENDING_UNKNOWN;
    }
    if (left_us >= exited_us) {
        return ENDING_EXIT;
    }
    /* STOPPING=1 ends the state "active" too, and systemd does not show who has begun the stop. A crash must not pass for
     * one. But the status 143 answers a SIGTERM, and with 0 only ExecStop has failed. */
    bool may_announce = has(output, "Type", "notify") || has(output, "Type", "notify-reload");
    bool has_failed = has_bad_result(output) && !has(output, "Result", "timeout") &&
                      !has(output, "ExecMainStatus", "143") && !has(output, "ExecMainStatus", "0");
    return may_announce && has_failed ? ENDING_UNKNOWN : ENDING_STOP;
}

/* A unit that starts on demand may exit when it is idle. One that remains after an exit was stopped later. */
static bool has_exited(const char *output)
{
    /* ExecStop may fail because the process is gone, as that of PostgreSQL does. */
    bool is_clean = !has_bad_result(output) ||
                    (has(output, "Result", "exit-code") && has(output, "ExecMainStatus", "0"));

    return ending_of(output) == ENDING_EXIT && is_clean && has(output, "TriggeredBy", "") &&
           !has(output, "Type", "dbus") && !has(output, "RemainAfterExit", "yes") &&
           !has(output, "LoadState", "masked");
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
    if (unit->is_inactive && unit->must_run) {
        return UNIT_FAILED;
    }
    if (unit->is_inactive) {
        return has_exited(output) ? UNIT_EXITED : UNIT_STOPPED;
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

static void describe(struct unit *unit, const char *output)
{
    char *text = unit->text;
    const size_t size = sizeof unit->text;

    if (has(output, "LoadState", "")) {
        (void)snprintf(text, size, "cannot ask systemd for the unit %.100s: %.*s", unit->name,
                       (int)strcspn(output, "\n"), output);
    } else if (unit->state == UNIT_UNKNOWN) {
        (void)snprintf(text, size, "systemd cannot load the unit %.100s (%s); correct 'service'",
                       unit->name, property_of(output, "LoadState").text);
    } else if (unit->has_crashed) {
        (void)snprintf(text, size, "the unit %.100s has crashed, and systemd has restarted it%s",
                       unit->name, unit->state == UNIT_FAILED ? " in vain" : "");
    } else if (unit_has_lost_daemon(unit)) {
        (void)snprintf(text, size, "the daemon of the unit %.100s has died", unit->name);
    } else if (unit->state == UNIT_EXITED || (unit->state == UNIT_FAILED && unit->is_inactive)) {
        (void)snprintf(text, size, "the unit %.100s has exited%s", unit->name,
                       unit->must_run ? " after the change"
                                      : " by itself; 'systemctl start' starts it again");
    } else if (unit->state == UNIT_FAILED) {
        (void)snprintf(text, size, "the unit %.100s has failed (%s)", unit->name,
                       property_of(output, "Result").text);
    } else {
        (void)snprintf(text, size, "the unit %.100s is %s (%s)", unit->name,
                       property_of(output, "ActiveState").text,
                       property_of(output, "SubState").text);
    }
}

void unit_parse(struct unit *unit, const char *output)
{
    const char *id = find_value(output, "Id");
    bool is_active = has(output, "ActiveState", "active");

    (void)snprintf(unit->id, sizeof unit->id, "%.*s", (int)strcspn(id, "\n"), id);
    unit->is_inactive = has(output, "ActiveState", "inactive") ||
                        (has(output, "ActiveState", "failed") &&
                         (ending_of(output) == ENDING_STOP || has_exited(output)));
    /* Only a stop between two restarts leaves a unit inactive with the result of a crash. */
    if (has(output, "ActiveState", "inactive") && has_bad_result(output)) {
        unit->must_run = false;
    }
    unit->is_empty = is_active && has(output, "SubState", "exited");
    if (has(output, "Type", "forking") && has(output, "SubState", "running")) {
        unit->had_daemon = true;
    }
    unit->active_us = time_of(output, "ActiveEnterTimestampMonotonic");
    find_socket(output, unit->socket);
    unit->state = state_of(unit, output);
    unit->can_reload = has(output, "CanReload", "yes");
    count_restarts(unit, output);
    describe(unit, output);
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
