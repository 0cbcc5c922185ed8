/* SPDX-License-Identifier: Apache-2.0
 *
 * The files behind template.h and values.h. See render.h.
 *
 * A template is overwritten and renamed, so its result has its owner, mode and ACL without a further call. Only the agent
 * can reach the copy, so paths below it need no care.
 */
#include "fs/ctl/agent/install/render.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/disk.h"
#include "fs/ctl/agent/install/single_template.h"
#include "fs/ctl/agent/template/template.h"

#define READ_FLAGS (O_NONBLOCK | O_CLOEXEC) /* a FIFO must not block the agent */

#define UNKNOWN_NAMES_MAX 100u /* each is compared with all other names */
#define SECTIONS_SHOWN    10u

/* One call of render_copy. */
struct work {
    struct render *render;
    struct values values;
    struct buffer text;
    struct buffer result;
    uint64_t result_bytes; /* of all results so far */
    bool may_miss_names;   /* a template that this agent does not install has a mistake */
};

/* Turns the refusal of a pure function into errno. */
static bool is_ok(enum err err)
{
    if (err != ERR_OK) {
        errno = EINVAL;
    }
    return err == ERR_OK;
}

static bool refuse(struct buffer *problem, const char *file, const char *text)
{
    return is_ok(values_refuse(problem, file, 0, "%s", text));
}

/* Sets `out` to the content of a regular file, but stops after more than bytes_max. The file's offset stays at 0. One call
 * is usually enough, because it asks for a byte more than the file has. */
static bool read_file(int fd, const struct stat *status, size_t bytes_max, struct buffer *out)
{
    size_t block = MIN((size_t)status->st_size, bytes_max) + 1;
    ssize_t len = 0;

    buffer_clear(out);
    do {
        len = pread(fd, buffer_reserve(out, block), block, (off_t)out->len);
        out->len += len > 0 ? (size_t)len : 0;
    } while (len > 0 && out->len != (size_t)status->st_size && out->len <= bytes_max);
    return len >= 0;
}

/* Notes work->text as a source of the version. `deploy --at` leaves the secrets alone, and must give the same version. */
static void add_source(struct work *work, const char *path, const struct stat *status)
{
    const uint64_t fields[] = {
        XXH3_64bits_withSeed(path, strlen(path), XXH3_64bits(work->text.data, work->text.len)),
        status->st_mode, status->st_uid, status->st_gid};

    work->render->version += secrets_is_path(path) ? 0 : fields[0];
    work->render->stamp += XXH3_64bits(fields, sizeof fields);
}

/* ---- values ---- */

/* True if others cannot reach or read the file. Unknown counts as closed. */
static bool is_closed(const char *file, const struct stat *status)
{
    char path[PATH_MAX];
    struct stat dir;
    bool is_open = !permissions_are_closed(S_IFREG, status->st_mode) && files_resolve(file, path);

    while (is_open && files_parent_len(path) != 0) {
        path[files_parent_len(path)] = '\0';
        is_open = stat(path, &dir) == 0 && !permissions_are_closed(S_IFDIR, dir.st_mode);
    }
    return !is_open;
}

static bool read_host_values(const char *name, struct host_values *out, struct buffer *problem)
{
    struct stat status;
    AUTO_CLOSE int fd = open(name, O_RDONLY | O_NOCTTY | READ_FLAGS);

    if (fd < 0 || fstat(fd, &status) != 0 ||
        (S_ISREG(status.st_mode) && !read_file(fd, &status, INI_BYTES_MAX, &out->bytes))) {
        return is_ok(values_refuse(problem, name, 0,
                                   "%s; the agent's setting 'values' names this file; create it or "
                                   "make it readable, and reload the agent",
                                   strerror(errno)));
    }
    if (!S_ISREG(status.st_mode)) {
        return refuse(problem, name, TEMPLATE_NOT_REGULAR);
    }
    out->is_read = true;
    out->is_secret = is_closed(name, &status);
    return true;
}

static bool add_host_values(struct values *values, const char *name, const struct host_values *own,
                            struct buffer *problem)
{
    const struct values_file file = {
        .name = name, .bytes = &own->bytes, .origin = VALUES_OF_HOST, .is_secret = own->is_secret};

    return is_ok(values_add(values, &file, problem));
}

/* A version without templates does not need the host's file. */
static bool need_host_values(struct work *work)
{
    struct render *render = work->render;
    struct host_values *own = &render->host_values;

    if (render->needs_host_values || render->values_file == NULL) {
        return true;
    }
    render->needs_host_values = true;
    const struct host_values *given = render->given_values;
    if (given != NULL) {
        own->is_read = true;
        own->is_secret = given->is_secret;
        buffer_append(&own->bytes, given->bytes.data, given->bytes.len);
    } else if (!read_host_values(render->values_file, own, render->problem)) {
        return false;
    }
    return add_host_values(&work->values, render->values_file, own, render->problem);
}

static void warn_of_unknown_name(struct work *work, const struct value *value)
{
    struct render *render = work->render;
    const char *meant = values_find_meant(&work->values, value);
    int line = work->values.lines.items[value->line].number;

    if (meant != NULL) {
        render->has_typo = true;
        buffer_printf(render->notes,
                      "warning: %s:%d: no template uses '%s', and '%s' has its default; "
                      "is the name mistyped?%c",
                      render->values_file, line, value->name, meant, '\0');
    } else if (render->lists_unknown) {
        buffer_printf(render->notes,
                      "warning: %s:%d: no template uses '%s'; correct it, unless it is for "
                      "another agent%c",
                      render->values_file, line, value->name, '\0');
    }
}

static void warn_of_unknown_names(struct work *work)
{
    const struct values *values = &work->values;
    size_t count = 0;

    for (size_t i = 0; i < values->list.count && count < UNKNOWN_NAMES_MAX; i++) {
        if (values_is_unknown(&values->list.items[i])) {
            warn_of_unknown_name(work, &values->list.items[i]);
            count++;
        }
    }
}

static void warn_of_host_file(const struct work *work)
{
    const struct render *render = work->render;
    size_t count = 0;

    if (!render->host_values.is_read || render->given_values != NULL) {
        return;
    }
    if (!render->host_values.is_secret) {
        buffer_printf(
            render->notes,
            "warning: %s is readable by all users, so its values appear in logs and rendered files "
            "are not made private; if it holds a secret, run chmod 600%c",
            render->values_file, '\0');
    }
    for (size_t i = 0; i < work->values.sections.count && count < SECTIONS_SHOWN; i++) {
        const struct values_section *section = &work->values.sections.items[i];
        if (section->origin == VALUES_OF_HOST && !section->is_for_host) {
            buffer_printf(render->notes,
                          "warning: %s:%d: this section does not match the name %s, so its "
                          "values do not apply; remove its heading if they should%c",
                          render->values_file, section->number, render->host, '\0');
            count++;
        }
    }
}

/* Reads .qvalues or .qsecrets, and removes it from the copy. */
static bool take_version_values(struct work *work, const char *path, enum values_origin origin)
{
    struct render *render = work->render;
    const char *name = path + 1;
    struct stat status;

    if (fstatat(render->copy_fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT;
    }
    if (!S_ISREG(status.st_mode)) {
        return refuse(render->problem, name, TEMPLATE_NOT_REGULAR);
    }
    AUTO_CLOSE int fd = openat(render->copy_fd, name, O_RDONLY | READ_FLAGS);
    if (fd < 0 || !read_file(fd, &status, INI_BYTES_MAX, &work->text)) {
        return false;
    }
    add_source(work, path, &status);
    bool is_secrets = origin == VALUES_OF_SECRETS;
    if (is_secrets) {
        buffer_append(&render->secrets_file, work->text.data, work->text.len);
    }
    const struct values_file file = {.name = name,
                                     .bytes = &work->text,
                                     .origin = origin,
                                     .is_secret = is_secrets ||
                                                  permissions_are_closed(S_IFREG, status.st_mode)};
    return is_ok(values_add(&work->values, &file, render->problem)) &&
           unlinkat(render->copy_fd, name, 0) == 0;
}

/* ---- one template ---- */

/* Sets `out` to a result that the agent has installed. Returns false if there is none, or if the check has changed it. */
static bool read_installed(const struct render *render, const char *path, struct buffer *out)
{
    const struct manifest_entry *entry = manifest_get(render->installed, path);
    struct stat status;

    if (entry->ownership == OWNED_BY_HOST || (render->is_current && entry->is_rendered)) {
        return false;
    }
    AUTO_CLOSE int dir = files_open_dir(render->place_fd, path, files_parent_len(path));
    if (dir < 0) {
        return false;
    }
    AUTO_CLOSE int fd = openat(dir, files_name(path), O_RDONLY | O_NOFOLLOW | READ_FLAGS);
    return fd >= 0 && fstat(fd, &status) == 0 && S_ISREG(status.st_mode) &&
           read_file(fd, &status, TEMPLATE_RESULT_BYTES_MAX, out);
}

/* The host's file may have changed while no agent ran. The service still knows the installed secrets, and may print them. */
static void find_earlier_secrets(struct work *work, const struct template_file *file,
                                 const char *result)
{
    AUTO(buffer_done) struct buffer earlier = {0};

    if (read_installed(work->render, result, &earlier)) {
        template_find_secrets(file, &work->values, &earlier, &work->result);
    }
}

/* Sets work->result for the template in work->text. */
static bool make_result(struct work *work, const char *path, const char *result,
                        bool *out_has_secret)
{
    const struct render *render = work->render;
    const struct template_file file = {.name = render->template_name != NULL ? render->template_name
                                                                             : path + 1,
                                       .text = &work->text};

    buffer_clear(&work->result);
    if (subtree_patterns_cover(render->excludes, result, /* is_dir */ false)) {
        return is_ok(template_check(&file, &work->values, render->problem));
    }
    if (render->is_current && read_installed(render, result, &work->result)) {
        *out_has_secret =
            permissions_are_closed(S_IFREG, manifest_get(render->installed, result)->tree_mode);
        return is_ok(template_check(&file, &work->values, render->problem));
    }
    if (!need_host_values(work) || !is_ok(template_render(&file, &work->values, render->problem,
                                                          &work->result, out_has_secret))) {
        return false;
    }
    work->result_bytes += work->result.len;
    if (work->result_bytes > RELOAD_BYTES_MAX) {
        return is_ok(values_refuse(render->problem, file.name, 0,
                                   "all results together exceed %u MiB; watch subdirectories",
                                   (unsigned)(RELOAD_BYTES_MAX / MIB)));
    }
    if (*out_has_secret && render->reads_earlier) {
        find_earlier_secrets(work, &file, result);
    }
    return true;
}

static bool change_mode(int root, const char *path, uint32_t added, uint32_t removed)
{
    struct file_permissions permissions;

    if (!files_get_permissions(root, path, &permissions)) {
        return false;
    }
    permissions_chmod(&permissions.access, (permissions.access.mode | added) & ~removed);
    return files_set_permissions(root, path, &permissions, /* syncs */ false);
}

/* Opens a template for writing. Adds the bits that it had to set for that to *lent. */
static int open_template(int root, const char *path, uint32_t *lent)
{
    int fd = openat(root, path + 1, O_RDWR | READ_FLAGS);

    if (fd >= 0 || errno != EACCES || !change_mode(root, path, S_IWUSR, 0)) {
        return fd;
    }
    *lent |= S_IWUSR;
    return openat(root, path + 1, O_RDWR | READ_FLAGS);
}

static bool overwrite(int fd, const struct buffer *old, const struct buffer *new)
{
    return disk_write_all(fd, new->data, new->len) == 0 &&
           (new->len >= old->len || ftruncate(fd, (off_t) new->len) == 0);
}

/* Removes bits of the owner or of others. They are not the mask of an ACL, so one chmod changes nothing else. Only root
 * without CAP_FOWNER needs more: it must own the file for that time. */
static bool remove_bits(int root, const char *path, int fd, mode_t mode, uint32_t removed)
{
    if (removed == 0 || fchmod(fd, mode & ALLPERMS & ~removed) == 0) {
        return true;
    }
    return errno == EPERM && change_mode(root, path, 0, removed);
}

/* A service that reads the file as another user fails from now on, so the log says why. */
static void note_closing(const struct render *render, const char *result, mode_t mode)
{
    struct file_permissions installed;
    bool was_closed = files_get_permissions(render->place_fd, result, &installed) &&
                      S_ISREG(installed.type) &&
                      permissions_are_closed(S_IFREG, installed.access.mode);

    if (!render->is_current && !was_closed && !permissions_are_closed(S_IFREG, mode)) {
        buffer_printf(render->notes,
                      "%s has a secret, so it is closed to others: the mode %03o becomes "
                      "%03o; 'owner' chooses the group that may read it%c",
                      result + 1, mode & ACCESSPERMS, mode & (S_IRWXU | S_IRWXG), '\0');
    }
}

static bool render_one(struct work *work, const char *result)
{
    char path[PATH_MAX];
    struct stat status;
    int root = work->render->copy_fd;
    uint32_t removed = 0;
    bool has_secret = false;

    if (!files_format(path, "%s" TEMPLATE_SUFFIX, result)) {
        return false;
    }
    AUTO_CLOSE int fd = open_template(root, path, &removed);
    if (fd < 0 || fstat(fd, &status) != 0 ||
        !read_file(fd, &status, FILE_BYTES_LIMIT, &work->text)) {
        return false;
    }
    add_source(work, path, &status);
    if (!make_result(work, path, result, &has_secret)) {
        return false;
    }
    /* The file is closed to others before it gets a secret. */
    if (has_secret) {
        note_closing(work->render, result, status.st_mode & ~removed);
        removed |= status.st_mode & S_IRWXO;
    }
    return remove_bits(root, path, fd, status.st_mode, removed) &&
           overwrite(fd, &work->text, &work->result) &&
           renameat(root, path + 1, root, result + 1) == 0;
}

/* ---- the copy ---- */

static enum walk_step list_template(void *arg, const char *path, const struct stat *status)
{
    struct render *render = arg;
    char result[PATH_MAX];
    size_t len = template_result_len(path);

    if (files_parent_len(path) != 0 && strcmp(files_name(path), VALUES_NAME) == 0 &&
        !subtree_patterns_cover(render->excludes, path, /* is_dir */ false)) {
        buffer_printf(render->notes,
                      "warning: %s is installed like any other file, and its values are "
                      "ignored; move them into the " VALUES_NAME " at the top of 'path'%c",
                      path + 1, '\0');
    }
    if (files_parent_len(path) != 0 && secrets_is_path(path) && !S_ISDIR(status->st_mode)) {
        buffer_printf(render->notes,
                      "warning: %s is left out; only the " SECRETS_NAME
                      " at the top of 'path' gives values%c",
                      path + 1, '\0');
        return unlinkat(render->copy_fd, path + 1, 0) == 0 ? WALK_ON : WALK_FAIL;
    }
    if (len == 0) {
        return WALK_ON;
    }
    (void)files_format(result, "%.*s", (int)len, path);
    if (!S_ISREG(status->st_mode)) {
        (void)refuse(render->problem, path + 1, TEMPLATE_NOT_REGULAR);
        return WALK_FAIL;
    }
    if (fstatat(render->copy_fd, result + 1, &(struct stat){0}, AT_SYMLINK_NOFOLLOW) == 0) {
        (void)refuse(render->problem, path + 1, TEMPLATE_HAS_RESULT);
        return WALK_FAIL;
    }
    manifest_add(&render->templates, result, OWNED);
    return WALK_ON;
}

/* This problem replaces any other, because a lost section can be the cause of a missing value. */
static bool check_name(const struct work *work)
{
    const struct render *render = work->render;
    const char *former = render->former_host;

    if (former == NULL || former[0] == '\0' || !values_only_loses(&work->values, former)) {
        return true;
    }
    buffer_clear(render->problem);
    return is_ok(values_refuse(render->problem, render->host, /* line */ 0,
                               "this host was called %s, and would lose the values of that name; "
                               "restore the host name or set 'name', and restart the agent",
                               former));
}

static enum walk_step read_other_template(void *arg, const char *path, const struct stat *status)
{
    struct work *work = arg;
    AUTO(buffer_done) struct buffer problem = {0};

    /* A change of these names alone must run no command. */
    work->render->stamp += XXH3_64bits_withSeed(path, strlen(path), status->st_mode);
    if (!S_ISREG(status->st_mode)) {
        return WALK_ON;
    }
    AUTO_CLOSE int fd = openat(work->render->copy_fd, path + 1, O_RDONLY | READ_FLAGS);
    if (fd < 0 || !read_file(fd, status, FILE_BYTES_LIMIT, &work->text)) {
        return WALK_FAIL;
    }
    add_source(work, path, status);
    if (template_check(&(struct template_file){.name = path, .text = &work->text}, &work->values,
                       &problem) != ERR_OK) {
        work->may_miss_names = true;
    }
    return WALK_ON;
}

/* A name of .qvalues is no typo if a template for another agent uses it. Removes those templates from the copy. */
static bool take_other_templates(struct work *work)
{
    const struct render *render = work->render;
    char dir[PATH_MAX];

    if (render->template_name == NULL ||
        faccessat(render->copy_fd, OTHER_TEMPLATES, F_OK, 0) != 0) {
        return true;
    }
    if (!files_walk(render->copy, "/" OTHER_TEMPLATES, read_other_template, work) ||
        !files_format(dir, "%s/" OTHER_TEMPLATES, render->copy)) {
        return false;
    }
    files_remove_all(dir);
    return true;
}

static bool render_all(struct work *work)
{
    struct render *render = work->render;

    if (!take_other_templates(work) || !files_walk(render->copy, "", list_template, render) ||
        !take_version_values(work, "/" VALUES_NAME, VALUES_OF_VERSION) ||
        !take_version_values(work, "/" SECRETS_NAME, VALUES_OF_SECRETS)) {
        return false;
    }
    manifest_sort(&render->templates);
    for (size_t i = 0; i < render->templates.count; i++) {
        if (!render_one(work, render->templates.entries[i].path)) {
            return false;
        }
    }
    return work->may_miss_names ||
           is_ok(values_check_use(&work->values, VALUES_NAME, render->problem));
}

static void work_done(struct work *work)
{
    int error = errno;

    values_done(&work->values);
    buffer_done(&work->text);
    buffer_done(&work->result);
    errno = error;
}

bool render_copy(struct render *render)
{
    AUTO(work_done) struct work work = {.render = render};

    values_init(&work.values, render->host);
    bool is_rendered = render_all(&work);
    bool is_done = check_name(&work) && is_rendered;
    if (!render->is_current) {
        warn_of_host_file(&work);
    }
    if (is_done && !render->is_current) {
        warn_of_unknown_names(&work);
        own_values_note(&work.values, &render->rendered);
    }
    if (render->secrets != NULL) {
        omap_take(render->secrets, work.values.secrets);
    }
    return is_done;
}

void render_done(struct render *render)
{
    manifest_done(&render->templates);
    buffer_done(&render->host_values.bytes);
    rendered_values_done(&render->rendered);
    buffer_done(&render->secrets_file);
}

void render_read_secrets(const char *host, const char *values_file, struct omap *secrets)
{
    struct values values;

    values_init(&values, host);
    (void)render_read_values(values_file, &values);
    omap_take(secrets, values.secrets);
    values_done(&values);
}

bool render_read_values(const char *values_file, struct values *values)
{
    struct host_values own = {0};
    AUTO(buffer_done) struct buffer problem = {0};
    bool is_done = read_host_values(values_file, &own, &problem) &&
                   add_host_values(values, values_file, &own, &problem);

    buffer_done(&own.bytes);
    return is_done;
}
