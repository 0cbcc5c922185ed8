/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares and writes host.conf and the mount file. Only their settings count, so a user may add comments.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/disk.h"
#include "common/host/mount_file.h"
#include "fs/ctl/admin/join/join.h"
#include "fs/ctl/core/local/files.h"

#define KEY_OPTION "key=" JOIN_KEY

struct file {
    const char *path;
    char text[3 * PATH_MAX]; /* holds the servers and the mount point */
};

bool join_fail(enum err err, const char *format, ...)
{
    char text[PATH_MAX];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)fflush(stdout);
    return message_fail(NULL, err, "%s", ctl_quote(text));
}

/* ---- what is wanted ---- */

static const char *quote_for(const char *value)
{
    CHECK(value != NULL);
    return strchr(value, ' ') != NULL ? "'" : "";
}

/* The host's present name is left out, because a clone of the host would get the values of its original. */
static void format_host_conf(const struct join *join, struct file *out)
{
    const char *quote = quote_for(join->servers);
    size_t len =
        (size_t)snprintf(out->text, sizeof out->text, "server = %s%s%s\nkey = " JOIN_KEY "\n",
                         quote, join->servers, quote);

    if (join->name != NULL) {
        (void)snprintf(out->text + len, sizeof out->text - len, "name = %s\n", join->name);
    }
    out->path = HOST_CONF;
}

static void format_mount_file(const struct join *join, struct file *out)
{
    const char *quotes[] = {quote_for(join->servers), quote_for(join->mountpoint)};

    (void)snprintf(out->text, sizeof out->text,
                   "SERVERS=%s%s%s\nMOUNTPOINT=%s%s%s\nOPTIONS=" KEY_OPTION "\n", quotes[0],
                   join->servers, quotes[0], quotes[1], join->mountpoint, quotes[1]);
    out->path = join->mount_file;
}

/* ---- what exists ---- */

static bool exists(const char *path)
{
    return lstat(path, &(struct stat){0}) == 0;
}

static bool is_same(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool has_same_host_conf(const struct join *join)
{
    struct host_conf conf;

    host_conf_read(HOST_CONF, &conf);
    bool has = (conf.problem[0] == '\0' || join_fail(ERR_CONFIG, "%s", conf.problem)) &&
               is_same(conf.server, join->servers) && is_same(conf.key, JOIN_KEY) &&
               (is_same(conf.name, join->name) || (join->replaces && join->name == NULL));
    host_conf_done(&conf);
    return has;
}

/* The user may add other options, but the mount must be one that this host can write to. */
static bool has_needed_options(char *options)
{
    bool has_key = false;

    while (options != NULL) {
        const char *option = strsep(&options, ",");
        if (strcmp(option, "ro") == 0) {
            return false;
        }
        has_key = has_key || strcmp(option, KEY_OPTION) == 0;
    }
    return has_key;
}

static bool has_same_mount_file(const struct join *join)
{
    struct mount_file file;
    struct buffer error = {0};
    bool has = mount_file_read(join->mount_file, &file, &error) == ERR_OK &&
               is_same(file.servers, join->servers) && is_same(file.mountpoint, join->mountpoint) &&
               has_needed_options(file.options);

    mount_file_done(&file);
    buffer_done(&error);
    return has;
}

static bool refuse(const struct file *wanted)
{
    (void)join_fail(ERR_EXISTS,
                    "%s exists and differs, so nothing was changed. Edit or remove it. This "
                    "command would write:",
                    wanted->path);
    (void)fputs(wanted->text, stderr);
    return false;
}

bool join_check_files(const struct join *join)
{
    struct file wanted;
    bool is_fine = true;

    if (exists(HOST_CONF) && !has_same_host_conf(join)) {
        format_host_conf(join, &wanted);
        is_fine = refuse(&wanted);
    }
    if (join->mountpoint[0] != '\0' && exists(join->mount_file) && !has_same_mount_file(join)) {
        format_mount_file(join, &wanted);
        is_fine = refuse(&wanted);
    }
    return is_fine;
}

/* ---- writing ---- */

static bool write_missing(const struct file *file)
{
    char next[PATH_MAX];

    if (exists(file->path)) {
        return true;
    }
    /* The name is hidden, so that nothing takes the remains of a crash for a mount file. */
    if (!files_format(next, "%.*s/.join", (int)files_parent_len(file->path), file->path) ||
        disk_prepare(AT_FDCWD, next, file->text, strlen(file->text)) != 0 ||
        chmod(next, 0644) != 0 || disk_sync(next) != 0 ||
        disk_switch(AT_FDCWD, next, file->path) != 0) {
        return join_fail(err_from_errno(errno), "%s: %s", file->path, strerror(errno));
    }
    (void)printf("Wrote %s.\n", file->path);
    return true;
}

/* The mount file comes first: once host.conf exists, it tells a path in a stopped mount from a path in the tree. */
bool join_write_files(const struct join *join)
{
    struct file file;

    if (join->mountpoint[0] != '\0' && !exists(join->mount_file)) {
        format_mount_file(join, &file);
        if (!write_missing(&file)) {
            return false;
        }
    }
    format_host_conf(join, &file);
    return write_missing(&file);
}
