/* SPDX-License-Identifier: Apache-2.0
 *
 * Interprets the lines of a file of values. See values.h.
 */
#include "fs/ctl/template/values.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/array.h"

#define NO_BREAK_SPACE "\xC2\xA0"

/* One call of values_add. */
struct parser {
    struct values *values;
    const struct values_file *file;
    struct ini *ini;
    struct buffer *problem;
    bool is_for_host; /* the current section */
};

#define REFUSE(parser, ...) \
    values_refuse((parser)->problem, (parser)->file->name, (parser)->ini->line, __VA_ARGS__)

static struct value *find(const struct values *values, const char *name, size_t len)
{
    const struct omap_entry *entry = omap_get(values->indexes, name, len);
    size_t index = 0;

    if (entry == NULL) {
        return NULL;
    }
    memcpy(&index, entry->value, sizeof index);
    return &values->list.items[index];
}

/* Returns NULL if there is no memory. */
static struct value *find_or_add(struct values *values, const char *name)
{
    const struct value added = {.name = name};
    size_t index = values->list.count;
    size_t len = strlen(name);

    if (find(values, name, len) == NULL &&
        (ARRAY_APPEND(&values->list, added) != ERR_OK ||
         omap_put(values->indexes, name, len, &index, sizeof index) != ERR_OK)) {
        return NULL;
    }
    return find(values, name, len);
}

/* A section in another spelling would match no host, and so silently leave the defaults. */
static enum err take_section(struct parser *parser, const struct ini_line *line)
{
    char *patterns = line->section;

    if (patterns[0] == '\0' || strpbrk(patterns, "[{\"';|!") != NULL ||
        (line->after_section[0] != '\0' && strchr("#;", line->after_section[0]) == NULL)) {
        return REFUSE(parser, "expected a line such as [web*, db1]; only * and ? are wildcards");
    }
    for (char *space = patterns; (space = strstr(space, NO_BREAK_SPACE)) != NULL;) {
        memset(space, ' ', strlen(NO_BREAK_SPACE));
    }
    parser->is_for_host = false;
    while (patterns != NULL) {
        const struct values_section section = {.pattern = strsep(&patterns, ", \t"),
                                               .line = parser->ini->line};
        if (section.pattern[0] == '\0') {
            continue;
        }
        if (values_section_matches(section.pattern, parser->values->host)) {
            parser->is_for_host = true;
        }
        if (parser->file->origin == VALUES_OF_VERSION &&
            ARRAY_APPEND(&parser->values->sections, section) != ERR_OK) {
            return ERR_MEMORY;
        }
    }
    return ERR_OK;
}

static enum err check_assignment(struct parser *parser, const struct ini_line *line)
{
    size_t len = strlen(line->key);

    if (len == 0 || len > VALUES_NAME_BYTES_MAX || strspn(line->key, VALUES_NAME_LETTERS) != len) {
        return REFUSE(parser, "a name has 1 to %u letters, digits, '_' or '-'",
                      VALUES_NAME_BYTES_MAX);
    }
    if (line->value[0] != '\0' || line->literal[0] == '"' || line->literal[0] == '\'') {
        return ERR_OK;
    }
    /* The second line of a key in base64 looks like "NAME=". */
    bool may_be_secret = parser->file->is_secret && line->value == line->key + len + 1;
    return REFUSE(parser, "'%s' has no value; quote an empty one, or one that begins with # or ;",
                  may_be_secret ? "***" : line->key);
}

static enum err take_assignment(struct parser *parser, const struct ini_line *line)
{
    const struct values_file *file = parser->file;
    enum err err = check_assignment(parser, line);

    if (err != ERR_OK) {
        return err;
    }
    struct value *value = find_or_add(parser->values, line->key);
    if (value == NULL) {
        return ERR_MEMORY;
    }
    if (file->origin == VALUES_OF_VERSION && value->version_line == 0) {
        value->version_line = parser->ini->line;
    }
    if (!parser->is_for_host) {
        return ERR_OK;
    }
    value->text = line->value;
    value->len = strlen(line->value);
    value->line = parser->ini->line;
    value->origin = file->origin;
    value->is_secret = file->is_secret;
    if (file->is_secret && value->len != 0) {
        return omap_put(parser->values->secrets, value->text, value->len, "", 0);
    }
    return ERR_OK;
}

enum err values_init(struct values *values, const char *host)
{
    *values = (struct values){.host = host, .indexes = omap_new(), .secrets = omap_new()};
    if (values->indexes == NULL || values->secrets == NULL) {
        return ERR_MEMORY;
    }
    struct value *value = find_or_add(values, "host");
    if (value == NULL) {
        return ERR_MEMORY;
    }
    value->text = host;
    value->len = strlen(host);
    return ERR_OK;
}

enum err values_add(struct values *values, const struct values_file *file, struct buffer *problem)
{
    struct parser parser = {.values = values,
                            .file = file,
                            .ini = &values->files[file->origin],
                            .problem = problem,
                            .is_for_host = true};
    struct ini_line line;
    struct buffer error = {0};
    enum err err = ini_parse(file->bytes->data, file->bytes->len, parser.ini, &error);

    if (err == ERR_CONFIG && error.len != 0) {
        err = REFUSE(&parser, "%s", (const char *)error.data);
    }
    while (err == ERR_OK && ini_next(parser.ini, &line, &error)) {
        err = line.section != NULL ? take_section(&parser, &line) : take_assignment(&parser, &line);
    }
    /* The messages of ini_next quote the value. */
    if (err == ERR_OK && error.len != 0) {
        err = REFUSE(&parser, "expected NAME = VALUE, NAME = 'VALUE' or [HOSTS]");
    }
    buffer_done(&error);
    return err;
}

const struct value *values_use(struct values *values, const char *name, size_t len)
{
    struct value *value = find(values, name, len);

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

bool values_section_matches(const char *pattern, const char *host)
{
    return fnmatch(pattern, host, FNM_CASEFOLD) == 0;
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
        if (list[i].is_used && list[i].origin != VALUES_OF_HOST) {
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
    ARRAY_DONE(&values->sections);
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
    enum err err = line != 0 ? buffer_printf(problem, "%s:%d: %s", file, line, text)
                             : buffer_printf(problem, "%s: %s", file, text);
    return err == ERR_OK ? ERR_CONFIG : ERR_MEMORY;
}
