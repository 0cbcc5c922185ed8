/* SPDX-License-Identifier: Apache-2.0
 *
 * Interprets the lines of a file of values. See values.h.
 */
#include "fs/ctl/agent/template/values.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/text.h"

#define NO_BREAK_SPACE "\xC2\xA0"
#define EXPORT         "export"
#define BASE64_LETTERS VALUES_NAME_LETTERS "+/"
/* A line that ends with so many letters of base64 may be the beginning of a wrapped secret. Programs wrap at 60 or more. */
#define WRAPPED_BYTES_MIN 16u

/* One call of values_add. */
struct parser {
    struct values *values;
    const struct values_file *file;
    struct buffer *problem;
    struct ini_line line;
    struct ini_line previous;
    size_t section;
};

#define REFUSE(parser, ...) \
    values_refuse((parser)->problem, (parser)->file->name, (parser)->line.number, __VA_ARGS__)

/* ---- names ---- */

struct value *values_find(const struct values *values, const char *name, size_t len)
{
    const struct omap_entry *entry = omap_get(values->indexes, name, len);
    size_t index = 0;

    if (entry == NULL) {
        return NULL;
    }
    memcpy(&index, entry->value, sizeof index);
    return &values->list.items[index];
}

/* Returns NULL if the name is too long. The map keeps the name as a C string, after the index. */
static struct value *find_or_add(struct values *values, const char *name, size_t len)
{
    struct value *found = values_find(values, name, len);
    size_t index = values->list.count;
    char row[sizeof index + VALUES_NAME_BYTES_MAX + 1];

    if (found != NULL || len > VALUES_NAME_BYTES_MAX) {
        return found;
    }
    memcpy(row, &index, sizeof index);
    memcpy(row + sizeof index, name, len);
    row[sizeof index + len] = '\0';
    omap_put(values->indexes, name, len, row, sizeof index + len + 1);
    const char *kept = (const char *)omap_get(values->indexes, name, len)->value + sizeof index;
    ARRAY_APPEND(&values->list, (struct value){.name = kept, .line = VALUES_NONE});
    return &values->list.items[index];
}

/* ---- one host ---- */

static bool is_for(const struct values *values, const struct values_section *section,
                   const char *host)
{
    for (size_t i = 0; i < section->pattern_count; i++) {
        if (values_section_matches(values->patterns.items[section->first_pattern + i], host)) {
            return true;
        }
    }
    return false;
}

static void match_section(const struct values *values, struct values_section *section)
{
    section->is_for_host = is_for(values, section, values->host);
}

/* Returns false if the line is for other hosts. */
static bool apply_line(struct values *values, size_t index)
{
    const struct values_line *line = &values->lines.items[index];
    struct value *value = &values->list.items[line->value];

    if (line->section != VALUES_NONE && !values->sections.items[line->section].is_for_host) {
        return false;
    }
    value->text = line->text;
    value->len = line->len;
    value->origin = line->origin;
    value->is_secret = line->is_secret;
    value->line = index;
    if (line->origin != VALUES_OF_HOST) {
        value->shared_text = line->text;
    }
    return true;
}

/* A service may print a single line of a key. */
static void add_secret(struct omap *secrets, const char *text)
{
    bool has_lines = strpbrk(text, "\r\n") != NULL;

    if (text[0] != '\0') {
        omap_put(secrets, text, strlen(text), "", 0);
    }
    while (has_lines && *(text += strspn(text, " \t\r\n")) != '\0') {
        size_t len = strcspn(text, "\r\n");
        omap_put(secrets, text, len, "", 0);
        text += len;
    }
}

/* ---- parsing ---- */

/* A section in another spelling would match no host, and so silently leave the defaults. */
static enum err take_section(struct parser *parser)
{
    struct values *values = parser->values;
    const struct ini_line *line = &parser->line;
    char *patterns = line->section;
    struct values_section section = {.origin = parser->file->origin,
                                     .number = line->number,
                                     .first_pattern = values->patterns.count};

    if (patterns[0] == '\0' || strpbrk(patterns, "[{\"';|!") != NULL ||
        (line->after_section[0] != '\0' && strchr("#;", line->after_section[0]) == NULL)) {
        return REFUSE(parser, "expected a line such as [web*, db1]; only * and ? are wildcards");
    }
    for (char *space = patterns; (space = strstr(space, NO_BREAK_SPACE)) != NULL;) {
        memset(space, ' ', strlen(NO_BREAK_SPACE));
    }
    while (patterns != NULL) {
        const char *pattern = strsep(&patterns, ", \t");
        if (pattern[0] != '\0') {
            ARRAY_APPEND(&values->patterns, pattern);
        }
    }
    section.pattern_count = values->patterns.count - section.first_pattern;
    match_section(values, &section);
    parser->section = values->sections.count;
    ARRAY_APPEND(&values->sections, section);
    return ERR_OK;
}

/* Returns the value of the line just above if that has no quotes, or NULL. */
static const char *open_value_above(const struct parser *parser)
{
    const struct ini_line *above = &parser->previous;
    bool is_open = above->number + 1 == parser->line.number && !above->is_quoted;

    return is_open ? above->value : NULL;
}

static bool follows_base64(const struct parser *parser)
{
    const char *above = open_value_above(parser);
    size_t len = above != NULL ? strlen(above) : 0;

    return len >= WRAPPED_BYTES_MIN &&
           strspn(above + len - WRAPPED_BYTES_MIN, BASE64_LETTERS) == WRAPPED_BYTES_MIN;
}

static enum err refuse_wrapped(const struct parser *parser)
{
    return REFUSE(parser, "this seems to continue the value above; join the lines, or put quotes "
                          "around the whole value");
}

/* True if a line that has only "=" after its name may be a secret in base64, whose groups have four characters, or the end
 * of one that is wrapped at any column. */
static bool may_be_secret(const struct parser *parser)
{
    const char *above = parser->previous.value;
    size_t len = strlen(parser->line.key) + strlen("=") + strlen(parser->line.value);

    return parser->file->is_secret &&
           (len % 4 == 0 || (above != NULL && strlen(above) >= WRAPPED_BYTES_MIN));
}

/* The last line of a secret in base64 looks like "NAME=" or "NAME==". Such a name must not be accepted, because agents
 * report their names, and no problem may show it. */
static enum err check_assignment(const struct parser *parser)
{
    const struct ini_line *line = &parser->line;
    size_t len = strlen(line->key);
    bool is_one_word = line->value == line->key + len + 1;
    bool is_padding = is_one_word && strspn(line->value, "=") == strlen(line->value);

    if (is_padding && follows_base64(parser)) {
        return refuse_wrapped(parser);
    }
    if (!values_is_name(line->key)) {
        return REFUSE(parser, "a name has 1 to %u letters, digits, '_' or '-'",
                      VALUES_NAME_BYTES_MAX);
    }
    if (is_padding && line->value[0] != '\0' && may_be_secret(parser)) {
        return REFUSE(parser,
                      "this line ends in '=', like a secret without a name or the last line of "
                      "one; write NAME = 'VALUE' with the whole value in the quotes");
    }
    if (line->value[0] != '\0' || line->is_quoted) {
        return ERR_OK;
    }
    if (may_be_secret(parser)) {
        return REFUSE(
            parser,
            "missing value; write NAME = \"\" for an empty one, and quote values of several lines");
    }
    return REFUSE(parser, "'%s' has no value; quote an empty one, or one that begins with # or ;",
                  line->key);
}

/* Removes a word before the name, such as the "export" of a file for the shell. Returns false if it is not there. */
static bool take_prefix(struct ini_line *line, const char *word)
{
    size_t len = strlen(word);
    size_t blanks = strncmp(line->key, word, len) == 0 ? strspn(line->key + len, " \t") : 0;

    if (blanks != 0) {
        line->key += len + blanks;
    }
    return blanks != 0;
}

/* Decodes the value in its place, which it never outgrows. */
static enum err unescape(const struct parser *parser)
{
    char *value = parser->line.value;
    AUTO(buffer_done) struct buffer text = {0};
    bool is_valid = text_unescape(&text, value, strlen(value)) == ERR_OK;

    buffer_append_u8(&text, '\0');
    if (!is_valid || strlen((const char *)text.data) + 1 != text.len) {
        return REFUSE(parser, "a backslash in an escaped value needs another one, 'n', or 'x' and "
                              "two hexadecimal digits other than 00");
    }
    memcpy(value, text.data, text.len);
    return ERR_OK;
}

static enum err take_assignment(struct parser *parser)
{
    struct values *values = parser->values;
    const struct values_file *file = parser->file;
    struct ini_line *line = &parser->line;

    (void)take_prefix(line, EXPORT);
    bool is_escaped = take_prefix(line, VALUES_ESCAPED);
    TRY(check_assignment(parser));
    if (is_escaped) {
        TRY(unescape(parser));
    }
    struct value *value = find_or_add(values, line->key, strlen(line->key));
    if (file->origin == VALUES_OF_VERSION && value->version_line == 0) {
        value->version_line = line->number;
    }
    const struct values_line added = {.origin = file->origin,
                                      .number = line->number,
                                      .section = parser->section,
                                      .value = (size_t)(value - values->list.items),
                                      .text = line->value,
                                      .len = strlen(line->value),
                                      .is_secret = file->is_secret,
                                      .is_escaped = is_escaped,
                                      .has_backticks = line->has_backticks};
    ARRAY_APPEND(&values->lines, added);
    if (apply_line(values, values->lines.count - 1) && file->is_secret) {
        add_secret(values->secrets, added.text);
    }
    return ERR_OK;
}

static enum err refuse_malformed(const struct parser *parser)
{
    if (parser->line.has_triple_quotes) {
        return REFUSE(parser, "triple quotes are not supported; use one pair of quotes%s",
                      parser->file->origin == VALUES_OF_SECRETS ? ", or " VALUES_GIVE_JSON : "");
    }
    if (parser->line.is_quoted) {
        return REFUSE(parser, "expected NAME = VALUE; the closing quote is missing, or text "
                              "follows it");
    }
    return REFUSE(parser, "expected NAME = VALUE, NAME = 'VALUE' or [HOSTS]%s",
                  open_value_above(parser) != NULL ? "; a value that spans lines needs quotes"
                                                   : "");
}

/* ---- the interface ---- */

void values_init(struct values *values, const char *host)
{
    *values = (struct values){.indexes = omap_new(), .secrets = omap_new()};
    find_or_add(values, "host", strlen("host"));
    values_select(values, host);
}

enum err values_add(struct values *values, const struct values_file *file, struct buffer *problem)
{
    struct parser parser = {
        .values = values, .file = file, .problem = problem, .section = VALUES_NONE};
    struct ini *ini = &values->files[file->origin];
    AUTO(buffer_done) struct buffer error = {0};

    if (ini_parse(file->bytes->data, file->bytes->len, ini, &error) != ERR_OK) {
        return values_refuse(problem, file->name, ini->line, "%s", (const char *)error.data);
    }
    ini->allows_long_values = true;
    while (ini_next(ini, &parser.line, &error)) {
        TRY(parser.line.section != NULL ? take_section(&parser) : take_assignment(&parser));
        parser.previous = parser.line;
    }
    return error.len != 0 ? refuse_malformed(&parser) : ERR_OK;
}

void values_select(struct values *values, const char *host)
{
    values->host = host;
    for (size_t i = 0; i < values->list.count; i++) {
        struct value *value = &values->list.items[i];
        value->text = value->shared_text = i == 0 ? host : NULL;
        value->len = i == 0 ? strlen(host) : 0;
        value->origin = VALUES_OF_VERSION;
        value->is_secret = false;
        value->line = VALUES_NONE;
    }
    for (size_t i = 0; i < values->sections.count; i++) {
        match_section(values, &values->sections.items[i]);
    }
    for (size_t i = 0; i < values->lines.count; i++) {
        (void)apply_line(values, i);
    }
}

struct value *values_use(struct values *values, const char *name, size_t len)
{
    struct value *value = find_or_add(values, name, len);

    if (value == NULL) {
        return NULL;
    }
    value->is_used = true;
    return value->text != NULL ? value : NULL;
}

struct nearest_text values_hint(const struct values *values, const char *name)
{
    const struct value *list = values->list.items;
    struct nearest nearest = {.word = name};

    for (size_t i = 0; i < values->list.count; i++) {
        if (list[i].text != NULL && strcmp(list[i].name, name) != 0) {
            nearest_offer(&nearest, list[i].name);
        }
    }
    return nearest_hint(&nearest);
}

enum err values_check_use(const struct values *values, const char *file, struct buffer *problem)
{
    const struct value *list = values->list.items;

    for (size_t i = 0; i < values->list.count; i++) {
        if (list[i].version_line != 0 && !list[i].is_used) {
            return values_refuse(problem, file, list[i].version_line,
                                 "no template (*.qtmpl) uses '%s'%s; correct or remove it",
                                 list[i].name, values_hint(values, list[i].name).text);
        }
    }
    return ERR_OK;
}

bool values_is_name(const char *text)
{
    size_t len = strlen(text);

    return len != 0 && len <= VALUES_NAME_BYTES_MAX && strspn(text, VALUES_NAME_LETTERS) == len;
}

bool values_section_matches(const char *pattern, const char *host)
{
    return fnmatch(pattern, host, FNM_CASEFOLD) == 0;
}

bool values_only_loses(const struct values *values, const char *former_host)
{
    bool loses = false;

    for (size_t i = 0; i < values->sections.count; i++) {
        const struct values_section *section = &values->sections.items[i];
        bool had = is_for(values, section, former_host);
        if (section->is_for_host && !had) {
            return false;
        }
        loses = loses || (had && !section->is_for_host);
    }
    return loses;
}

bool values_is_unknown(const struct value *value)
{
    return value->origin == VALUES_OF_HOST && !value->is_used && value->version_line == 0;
}

const char *values_find_meant(const struct values *values, const struct value *unknown)
{
    const struct value *list = values->list.items;
    struct nearest nearest = {.word = unknown->name};

    for (size_t i = 0; i < values->list.count; i++) {
        if (list[i].is_used && list[i].text != NULL && list[i].origin != VALUES_OF_HOST) {
            nearest_offer(&nearest, list[i].name);
        }
    }
    return nearest.name;
}

void values_done(struct values *values)
{
    for (size_t i = 0; i < VALUES_ORIGINS; i++) {
        ini_done(&values->files[i]);
    }
    ARRAY_DONE(&values->list);
    ARRAY_DONE(&values->lines);
    ARRAY_DONE(&values->sections);
    ARRAY_DONE(&values->patterns);
    omap_free(values->indexes);
    omap_free(values->secrets);
    *values = (struct values){0};
}

enum err values_refuse(struct buffer *problem, const char *file, int line, const char *format, ...)
{
    char text[1024];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (line != 0) {
        buffer_printf(problem, "%s:%d: %s", file, line, text);
    } else {
        buffer_printf(problem, "%s: %s", file, text);
    }
    return ERR_CONFIG;
}
