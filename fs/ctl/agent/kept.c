/* SPDX-License-Identifier: Apache-2.0
 *
 * See kept.h. Nothing here is synced: hashes reveal damage, and the history still has a state that is so young.
 *
 * The copy for a rollback has new times. If the kept state is missing, the driver takes that version from the history, and
 * the check runs again.
 */
#include "fs/ctl/agent/kept.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

/* Names in the private directory. */
#define RECORD    "running"
#define COPY      "copy"
#define NEXT_COPY "copy.new"

/* A record has these big-endian numbers, and then the data of the node. */
enum record_field {
    FIELD_NAME, /* a hash of the watched path */
    FIELD_ZXID,
    FIELD_VERSION,
    FIELD_KIND,
    FIELD_CONTENT,
    FIELD_COPY,    /* files_hash_all of COPY; 0 if the state has no copy */
    FIELD_IS_FILE, /* checkout.is_file */
    FIELDS,
};
#define HEAD_BYTES (FIELDS * sizeof(uint64_t))

static uint64_t field_of(const struct kept *kept, enum record_field field)
{
    return kept->record.len >= HEAD_BYTES ? get_be64(kept->record.data + field * sizeof(uint64_t))
                                          : 0;
}

static uint64_t hash_of_name(const struct kept *kept)
{
    return XXH3_64bits(kept->name, strlen(kept->name));
}

static void set_record(struct kept *kept, const struct state *state, uint64_t copy_hash)
{
    const uint64_t fields[FIELDS] = {hash_of_name(kept), state->zxid,    state->attr.version,
                                     state->attr.kind,   state->content, copy_hash,
                                     state->copy.is_file};
    char file[PATH_MAX];

    buffer_clear(&kept->record);
    for (size_t i = 0; i < FIELDS; i++) {
        buffer_append_be64(&kept->record, fields[i]);
    }
    buffer_append(&kept->record, state->data.data, state->data.len);
    if (kept->workdir->is_lasting && workdir_path(kept->workdir, RECORD, file)) {
        (void)files_write_checked(file, kept->record.data, kept->record.len);
    }
}

/* Returns the hash of the copy, or 0 and sets errno. */
static uint64_t copy_and_hash(const char *from, const char *to)
{
    return files_copy_all(from, to) ? files_hash_all(to) : 0;
}

void kept_open(struct kept *kept)
{
    char file[PATH_MAX];

    if (!kept->workdir->is_lasting || !workdir_path(kept->workdir, RECORD, file) ||
        !files_read_checked(file, HEAD_BYTES + FILE_BYTES_LIMIT, &kept->record) ||
        field_of(kept, FIELD_NAME) != hash_of_name(kept)) {
        buffer_clear(&kept->record);
    }
}

bool kept_prepare(struct kept *kept, const struct state *state)
{
    char next[PATH_MAX];

    kept->next_hash = 0;
    if (state->copy.path.len == 0) {
        return true;
    }
    if (!workdir_path(kept->workdir, NEXT_COPY, next)) {
        return false;
    }
    files_remove_all(next);
    kept->next_hash = copy_and_hash(state_root(state), next);
    if (kept->next_hash == 0) {
        files_remove_all(next);
    }
    return kept->next_hash != 0;
}

void kept_commit(struct kept *kept, const struct state *state)
{
    char next[PATH_MAX];
    char copy[PATH_MAX];

    if (kept->next_hash != 0 && workdir_path(kept->workdir, NEXT_COPY, next) &&
        workdir_path(kept->workdir, COPY, copy)) {
        files_remove_all(copy);
        (void)rename(next, copy);
    }
    set_record(kept, state, kept->next_hash);
}

void kept_confirm(struct kept *kept, const struct state *state)
{
    if (state->content != 0 && state->content == kept_content(kept)) {
        set_record(kept, state, field_of(kept, FIELD_COPY));
    }
}

uint64_t kept_content(const struct kept *kept)
{
    return field_of(kept, FIELD_CONTENT);
}

static bool take_copy(struct kept *kept, struct state *out)
{
    struct checkout *copy = &out->copy;
    char from[PATH_MAX];

    if (!workdir_path(kept->workdir, COPY, from) || checkout_make_dir(copy) != ERR_OK) {
        out->local_errno = copy->local_errno != 0 ? copy->local_errno : errno;
        return false;
    }
    uint64_t hash = copy_and_hash(from, state_root(out));
    if (hash == 0 && errno != ENOENT) {
        out->local_errno = errno;
    }
    return hash == field_of(kept, FIELD_COPY);
}

bool kept_take(struct kept *kept, uint64_t zxid, struct state *out)
{
    if (kept_content(kept) == 0 || field_of(kept, FIELD_ZXID) < zxid) {
        return false;
    }
    out->zxid = field_of(kept, FIELD_ZXID);
    out->content = kept_content(kept);
    out->attr.version = (uint32_t)field_of(kept, FIELD_VERSION);
    out->attr.kind = (Wire__Kind)field_of(kept, FIELD_KIND);
    out->copy = state_checkout(out);
    out->copy.is_file = field_of(kept, FIELD_IS_FILE) != 0;
    buffer_append(&out->data, kept->record.data + HEAD_BYTES, kept->record.len - HEAD_BYTES);
    return field_of(kept, FIELD_COPY) == 0 || take_copy(kept, out);
}

void kept_close(struct kept *kept)
{
    buffer_done(&kept->record);
}
