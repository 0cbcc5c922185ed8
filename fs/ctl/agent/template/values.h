/* SPDX-License-Identifier: Apache-2.0
 *
 * The values that one host gives to templates (docs/using/templates.md, "Values"). Does no I/O.
 *
 * A `problem` gets one line with the file, the line number and the remedy. It never has a value, which may be a secret.
 *
 * A line may begin with "export", as in a file for the shell. The lines of a quoted value keep their indentation, and end
 * with LF. A line that begins with "escaped" may have \n, \\, and \xNN for any byte but NUL. These lines are mistakes: an
 * empty value or wrapped base64 without quotes, a "[" inside a section's name, and among secrets a line such as "Zw==".
 * Write NAME = '=' for the value "=".
 *
 * The values of a .qvalues or of a host's file that is closed to others count as secrets too.
 */
#pragma once

#include "common/base/array.h"
#include "common/base/memory.h"
#include "common/base/nearest.h"
#include "common/base/omap.h"
#include "common/host/ini.h"
#include "fs/ctl/core/secrets.h"

#define VALUES_NAME           ".qvalues"
#define VALUES_NAME_BYTES_MAX 255u /* keeps problems short */
#define VALUES_NAME_LETTERS   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
/* A line that begins with this word has a value with the escapes of text_unescape. Agents that do not know it find a wrong
 * name there, so they refuse the file and show no value. */
#define VALUES_ESCAPED   "escaped"
#define VALUES_GIVE_JSON "give --secrets a JSON object, as from 'sops -d --output-type json'"
#define VALUES_NONE      SIZE_MAX /* no index */

/* In the order in which the files are added. */
enum values_origin {
    VALUES_OF_VERSION, /* .qvalues */
    VALUES_OF_SECRETS, /* .qsecrets */
    VALUES_OF_HOST,
    VALUES_ORIGINS,
};

struct value {
    const char *name;
    int version_line; /* its first line in .qvalues, or 0 */
    bool is_used;     /* by a template */
    bool may_be_used; /* the caller sets this if it does not know all templates */
    bool is_rendered; /* a result has it */

    /* The remaining fields are those for the selected host. */
    const char *text; /* NULL if this host has no value */
    size_t len;
    enum values_origin origin;
    bool is_secret;
    size_t line;             /* the index of the line that has given `text`, or VALUES_NONE */
    const char *shared_text; /* what `text` would be without the host's own file */
};

/* A line such as [web*, db1]. */
struct values_section {
    enum values_origin origin;
    int number; /* of its line */
    size_t first_pattern;
    size_t pattern_count;
    bool is_for_host;
};

/* A line such as NAME = VALUE. */
struct values_line {
    enum values_origin origin;
    int number;
    size_t section; /* an index, or VALUES_NONE */
    size_t value;   /* the index of its name in values.list */
    const char *text;
    size_t len;
    bool is_secret;
    bool is_escaped;
    bool has_backticks; /* in place of quotes; they are a part of `text` */
};

struct values_file {
    const char *name; /* for problems */
    const struct buffer *bytes;
    enum values_origin origin;
    bool is_secret; /* others cannot read it */
};

struct values {
    const char *host;
    struct ini files[VALUES_ORIGINS];
    ARRAY(struct value) list;        /* one for each name */
    ARRAY(struct values_line) lines; /* of all files, in their order */
    ARRAY(struct values_section) sections;
    ARRAY(const char *) patterns; /* of the sections */
    struct omap *indexes;         /* from a name to its index in `list` */
    struct omap *secrets;         /* for mask.h: this host's secret values */
};

/* Defines `host`, which must outlive the values. */
void values_init(struct values *values, const char *host);

/* Adds at most one file of each origin. The last value of a name wins. Fails with ERR_CONFIG and a problem. */
enum err values_add(struct values *values, const struct values_file *file, struct buffer *problem);

/* Gives each name its value for another host, which must outlive that use. Leaves `secrets` as it is. */
void values_select(struct values *values, const char *host);

/* Returns the entry of a name, even if this host has no value, or NULL. Valid until values_add or values_use. */
struct value *values_find(const struct values *values, const char *name, size_t len);

/* Notes that a template uses this name. Returns its entry if this host has a value, or else NULL. */
struct value *values_use(struct values *values, const char *name, size_t len);

/* Suggests another name for one that is probably mistyped. Only names with a value for this host count. */
struct nearest_text values_hint(const struct values *values, const char *name);

/* Fails with ERR_CONFIG and a problem if no template has used a name of the version's file, for whichever host. */
enum err values_check_use(const struct values *values, const char *file, struct buffer *problem);

/* True if the text can be the name of a value. */
bool values_is_name(const char *text);

/* True if the pattern of a section matches the host. */
bool values_section_matches(const char *pattern, const char *host);

/* True if the host lacks a section that it had under its former name, and has gained none. */
bool values_only_loses(const struct values *values, const char *former_host);

/* True if the host's file gives this value, but neither a template nor the version's file knows its name. That is no
 * mistake by itself, because one file may serve several agents. */
bool values_is_unknown(const struct value *value);

/* For an unknown value: returns a similar name that a template uses, but that the host's file does not set, or NULL. */
const char *values_find_meant(const struct values *values, const struct value *unknown);

void values_done(struct values *values);

/* Appends "FILE:LINE: " and the text to `problem`, without the line if that is 0. Returns ERR_CONFIG. */
enum err values_refuse(struct buffer *problem, const char *file, int line, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
