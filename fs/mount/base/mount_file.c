/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a mount file in place: a value is never longer than its quoted form.
 */
#include "fs/mount/base/mount_file.h"

#include <stdlib.h>
#include <string.h>

#include "common/host/ini.h"

#define BLANKS      " \t"
#define LINE_BREAKS "\r\n"

/* `to` never passes `from`. */
struct cursor {
    char *from;
    char *to;
};

static bool is_one_of(char character, const char *set)
{
    return character != '\0' && strchr(set, character) != NULL;
}

/* Takes a backslash and the character after it. A backslash at the end of a line continues the line. */
static void take_escape(struct cursor *at)
{
    at->from++;
    if (is_one_of(*at->from, LINE_BREAKS)) {
        at->from += strncmp(at->from, "\r\n", 2) == 0 ? 2 : 1;
    } else if (*at->from != '\0') {
        *at->to++ = *at->from++;
    }
}

static void take_quoted(struct cursor *at)
{
    const char quote = *at->from++;
    while (*at->from != '\0' && *at->from != quote) {
        if (quote == '"' && at->from[0] == '\\' && is_one_of(at->from[1], "\"\\`$" LINE_BREAKS)) {
            take_escape(at);
        } else {
            *at->to++ = *at->from++;
        }
    }
    at->from += *at->from == quote ? 1 : 0;
}

/* Takes the rest of the line, without the blanks at its end. */
static void take_unquoted(struct cursor *at)
{
    char *end = at->to;
    while (*at->from != '\0' && !is_one_of(*at->from, LINE_BREAKS)) {
        const bool is_blank = is_one_of(*at->from, BLANKS);
        if (*at->from == '\\') {
            take_escape(at);
        } else {
            *at->to++ = *at->from++;
        }
        end = is_blank ? end : at->to;
    }
    at->to = end;
}

/* Unquotes the value that begins at `text`, and returns its length. *out_rest is the end of its last line. */
static size_t take_value(char *text, char **out_rest)
{
    struct cursor at = {.from = text + strspn(text, BLANKS), .to = text};
    while (is_one_of(*at.from, "\"'")) {
        take_quoted(&at);
        at.from += strspn(at.from, BLANKS);
    }
    take_unquoted(&at);
    *out_rest = at.from;
    return (size_t)(at.to - text);
}

/* Returns the last value of `name` in `text`, or NULL if there is no memory. The caller frees it. */
static char *find_value(const char *text, const char *name)
{
    char *copy = strdup(text);
    const char *inherited = getenv(name);
    const char *value = inherited != NULL ? inherited : "";
    size_t value_len = strlen(value);
    for (char *rest = copy; rest != NULL && *rest != '\0';) {
        char *line = rest + strspn(rest, BLANKS LINE_BREAKS);
        rest = line + strcspn(line, is_one_of(*line, "#;") ? LINE_BREAKS : "=" LINE_BREAKS);
        if (*rest != '=') {
            continue;
        }
        char *sign = rest;
        const size_t len = take_value(sign + 1, &rest);
        if (strncasecmp(line, name, strlen(name)) == 0 &&
            line + strlen(name) + strspn(line + strlen(name), BLANKS) == sign) {
            value = sign + 1;
            value_len = len;
        }
    }
    char *result = copy != NULL ? strndup(value, value_len) : NULL;
    free(copy);
    return result;
}

static enum err take_setting(const char *text, const char *name, char **out, struct buffer *error)
{
    *out = find_value(text, name);
    if (*out == NULL) {
        return ERR_MEMORY;
    }
    if (strpbrk(*out, LINE_BREAKS) != NULL) {
        (void)buffer_printf(error, "%s has a line break: close its quotes", name);
        return ERR_CONFIG;
    }
    return ERR_OK;
}

enum err mount_file_read(const char *path, struct mount_file *out, struct buffer *error)
{
    struct ini text;
    *out = (struct mount_file){0};
    enum err err = ini_read(path, /* is_secret */ false, &text, error);
    if (err == ERR_OK) {
        err = take_setting(text.rest, "MOUNTPOINT", &out->mountpoint, error);
    }
    if (err == ERR_OK) {
        err = take_setting(text.rest, "SERVERS", &out->servers, error);
    }
    if (err == ERR_OK) {
        err = take_setting(text.rest, "OPTIONS", &out->options, error);
    }
    ini_done(&text);
    return err;
}

void mount_file_done(struct mount_file *file)
{
    free(file->servers);
    free(file->mountpoint);
    free(file->options);
    *file = (struct mount_file){0};
}
