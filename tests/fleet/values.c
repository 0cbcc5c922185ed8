/* SPDX-License-Identifier: Apache-2.0
 *
 * The values of a version. The deploy gets them as a real .qvalues. The rules judge by a model that shares no code with it:
 * a section takes the hosts whose name ends with one of its digits.
 */
#include "tests/fleet/world.h"

#define NAME "size"

static const char *const digits[VALUE_LINES] = {"0123456789", "13579", "012"};

size_t values_line_of(const struct host *host, const struct version *version)
{
    size_t line = VALUE_LINES - 1;

    while (line != 0 && (version->values[line] == 0 ||
                         strchr(digits[line], host->name[strlen(host->name) - 1]) == NULL)) {
        line--;
    }
    return host->has_own_value ? VALUE_LINES : line;
}

bool values_reach(const struct host *host, const struct version *base,
                  const struct version *version, size_t line)
{
    size_t old = values_line_of(host, base);
    size_t new = values_line_of(host, version);

    if (host->has_own_value || base->values[old] == version->values[new] ||
        base->values[line] == version->values[line]) {
        return false;
    }
    return new == line || (old == line && line != 0 && version->values[line] == 0);
}

static void parse(const struct version *version, struct values *out)
{
    struct buffer text = {0};
    struct buffer problem = {0};

    buffer_printf(&text, NAME " = %u\n", version->values[0]);
    for (size_t line = 1; line < VALUE_LINES; line++) {
        for (const char *digit = digits[line]; version->values[line] != 0 && *digit != '\0';
             digit++) {
            buffer_printf(&text, "%s*%c", digit == digits[line] ? "[" : ", ", *digit);
        }
        if (version->values[line] != 0) {
            buffer_printf(&text, "]\n" NAME " = %u\n", version->values[line]);
        }
    }
    values_init(out, "");
    CHECK(values_add(out, &(struct values_file){.name = VALUES_NAME, .bytes = &text}, &problem) ==
              ERR_OK &&
          values_use(out, NAME, strlen(NAME)) != NULL);
    buffer_done(&text);
}

static void note_replaced(const struct fleet *fleet)
{
    for (struct host *host = world.hosts; host < world.hosts + world.host_count; host++) {
        host->seemed_replaced = false;
        for (size_t i = 0; fleet->counts[STANDING_IGNORED] != 0 && i < fleet->host_count; i++) {
            if (fleet->hosts[i].standing == STANDING_IGNORED &&
                ctl_is_equal(fleet->hosts[i].report->host, wire_text(host->name))) {
                host->seemed_replaced = true;
            }
        }
    }
}

void values_forecast(struct job *job)
{
    struct fleet *fleet = &job->machine.fleet;

    memcpy((void *)job->bases, ensemble_files(0)->versions, sizeof job->bases);
    note_replaced(fleet);
    fleet_forget_lines(fleet);
    for (struct fleet_group group = {0}; fleet_next_group(fleet, &group);) {
        for (size_t path = 0; path < PATHS_MAX; path++) {
            struct values before;
            struct values after;
            if (job->versions[path] == NULL ||
                !ctl_is_equal(group.row->path, wire_text(ensemble_path(path)))) {
                continue;
            }
            parse(job->bases[path], &before);
            parse(job->versions[path], &after);
            fleet_add_lines(fleet, &group, "", &before, &after);
            values_done(&before);
            values_done(&after);
        }
    }
}
