/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats names, attributes and times as text and as JSON.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "common/wire/wire.h"

/* ---- text ---- */

/* Escapes a name so that it prints on one line. Unprintable bytes and backslashes become \xNN, and UTF-8 is unchanged.
 * The result is meant as an argument of printf. Four buffers are used in turn, so only the last four results are valid. */
const char *ctl_escape(const void *bytes, size_t len);
const char *ctl_quote(const char *text); /* the same for a C string */
#define ESCAPED(bytes) \
    ctl_escape((bytes).data, (bytes).len) /* for a struct buffer or a field of an answer */

struct ctl_text {
    char text[40];
};

/* Formats kind and mode as in "drwxr-xr-x". */
struct ctl_text ctl_mode_text(const Wire__Attr *attr);

/* Formats a time as in "2026-01-31 12:00:00.123456789 UTC". "%.19s" prints it without fraction and zone. */
struct ctl_text ctl_time_text(int64_t time_ns);

/* Returns the width of a column that also holds a text of this length. A very long text shifts the rest of its line
 * instead. */
int ctl_widen(int width, size_t len);

/* Prints one line of a list with two columns. */
void ctl_row(const char *label, const char *format, ...) __attribute__((format(printf, 2, 3)));
void ctl_row_number(const char *label, uint64_t value);

/* Rewrites the progress line, at most five times a second, if stderr is a terminal. ctl_progress_end clears it. */
void ctl_progress(const char *format, ...) __attribute__((format(printf, 1, 2)));
void ctl_progress_end(void);

/* ---- JSON ----
 *
 *     ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("zxid", answer->zxid), FLAG("complete", page->end)));
 */

struct field {
    const char *key;
    json_t *value; /* owned; if NULL, the field is not printed */
    bool is_hex;   /* the key gets the suffix _hex */
};

struct field field_json(const char *key, json_t *value);
struct field field_string(const char *key, const char *value);
struct field field_real(const char *key, double value);
struct field field_signed(const char *key, int64_t value);
/* A value above INT64_MAX becomes a string, because the integers of jansson are signed. */
struct field field_unsigned(const char *key, uint64_t value);
/* Makes a field from bytes. Valid UTF-8 becomes a string. Other bytes become hexadecimal digits, and the key gets the
 * suffix _hex. */
struct field field_bytes(const char *key, ProtobufCBinaryData value);
struct field field_buffer(const char *key, struct buffer value);

/* The C type of the value selects its JSON type. Passing an int is a compile error, because an int might be meant as a
 * boolean. Use FLAG for booleans. */
/* clang-format off */
#define FIELD(key, value)                                                                \
    _Generic((value), json_t *: field_json, char *: field_string,                        \
             const char *: field_string,                                                 \
             double: field_real, int64_t: field_signed,                                  \
             uint32_t: field_unsigned, uint64_t: field_unsigned,                         \
             ProtobufCBinaryData: field_bytes, struct buffer: field_buffer)(key, value)
/* clang-format on */
#define FLAG(key, value)               field_json(key, json_boolean(value))
#define FIELD_IF(is_known, key, value) ((is_known) ? FIELD(key, value) : field_json(key, NULL))
#define FIELD_OR_NULL(is_known, key, value) \
    ((is_known) ? FIELD(key, value) : field_json(key, json_null()))

/* Adds the fields to `object` and returns `object`. A field without a key ends the array. */
json_t *ctl_json_add(json_t *object, const struct field *fields);
#define OBJECT_ADD(object, ...) \
    ctl_json_add(object, (const struct field[]){__VA_ARGS__, {.key = NULL}})
#define OBJECT(...) OBJECT_ADD(json_object(), __VA_ARGS__)

json_t *ctl_json_attr(const Wire__Attr *attr);

/* Prints the JSON value and frees it. */
void ctl_json_print(json_t *value);
