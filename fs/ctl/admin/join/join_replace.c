/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl join --replace: turns a joined host to other servers, as after the loss of all replicas. Only the line of the
 * servers changes in each file. A file is replaced only if its own parser then finds the new servers.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/host/mount_file.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/join/join.h"
#include "fs/ctl/admin/program.h"
#include "fs/ctl/core/local/files.h"

#define TEXT_BYTES_MAX 65536u /* far more than either file has */

struct setting {
    const char *path;
    const char *name;
    const char *equals; /* what stands between the name and the value */
    const char *value;
    bool (*is_in)(const char *path, const char *value);
};

static bool is_in_host_conf(const char *path, const char *value)
{
    struct host_conf conf;

    host_conf_read(path, &conf);
    bool is_in = conf.problem[0] == '\0' && conf.server != NULL && strcmp(conf.server, value) == 0;
    host_conf_done(&conf);
    return is_in;
}

static bool is_in_mount_file(const char *path, const char *value)
{
    struct mount_file file;
    struct buffer error = {0};
    bool is_in = mount_file_read(path, &file, &error) == ERR_OK && strcmp(file.servers, value) == 0;

    mount_file_done(&file);
    buffer_done(&error);
    return is_in;
}

static bool sets(const char *line, const char *name)
{
    line += strspn(line, " \t");
    if (strncasecmp(line, name, strlen(name)) != 0) {
        return false;
    }
    line += strlen(name);
    return line[strspn(line, " \t")] == '=';
}

static void rewrite(const struct setting *setting, const char *line, struct buffer *out)
{
    const char *quote = strchr(setting->value, ' ') != NULL ? "'" : "";

    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        if (sets(line, setting->name)) {
            buffer_printf(out, "%s%s%s%s%s\n", setting->name, setting->equals, quote,
                          setting->value, quote);
        } else {
            buffer_printf(out, "%.*s\n", (int)len, line);
        }
        line += len + (line[len] == '\n');
    }
}

/* Writes the changed file as `next`. Returns false with errno on failure. */
static bool prepare(const struct setting *setting, const char *next)
{
    AUTO(buffer_done) struct buffer old = {0};
    AUTO(buffer_done) struct buffer new = {0};
    AUTO_CLOSE int fd = open(setting->path, O_RDONLY | O_CLOEXEC);
    struct stat attr;

    if (disk_read_all(fd, TEXT_BYTES_MAX, &old) != 0 || fstat(fd, &attr) != 0) {
        return false;
    }
    buffer_append(&old, "", 1);
    rewrite(setting, (const char *)old.data, &new);
    return disk_prepare(AT_FDCWD, next, new.data, new.len) == 0 &&
           chmod(next, attr.st_mode & 0777) == 0 && disk_sync(next) == 0;
}

static bool change(const struct setting *setting)
{
    const char *path = setting->path;
    char next[PATH_MAX];

    if (access(path, F_OK) != 0 || setting->is_in(path, setting->value)) {
        return true;
    }
    if (!files_format(next, "%.*s/.join", (int)files_parent_len(path), path) ||
        !prepare(setting, next)) {
        return join_fail(err_from_errno(errno), "%s: %s", path, strerror(errno));
    }
    if (!setting->is_in(next, setting->value)) {
        (void)unlink(next);
        return join_fail(ERR_CONFIG,
                         "%s has an unusual form: set %s to %s there, and run this command again",
                         path, setting->name, setting->value);
    }
    if (disk_switch(AT_FDCWD, next, path) != 0) {
        return join_fail(err_from_errno(errno), "%s: %s", path, strerror(errno));
    }
    (void)printf("Changed the servers in %s.\n", path);
    return true;
}

static bool uses_host_key(const struct source *source, char *options)
{
    while (options != NULL) {
        if (strcmp(strsep(&options, ","), "key=" JOIN_KEY) == 0) {
            return true;
        }
    }
    return source->key != NULL &&
           ctl_is_equal(wire_bytes(source->key, source->key_len), wire_text(JOIN_KEY));
}

/* The source keeps what follows its servers, such as a subtree. */
static bool switch_mount(const struct join *join, const char *path, const struct mount_file *file)
{
    struct join each = *join;
    struct source source;
    char servers[PATH_MAX];

    parse_source(file->servers, &source);
    if (!uses_host_key(&source, file->options)) {
        return true;
    }
    const char *rest = file->servers + source.servers_len;
    if (!files_format(servers, "%s%s%s", join->servers, rest[0] == '/' ? "," : "", rest) ||
        !files_format(each.mount_file, "%s", path) ||
        !files_format(each.mountpoint, "%s", file->mountpoint)) {
        return join_fail(ERR_NAME_TOO_LONG, "%s: a line is too long", path);
    }
    return change(&(struct setting){path, "SERVERS", "=", servers, is_in_mount_file}) &&
           join_restart_mount(&each);
}

/* One bad file does not keep the other mounts from the ensemble. */
static bool switch_mounts(const struct join *join)
{
    glob_t paths = {0};
    bool is_done = true;

    (void)glob(MOUNT_FILES "/*[!~]", 0, NULL, &paths);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        struct mount_file file;
        struct buffer error = {0};
        if (mount_file_read(paths.gl_pathv[i], &file, &error) == ERR_OK) {
            is_done = switch_mount(join, paths.gl_pathv[i], &file) && is_done;
        }
        mount_file_done(&file);
        buffer_done(&error);
    }
    globfree(&paths);
    return is_done;
}

static bool restart_agents(void)
{
    const char *const restart[] = {"systemctl",        "--no-block",          "try-restart",
                                   "quorumfs-watch@*", "quorumfs-register@*", NULL};

    if (!program_has_systemd()) {
        (void)printf("This host has no systemd. Restart its agents.\n");
        return true;
    }
    return program_run(restart) == 0 ||
           join_fail(ERR_NOT_READY, "systemctl could not restart the agents");
}

bool join_replace(const struct join *join)
{
    if (!change(&(struct setting){HOST_CONF, "server", " = ", join->servers, is_in_host_conf})) {
        return false;
    }
    bool has_mounts = switch_mounts(join);
    return restart_agents() && has_mounts;
}
