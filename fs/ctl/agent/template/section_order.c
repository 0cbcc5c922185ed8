/* SPDX-License-Identifier: Apache-2.0
 *
 * See section_order.h. A file may have a section for each of thousands of hosts, but has few with wildcards. So the search
 * starts at those.
 */
#include "fs/ctl/agent/template/section_order.h"

#include <ctype.h>
#include <string.h>

#define SAMPLE_BYTES_MAX 1024u /* far more than the name of a host has */
#define STAR_BYTES       32u   /* more than the question marks of any real pattern match */
#define ANY_LETTER       '\1'  /* only a wildcard matches it */

struct search {
    const struct values *values;
    const char *file;
    struct buffer *problem;
};

/* The patterns of a line's section. A line above all sections is for all hosts. */
struct patterns {
    const char *const *items;
    size_t count;
};

static struct patterns patterns_of(const struct values *values, const struct values_line *line)
{
    static const char *const all_hosts[] = {"*"};

    if (line->section == VALUES_NONE) {
        return (struct patterns){.items = all_hosts, .count = 1};
    }
    const struct values_section *section = &values->sections.items[line->section];
    if (section->pattern_count == 0) {
        return (struct patterns){.count = 0};
    }
    return (struct patterns){.items = values->patterns.items + section->first_pattern,
                             .count = section->pattern_count};
}

static bool is_one_host(const char *pattern)
{
    return strpbrk(pattern, "*?") == NULL;
}

/* True if `wide` matches a name of `narrow` in which each star stands for so many unknown letters. */
static bool matches_sample(const char *wide, const char *narrow, size_t star_bytes)
{
    char sample[SAMPLE_BYTES_MAX + STAR_BYTES + 1];
    size_t len = 0;

    for (; *narrow != '\0' && len < SAMPLE_BYTES_MAX; narrow++) {
        size_t count = *narrow == '*' ? star_bytes : 1;
        memset(sample + len, *narrow == '*' || *narrow == '?' ? ANY_LETTER : *narrow, count);
        len += count;
    }
    sample[len] = '\0';
    return *narrow == '\0' && values_section_matches(wide, sample);
}

/* True if `wide` matches all hosts of `narrow`. The text of a pattern would not do as a host: db? matches "db*". */
static bool covers(const char *wide, const char *narrow)
{
    if (is_one_host(narrow)) {
        return values_section_matches(wide, narrow);
    }
    return matches_sample(wide, narrow, 0) && matches_sample(wide, narrow, STAR_BYTES);
}

/* ---- a wider pattern ---- */

/* True if a line after `winner` sets its name for these hosts again, or if its own section has their pattern too. */
static bool is_set_again(const struct values *values, const struct values_line *winner,
                         const char *host)
{
    for (const struct values_line *line = winner; line < values->lines.items + values->lines.count;
         line++) {
        const struct patterns patterns = patterns_of(values, line);
        for (size_t i = 0; line->value == winner->value && i < patterns.count; i++) {
            if (line != winner ? covers(patterns.items[i], host)
                               : strcasecmp(patterns.items[i], host) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Looks for a pattern of `own` whose hosts all get the value of `winner` by this wider one instead. */
static enum err check_pair(const struct search *search, const struct values_line *own,
                           const struct values_line *winner, const char *pattern)
{
    const struct values *values = search->values;
    const struct patterns hosts = patterns_of(values, own);

    for (size_t i = 0; i < hosts.count; i++) {
        const char *host = hosts.items[i];
        if (covers(pattern, host) && !is_set_again(values, winner, host)) {
            return values_refuse(search->problem, search->file, 0,
                                 "%s never gets the value of '%s' in its own section, because a "
                                 "later one overrides it; put [%s] before [%s]",
                                 host, values->list.items[own->value].name, pattern, host);
        }
    }
    return ERR_OK;
}

static enum err check_pattern(const struct search *search, const struct values_line *winner,
                              const char *pattern)
{
    for (const struct values_line *own = search->values->lines.items; own < winner; own++) {
        if (own->value == winner->value && own->section != winner->section &&
            strcmp(own->text, winner->text) != 0) {
            TRY(check_pair(search, own, winner, pattern));
        }
    }
    return ERR_OK;
}

/* ---- the same pattern ---- */

/* Sets `out` to the key for the line's name and a pattern. */
static void make_key(const struct values_line *line, const char *pattern, struct buffer *out)
{
    buffer_clear(out);
    buffer_printf(out, "%zu %s", line->value, pattern);
    for (size_t i = 0; i < out->len; i++) {
        out->data[i] = (uint8_t)tolower(out->data[i]);
    }
}

/* `last` leads from each key of the later lines to the index of its last line, and gains the keys of this one. Refuses the line
 * if it loses under all its patterns. */
static enum err check_repeat(const struct search *search, size_t index, struct omap *last,
                             struct buffer *key)
{
    const struct values *values = search->values;
    const struct values_line *line = &values->lines.items[index];
    const struct patterns patterns = patterns_of(values, line);
    size_t winner = index;
    size_t losses = 0;

    for (size_t i = 0; i < patterns.count; i++) {
        make_key(line, patterns.items[i], key);
        const struct omap_entry *later = omap_get(last, key->data, key->len);
        if (later != NULL) {
            memcpy(&winner, later->value, sizeof winner);
            losses += strcmp(values->lines.items[winner].text, line->text) != 0;
        } else {
            omap_put(last, key->data, key->len, &index, sizeof index);
        }
    }
    if (losses == 0 || losses < patterns.count) {
        return ERR_OK;
    }
    return values_refuse(
        search->problem, search->file, line->number,
        "no host gets this value of '%s', because line %d overrides it; remove one of the two",
        values->list.items[line->value].name, values->lines.items[winner].number);
}

static enum err check_repeats(const struct search *search)
{
    struct omap *last = omap_new();
    AUTO(buffer_done) struct buffer key = {0};
    enum err err = ERR_OK;

    for (size_t i = search->values->lines.count; err == ERR_OK && i-- > 0;) {
        err = check_repeat(search, i, last, &key);
    }
    omap_free(last);
    return err;
}

enum err section_order_check(const struct values *values, const char *file, struct buffer *problem)
{
    const struct search search = {.values = values, .file = file, .problem = problem};

    for (size_t i = 0; i < values->lines.count; i++) {
        const struct values_line *line = &values->lines.items[i];
        const struct patterns patterns = patterns_of(values, line);
        for (size_t k = 0; k < patterns.count; k++) {
            if (!is_one_host(patterns.items[k])) {
                TRY(check_pattern(&search, line, patterns.items[k]));
            }
        }
    }
    return check_repeats(&search);
}

/* ---- secrets ---- */

/* True if the secret is for all hosts of a pattern of the line. */
static bool replaces(const struct values *values, const struct values_line *secret,
                     const struct values_line *line)
{
    const struct patterns wide = patterns_of(values, secret);
    const struct patterns narrow = patterns_of(values, line);

    for (size_t i = 0; i < wide.count; i++) {
        for (size_t k = 0; k < narrow.count; k++) {
            if (covers(wide.items[i], narrow.items[k])) {
                return strcmp(secret->text, line->text) != 0;
            }
        }
    }
    return false;
}

static enum err check_secret(const struct search *search, const struct values_line *secret)
{
    const struct values *values = search->values;
    const struct value *value = &values->list.items[secret->value];

    if (value->is_used && strcmp(value->name, "host") == 0) {
        return values_refuse(
            search->problem, search->file, 0,
            "the secret 'host' would replace each agent's name in the templates; give "
            "it another name, such as db_host, or leave it out");
    }
    if (value->version_line == 0 || !(value->is_used || value->may_be_used)) {
        return ERR_OK;
    }
    for (const struct values_line *line = values->lines.items; line->origin == VALUES_OF_VERSION;
         line++) {
        if (line->value == secret->value && replaces(values, secret, line)) {
            return values_refuse(
                search->problem, search->file, 0,
                "the secret '%s' would replace the value in line %d of " VALUES_NAME
                "; remove that line, or give the secret another name, or leave it out",
                value->name, line->number);
        }
    }
    return ERR_OK;
}

enum err section_order_check_secrets(const struct values *values, const char *file,
                                     struct buffer *problem)
{
    const struct search search = {.values = values, .file = file, .problem = problem};

    for (size_t i = 0; i < values->lines.count; i++) {
        if (values->lines.items[i].origin == VALUES_OF_SECRETS) {
            TRY(check_secret(&search, &values->lines.items[i]));
        }
    }
    return ERR_OK;
}
