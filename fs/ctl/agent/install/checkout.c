/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a subtree to local files. See checkout.h.
 *
 * Invariant: nothing is written outside the directory. Each name is created exclusively, and its parent is a directory
 * that this copy has created.
 */
#include "fs/ctl/agent/install/checkout.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/text.h"
#include "common/node/path.h"
#include "fs/ctl/agent/install/blocking.h"
#include "fs/ctl/agent/install/left_out.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/permissions.h"
#include "fs/ctl/core/secrets.h"

#define NS_PER_S 1000000000

/* Work on local files, which runs off the loop. */
struct job {
    enum err (*step)(struct job *job);
    struct subtree *subtree;
    struct checkout *checkout;
    const char *top;    /* where the subtree is written */
    size_t next;        /* the node to write */
    struct buffer data; /* of that node, if has_data is set */
    bool has_data;
    enum err err;
};

static bool call_step(void *arg)
{
    struct job *job = arg;

    job->err = job->step(job);
    return true;
}

static enum err run_step(struct job *job, enum err (*step)(struct job *job))
{
    job->step = step;
    (void)blocking_call(job->subtree->ctl, call_step, job);
    return job->err;
}

static enum err local_error(const struct buffer *path, struct checkout *checkout)
{
    AUTO(buffer_done) struct buffer name = {0}; /* ctl_escape is only for the loop's thread. */

    checkout->local_errno = errno;
    text_escape(&name, path->data, path->len, /* blanks too */ false);
    buffer_append_u8(&name, '\0');
    message_print(LOG_LEVEL_ERROR, NULL, "%s: %s", (const char *)name.data,
                  strerror(checkout->local_errno));
    return ERR_IO;
}

static bool write_file(const char *path, const struct buffer *data)
{
    FILE *file = fopen(path, "wxe");

    if (file == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    if (file == NULL) {
        return false;
    }
    bool is_written = data->len == 0 || fwrite(data->data, 1, data->len, file) == data->len;
    return fclose(file) == 0 && is_written;
}

/* Sets the mtime and the permissions of a copied node. If `is_data` is set, the copy is the file with a directory's data. */
static bool set_metadata(const char *path, const struct subtree_node *node, bool is_data,
                         struct checkout *checkout)
{
    bool is_dir = subtree_is_dir(node) && !is_data;
    int64_t time_ns = is_dir ? node->attr.children_mtime_ns : node->attr.mtime_ns;
    int64_t rest_ns = (time_ns % NS_PER_S + NS_PER_S) % NS_PER_S;
    const struct timespec times[2] = {
        {.tv_nsec = UTIME_OMIT},
        {.tv_sec = time_ns / NS_PER_S - (time_ns % NS_PER_S < 0), .tv_nsec = rest_ns}};
    struct permissions access;

    permissions_init(&access, node);
    permissions_chmod(&access, (access.mode & (is_data ? DEFFILEMODE : ACCESSPERMS)) |
                                   (is_dir ? S_IRWXU : S_IRUSR));
    return (checkout->has_new_times ||
            utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW) == 0) &&
           permissions_write_local(path, &access, &node->default_acl, &checkout->has_lost_acl);
}

static bool is_copied(const struct checkout *checkout, const struct subtree_node *node)
{
    bool is_omitted =
        checkout->omits_secrets && secrets_is_path(node->path) && !subtree_is_dir(node);
    bool is_open_file = node->attr.stays_open && !subtree_is_dir(node);

    return node->attr.kind <= WIRE__KIND__KIND_SYMLINK && !is_omitted && !is_open_file;
}

/* Creates the directory, symbolic link or file at the path `local`. If a directory has data of its own, also writes
 * that data to the file SUBTREE_DATA_NAME and appends this name to `local`. */
static enum err write_node(const struct subtree_node *node, struct buffer *data,
                           struct buffer *local, struct checkout *checkout)
{
    bool is_done = false;

    if (node->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        buffer_append_u8(data, '\0');
        is_done = symlink((const char *)data->data, (const char *)local->data) == 0;
    } else if (!subtree_is_dir(node)) {
        is_done = write_file((const char *)local->data, data);
    } else {
        is_done = mkdir((const char *)local->data, S_IRWXU) == 0;
    }
    if (is_done && subtree_is_dir(node) && data->len != 0) {
        buffer_printf(local, "/%s", SUBTREE_DATA_NAME);
        is_done = write_file((const char *)local->data, data) &&
                  set_metadata((const char *)local->data, node, /* is_data */ true, checkout);
    }
    return is_done ? ERR_OK : local_error(local, checkout);
}

/* Stops at the first node whose data is not on this host. */
static enum err write_fetched(struct job *job)
{
    const struct subtree *subtree = job->subtree;
    AUTO(buffer_done) struct buffer local = {0};

    for (; job->next < subtree->count; job->next++) {
        const struct subtree_node *node = &subtree->nodes[job->next];
        if (job->next != 0 && !subtree_is_dir(&subtree->nodes[node->parent])) {
            return ERR_NOT_DIR;
        }
        if (!is_copied(job->checkout, node)) {
            continue;
        }
        if (!job->has_data && !fetch_read(&job->checkout->fetch, node, &job->data)) {
            return ERR_OK;
        }
        job->has_data = false;
        subtree_join(job->top, node->path, &local);
        TRY(write_node(node, &job->data, &local, job->checkout));
    }
    return ERR_OK;
}

static enum err write_nodes(struct job *job)
{
    struct subtree *subtree = job->subtree;

    TRY(fetch_missing(&job->checkout->fetch, subtree));
    TRY(run_step(job, write_fetched));
    while (job->next < subtree->count) {
        enum err err = subtree_data(subtree, &subtree->nodes[job->next], &job->data);
        if (err != ERR_OK) {
            return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_BAD_VERSION : err;
        }
        job->has_data = true;
        TRY(run_step(job, write_fetched));
    }
    return ERR_OK;
}

/* Call this last, because each new child changes the mtime of its directory. */
static enum err write_metadata(struct job *job)
{
    const struct subtree *subtree = job->subtree;
    struct checkout *checkout = job->checkout;
    AUTO(buffer_done) struct buffer local = {0};

    for (size_t i = subtree->count; i-- > 0;) {
        const struct subtree_node *node = &subtree->nodes[i];
        subtree_join(job->top, node->path, &local);
        if (is_copied(checkout, node) &&
            !set_metadata((const char *)local.data, node, /* is_data */ false, checkout)) {
            return local_error(&local, checkout);
        }
    }
    return ERR_OK;
}

enum err checkout_make_dir(struct checkout *checkout)
{
    buffer_printf(&checkout->dir, "%s/quorumctl-XXXXXX", workdir_temporary(checkout->workdir));
    if (mkdtemp((char *)checkout->dir.data) == NULL) {
        enum err err = local_error(&checkout->dir, checkout);
        buffer_clear(&checkout->dir);
        return err;
    }
    /* The copy must not inherit an ACL from the temporary directory. */
    if (removexattr((const char *)checkout->dir.data, POSIX_ACL_DEFAULT) != 0 && errno != ENODATA &&
        errno != ENOTSUP) {
        return local_error(&checkout->dir, checkout);
    }
    buffer_printf(&checkout->path, "%s/%s", (const char *)checkout->dir.data,
                  checkout->is_file && checkout->file_name != NULL ? checkout->file_name : "copy");
    return ERR_OK;
}

static size_t room_of(const struct checkout *checkout)
{
    return (checkout->nodes_max != 0 ? checkout->nodes_max : SUBTREE_NODES_MAX) - checkout->nodes;
}

static bool has_effect(const struct checkout *checkout, const char *path, bool is_dir)
{
    if (checkout->template_name != NULL) {
        return !left_out_beside_template(checkout->template_name, path);
    }
    return !left_out_by_excludes(checkout->excludes, path, is_dir);
}

/* Fails with ERR_BUSY if the host needs a file that is open. Drops the data of the other open nodes. */
static enum err check_open_files(struct subtree *subtree, const char *below,
                                 const struct checkout *checkout)
{
    char path[2 * PATH_BYTES_MAX + 1];

    for (size_t i = 0; i < subtree->count; i++) {
        struct subtree_node *node = &subtree->nodes[i];
        if (!node->attr.stays_open) {
            continue;
        }
        (void)snprintf(path, sizeof path, "%s%s", below, node->path);
        if (path[0] == '\0' || has_effect(checkout, path, subtree_is_dir(node))) {
            return ERR_BUSY;
        }
        node->attr.face = subtree_is_dir(node) ? WIRE__FACE__FACE_DIR : WIRE__FACE__FACE_FILE;
        node->attr.data_bytes = 0;
    }
    return ERR_OK;
}

/* Reads a subtree, and adds it to the stamp and the sums. `below` is the path of its top in the copy. Fails with
 * ERR_NO_NODE if that top does not exist. */
static enum err read_part(struct subtree *subtree, const char *below, struct checkout *checkout)
{
    subtree->nodes_max = room_of(checkout);
    subtree->reads_acls = true;
    subtree->excludes = subtree_left_out;
    if (subtree->nodes_max == 0) {
        return ERR_TOO_BIG;
    }
    TRY(subtree_read(subtree));
    if (subtree->count == 0) {
        return ERR_NO_NODE;
    }
    if (checkout->nodes == 0) {
        checkout->attr = subtree->nodes[0].attr;
    }
    /* The paths of a later part do not begin at the top, as the patterns do. */
    const char *const *excludes = checkout->nodes == 0 ? checkout->excludes : NULL;
    TRY(check_open_files(subtree, below, checkout));
    for (size_t i = 0; i < subtree->count; i++) {
        const struct subtree_node *node = &subtree->nodes[i];
        const Wire__Attr *attr = &node->attr;
        const uint64_t fields[] = {attr->ino, attr->mzxid, (uint64_t)attr->mtime_ns};
        if (!left_out_by_excludes(excludes, node->path, subtree_is_dir(node))) {
            checkout->stamp = XXH3_64bits_withSeed(fields, sizeof fields, checkout->stamp);
        }
        checkout->bytes += attr->data_bytes;
    }
    checkout->nodes += subtree->count;
    return checkout->bytes_max != 0 && checkout->bytes > checkout->bytes_max ? ERR_TOO_BIG : ERR_OK;
}

/* Reads the metadata of all nodes again. Fails with ERR_BAD_VERSION if any node has changed. Otherwise the copy is
 * consistent: it shows the subtree at one moment between the two reads. */
static enum err verify(const struct subtree *copied)
{
    AUTO(subtree_done)
    struct subtree now = {.ctl = copied->ctl,
                          .top = copied->top,
                          .excludes = copied->excludes,
                          .nodes_max = copied->nodes_max};

    TRY(subtree_read(&now));
    if (now.count != copied->count) {
        return ERR_BAD_VERSION;
    }
    for (size_t i = 0; i < now.count; i++) {
        const struct subtree_node *a = &copied->nodes[i];
        const struct subtree_node *b = &now.nodes[i];
        bool is_still_open = a->attr.stays_open && b->attr.stays_open;
        if ((!is_still_open && !subtree_is_unchanged(a, b)) || a->attr.pzxid != b->attr.pzxid) {
            return ERR_BAD_VERSION;
        }
    }
    return ERR_OK;
}

/* ---- nodes that the history leaves out ---- */

/* How many names a directory has. */
struct names {
    size_t past;
    size_t now;
    bool may_differ;
};

/* A directory of the past that is being completed. */
struct gap {
    const struct subtree *past;
    struct names *names; /* for each node of `past` */
    const struct subtree_node *dir;
    const char *local_top;  /* where the top of `past` was written */
    struct buffer dir_path; /* the directory's present path; empty until it is needed */
    struct buffer below;    /* the path of a child below the top of `past` */
    struct buffer path;     /* its present path */
    struct buffer local;    /* the path of its copy */
};

static enum err write_part(struct subtree *subtree, const char *local, struct checkout *checkout);

static void gap_done(struct gap *gap)
{
    free(gap->names);
    buffer_done(&gap->dir_path);
    buffer_done(&gap->below);
    buffer_done(&gap->path);
    buffer_done(&gap->local);
}

/* Sets gap->path. The directory might have been renamed since. */
static enum err find_path(struct gap *gap, const char *name)
{
    if (gap->dir_path.len == 0) {
        AUTO_ANSWER Wire__Answer *answer = NULL;
        TRY(ctl_ask(gap->past->ctl, REQUEST_STATFS(AT_INO(gap->dir->attr.ino)), &answer));
        buffer_printf(&gap->dir_path, "%.*s", (int)answer->name.len,
                      (const char *)answer->name.data);
    }
    subtree_join((const char *)gap->dir_path.data, name, &gap->path);
    return ERR_OK;
}

static enum err check_own_setting(const struct gap *gap, uint64_t ino, bool *out)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;
    enum err err = ctl_ask_details(
        gap->past->ctl, REQUEST_HISTORY_READ(AT_PATH(gap->path.data, gap->path.len)), &answer);

    *out = answer != NULL && answer->history != NULL && answer->history->ino == ino;
    return err == ERR_NO_HISTORY ? ERR_OK : err;
}

/* Copies the node at gap->path from its own history, or else as it is now. */
static enum err copy_left_out(const struct gap *gap, const Wire__Attr *attr,
                              struct checkout *checkout)
{
    AUTO(subtree_done)
    struct subtree part = {
        .ctl = gap->past->ctl, .top = (const char *)gap->path.data, .zxid = gap->past->zxid};
    const char *below = (const char *)gap->local.data + checkout->path.len;
    enum err err = attr->owner == 0 ? read_part(&part, below, checkout) : ERR_NO_NODE;

    if (err == ERR_NO_NODE || err == ERR_NO_HISTORY ||
        (err == ERR_HISTORY_EXPIRED && !checkout->is_pinned)) {
        subtree_done(&part);
        part.zxid = 0;
        err = read_part(&part, below, checkout);
    }
    if (err == ERR_NO_NODE) {
        /* Ephemeral nodes come and go all the time. Any other node might have been renamed. */
        return attr->owner != 0 ? ERR_OK : ERR_BAD_VERSION;
    }
    TRY(err);
    return write_part(&part, (const char *)gap->local.data, checkout);
}

/* Copies a present child that the past lacks, unless it has come since. */
static enum err complete_child(struct gap *gap, const Wire__Entry *entry, struct checkout *checkout)
{
    const Wire__Attr *attr = entry->attr;
    const struct subtree_node child = {.attr = *attr};
    uint64_t zxid = gap->past->zxid;
    bool is_left_out = attr->owner != 0 || attr->azxid <= zxid;

    if (path_name_check(entry->name.data, entry->name.len, NAME_BYTES_MAX) != ERR_OK) {
        return ERR_MALFORMED;
    }
    buffer_clear(&gap->below);
    buffer_printf(&gap->below, "%s/%.*s", gap->dir->path, (int)entry->name.len,
                  (const char *)entry->name.data);
    const char *below = (const char *)gap->below.data;
    if (subtree_find(gap->past, below) != SUBTREE_NONE ||
        (checkout->omits_secrets && secrets_is_path(below)) ||
        subtree_excludes(gap->past, below, subtree_is_dir(&child)) ||
        !(is_left_out || (attr->czxid <= zxid && subtree_is_dir(&child)))) {
        return ERR_OK;
    }
    TRY(find_path(gap, below + strlen(gap->dir->path)));
    if (!is_left_out) {
        TRY(check_own_setting(gap, attr->ino, &is_left_out));
    }
    if (!is_left_out) {
        return ERR_OK;
    }
    subtree_join(gap->local_top, below, &gap->local);
    return copy_left_out(gap, attr, checkout);
}

/* Notes whether a directory of the past might lack names that it has now. */
static enum err take_present(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct gap *gap = arg;
    struct names *names = &gap->names[index];

    if (err != ERR_OK) {
        return err == ERR_STALE ? ERR_OK : err;
    }
    if (answer->attr == NULL) {
        return ERR_MALFORMED;
    }
    names->now = answer->attr->children;
    names->may_differ = answer->attr->pzxid > gap->past->zxid || names->now != names->past;
    return ERR_OK;
}

static enum err count_names(struct gap *gap)
{
    const struct subtree *past = gap->past;
    struct pipeline pipeline = {.ctl = past->ctl, .take = take_present, .arg = gap};

    gap->names = xcalloc(past->count, sizeof *gap->names);
    for (size_t i = 1; i < past->count; i++) {
        gap->names[past->nodes[i].parent].past++;
    }
    for (size_t i = 0; i < past->count; i++) {
        if (subtree_is_dir(&past->nodes[i])) {
            pipeline_add(&pipeline, REQUEST_LOOKUP(AT_INO(past->nodes[i].attr.ino)), i, 0);
        }
    }
    return pipeline_wait(&pipeline);
}

/* Compares a directory of the past with the same directory now. */
static enum err complete_dir(struct gap *gap, const struct names *names, struct checkout *checkout)
{
    AUTO(list_done) struct list list = {0};

    if (names->now > names->past + room_of(checkout)) {
        return ERR_TOO_BIG;
    }
    TRY(list_read(gap->past->ctl, AT_INO(gap->dir->attr.ino), &list));
    for (size_t i = 0; i < list.count; i++) {
        TRY(complete_child(gap, list.entries[i], checkout));
    }
    return ERR_OK;
}

static enum err complete(const struct subtree *past, const char *local, struct checkout *checkout)
{
    AUTO(gap_done) struct gap gap = {.past = past, .local_top = local};

    TRY(count_names(&gap));
    for (size_t i = past->count; i-- > 0;) {
        if (!gap.names[i].may_differ) {
            continue;
        }
        gap.dir = &past->nodes[i];
        buffer_clear(&gap.dir_path);
        enum err err = complete_dir(&gap, &gap.names[i], checkout);
        if (err != ERR_OK) {
            return err == ERR_STALE ? ERR_BAD_VERSION : err;
        }
    }
    return ERR_OK;
}

/* ---- a state that the caller knows ---- */

static uint64_t hash_listing(const struct subtree *subtree)
{
    uint64_t hash = XXH3_64bits(subtree->top, strlen(subtree->top));

    for (size_t i = 0; i < subtree->count; i++) {
        const struct subtree_node *node = &subtree->nodes[i];
        const Wire__Attr *attr = &node->attr;
        const uint64_t fields[] = {attr->ino,
                                   attr->mzxid,
                                   (uint64_t)attr->birth_ns,
                                   (uint64_t)attr->mtime_ns,
                                   attr->data_bytes,
                                   subtree_is_dir(node),
                                   subtree_shown_mode(node),
                                   attr->uid,
                                   attr->gid};
        hash = XXH3_64bits_withSeed(fields, sizeof fields, hash);
        hash = XXH3_64bits_withSeed(node->path, strlen(node->path), hash);
        hash = XXH3_64bits_withSeed(node->acl.data, node->acl.len, hash);
        hash = XXH3_64bits_withSeed(node->default_acl.data, node->default_acl.len, hash);
    }
    return hash | 1u;
}

/* True if it is certain that the history leaves out no node. */
static bool is_complete(const struct subtree *past)
{
    AUTO(gap_done) struct gap gap = {.past = past};

    if (count_names(&gap) != ERR_OK) {
        return false;
    }
    for (size_t i = 0; i < past->count; i++) {
        if (gap.names[i].may_differ) {
            return false;
        }
    }
    return true;
}

/* ---- the copy ---- */

/* Writes a subtree to the path `local`. The recursion goes one level deeper for each history inside a history. */
static enum err write_part(struct subtree *subtree, const char *local, struct checkout *checkout)
{
    struct job job = {.subtree = subtree, .checkout = checkout, .top = local};
    enum err err = write_nodes(&job);

    buffer_done(&job.data);
    TRY(err);
    if (subtree->zxid != 0) {
        TRY(complete(subtree, local, checkout));
    }
    TRY(run_step(&job, write_metadata));
    if (subtree->zxid == 0 && subtree_is_dir(&subtree->nodes[0])) {
        return verify(subtree);
    }
    return ERR_OK;
}

static enum err begin_copy(struct job *job)
{
    struct checkout *checkout = job->checkout;

    TRY(checkout_make_dir(checkout));
    if (!checkout->saves_space) {
        fetch_begin(&checkout->fetch, checkout->workdir);
    }
    return ERR_OK;
}

static enum err end_copy(struct job *job)
{
    struct checkout *checkout = job->checkout;
    int error = checkout->local_errno;

    fetch_end(&checkout->fetch, /* removes_all */ error == ENOSPC || error == EDQUOT);
    return ERR_OK;
}

static enum err write_copy(struct subtree *subtree, struct checkout *out)
{
    struct job job = {.subtree = subtree, .checkout = out};

    if (!is_copied(out, &subtree->nodes[0])) {
        return ERR_INVALID;
    }
    TRY(run_step(&job, begin_copy));
    enum err err = write_part(subtree, (const char *)out->path.data, out);
    (void)run_step(&job, end_copy);
    if (err == ERR_OK && out->has_lost_acl) {
        message_print(LOG_LEVEL_WARN, NULL,
                      "%s: cannot store ACLs there, so some files of the copy have narrower modes; "
                      "set --state or TMPDIR to a filesystem with ACLs",
                      ESCAPED(out->dir));
    }
    return err;
}

enum err checkout_make(struct ctl *ctl, const struct buffer *path, uint64_t zxid,
                       struct checkout *out)
{
    AUTO(subtree_done)
    struct subtree subtree = {.ctl = ctl, .top = (const char *)path->data, .zxid = zxid};

    TRY(read_part(&subtree, /* below */ "", out));
    uint64_t listing = hash_listing(&subtree);
    out->is_file = !subtree_is_dir(&subtree.nodes[0]);
    out->is_known = zxid != 0 && listing == out->known_listing && is_complete(&subtree);
    if (!out->is_known) {
        TRY(write_copy(&subtree, out));
    }
    out->listing = zxid != 0 && out->nodes == subtree.count ? listing : 0;
    return ERR_OK;
}

void checkout_done(struct checkout *checkout)
{
    if (checkout->dir.len != 0) {
        files_remove_all((const char *)checkout->dir.data);
    }
    buffer_done(&checkout->dir);
    buffer_done(&checkout->path);
    *checkout = (struct checkout){0};
}
