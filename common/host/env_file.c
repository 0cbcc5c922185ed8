/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses in place: a value is never longer than its quoted form.
 */
#include "common/host/env_file.h"

#include <string.h>

#define BLANKS      " \t"
#define LINE_BREAKS "\r\n"

/* `to` never passes `from`. */
struct cursor {
    char *from;
    char *to;
    enum env_backslashes backslashes;
    const char *comment; /* see struct env_line */
    bool is_comment_after_quote;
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

static bool keeps_backslash(const struct cursor *at)
{
    return at->backslashes == ENV_KEEP_BACKSLASHES && at->from[1] != '\0' &&
           !is_one_of(at->from[1], "\\" LINE_BREAKS);
}

/* Takes the rest of the line, without the blanks at its end. `is_blank` describes the character before it. */
static void take_unquoted(struct cursor *at, bool is_blank)
{
    char *end = at->to;
    while (*at->from != '\0' && !is_one_of(*at->from, LINE_BREAKS)) {
        if (is_blank && at->comment == NULL && is_one_of(*at->from, "#;")) {
            at->comment = end;
        }
        is_blank = is_one_of(*at->from, BLANKS);
        if (*at->from == '\\' && keeps_backslash(at)) {
            *at->to++ = *at->from++;
            *at->to++ = *at->from++;
        } else if (*at->from == '\\') {
            take_escape(at);
        } else {
            *at->to++ = *at->from++;
        }
        end = is_blank ? end : at->to;
    }
    at->to = end;
}

static bool skip_blanks(struct cursor *at)
{
    const size_t len = strspn(at->from, BLANKS);
    at->from += len;
    return len != 0;
}

/* Unquotes the value that begins at `text`, with its comment. `from` is then the end of its last line. */
static struct cursor take_value(char *text, enum env_backslashes backslashes)
{
    struct cursor at = {.from = text, .to = text, .backslashes = backslashes};
    bool is_blank = skip_blanks(&at);
    while (is_one_of(*at.from, "\"'")) {
        take_quoted(&at);
        is_blank = skip_blanks(&at);
        at.is_comment_after_quote = is_blank && is_one_of(*at.from, "#;");
    }
    take_unquoted(&at, is_blank);
    return at;
}

bool env_file_next(char **rest, enum env_backslashes backslashes, struct env_line *out)
{
    while (**rest != '\0') {
        char *line = *rest + strspn(*rest, BLANKS LINE_BREAKS);
        char *sign = line + strcspn(line, is_one_of(*line, "#;") ? LINE_BREAKS : "=" LINE_BREAKS);
        *rest = sign;
        if (*sign == '=') {
            const struct cursor end = take_value(sign + 1, backslashes);
            *out = (struct env_line){.name = line,
                                     .value = sign + 1,
                                     .len = (size_t)(end.to - (sign + 1)),
                                     .comment = end.comment,
                                     .is_comment_after_quote = end.is_comment_after_quote};
            *rest = end.from;
            while (sign > line && is_one_of(sign[-1], BLANKS)) {
                sign--;
            }
            *sign = '\0';
            return true;
        }
    }
    return false;
}
