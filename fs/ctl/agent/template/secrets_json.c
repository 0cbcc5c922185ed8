/* SPDX-License-Identifier: Apache-2.0
 *
 * See secrets_json.h.
 */
#include "fs/ctl/agent/template/secrets_json.h"

#include <jansson.h>

#include "common/base/text.h"

/* An integer of any length is valid as a real number. Only its text is used. */
#define LOAD_FLAGS (JSON_DECODE_ANY | JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL)
/* Readers of INI files, such as sops, give this name to the lines before the first section. */
#define DEFAULTS        "DEFAULT"
#define PATTERN_LETTERS VALUES_NAME_LETTERS "*?.,:@+/ "

/* One call of secrets_from_json. */
struct conversion {
    const char *name;
    struct buffer *out;
    struct buffer *problem;
    size_t value_count;
};

#define REFUSE(conversion, ...) \
    values_refuse((conversion)->problem, (conversion)->name, 0, __VA_ARGS__)

/* ---- reading ---- */

/* The library's own messages quote the input. */
static const char *explain(const json_error_t *error)
{
    enum json_error_code code = json_error_code(error);

    if (code == json_error_duplicate_key) {
        return "a name is repeated; remove one";
    }
    if (code == json_error_null_character || code == json_error_null_byte_in_key) {
        return "a secret cannot have a NUL; encode it, for example in base64";
    }
    if (code == json_error_invalid_utf8) {
        return "this is not UTF-8; save the file in that encoding";
    }
    return "this is not valid JSON; did the command that produces it fail?";
}

/* Copies valid JSON, with quotes around each number. The library would turn 1.10 into 1.1, and round a long PIN. */
static void quote_numbers(const char *text, struct buffer *out)
{
    bool is_in_string = false;

    while (*text != '\0') {
        bool is_number = !is_in_string && strchr("-0123456789", *text) != NULL;
        size_t len = *text == '\\' ? 2 : 1;
        if (is_number) {
            len = strspn(text, "-+.eE0123456789");
            buffer_printf(out, "\"%.*s\"", (int)len, text);
        } else {
            buffer_append(out, text, len);
        }
        is_in_string = is_in_string != (*text == '"');
        text += len;
    }
}

static enum err load(const struct conversion *conversion, const char *text, json_t **out)
{
    AUTO(buffer_done) struct buffer quoted = {0};
    json_error_t error;
    json_t *json = json_loads(text, LOAD_FLAGS, &error);

    if (json == NULL) {
        return values_refuse(conversion->problem, conversion->name, error.line, "%s",
                             explain(&error));
    }
    json_decref(json);
    quote_numbers(text, &quoted);
    *out = json_loadb((const char *)quoted.data, quoted.len, LOAD_FLAGS, &error);
    return ERR_OK;
}

/* ---- writing ---- */

/* True if the parser finds exactly this value in the line. */
static bool reads_as(const uint8_t *line, size_t len, const char *value)
{
    AUTO(buffer_done) struct buffer error = {0};
    AUTO(ini_done) struct ini ini = {.line = 0};
    struct ini_line found;
    bool is_parsed = ini_parse(line, len, &ini, &error) == ERR_OK;

    ini.allows_long_values = true;
    return is_parsed && ini_next(&ini, &found, &error) && strcmp(found.value, value) == 0;
}

static void put_escaped(struct buffer *out, const char *name, const char *value)
{
    buffer_printf(out, VALUES_ESCAPED " %s = '", name);
    while (*value != '\0') {
        size_t len = strcspn(value, "'");
        text_escape(out, value, len, /* blanks_too */ false);
        value += len;
        if (*value != '\0') {
            buffer_printf(out, "\\x%02x", *value++);
        }
    }
    buffer_printf(out, "'\n");
}

static void put_line(struct buffer *out, const char *name, const char *value)
{
    static const char *const quotes[] = {"'", "\"", ""};
    size_t begin = out->len;

    for (size_t i = 0; i < sizeof quotes / sizeof quotes[0]; i++) {
        buffer_printf(out, "%s = %s%s%s\n", name, quotes[i], value, quotes[i]);
        if (reads_as(out->data + begin, out->len - begin, value)) {
            return;
        }
        out->len = begin;
    }
    put_escaped(out, name, value);
}

static enum err put_value(struct conversion *conversion, const char *name, const json_t *value)
{
    conversion->value_count++;
    /* A wrong name may be a secret in the wrong place. */
    if (!values_is_name(name)) {
        return REFUSE(conversion,
                      "value %zu has a wrong name; a name has 1 to %u letters, digits, '_' or '-'",
                      conversion->value_count, VALUES_NAME_BYTES_MAX);
    }
    if (json_is_boolean(value)) {
        put_line(conversion->out, name, json_is_true(value) ? "true" : "false");
        return ERR_OK;
    }
    if (!json_is_string(value)) {
        return REFUSE(conversion,
                      "'%s' must be a string, a number or a boolean; select the secrets first, for "
                      "example with jq",
                      name);
    }
    put_line(conversion->out, name, json_string_value(value));
    return ERR_OK;
}

/* Leaves out the sections if `is_top` is set. */
static enum err put_values(struct conversion *conversion, json_t *object, bool is_top)
{
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        const json_t *value = json_object_iter_value(at);
        if (!is_top || !json_is_object(value)) {
            TRY(put_value(conversion, json_object_iter_key(at), value));
        }
    }
    return ERR_OK;
}

static enum err put_defaults(struct conversion *conversion, json_t *top)
{
    json_t *defaults = json_object_get(top, DEFAULTS);

    for (void *at = json_object_iter(defaults); at != NULL;
         at = json_object_iter_next(defaults, at)) {
        const json_t *other = json_object_get(top, json_object_iter_key(at));
        if (other != NULL && !json_is_object(other)) {
            return REFUSE(conversion, "a name is repeated in '" DEFAULTS "'; remove one");
        }
    }
    TRY(put_values(conversion, top, /* is_top */ true));
    return put_values(conversion, defaults, /* is_top */ false);
}

static enum err put_section(struct conversion *conversion, const char *patterns, json_t *object)
{
    if (patterns[strspn(patterns, PATTERN_LETTERS)] != '\0' ||
        patterns[strspn(patterns, ", ")] == '\0') {
        return REFUSE(conversion,
                      "a nested object is a section, and needs a name such as \"web*, db1\"");
    }
    buffer_printf(conversion->out, "[%s]\n", patterns);
    return put_values(conversion, object, /* is_top */ false);
}

static enum err put_all(struct conversion *conversion, json_t *top)
{
    if (!json_is_object(top)) {
        return REFUSE(conversion, "this JSON is no object; expected {\"NAME\": \"VALUE\", ...}");
    }
    TRY(put_defaults(conversion, top));
    for (void *at = json_object_iter(top); at != NULL; at = json_object_iter_next(top, at)) {
        const char *name = json_object_iter_key(at);
        if (json_is_object(json_object_iter_value(at)) && strcmp(name, DEFAULTS) != 0) {
            TRY(put_section(conversion, name, json_object_iter_value(at)));
        }
    }
    return conversion->value_count == 0 ? REFUSE(conversion, SECRETS_ARE_EMPTY) : ERR_OK;
}

/* ---- the interface ---- */

bool secrets_are_json(const struct buffer *bytes)
{
    AUTO(buffer_done) struct buffer error = {0};
    AUTO(ini_done) struct ini decoded = {.line = 0};
    json_auto_t *json = NULL;
    bool is_json = ini_parse(bytes->data, bytes->len, &decoded, &error) == ERR_OK;

    if (is_json && decoded.rest[strspn(decoded.rest, " \t\r\n")] != '{') {
        json = json_loads(decoded.rest, LOAD_FLAGS, /* error */ NULL);
        is_json = json != NULL;
    }
    return is_json;
}

enum err secrets_from_json(const char *name, const struct buffer *json, struct buffer *out,
                           struct buffer *problem)
{
    struct conversion conversion = {.name = name, .out = out, .problem = problem};
    AUTO(ini_done) struct ini decoded = {.line = 0};
    json_auto_t *top = NULL;

    TRY(ini_parse(json->data, json->len, &decoded, problem));
    TRY(load(&conversion, decoded.rest, &top));
    return put_all(&conversion, top);
}
