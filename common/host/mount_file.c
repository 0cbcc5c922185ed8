/* SPDX-License-Identifier: Apache-2.0
 *
 * See mount_file.h.
 */
#include "common/host/mount_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/nearest.h"
#include "common/host/env_file.h"
#include "common/host/ini.h"

#define MOUNTPOINT "MOUNTPOINT"
#define SERVERS    "SERVERS"
#define OPTIONS    "OPTIONS"

/* O_PATH asks no filesystem that is mounted there, so a mount that hangs cannot block this. */
static bool may_exist(const char *path, size_t len)
{
    char name[PATH_MAX];
    (void)snprintf(name, sizeof name, "%.*s", (int)len, path);
    const int fd = open(name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        (void)close(fd);
    }
    return fd >= 0 || errno == EACCES;
}

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* systemd knows no comment after a value, so such text can be part of a name that is in use. A local name is in use if it
 * exists. A directory of the tree cannot be looked up yet, and a shorter name could mount another one. */
static bool is_comment_part_of_name(const char *name, const char *value, size_t len,
                                    bool is_after_quote)
{
    static const char *const local_paths[] = {"unix:", "key=", "mirror=", "log="};
    const char *item = value + len;

    if (strcmp(name, MOUNTPOINT) == 0) {
        return may_exist(value, strlen(value));
    }
    while (item > value && (item[-1] != ',' || (item - 1 > value && item[-2] == '\\'))) {
        item--;
    }
    for (size_t i = 0; i < sizeof local_paths / sizeof *local_paths; i++) {
        if (begins_with(item, local_paths[i])) {
            const char *path = item + strlen(local_paths[i]);
            return may_exist(path, strcspn(path, ","));
        }
    }
    if (is_after_quote) {
        return false;
    }
    if (strcmp(name, SERVERS) == 0) {
        return memchr(item, '/', (size_t)(value + len - item)) != NULL;
    }
    return begins_with(item, "subtree=") || begins_with(item, "name=") ||
           begins_with(item, "fsname=");
}

static char *copy_value(const char *name, const struct env_line *line)
{
    char *value = xstrndup(line->value, line->len);
    if (line->comment != NULL) {
        const size_t len = (size_t)(line->comment - line->value);
        if (!is_comment_part_of_name(name, value, len, line->is_comment_after_quote)) {
            value[len] = '\0';
        }
    }
    return value;
}

/* Returns the last value of `name` in `text`. The caller frees it. */
static char *find_value(const char *text, const char *name)
{
    AUTO_FREE char *copy = xstrdup(text);
    const char *inherited = getenv(name);
    struct env_line last = {.name = NULL};
    struct env_line line;
    for (char *rest = copy; env_file_next(&rest, ENV_DROP_BACKSLASHES, &line);) {
        if (strcasecmp(line.name, name) == 0) {
            last = line;
        }
    }
    if (last.name != NULL) {
        return copy_value(name, &last);
    }
    return xstrdup(inherited != NULL ? inherited : "");
}

/* Other names are no error, because they are variables for the unit. Destroys the text. */
static void find_mistyped_name(char *text, struct buffer *out)
{
    struct env_line line;
    while (env_file_next(&text, ENV_DROP_BACKSLASHES, &line)) {
        struct nearest nearest = {.word = line.name};
        nearest_offer(&nearest, MOUNTPOINT);
        nearest_offer(&nearest, SERVERS);
        nearest_offer(&nearest, OPTIONS);
        if (nearest.name != NULL && strcasecmp(nearest.name, line.name) != 0) {
            buffer_printf(out, "unknown key '%s'%s", line.name, nearest_hint(&nearest).text);
            return;
        }
    }
}

static enum err take_setting(const char *text, const char *name, char **out, struct buffer *error)
{
    *out = find_value(text, name);
    if (strpbrk(*out, "\r\n") != NULL) {
        buffer_printf(error, "%s has a line break: close its quotes", name);
        return ERR_CONFIG;
    }
    return ERR_OK;
}

enum err mount_file_read(const char *path, struct mount_file *out, struct buffer *error)
{
    AUTO(ini_done) struct ini text = {.line = 0};

    *out = (struct mount_file){0};
    TRY(ini_read(path, /* is_secret */ false, &text, error));
    TRY(take_setting(text.rest, MOUNTPOINT, &out->mountpoint, error));
    TRY(take_setting(text.rest, SERVERS, &out->servers, error));
    TRY(take_setting(text.rest, OPTIONS, &out->options, error));
    find_mistyped_name(text.rest, &out->warning);
    return ERR_OK;
}

void mount_file_done(struct mount_file *file)
{
    free(file->servers);
    free(file->mountpoint);
    free(file->options);
    buffer_done(&file->warning);
    *file = (struct mount_file){0};
}
