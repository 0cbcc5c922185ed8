/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits a template into literal text and names. See template.h.
 */
#include "fs/ctl/agent/template/template.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/utf8.h"

/* template_find_secrets compares each line that has a secret with each changed line. This bounds its time. */
#define COMPARISONS_MAX 100000u

#define BLANKS " \t"

/* Bytes without a zero at their end. */
struct span {
    const char *at;
    size_t len;
};

/* A template that is being read. */
struct cursor {
    struct span rest;
    struct span open; /* the delimiters of a placeholder */
    struct span close;
};

enum piece_kind {
    PIECE_NAME,
    PIECE_LAST, /* only literal text */
    PIECE_INVALID,
};

/* Literal text, and the placeholder that follows it. */
struct piece {
    enum piece_kind kind;
    struct span literal;
    struct span name;
};

/* ---- the syntax ---- */

static struct span span_of(const struct buffer *buffer)
{
    return (struct span){.at = buffer->len != 0 ? (const char *)buffer->data : "",
                         .len = buffer->len};
}

static struct span take(struct span *rest, size_t len)
{
    const struct span taken = {.at = rest->at, .len = len};

    rest->at += len;
    rest->len -= len;
    return taken;
}

/* strchr alone would find a NUL in any set. */
static bool is_one_of(char letter, const char *letters)
{
    return letter != '\0' && strchr(letters, letter) != NULL;
}

static struct span take_any_of(struct span *rest, const char *letters)
{
    size_t len = 0;

    while (len < rest->len && is_one_of(rest->at[len], letters)) {
        len++;
    }
    return take(rest, len);
}

/* Takes the text before the first `end`, or all of it. */
static struct span take_until(struct span *rest, struct span end)
{
    const char *found = memmem(rest->at, rest->len, end.at, end.len);

    return take(rest, found != NULL ? (size_t)(found - rest->at) : rest->len);
}

static bool take_exactly(struct span *rest, struct span wanted)
{
    if (rest->len < wanted.len || memcmp(rest->at, wanted.at, wanted.len) != 0) {
        return false;
    }
    (void)take(rest, wanted.len);
    return true;
}

#define SPAN(literal) ((struct span){.at = (literal), .len = sizeof(literal) - 1})

static struct span take_none_of(struct span *rest, const char *letters)
{
    size_t len = 0;

    while (len < rest->len && !is_one_of(rest->at[len], letters)) {
        len++;
    }
    return take(rest, len);
}

static struct piece take_piece(struct cursor *cursor)
{
    struct span *rest = &cursor->rest;
    struct piece piece = {.kind = PIECE_LAST, .literal = take_until(rest, cursor->open)};

    if (take_exactly(rest, cursor->open)) {
        (void)take_any_of(rest, BLANKS);
        piece.name = take_any_of(rest, VALUES_NAME_LETTERS);
        (void)take_any_of(rest, BLANKS);
        bool is_valid = piece.name.len != 0 && take_exactly(rest, cursor->close);
        piece.kind = is_valid ? PIECE_NAME : PIECE_INVALID;
    }
    return piece;
}

static struct cursor cursor_of(struct span text)
{
    return (struct cursor){.rest = text, .open = SPAN("{{"), .close = SPAN("}}")};
}

/* ---- other delimiters ---- */

enum heading {
    HEADING_NONE,
    HEADING_VALID,
    HEADING_INVALID,
};

static bool has_letter(struct span text)
{
    (void)take_none_of(&text, VALUES_NAME_LETTERS);
    return text.len != 0;
}

static struct span take_word(struct span *line)
{
    (void)take_any_of(line, BLANKS);
    return take_none_of(line, BLANKS);
}

/* Sets `out` to the start of the template, after a first line such as "# qtmpl: [[ ]]". A comment such as "# qtmpl: made
 * for nginx" is ordinary text. */
static enum heading read_heading(const struct template_file *file, struct cursor *out)
{
    *out = cursor_of(span_of(file->text));
    struct span rest = out->rest;
    struct span line = take_none_of(&rest, "\r\n");

    /* The signs that begin a comment may include a hyphen, as in SQL. */
    while (take_none_of(&line, VALUES_NAME_LETTERS).len + take_any_of(&line, "-").len != 0) {
    }
    if (!take_exactly(&line, SPAN("qtmpl:"))) {
        return HEADING_NONE;
    }
    const struct span open = take_word(&line);
    const struct span close = take_word(&line);
    if (open.len == 0 || has_letter(open) || has_letter(close)) {
        return HEADING_NONE;
    }
    (void)take_exactly(&rest, SPAN("\r"));
    (void)take_exactly(&rest, SPAN("\n"));
    *out = (struct cursor){.rest = rest, .open = open, .close = close};
    return close.len != 0 ? HEADING_VALID : HEADING_INVALID;
}

/* As in ini.h, a line ends with LF, CR LF or CR. */
static int line_of(const struct template_file *file, const char *place)
{
    int line = 1;

    for (const char *at = span_of(file->text).at; at < place; at++) {
        line += *at == '\n' || (*at == '\r' && (at + 1 == place || at[1] != '\n'));
    }
    return line;
}

/* Its placeholders would be installed as they are. */
static enum err refuse_utf16(const struct template_file *file, struct buffer *problem)
{
    const struct span text = span_of(file->text);
    const char *sign = memmem(text.at, text.len, "{\0{", 3);

    if (sign == NULL) {
        sign = memmem(text.at, text.len, "q\0t\0m\0p\0l\0:", 11);
    }
    return sign == NULL ? ERR_OK
                        : values_refuse(problem, file->name, line_of(file, sign),
                                        "this is UTF-16; " UTF8_CONVERT);
}

/* ---- rendering ---- */

struct rendering {
    const struct template_file *file;
    struct cursor cursor;
    struct values *values;
    struct buffer *problem;
    struct buffer *out; /* NULL: only check */
    bool has_secret;
};

static enum err put(struct rendering *rendering, struct span bytes)
{
    struct buffer *out = rendering->out;

    if (bytes.len > TEMPLATE_RESULT_BYTES_MAX - out->len) {
        return values_refuse(rendering->problem, rendering->file->name, 0,
                             "the result exceeds %u MiB; split the file",
                             TEMPLATE_RESULT_BYTES_MAX / MIB);
    }
    buffer_append(out, bytes.at, bytes.len);
    return ERR_OK;
}

static enum err refuse_placeholder(const struct rendering *rendering, const char *place)
{
    const struct cursor *cursor = &rendering->cursor;

    return values_refuse(rendering->problem, rendering->file->name, line_of(rendering->file, place),
                         "expected %.*s NAME %.*s; if this is text, choose other delimiters with a "
                         "first line such as '# qtmpl: <%% %%>'",
                         (int)cursor->open.len, cursor->open.at, (int)cursor->close.len,
                         cursor->close.at);
}

static enum err render_piece(struct rendering *rendering, const struct piece *piece)
{
    const struct template_file *file = rendering->file;
    const struct span name = piece->name;

    if (piece->kind == PIECE_INVALID) {
        return refuse_placeholder(rendering, name.at);
    }
    if (piece->kind == PIECE_LAST) {
        return rendering->out != NULL ? put(rendering, piece->literal) : ERR_OK;
    }
    struct value *value = values_use(rendering->values, name.at, name.len);
    if (rendering->out == NULL) {
        return ERR_OK;
    }
    if (value == NULL) {
        char text[VALUES_NAME_BYTES_MAX + 1];
        (void)snprintf(text, sizeof text, "%.*s", (int)MIN(name.len, VALUES_NAME_BYTES_MAX),
                       name.at);
        return values_refuse(rendering->problem, file->name, line_of(file, name.at),
                             "'%s' has no value for this host%s; define it in " VALUES_NAME
                             ", in " SECRETS_NAME ", or in the host's file 'values'",
                             text, values_hint(rendering->values, text).text);
    }
    value->is_rendered = true;
    rendering->has_secret = rendering->has_secret || value->is_secret;
    TRY(put(rendering, piece->literal));
    return put(rendering, (struct span){.at = value->text, .len = value->len});
}

static enum err begin(struct rendering *rendering)
{
    struct span text = span_of(rendering->file->text);
    enum heading heading = read_heading(rendering->file, &rendering->cursor);

    if (heading == HEADING_INVALID) {
        return values_refuse(
            rendering->problem, rendering->file->name, 1,
            "expected two delimiters with a space between, as in '# qtmpl: [[ ]]'");
    }
    if (heading == HEADING_VALID && rendering->out != NULL && take_exactly(&text, SPAN(UTF8_BOM))) {
        return put(rendering, SPAN(UTF8_BOM));
    }
    return heading == HEADING_NONE ? refuse_utf16(rendering->file, rendering->problem) : ERR_OK;
}

static enum err render_all(struct rendering *rendering)
{
    TRY(begin(rendering));
    while (rendering->cursor.rest.len != 0) {
        const struct piece piece = take_piece(&rendering->cursor);
        TRY(render_piece(rendering, &piece));
    }
    return ERR_OK;
}

/* ---- earlier secrets ---- */

static struct span take_line(struct span *rest)
{
    const struct span line = take_until(rest, SPAN("\n"));

    (void)take_exactly(rest, SPAN("\n"));
    return line;
}

static bool is_secret(struct values *values, const struct piece *piece)
{
    const struct value *value =
        piece->kind == PIECE_NAME ? values_use(values, piece->name.at, piece->name.len) : NULL;

    return value != NULL && value->is_secret;
}

static bool uses_secret(struct values *values, struct cursor line)
{
    while (line.rest.len != 0) {
        const struct piece piece = take_piece(&line);
        if (is_secret(values, &piece)) {
            return true;
        }
    }
    return false;
}

/* Takes the text that stands for a placeholder. `next` has the literal text that follows it. */
static struct span take_value(struct span *line, const struct piece *next)
{
    if (next->kind == PIECE_NAME && next->literal.len != 0) {
        return take_until(line, next->literal);
    }
    return take(line, line->len - MIN(next->literal.len, line->len));
}

/* True if the line is a result of the pattern. Adds its secrets to `out`, unless that is NULL. */
static bool match_line(struct values *values, struct cursor pattern, struct span line,
                       struct omap *out)
{
    struct piece piece = take_piece(&pattern);

    while (take_exactly(&line, piece.literal)) {
        if (piece.kind != PIECE_NAME) {
            return true;
        }
        const struct piece next = take_piece(&pattern);
        const struct span text = take_value(&line, &next);
        if (out != NULL && text.len != 0 && is_secret(values, &piece)) {
            omap_put(out, text.at, text.len, "", 0);
        }
        piece = next;
    }
    return false;
}

/* Sets `out` to the lines of `earlier` that `result` lacks. */
static void find_changed_lines(struct span earlier, struct span result, struct omap *out)
{
    while (earlier.len != 0) {
        const struct span line = take_line(&earlier);
        if (line.len != 0) {
            omap_put(out, line.at, line.len, "", 0);
        }
    }
    while (result.len != 0) {
        const struct span line = take_line(&result);
        omap_remove(out, line.at, line.len);
    }
}

static void match_lines(struct values *values, struct cursor pattern, const struct omap *lines,
                        size_t *comparisons)
{
    for (const struct omap_entry *entry = omap_seek(lines, "", 0);
         entry != NULL && ++*comparisons <= COMPARISONS_MAX; entry = omap_next(lines, entry)) {
        const struct span line = {.at = (const char *)entry->key, .len = entry->key_len};
        if (match_line(values, pattern, line, /* out */ NULL)) {
            match_line(values, pattern, line, values->secrets);
        }
    }
}

static bool has_long_secret(const struct values *values)
{
    for (size_t i = 0; i < values->list.count; i++) {
        const struct value *value = &values->list.items[i];
        if (value->is_rendered && value->is_secret &&
            memchr(value->text, '\n', value->len) != NULL) {
            return true;
        }
    }
    return false;
}

/* ---- Jinja's tags ---- */

static bool is_jinja_statement(struct span after_opening)
{
    static const char *const words[] = {
        "if",    "elif",       "else",    "endif",   "for",     "endfor",    "set",   "endset",
        "macro", "endmacro",   "include", "import",  "from",    "extends",   "block", "endblock",
        "raw",   "endraw",     "with",    "endwith", "filter",  "endfilter", "call",  "endcall",
        "do",    "autoescape", "trans",   "break",   "continue"};

    (void)take_any_of(&after_opening, "-+");
    (void)take_any_of(&after_opening, BLANKS "\r\n");
    const struct span word = take_any_of(&after_opening, "abcdefghijklmnopqrstuvwxyz");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (word.len == strlen(words[i]) && memcmp(word.at, words[i], word.len) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the place of the last `sign` that a closing brace follows, or the start of the text. */
static const char *find_last_end(struct span text, char sign)
{
    for (size_t i = text.len; i >= 2; i--) {
        if (text.at[i - 1] == '}' && text.at[i - 2] == sign) {
            return text.at + i - 2;
        }
    }
    return text.at;
}

/* ---- the interface ---- */

size_t template_result_len(const char *path)
{
    size_t len = strlen(path);

    if (len <= strlen(TEMPLATE_SUFFIX)) {
        return 0;
    }
    len -= strlen(TEMPLATE_SUFFIX);
    return strcmp(path + len, TEMPLATE_SUFFIX) == 0 && path[len - 1] != '/' ? len : 0;
}

enum err template_check(const struct template_file *file, struct values *values,
                        struct buffer *problem)
{
    return render_all(&(struct rendering){.file = file, .values = values, .problem = problem});
}

enum err template_render(const struct template_file *file, struct values *values,
                         struct buffer *problem, struct buffer *out, bool *out_has_secret)
{
    struct rendering rendering = {.file = file, .values = values, .problem = problem, .out = out};

    buffer_clear(out);
    enum err err = render_all(&rendering);
    *out_has_secret = rendering.has_secret;
    return err;
}

void template_find_secrets(const struct template_file *file, struct values *values,
                           const struct buffer *earlier, const struct buffer *result)
{
    struct omap *lines = omap_new();
    size_t comparisons = 0;
    struct cursor pattern;

    find_changed_lines(span_of(earlier), span_of(result), lines);
    (void)read_heading(file, &pattern);
    for (struct span rest = pattern.rest;
         rest.len != 0 && omap_count(lines) != 0 && comparisons < COMPARISONS_MAX;) {
        pattern.rest = take_line(&rest);
        if (uses_secret(values, pattern)) {
            match_lines(values, pattern, lines, &comparisons);
        }
    }
    /* No pattern matches the inner lines of a key. */
    if (omap_count(lines) != 0 && has_long_secret(values)) {
        omap_take(values->secrets, lines);
    }
    omap_free(lines);
}

bool template_has_heading(const struct template_file *file)
{
    struct cursor cursor;

    return read_heading(file, &cursor) != HEADING_NONE;
}

bool template_has_late_heading(const struct template_file *file)
{
    struct span rest = span_of(file->text);

    (void)take_line(&rest);
    const struct buffer text = {.data = (uint8_t *)(uintptr_t)rest.at, .len = rest.len};
    return !template_has_heading(file) &&
           template_has_heading(&(struct template_file){.text = &text});
}

bool template_is_literal(const struct template_file *file)
{
    struct cursor cursor;

    (void)read_heading(file, &cursor);
    return take_piece(&cursor).kind == PIECE_LAST;
}

bool template_has_placeholder(const char *text)
{
    struct cursor cursor = cursor_of((struct span){.at = text, .len = strlen(text)});

    while (cursor.rest.len != 0) {
        if (take_piece(&cursor).kind == PIECE_NAME) {
            return true;
        }
    }
    return false;
}

int template_find_tag(const struct template_file *file)
{
    const struct span text = span_of(file->text);
    const char *last_statement = find_last_end(text, '%');
    const char *last_comment = find_last_end(text, '#');
    struct span rest = text;

    while (rest.len != 0) {
        (void)take_until(&rest, SPAN("{"));
        /* The shell has ${#NAME}, and Apache has %{%Y}t. */
        bool is_variable = rest.at != text.at && (rest.at[-1] == '$' || rest.at[-1] == '%');
        (void)take_exactly(&rest, SPAN("{"));
        bool is_tag =
            take_exactly(&rest, SPAN("%"))
                ? rest.at <= last_statement && is_jinja_statement(rest)
                : take_exactly(&rest, SPAN("#")) && rest.at <= last_comment && !is_variable;
        if (is_tag) {
            return line_of(file, rest.at);
        }
    }
    return 0;
}
