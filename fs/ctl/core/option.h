/* SPDX-License-Identifier: Apache-2.0
 *
 * The options of a command. Each has one row, from which its parsing and its help follow:
 *
 *     #define OPTIONS struct top
 *
 *     static const struct option_row rows[] = {
 *         {"delay", 'd', "TIME", "the time between updates", AS_DURATION(delay_ms, 100, DELAY_MS_MAX)},
 *         {0},
 *     };
 *
 * The command line only collects the options, so --help and --json also work after a bad value. The command then
 * sets its defaults in a struct of the type OPTIONS, and calls OPTIONS_TAKE.
 *
 * A function that takes a value returns false after it has printed an error. The command then exits with CTL_USAGE.
 * A function that gets the name of an option CHECKs that the running command has such a row.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CTL_OPTIONS_MAX 31u /* rows of one command; their numbers must not look like letters */
#define CTL_LIST_MAX    64u /* values of all repeatable options together */

struct ctl;

/* One use of an option. `text` is its value, or NULL for a flag, and outlives the command. */
struct option_use {
    const struct option_row *row;
    const char *text;
};

struct option_row {
    const char *name;       /* without "--"; NULL if the option has only a letter */
    char letter;            /* 0: none */
    const char *value_name; /* NULL for a flag */
    const char *help;       /* without line breaks; NULL ends the rows */

    bool (*take)(const struct ctl *ctl, struct option_use use, void *field);
    size_t offset;     /* of the field in OPTIONS */
    bool repeats;      /* `take` gets each value, and not only the last one */
    bool hides_letter; /* the letter works, but the help does not show it */
    uint64_t min;
    uint64_t max;
    uint64_t unit_ms;     /* of a duration without a unit */
    const char *expected; /* completes "'VALUE' is not " */
    bool shows_limits;    /* that message ends in "from MIN to MAX" */
};

/* ---- the end of a row ---- */

/* `function` fills this member of OPTIONS. A member of another type does not compile. */
#define AS(function, type, member) \
    .take = (function),            \
    .offset = _Generic(&((OPTIONS *)NULL)->member, typeof(type) * : offsetof(OPTIONS, member))

#define AS_FLAG(member) AS(option_take_flag, bool, member)
#define AS_TEXT(member) AS(option_take_text, const char *, member)

/* All values, and then NULL. */
#define AS_LIST(member) \
    AS(option_take_list, const char * [CTL_LIST_MAX + 1], member), .repeats = true

#define AS_NUMBER(member, low, high, what) \
    AS(option_take_number, uint64_t, member), .min = (low), .max = (high), .expected = (what)
#define AS_BYTES(member, low, what) \
    AS(option_take_bytes, uint64_t, member), .min = (low), .max = UINT64_MAX, .expected = (what)

/* The member is in milliseconds. A number without a unit counts seconds, or milliseconds with AS_DURATION_MS. */
#define AS_DURATION(member, low, high) \
    AS(option_take_duration, uint64_t, member), .min = (low), .max = (high), .unit_ms = 1000
#define AS_DURATION_MS(member, low, high) \
    AS(option_take_duration, uint64_t, member), .min = (low), .max = (high), .unit_ms = 1

/* The option has no field. The command asks for it with option_is_given or option_text. */
#define NO_FIELD .take = NULL

bool option_take_flag(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_text(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_list(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_number(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_bytes(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_duration(const struct ctl *ctl, struct option_use use, void *field);
bool option_take_version(const struct ctl *ctl, struct option_use use, void *field);

/* The row of -v, for an operation with a `version`. */
#define VERSION_OPTION                                                                 \
    {                                                                                  \
        "if-version", 'v', "N", "fail with BAD_VERSION unless the data has version N", \
            AS(option_take_version, uint32_t, version)                                 \
    }

/* ---- the options that were given ---- */

/* Fills the fields of the given options, in the order of the rows. The other fields keep their defaults. */
#define OPTIONS_TAKE(ctl, options) option_take_all(ctl, _Generic(options, OPTIONS * : (options)))
bool option_take_all(const struct ctl *ctl, void *options);

/* The same for one use. */
bool option_take(const struct ctl *ctl, struct option_use use, void *options);

/* Sets `out` to the values that count: each one if the row repeats, or else the last one. Returns their number. */
size_t option_values(const struct ctl *ctl, const struct option_row *row,
                     const char *out[static CTL_LIST_MAX]);

const struct option_row *option_find(const struct ctl *ctl, const char *name);

bool option_is_given(const struct ctl *ctl, const char *name);

/* Returns the last value, or NULL if the option was not given. */
const char *option_text(const struct ctl *ctl, const char *name);

#define OPTION_NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

/* True if one of these options was given. NULL ends `names`. */
bool option_is_any_given(const struct ctl *ctl, const char *const *names);

/* Returns the first row that was given and is not among `names`, or NULL. */
const struct option_row *option_given_besides(const struct ctl *ctl, const char *const *names);
