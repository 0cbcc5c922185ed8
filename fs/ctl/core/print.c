/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats values for the output of commands. See print.h.
 */
#include "fs/ctl/core/print.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/node/word.h"

#define NS_PER_S    1000000000
#define COLUMN_MAX  48u
#define ESCAPED_MAX 4u /* results of ctl_escape that are valid at once */
#define PROGRESS_MS 200u
#define CLEAR_LINE  "\r\033[K"

static uint64_t progress_ms; /* when the progress line was written, or 0 if none is shown */

/* ---- JSON ---- */

struct field field_json(const char *key, json_t *value)
{
    return (struct field){.key = key, .value = value};
}

struct field field_string(const char *key, const char *value)
{
    return field_json(key, json_string(value));
}

struct field field_real(const char *key, double value)
{
    return field_json(key, json_real(value));
}

struct field field_signed(const char *key, int64_t value)
{
    return field_json(key, json_integer(value));
}

struct field field_unsigned(const char *key, uint64_t value)
{
    return value <= INT64_MAX ? field_signed(key, (int64_t)value)
                              : field_json(key, json_sprintf("%" PRIu64, value));
}

struct field field_bytes(const char *key, ProtobufCBinaryData value)
{
    struct field field =
        field_json(key, json_stringn(value.len > 0 ? (const char *)value.data : "", value.len));
    AUTO(buffer_done) struct buffer hex = {0};

    if (field.value != NULL) {
        return field;
    }
    for (size_t i = 0; i < value.len; i++) {
        buffer_printf(&hex, "%02x", value.data[i]);
    }
    field.value = json_stringn((const char *)hex.data, hex.len);
    field.is_hex = true;
    return field;
}

struct field field_buffer(const char *key, struct buffer value)
{
    return field_bytes(key, wire_bytes(value.data, value.len));
}

json_t *ctl_json_add(json_t *object, const struct field *fields)
{
    for (; fields->key != NULL; fields++) {
        char key[64];
        (void)snprintf(key, sizeof key, "%s%s", fields->key, fields->is_hex ? "_hex" : "");
        (void)json_object_set_new(object, key, fields->value); /* Jansson ignores a NULL value. */
    }
    return object;
}

json_t *ctl_json_attr(const Wire__Attr *attr)
{
    return OBJECT(
        FIELD("kind", word_of_kind(attr->kind)), FIELD("mode", json_sprintf("%04o", attr->mode)),
        FIELD("uid", attr->uid), FIELD("gid", attr->gid), FIELD("bytes", attr->data_bytes),
        FIELD("version", attr->version), FIELD("cversion", attr->cversion),
        FIELD("aversion", attr->aversion), FIELD("czxid", attr->czxid), FIELD("mzxid", attr->mzxid),
        FIELD("pzxid", attr->pzxid), FIELD("azxid", attr->azxid), FIELD("children", attr->children),
        FIELD("subdirs", attr->subdirs), FIELD("owner", attr->owner), FIELD("ino", attr->ino),
        FIELD("parent", attr->parent), FIELD("ttl_ms", attr->ttl_ms),
        FIELD("links", attr->links > 1 ? attr->links : 1),
        FIELD("lifetime", word_of_lifetime(wire_lifetime(attr))),
        FLAG("container", attr->container), FLAG("has_xattrs", attr->has_xattrs),
        FIELD("atime_ns", attr->atime_ns), FIELD("mtime_ns", attr->mtime_ns),
        FIELD("children_mtime_ns", attr->children_mtime_ns), FIELD("ctime_ns", attr->ctime_ns),
        FIELD("birth_ns", attr->birth_ns));
}

void ctl_json_print(json_t *value)
{
    (void)json_dumpf(value, stdout, JSON_INDENT(2));
    (void)putchar('\n');
    json_decref(value);
}

/* ---- text ---- */

const char *ctl_escape(const void *bytes, size_t len)
{
    static struct buffer texts[ESCAPED_MAX];
    static unsigned calls;
    struct buffer *text = &texts[calls++ % ESCAPED_MAX];

    buffer_clear(text);
    text_escape(text, bytes, len, /* blanks too */ false);
    buffer_append_u8(text, '\0');
    return (const char *)text->data;
}

const char *ctl_quote(const char *text)
{
    return ctl_escape(text, strlen(text));
}

struct ctl_text ctl_mode_text(const Wire__Attr *attr)
{
    static const char kinds[] = {[WIRE__KIND__KIND_NONE] = '?',
                                 [WIRE__KIND__KIND_PLAIN] =
                                     'z', /* made by a ZooKeeper client: both file and directory */
                                 [WIRE__KIND__KIND_FILE] = '-',
                                 [WIRE__KIND__KIND_DIR] = 'd',
                                 [WIRE__KIND__KIND_SYMLINK] = 'l',
                                 [WIRE__KIND__KIND_FIFO] = 'p',
                                 [WIRE__KIND__KIND_SOCKET] = 's',
                                 [WIRE__KIND__KIND_CHAR_DEVICE] = 'c',
                                 [WIRE__KIND__KIND_BLOCK_DEVICE] = 'b'};
    struct ctl_text out = {"?rwxrwxrwx"};

    if ((size_t)attr->kind < sizeof kinds) {
        out.text[0] = kinds[attr->kind];
    }
    for (size_t i = 0; i < 9; i++) {
        if ((attr->mode & (0400u >> i)) == 0) {
            out.text[i + 1] = '-';
        }
    }
    /* Set-user-ID, set-group-ID and sticky each replace an x. A capital letter says that the x is not set. */
    for (size_t i = 0; i < 3; i++) {
        char *x = &out.text[3 + 3 * i];
        const char *letters = *x == 'x' ? "sst" : "SST";
        if ((attr->mode & (04000u >> i)) != 0) {
            *x = letters[i];
        }
    }
    return out;
}

struct ctl_text ctl_time_text(int64_t time_ns)
{
    int64_t rest_ns = (time_ns % NS_PER_S + NS_PER_S) % NS_PER_S;
    time_t seconds = (time_t)(time_ns / NS_PER_S - (time_ns % NS_PER_S < 0));
    struct tm parts;
    char date[24] = "?";
    struct ctl_text out;

    if (gmtime_r(&seconds, &parts) != NULL) {
        (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S", &parts);
    }
    (void)snprintf(out.text, sizeof out.text, "%s.%09u UTC", date, (unsigned)rest_ns);
    return out;
}

int ctl_widen(int width, size_t len)
{
    return len <= COLUMN_MAX && (int)len > width ? (int)len : width;
}

void ctl_row(const char *label, const char *format, ...)
{
    va_list arguments;

    (void)printf("%-14s ", label);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    (void)putchar('\n');
}

void ctl_row_number(const char *label, uint64_t value)
{
    ctl_row(label, "%" PRIu64, value);
}

void ctl_progress(const char *format, ...)
{
    uint64_t now_ms = clock_monotonic_ms();
    va_list arguments;

    if ((progress_ms != 0 && now_ms < progress_ms + PROGRESS_MS) || isatty(STDERR_FILENO) == 0) {
        return;
    }
    progress_ms = now_ms;
    (void)fputs(CLEAR_LINE, stderr);
    va_start(arguments, format);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
}

void ctl_progress_end(void)
{
    if (progress_ms != 0) {
        (void)fputs(CLEAR_LINE, stderr);
        progress_ms = 0;
    }
}
