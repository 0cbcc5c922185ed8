/* SPDX-License-Identifier: Apache-2.0
 *
 * The parser for lines of `.quorumfs/ctl`. A new command is a row in `verbs`.
 */
#include "fs/mount/control/ctl_line.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "common/node/path.h"
#include "fs/client/request.h"

#define FILE_MODE 0644u
#define DIR_MODE  0755u

enum takes {
    TAKES_PATH = 1,
    TAKES_DATA = 2,
    TAKES_VERSION = 4,
    TAKES_KIND = 8, /* -s -e -d */
    TAKES_TO = 16,
};

static const struct verb {
    const char *name;
    enum ctl_verb verb;
    unsigned takes;
} verbs[] = {
    {"create", CTL_CREATE, TAKES_PATH | TAKES_DATA | TAKES_KIND},
    {"set", CTL_SET, TAKES_PATH | TAKES_DATA | TAKES_VERSION},
    {"delete", CTL_DELETE, TAKES_PATH | TAKES_VERSION},
    {"check", CTL_CHECK, TAKES_PATH | TAKES_VERSION},
    {"link", CTL_LINK, TAKES_PATH | TAKES_TO},
    {"sync", CTL_SYNC, 0},
    {"multi", CTL_MULTI, 0},
    {"commit", CTL_COMMIT, 0},
    {"abort", CTL_ABORT, 0},
    {"read-only", CTL_READ_ONLY, 0},
    {"read-write", CTL_READ_WRITE, 0},
};

/* A word, or the unread rest of the line. */
struct word {
    const char *text;
    size_t len;
};

static bool is_blank(char letter)
{
    return letter == ' ' || letter == '\t';
}

/* Returns the next word, or an empty word at the end of the line. Also consumes one blank after the word. */
static struct word take_word(struct word *rest)
{
    size_t at = 0;
    while (at < rest->len && is_blank(rest->text[at])) {
        at++;
    }
    struct word word = {.text = rest->text + at};
    for (; at < rest->len && !is_blank(rest->text[at]); at++) {
        word.len++;
    }
    at += at < rest->len ? 1 : 0;
    *rest = (struct word){.text = rest->text + at, .len = rest->len - at};
    return word;
}

static bool word_is(struct word word, const char *text)
{
    return word.len == strlen(text) && memcmp(word.text, text, word.len) == 0;
}

static bool word_is_version(struct word word, uint32_t *out)
{
    char text[16];
    uint64_t number = 0;
    if (word.len >= sizeof text) {
        return false;
    }
    memcpy(text, word.text, word.len);
    text[word.len] = '\0';
    if (parse_u64(text, 0, UINT32_MAX, &number) != ERR_OK) {
        return false;
    }
    *out = (uint32_t)number;
    return true;
}

/* Parses an option of the verb. Returns the reason for refusing it, or NULL. */
static const char *take_option(const struct verb *verb, struct word word, struct word *rest,
                               struct ctl_line *out)
{
    bool of_kind = (verb->takes & TAKES_KIND) != 0;
    if (of_kind && word_is(word, "-s")) {
        out->sequential = true;
    } else if (of_kind && word_is(word, "-e")) {
        out->ephemeral = true;
    } else if (of_kind && word_is(word, "-d")) {
        out->directory = true;
    } else if ((verb->takes & TAKES_VERSION) != 0 && word_is(word, "-v")) {
        if (!word_is_version(take_word(rest), &out->version)) {
            return "-v needs a version";
        }
        out->if_version = true;
    } else {
        return "unknown option";
    }
    return NULL;
}

static enum err take_path(struct word word, struct buffer *out)
{
    return word.len == 0 || word.text[0] != '/' ? ERR_INVALID
                                                : text_unescape(out, word.text, word.len);
}

/* Checks the directory part of a `create` line's path. The last component is not checked. It may even be empty, because
 * a sequence number can be the whole name. */
static enum err check_created(const char *path, size_t len, bool sequential)
{
    const char *slash = memrchr(path, '/', len);
    size_t dir_len = (size_t)(slash - path);
    if (len == 1 && !sequential) {
        return ERR_EXISTS;
    }
    if (dir_len == 0) {
        return ERR_OK;
    }
    return dir_len == 1 ? ERR_BAD_NAME : path_check(path, dir_len, NAME_BYTES_MAX);
}

/* Checks that a line affects only the mount's root and the nodes below it. A line must not create or delete the root,
 * because that would change the root's parent directory. */
static enum err check_inside(const struct ctl_line *line, const struct buffer *name,
                             const char **out_reason)
{
    const char *path = (const char *)name->data;
    size_t len = name->len;
    enum err err = line->verb == CTL_CREATE ? check_created(path, len, line->sequential)
                                            : path_check(path, len, NAME_BYTES_MAX);
    if (err == ERR_OK && len > PATH_BYTES_MAX) {
        /* The whole length is checked here, because check_created checks only the directory part of the path. */
        err = ERR_NAME_TOO_LONG;
    }
    *out_reason = err_text(err);
    if (err == ERR_OK && len == 1 && line->verb == CTL_DELETE) {
        *out_reason = "the root of the mount cannot be deleted";
        err = ERR_INVALID;
    }
    return err;
}

/* Returns the length of the name that the line adds, or 0. */
static size_t new_name_bytes(const struct ctl_line *line)
{
    const size_t sequence_digits = 10;
    if (line->verb != CTL_CREATE && line->verb != CTL_LINK) {
        return 0;
    }
    const struct buffer *path = line->verb == CTL_LINK ? &line->to : &line->path;
    const uint8_t *slash = memrchr(path->data, '/', path->len);
    return path->len - (size_t)(slash + 1 - path->data) + (line->sequential ? sequence_digits : 0);
}

/* Parses the options, paths and data after the verb. On an error *out_reason says why. */
static enum err take_words(const struct verb *verb, struct word *rest, struct ctl_line *out,
                           const char **out_reason)
{
    struct word word = take_word(rest);
    enum err err = ERR_OK;
    while (word.len > 1 && word.text[0] == '-') {
        *out_reason = take_option(verb, word, rest, out);
        if (*out_reason != NULL) {
            return ERR_INVALID;
        }
        word = take_word(rest);
    }
    if ((verb->takes & TAKES_PATH) != 0) {
        *out_reason = "expected a path that begins with /; write special bytes as \\xNN";
        err = take_path(word, &out->path);
        word.len = 0;
    }
    if (err == ERR_OK && (verb->takes & TAKES_TO) != 0) {
        err = take_path(take_word(rest), &out->to);
    }
    if (err == ERR_OK && (verb->takes & TAKES_DATA) != 0) {
        *out_reason = "invalid escape: use \\\\, \\n or \\xNN";
        err = text_unescape(&out->data, rest->text, rest->len);
        rest->len = 0;
    }
    if (err == ERR_OK && (word.len != 0 || take_word(rest).len != 0)) {
        *out_reason = "too many arguments for this command";
        err = ERR_INVALID;
    }
    if (err == ERR_OK && out->path.len > 0) {
        err = check_inside(out, &out->path, out_reason);
    }
    if (err == ERR_OK && out->to.len > 0) {
        err = check_inside(out, &out->to, out_reason);
    }
    if (err == ERR_OK && new_name_bytes(out) > SHORT_NAME_BYTES_MAX) {
        *out_reason = "a new name can have at most 255 bytes";
        err = ERR_NAME_TOO_LONG;
    }
    return err;
}

enum err ctl_line_parse(const char *text, size_t len, struct ctl_line *out, const char **out_reason)
{
    struct word rest = {.text = text, .len = len};
    struct word word = take_word(&rest);
    *out = (struct ctl_line){.verb = CTL_SYNC};
    *out_reason =
        "unknown command: use create, set, delete, check, link, multi, commit, abort or sync";
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (word_is(word, verbs[i].name)) {
            out->verb = verbs[i].verb;
            return take_words(&verbs[i], &rest, out, out_reason);
        }
    }
    return ERR_INVALID;
}

static enum err place(struct buffer *path, bool is_created, const char *root, size_t root_len)
{
    struct buffer placed = {0};
    if (path->len > PATH_BYTES_MAX - root_len) {
        return ERR_NAME_TOO_LONG;
    }
    buffer_append(&placed, root, root_len);
    /* Append `path` to `root`. If `path` is just "/", append it only for `create`, which puts the new node inside
     * `root`. */
    if (path->len > 1 || is_created) {
        buffer_append(&placed, path->data, path->len);
    }
    buffer_done(path);
    *path = placed;
    return ERR_OK;
}

enum err ctl_line_place(struct ctl_line *line, const char *root, size_t root_len)
{
    if (root_len <= 1) {
        return ERR_OK; /* The whole tree is mounted. */
    }
    enum err err = place(&line->path, line->verb == CTL_CREATE, root, root_len);
    if (err == ERR_OK && line->to.len > 0) {
        err = place(&line->to, false /* is_created */, root, root_len);
    }
    line->root_len = err == ERR_OK ? root_len : 0;
    return err;
}

void ctl_line_done(struct ctl_line *line)
{
    buffer_done(&line->path);
    buffer_done(&line->to);
    buffer_done(&line->data);
}

bool ctl_line_has_part(const struct ctl_line *line)
{
    return line->verb == CTL_CREATE || line->verb == CTL_SET || line->verb == CTL_DELETE ||
           line->verb == CTL_CHECK || line->verb == CTL_LINK;
}

void ctl_line_part(const struct ctl_line *line, const struct ctl_maker *maker, struct ctl_part *out)
{
    const ProtobufCBinaryData data = wire_bytes(line->data.data, line->data.len);
    CHECK(ctl_line_has_part(line));
    out->at = *AT_PATH(line->path.data, line->path.len);
    if (line->verb == CTL_CREATE) {
        /* The creating process is recorded for a directory too, because scripts use directories as locks. */
        size_t holder_len = line->ephemeral || line->directory ? strlen(out->holder) : 0;
        out->create =
            *WIRE(CreateOp, create_op, .at = &out->at,
                  .kind = line->directory ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE,
                  .mode = line->directory ? DIR_MODE : FILE_MODE, .uid = maker->uid,
                  .gid = maker->gid, .data = data, .sequential = line->sequential,
                  .ephemeral = line->ephemeral, .holder = wire_bytes(out->holder, holder_len));
        out->part = *WIRE(Part, part, .body_case = WIRE__PART__BODY_CREATE, .create = &out->create);
    } else if (line->verb == CTL_SET) {
        out->write = *WIRE(WriteOp, write_op, .at = &out->at, .truncate = true, .append = data,
                           .if_version = line->if_version, .version = line->version);
        out->part = *WIRE(Part, part, .body_case = WIRE__PART__BODY_WRITE, .write = &out->write);
    } else if (line->verb == CTL_DELETE) {
        out->remove = *WIRE(RemoveOp, remove_op, .at = &out->at, .if_version = line->if_version,
                            .version = line->version);
        out->part = *WIRE(Part, part, .body_case = WIRE__PART__BODY_REMOVE, .remove = &out->remove);
    } else if (line->verb == CTL_LINK) {
        out->to = *AT_PATH(line->to.data, line->to.len);
        out->link = *WIRE(LinkOp, link_op, .at = &out->at, .to = &out->to);
        out->part = *WIRE(Part, part, .body_case = WIRE__PART__BODY_LINK, .link = &out->link);
    } else {
        out->check = *WIRE(CheckOp, check_op, .at = &out->at, .if_version = line->if_version,
                           .version = line->version);
        out->part = *WIRE(Part, part, .body_case = WIRE__PART__BODY_CHECK, .check = &out->check);
    }
}
