/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a state of the watched path, hashes it and hands it to commands. See reload_state.h.
 */
#include "fs/ctl/watch/reload_state.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/check.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/node/posix_acl.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/subtree.h"

#define COPY_TRIES 3u
/* The value of QUORUMFS_DIR if there is no copy. An empty value would be dangerous, because
 * "$QUORUMFS_DIR/" would expand to the host's root directory. */
#define NO_COPY "/dev/null/no-copy"

/* ---- hashes ---- */

/* Extends a hash. The result is never 0, which means "unknown". */
static uint64_t hash_with(uint64_t hash, const void *bytes, size_t len)
{
    return XXH3_64bits_withSeed(bytes, len, hash) | 1u;
}

/* Extends a hash with the content of a file. Returns 0 if the file cannot be read. */
static uint64_t hash_with_file(uint64_t hash, const char *path)
{
    uint8_t bytes[16 * KIB];
    FILE *file = fopen(path, "re");
    size_t len = 0;

    if (file == NULL) {
        return 0;
    }
    while ((len = fread(bytes, 1, sizeof bytes, file)) != 0) {
        hash = hash_with(hash, bytes, len);
    }
    hash = ferror(file) == 0 ? hash : 0;
    (void)fclose(file);
    return hash;
}

static uint64_t hash_with_entry(uint64_t hash, const FTSENT *entry)
{
    const struct stat *status = entry->fts_statp;
    char target[PATH_MAX];

    if (entry->fts_info == FTS_NS || entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
        return 0;
    }
    const uint64_t fields[] = {entry->fts_info, status->st_mode, status->st_uid, status->st_gid};
    hash = hash_with(hash_with(hash, fields, sizeof fields), entry->fts_name, entry->fts_namelen);
    if (entry->fts_info == FTS_SL) {
        ssize_t len = readlink(entry->fts_accpath, target, sizeof target);
        return len >= 0 ? hash_with(hash, target, (size_t)len) : 0;
    }
    uint8_t acl[POSIX_ACL_BYTES_MAX];
    ssize_t acl_len = getxattr(entry->fts_accpath, POSIX_ACL_ACCESS, acl, sizeof acl);
    hash = acl_len > 0 ? hash_with(hash, acl, (size_t)acl_len) : hash;
    return entry->fts_info == FTS_F ? hash_with_file(hash, entry->fts_accpath) : hash;
}

static int by_name(const FTSENT **a, const FTSENT **b)
{
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Hashes the local copy in its current state on disk: names, modes, ACLs, owners and data. Returns 0 if the copy cannot be
 * read. */
static uint64_t hash_of_copy(const struct state *state)
{
    char *tops[] = {(char *)state->copy.path.data, NULL};
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
    uint64_t hash = hash_with(0, state->data.data, state->data.len);

    if (walk == NULL) {
        return 0;
    }
    for (const FTSENT *entry = NULL; hash != 0 && (entry = fts_read(walk)) != NULL;) {
        hash = hash_with_entry(hash, entry);
    }
    (void)fts_close(walk);
    return hash;
}

static void set_content(struct state *state, uint64_t content)
{
    const uint64_t fields[] = {state->attr.ino, state->attr.mzxid, (uint64_t)state->attr.mtime_ns,
                               state->copy.stamp};

    state->content = content;
    state->version = content != 0 ? hash_with(content, fields, sizeof fields) : 0;
}

/* ---- reading ---- */

static bool has_data(const struct state *state)
{
    return state->attr.kind != WIRE__KIND__KIND_DIR;
}

static bool has_copy(const struct state *state)
{
    return state->copy.path.len != 0;
}

enum err state_read(struct ctl *ctl, uint64_t zxid, struct state *out)
{
    struct node_version version;
    enum err err =
        node_read(ctl, AT_PAST(ctl->path.data, ctl->path.len, zxid), &out->data, &version);

    if (err == ERR_OK) {
        out->zxid = zxid != 0 ? zxid : version.zxid;
        out->is_earlier = zxid != 0;
        out->attr = version.attr;
        set_content(out, has_data(out) && out->attr.children == 0
                             ? hash_with(0, out->data.data, out->data.len)
                             : 0);
    }
    return err;
}

static enum err copy_once(struct ctl *ctl, struct state *state, uint64_t zxid)
{
    state->copy = (struct checkout){.nodes_max = RELOAD_NODES_MAX,
                                    .bytes_max = RELOAD_BYTES_MAX,
                                    .is_pinned = state->is_earlier};
    enum err err = checkout_make(ctl, &ctl->path, zxid, &state->copy);

    if (err == ERR_OK &&
        (state->copy.attr.ino != state->attr.ino || state->copy.attr.mzxid != state->attr.mzxid)) {
        err = ERR_BAD_VERSION;
    }
    if (err != ERR_OK) {
        state->local_errno = state->copy.local_errno;
        checkout_done(&state->copy);
    }
    return err;
}

enum err state_copy(struct ctl *ctl, struct state *state, bool is_past)
{
    const struct subtree_node top = {.attr = state->attr};

    if (!subtree_is_dir(&top)) {
        return ERR_OK;
    }
    uint64_t zxid = is_past ? state->zxid : 0;
    enum err err = ERR_BAD_VERSION;
    for (unsigned i = 0; err == ERR_BAD_VERSION && i < COPY_TRIES; i++) {
        err = copy_once(ctl, state, zxid);
        if (err == ERR_NO_NODE && zxid != 0 && !state->is_earlier) {
            /* The history does not record ephemeral directories. */
            err = copy_once(ctl, state, 0);
        }
    }
    set_content(state, err == ERR_OK ? hash_of_copy(state) : 0);
    return err;
}

bool state_is_intact(const struct state *state)
{
    return state->content != 0 && (!has_copy(state) || hash_of_copy(state) == state->content);
}

/* ---- the private file ---- */

/* Writes the data to a new private file in $TMPDIR. On failure, prints an error, leaves no file and returns false. */
static bool make_file(struct state *state)
{
    const struct buffer *data = &state->data;
    struct buffer *out_name = &state->file;
    bool done = false;

    if (buffer_printf(out_name, "%s/quorumctl-XXXXXX", ctl_temporary_folder("/tmp")) != ERR_OK) {
        state->local_errno = ENOMEM;
        return false;
    }
    char *name = (char *)out_name->data;
    int file = mkostemp(name, O_CLOEXEC); /* mode 0600 */
    if (file >= 0) {
        done = disk_write_all(file, data->data, data->len) == 0;
        done = close(file) == 0 && done;
    }
    if (!done) {
        state->local_errno = errno;
        (void)fprintf(stderr, "quorumctl: watch: %s: %s\n", ctl_quote(name), strerror(errno));
        if (file >= 0) {
            (void)unlink(name);
        }
        buffer_clear(out_name);
    }
    return done;
}

/* ---- commands ---- */

/* Sets an environment variable, or removes it if `value` is NULL. */
static void set_text(const char *name, const void *value)
{
    CHECK((value != NULL ? setenv(name, value, /* overwrite */ 1) : unsetenv(name)) == 0);
}

static void set_number(const char *name, uint64_t value)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    set_text(name, text);
}

bool state_export(const struct ctl *ctl, const char *path, struct state *state)
{
    if (has_data(state) && !make_file(state)) {
        return false;
    }
    set_text("QUORUMFS_PATH", path);
    set_text("QUORUMFS_TARGET", ctl->path.data);
    set_number("QUORUMFS_ZXID", state->zxid);
    set_number("QUORUMFS_VERSION", state->attr.version);
    set_text("QUORUMFS_FILE", has_data(state) ? state->file.data : NULL);
    set_text("QUORUMFS_DIR", has_copy(state) ? (const char *)state->copy.path.data : NO_COPY);
    return true;
}

void state_unexport(struct state *state)
{
    if (state->file.len != 0) {
        (void)unlink((const char *)state->file.data);
    }
    buffer_clear(&state->file);
}

/* Returns the length of `name` if `bytes` begins with `name`, and 0 otherwise. */
static size_t match(const uint8_t *bytes, size_t len, const struct buffer *name)
{
    return name->len != 0 && name->len <= len && memcmp(bytes, name->data, name->len) == 0
               ? name->len
               : 0;
}

void state_rewrite_paths(const struct ctl *ctl, const struct state *state, const uint8_t *output,
                         size_t len, struct buffer *out)
{
    for (size_t at = 0; at < len;) {
        size_t name_len = match(output + at, len - at, &state->file) +
                          match(output + at, len - at, &state->copy.path);
        if (name_len != 0) {
            (void)buffer_append(out, ctl->path.data, ctl->path.len);
            at += name_len;
        } else {
            (void)buffer_append_u8(out, output[at++]);
        }
    }
}

void state_done(struct state *state)
{
    state_unexport(state);
    buffer_done(&state->file);
    buffer_done(&state->data);
    checkout_done(&state->copy);
    *state = (struct state){0};
}
