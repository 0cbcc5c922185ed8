/* SPDX-License-Identifier: Apache-2.0
 *
 * See checker.h.
 */
#include "fs/ctl/agent/checker.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
#include "fs/ctl/agent/install/blocking.h"
#include "fs/ctl/agent/install/preview.h"

/* Few checks need more than this. On a small disk, a quarter of it counts as enough. */
#define ENOUGH_BYTES  (64u * MIB)
#define ENOUGH_INODES 1024u
#define ENOUGH_PART   4u

/* One run of the check. */
struct run {
    struct checker *checker;
    const struct state *state;
    uint64_t cancel_ms;
    uint64_t peeked_zxid; /* the newest change that is known to leave the version as it is */
    struct preview preview;
};

struct copying {
    const struct checker *checker;
    const struct state *model; /* the new version */
    struct state *out;
    int place;
};

/* ---- a full disk ----
 *
 * An exit status does not say whether a full disk has failed a check, which may have removed its files by then. So these functions
 * are generous: a wrong yes only repeats the check, but a wrong no leaves the host on old files. */

static bool is_nearly_full(const char *path)
{
    struct statvfs disk;

    if (path == NULL || statvfs(path, &disk) != 0 || (disk.f_flag & ST_RDONLY) != 0) {
        return false;
    }
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t all_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    return free_bytes < MIN(all_bytes / ENOUGH_PART, ENOUGH_BYTES) ||
           disk.f_favail < MIN(disk.f_files / ENOUGH_PART, ENOUGH_INODES);
}

static bool has_full_disk(void *arg)
{
    const struct context *context = arg;

    return is_nearly_full(context->workdir.temporary) ||
           is_nearly_full(context->options->install) || is_nearly_full(ctl_temporary_dir("/tmp"));
}

/* True if the disk of the private copies, of `install` or of TMPDIR is nearly full. Runs the loop. */
static bool room_is_short(struct context *context)
{
    return blocking_call(context->ctl, has_full_disk, context);
}

static bool has_text_of(const struct buffer *output, int error)
{
    const char *text = strerror(error) + 1; /* Go begins it with a small letter. */

    return output->len != 0 && memmem(output->data, output->len, text, strlen(text)) != NULL;
}

/* This also covers quotas and other disks. */
static bool room_is_blamed_in(const struct buffer *output)
{
    return has_text_of(output, ENOSPC) || has_text_of(output, EDQUOT);
}

/* ---- running ---- */

static bool enter_preview(void *arg)
{
    struct run *run = arg;

    return preview_enter(&run->preview);
}

/* The next stage of a deploy is a change too, so only the content tells. */
static bool is_obsolete(void *arg)
{
    struct run *run = arg;
    const struct source *source = run->checker->source;
    const struct schedule *schedule = &source->agent->schedule;
    uint64_t zxid = schedule->changed_zxid;
    uint64_t content = 0;

    if (!schedule->is_pending || zxid == run->peeked_zxid ||
        context_now_ms(source->context) < run->cancel_ms || !source_is_online(source) ||
        !source_peek(source, &content)) {
        return false;
    }
    run->peeked_zxid = zxid;
    return content != source->last.content && (content == 0 || content != run->state->content);
}

static enum agent_result run_command(struct run *run)
{
    struct context *context = run->checker->context;
    struct shell *shell = &context->shell;

    shell->enter = run->checker->previews ? enter_preview : NULL;
    shell->is_obsolete = context->has_history ? is_obsolete : NULL;
    shell->hook_arg = run;
    bool was_full = room_is_short(context);
    enum agent_result result = context_run(context, "the check", context->options->check);
    run->checker->has_lacked_room =
        result == AGENT_FAILED &&
        (was_full || room_is_blamed_in(&context->output) || room_is_short(context));
    shell->enter = NULL;
    shell->is_obsolete = NULL;
    shell->hook_arg = NULL;
    if (result == AGENT_CANCELED) {
        context_log(context, LOG_LEVEL_INFO,
                    "the check was killed, because its version was rolled back or replaced");
    }
    return result;
}

enum agent_result checker_run(struct checker *checker, const struct state *state,
                              uint64_t cancel_ms)
{
    struct ctl *ctl = checker->context->ctl;
    struct install *install = &checker->files->install;
    struct run run = {.checker = checker,
                      .state = state,
                      .cancel_ms = cancel_ms,
                      .preview = {.install = install, .copy = (const char *)state->copy.path.data}};
    enum agent_result result = AGENT_OK;

    if (checker->previews && !blocking_call(ctl, preview_begin, &run.preview)) {
        result = host_files_fail(checker->files, install->place, errno);
    } else {
        result = run_command(&run);
    }
    if (checker->previews && !blocking_call(ctl, preview_end, &run.preview)) {
        return host_files_fail(checker->files, install->place, errno);
    }
    return result;
}

/* Runs the check on another copy, and then hands the new version to the commands again. */
static enum agent_result run_on_other(struct checker *checker, struct state *state,
                                      struct state *other, uint64_t cancel_ms)
{
    enum agent_result result = context_export(checker->context, other);

    if (result == AGENT_OK) {
        result = checker_run(checker, other, cancel_ms);
    }
    (void)context_export(checker->context, state); /* With `install`, this writes no file. */
    return result;
}

/* ---- copies; these functions block ---- */

static bool make_spare(void *arg)
{
    struct copying *copying = arg;

    return state_make_like(copying->model, copying->out) &&
           files_copy_all(state_root(copying->model), state_root(copying->out));
}

/* Leaves out the host's other files, which may be large. */
static enum walk_step copy_if_versioned(void *arg, const char *path, const struct stat *status)
{
    const struct copying *copying = arg;
    const char *model = state_root(copying->model);
    char name[PATH_MAX];
    struct stat other;
    (void)status;

    if (path[0] != '\0' && !manifest_owns(&copying->checker->files->install.installed, path) &&
        (model == NULL || !files_format(name, "%s%s", model, path) || lstat(name, &other) != 0)) {
        return WALK_SKIP;
    }
    return files_copy(copying->place, path, state_root(copying->out), /* syncs */ false)
               ? WALK_ON
               : WALK_SKIP;
}

/* An empty file stands for a missing one, so that the check compiles an empty table. */
static bool copy_file(const char *from, const char *to)
{
    struct stat status = {.st_mode = S_IRUSR | S_IWUSR};
    bool is_regular = stat(from, &status) == 0 && S_ISREG(status.st_mode);
    AUTO_CLOSE int source = is_regular ? open(from, O_RDONLY | O_CLOEXEC) : -1;
    AUTO_CLOSE int copy =
        open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, status.st_mode & ACCESSPERMS);

    return copy >= 0 && (source < 0 || files_copy_data(source, copy));
}

static bool copy_installed(void *arg)
{
    struct copying *copying = arg;
    const struct install *install = &copying->checker->files->install;
    struct state model = *copying->model;
    struct stat status;

    model.copy.is_file =
        stat(install->place, &status) == 0 ? !S_ISDIR(status.st_mode) : install->is_file;
    if (!state_make_like(&model, copying->out)) {
        return false;
    }
    const char *copy = (const char *)copying->out->copy.path.data;
    if (model.copy.is_file) {
        return copy_file(install->place, copy);
    }
    copying->place = files_open_root(install->place);
    if (copying->place >= 0) {
        (void)disk_close(copying->place,
                         files_walk(install->place, "", copy_if_versioned, copying));
    }
    return files_make_root(copy, S_IRWXU);
}

/* ---- the interface ---- */

void checker_init(struct checker *checker, struct source *source, struct host_files *files)
{
    struct context *context = source->context;
    const struct watch_options *options = context->options;

    *checker = (struct checker){
        .context = context, .source = source, .files = files, .spare = context_new_state(context)};
    if (options->install == NULL || options->check == NULL) {
        return;
    }
    checker->previews = preview_is_possible();
    if (!checker->previews) {
        context_log(
            context, LOG_LEVEL_WARN,
            "this agent may not mount, so the check first sees new files only in QUORUMFS_DIR or "
            "QUORUMFS_FILE, and runs again once they are at %s",
            options->install);
    }
}

enum agent_result checker_prepare(struct checker *checker, const struct state *state,
                                  enum agent_view *out_view)
{
    struct context *context = checker->context;
    struct copying copying = {.checker = checker, .model = state, .out = &checker->spare};

    *out_view =
        checker->previews || context->options->check == NULL ? AGENT_VIEW_NEW : AGENT_VIEW_OLD;
    if (*out_view == AGENT_VIEW_OLD && !blocking_call(context->ctl, make_spare, &copying)) {
        return context_lack_room(context, errno);
    }
    return AGENT_OK;
}

enum agent_result checker_run_in_place(struct checker *checker, struct state *state,
                                       uint64_t cancel_ms)
{
    return run_on_other(checker, state, &checker->spare, cancel_ms);
}

/* The history is the better source, because it has the templates as they were before the check rendered them. */
static bool read_current(struct checker *checker, const struct state *state, struct state *out)
{
    struct source *source = checker->source;
    struct copying copying = {.checker = checker, .model = state, .out = out};

    if (checker->files->install.installed.count != 0 && source_is_online(source) &&
        source_read_running(source, source->agent->host.installed_content, out)) {
        return true;
    }
    state_done(out);
    return blocking_call(checker->context->ctl, copy_installed, &copying);
}

enum agent_result checker_run_current(struct checker *checker, struct state *state,
                                      uint64_t cancel_ms)
{
    struct context *context = checker->context;
    struct install *install = &checker->files->install;
    AUTO(state_done) struct state current = context_new_state(context);

    if (!read_current(checker, state, &current)) {
        return context_lack_room(context, errno);
    }
    context_log(context, LOG_LEVEL_INFO, "running the check on the current version");
    enum agent_result result = host_files_admit_other(checker->files, &current);
    if (result == AGENT_OK) {
        result = run_on_other(checker, state, &current, cancel_ms);
    }
    install_resume(install);
    install->is_file = state->copy.is_file;
    return result;
}

enum agent_result checker_take_spare(struct checker *checker, struct state *state)
{
    struct checkout first = state->copy;

    state->copy = checker->spare.copy;
    checker->spare.copy = first;
    return context_export(checker->context, state);
}

void checker_release(struct checker *checker)
{
    state_done(&checker->spare);
}
