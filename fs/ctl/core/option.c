/* SPDX-License-Identifier: Apache-2.0
 *
 * See option.h.
 *
 * Invariant: ctl->given has at most CTL_LIST_MAX uses of rows that repeat.
 */
#include "fs/ctl/core/option.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/when.h"

/* ---- values ---- */

static bool refuse_value(const struct ctl *ctl, struct option_use use)
{
    const struct option_row *row = use.row;

    if (row->shows_limits) {
        return BAD_USAGE(ctl, "'%s' is not %s from %" PRIu64 " to %" PRIu64, use.text,
                         row->expected, row->min, row->max);
    }
    return BAD_USAGE(ctl, "'%s' is not %s", use.text, row->expected);
}

bool option_take_flag(const struct ctl *ctl, struct option_use use, void *field)
{
    (void)ctl;
    (void)use;
    *(bool *)field = true;
    return true;
}

bool option_take_text(const struct ctl *ctl, struct option_use use, void *field)
{
    (void)ctl;
    *(const char **)field = use.text;
    return true;
}

bool option_take_list(const struct ctl *ctl, struct option_use use, void *field)
{
    const char **list = field;
    size_t count = 0;

    while (list[count] != NULL) {
        count++;
    }
    CHECK(count < CTL_LIST_MAX);
    return option_take_text(ctl, use, (void *)&list[count]);
}

bool option_take_number(const struct ctl *ctl, struct option_use use, void *field)
{
    return parse_u64(use.text, use.row->min, use.row->max, field) == ERR_OK ||
           refuse_value(ctl, use);
}

bool option_take_bytes(const struct ctl *ctl, struct option_use use, void *field)
{
    return parse_bytes(use.text, use.row->min, use.row->max, field) == ERR_OK ||
           refuse_value(ctl, use);
}

bool option_take_duration(const struct ctl *ctl, struct option_use use, void *field)
{
    const struct option_row *row = use.row;

    return parse_duration(use.text, row->unit_ms, row->min, row->max, field) == ERR_OK ||
           BAD_USAGE(ctl, "'%s' is not a time from %s to %s, such as 30s or 5m", use.text,
                     row->min != 0 ? when_format_duration(row->min).text : "0",
                     text_of_ms(row->max).text);
}

bool option_take_version(const struct ctl *ctl, struct option_use use, void *field)
{
    uint64_t version = 0;

    if (parse_u64(use.text, 0, UINT32_MAX, &version) != ERR_OK) {
        return BAD_USAGE(ctl, "'%s' is not a version number", use.text);
    }
    *(uint32_t *)field = (uint32_t)version;
    return true;
}

/* ---- the options that were given ---- */

bool option_take_all(const struct ctl *ctl, void *options)
{
    for (const struct option_row *row = ctl->command->options; row->help != NULL; row++) {
        const char *values[CTL_LIST_MAX];
        size_t count = option_values(ctl, row, values);
        for (size_t i = 0; i < count; i++) {
            if (!option_take(ctl, (struct option_use){row, values[i]}, options)) {
                return false;
            }
        }
    }
    return true;
}

bool option_take(const struct ctl *ctl, struct option_use use, void *options)
{
    return use.row->take == NULL || use.row->take(ctl, use, (char *)options + use.row->offset);
}

size_t option_values(const struct ctl *ctl, const struct option_row *row,
                     const char *out[static CTL_LIST_MAX])
{
    size_t count = 0;

    for (size_t i = 0; i < ctl->given.count; i++) {
        if (ctl->given.items[i].row == row) {
            count = row->repeats ? count + 1 : 1;
            CHECK(count <= CTL_LIST_MAX);
            out[count - 1] = ctl->given.items[i].text;
        }
    }
    return count;
}

const struct option_row *option_find(const struct ctl *ctl, const char *name)
{
    const struct option_row *row = ctl->command->options;

    while (row->name == NULL || strcmp(row->name, name) != 0) {
        CHECK(row->help != NULL);
        row++;
    }
    return row;
}

bool option_is_given(const struct ctl *ctl, const char *name)
{
    const char *values[CTL_LIST_MAX];

    return option_values(ctl, option_find(ctl, name), values) != 0;
}

const char *option_text(const struct ctl *ctl, const char *name)
{
    const char *values[CTL_LIST_MAX];
    size_t count = option_values(ctl, option_find(ctl, name), values);

    return count != 0 ? values[count - 1] : NULL;
}

bool option_is_any_given(const struct ctl *ctl, const char *const *names)
{
    while (*names != NULL && !option_is_given(ctl, *names)) {
        names++;
    }
    return *names != NULL;
}

const struct option_row *option_given_besides(const struct ctl *ctl, const char *const *names)
{
    for (const struct option_row *row = ctl->command->options; row->help != NULL; row++) {
        const char *values[CTL_LIST_MAX];
        const char *const *name = names;
        while (*name != NULL && option_find(ctl, *name) != row) {
            name++;
        }
        if (*name == NULL && option_values(ctl, row, values) != 0) {
            return row;
        }
    }
    return NULL;
}
