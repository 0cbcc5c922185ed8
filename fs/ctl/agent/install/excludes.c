/* SPDX-License-Identifier: Apache-2.0
 *
 * See excludes.h. Only the quotes and brackets at the ends of a word are dropped, because `key[0-9]*` is one word.
 */
#include "fs/ctl/agent/install/excludes.h"

#include <string.h>

#include "fs/ctl/core/subtree.h"

/* Pasted text has no-break spaces and typographic quotes. */
static const char *const blanks[] = {" ", "\t", "\u00A0", NULL};
static const char *const wrappers[] = {"\"", "'",      "`",      "[",      "]",      "(", ")", "{",
                                       "}",  "\u2018", "\u2019", "\u201C", "\u201D", ";", NULL};

struct search {
    const char *patterns[2];
    bool is_found;
};

/* Returns the length of the sign with which the text begins, or 0. */
static size_t sign_at(const char *text, const char *const *signs)
{
    for (; *signs != NULL; signs++) {
        if (strncmp(text, *signs, strlen(*signs)) == 0) {
            return strlen(*signs);
        }
    }
    return 0;
}

/* Sets `out` to the next word, which may be empty, and returns the rest. */
static const char *take_word(const char *text, char out[static PATH_MAX])
{
    while (sign_at(text, wrappers) != 0) {
        text += sign_at(text, wrappers);
    }
    const char *at = text;
    const char *end = text;
    while (*at != '\0' && sign_at(at, blanks) == 0) {
        size_t len = sign_at(at, wrappers);
        if (len == 0) {
            end = at + (at[0] == '\\' && at[1] != '\0' ? 2 : 1);
        }
        at = len != 0 ? at + len : end;
    }
    (void)files_format(out, "%.*s", (int)(end - text), text);
    return at + sign_at(at, blanks);
}

static enum walk_step stop_at_match(void *arg, const char *path, const struct stat *status)
{
    struct search *search = arg;

    search->is_found = subtree_patterns_cover(search->patterns, path, S_ISDIR(status->st_mode));
    return search->is_found ? WALK_FAIL : WALK_ON;
}

static bool matches_a_name(const char *pattern, const char *copy, const char *place)
{
    struct search search = {.patterns = {pattern}};

    (void)files_walk(copy, "", stop_at_match, &search);
    if (!search.is_found) {
        (void)files_walk(place, "", stop_at_match, &search);
    }
    return search.is_found;
}

static bool check_pattern(const char *pattern, const char *copy, const char *place,
                          struct buffer *problem)
{
    char word[PATH_MAX];

    for (const char *rest = pattern; *rest != '\0';) {
        rest = take_word(rest, word);
        /* The star of "backup *" matches every name, which says nothing. */
        if (word[strspn(word, "*?/")] == '\0' || strcmp(word, pattern) == 0 ||
            !matches_a_name(word, copy, place)) {
            continue;
        }
        if (matches_a_name(pattern, copy, place)) {
            return true;
        }
        buffer_printf(problem,
                      "'exclude = %s' matches nothing; did you mean '%s'? Write one unquoted "
                      "pattern on each 'exclude' line, and a backslash before each space",
                      pattern, word);
        return false;
    }
    return true;
}

bool excludes_check(const char *const *patterns, const char *copy, const char *place,
                    struct buffer *problem)
{
    for (; *patterns != NULL; patterns++) {
        if (!check_pattern(*patterns, copy, place, problem)) {
            return false;
        }
    }
    return true;
}
