/* SPDX-License-Identifier: Apache-2.0
 *
 * See proven_values.h. Each version has a file that is named by its content hash. The first byte of that file says whether
 * the values are secret, because its own mode is always 600.
 */
#include "fs/ctl/agent/proven_values.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"

#define VALUES_DIR  "values"
#define NAME_FORMAT "/%016" PRIx64

/* The files that stay. */
struct pruning {
    char dir[PATH_MAX];
    char kept[PROVEN_VALUES_MAX][PATH_MAX];
};

static bool are_equal(const struct host_values *a, const struct host_values *b)
{
    return a->is_read && b->is_read && a->is_secret == b->is_secret &&
           ctl_is_equal(wire_bytes(a->bytes.data, a->bytes.len),
                        wire_bytes(b->bytes.data, b->bytes.len));
}

/* Leaves out->is_read false if there is no such file. The caller frees out->bytes. */
static void read_saved(const char *dir, uint64_t content, struct host_values *out)
{
    char file[PATH_MAX];

    *out = (struct host_values){0};
    if (files_format(file, "%s" NAME_FORMAT, dir, content) &&
        files_read_whole(file, 1 + INI_BYTES_MAX, &out->bytes) && out->bytes.len != 0) {
        out->is_read = true;
        out->is_secret = out->bytes.data[0] != 0;
        buffer_consume(&out->bytes, 1);
    }
}

static bool write_saved(const char *dir, uint64_t content, const struct host_values *values)
{
    char file[PATH_MAX];
    AUTO(buffer_done) struct buffer bytes = {0};

    buffer_append_u8(&bytes, values->is_secret);
    buffer_append(&bytes, values->bytes.data, values->bytes.len);
    return files_make_root(dir, S_IRWXU) && files_format(file, "%s" NAME_FORMAT, dir, content) &&
           disk_replace(file, bytes.data, bytes.len) == 0;
}

static enum walk_step remove_unless_kept(void *arg, const char *path, const struct stat *status)
{
    const struct pruning *pruning = arg;
    char file[PATH_MAX];

    if (S_ISREG(status->st_mode) && strcmp(path, pruning->kept[0]) != 0 &&
        strcmp(path, pruning->kept[1]) != 0 && files_format(file, "%s%s", pruning->dir, path)) {
        (void)unlink(file);
    }
    return WALK_ON;
}

static bool is_saved(const char *dir, uint64_t content, const struct host_values *values)
{
    struct host_values saved;

    read_saved(dir, content, &saved);
    bool is_equal = are_equal(&saved, values);
    buffer_done(&saved.bytes);
    return is_equal;
}

bool proven_values_save(struct workdir *workdir, struct agent_commits commits, uint64_t content,
                        const struct host_values *values, bool is_healthy)
{
    struct pruning pruning;

    if (!workdir_path(workdir, VALUES_DIR, pruning.dir)) {
        return false;
    }
    /* A rotation revokes the earlier secrets. */
    if (content == commits.last && values->is_read && !is_saved(pruning.dir, content, values)) {
        proven_values_forget(workdir);
    }
    (void)files_format(pruning.kept[0], NAME_FORMAT, content);
    (void)files_format(pruning.kept[1], NAME_FORMAT,
                       content != commits.last ? commits.last : commits.previous);
    (void)files_walk(pruning.dir, "", remove_unless_kept, &pruning);
    return !values->is_read || !is_healthy || write_saved(pruning.dir, content, values);
}

void proven_values_forget(struct workdir *workdir)
{
    char dir[PATH_MAX];

    if (workdir_path(workdir, VALUES_DIR, dir)) {
        files_remove_all(dir);
    }
}

void proven_values_load(struct proven_values *proven, struct workdir *workdir,
                        struct agent_commits commits, uint64_t content,
                        const struct host_values *file)
{
    const uint64_t versions[PROVEN_VALUES_MAX] = {commits.last, content};
    char dir[PATH_MAX];

    proven_values_done(proven);
    proven->content = content;
    if (!workdir_path(workdir, VALUES_DIR, dir)) {
        return;
    }
    for (size_t i = 0; i < PROVEN_VALUES_MAX; i++) {
        struct host_values saved;
        read_saved(dir, versions[i], &saved);
        bool is_file = are_equal(&saved, file);
        proven->is_file_proven = proven->is_file_proven || is_file;
        if (saved.is_read && !is_file && !are_equal(&saved, &proven->list[0])) {
            proven->list[proven->count++] = saved;
        } else {
            buffer_done(&saved.bytes);
        }
    }
}

void proven_values_done(struct proven_values *proven)
{
    for (size_t i = 0; i < proven->count; i++) {
        buffer_done(&proven->list[i].bytes);
    }
    *proven = (struct proven_values){0};
}
