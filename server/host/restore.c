/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds a data directory from a snapshot. backup_read loads the rows, and recover_restored creates the new ensemble.
 *
 * Invariant: the identity file is written after the store and the log, so a half-built directory is never mistaken for a
 * replica.
 */
#include "server/host/restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "server/checkpoints/backup.h"
#include "server/host/data.h"
#include "server/host/recover.h"
#include "server/tree/key_rows.h"
#include "server/tree/tree.h"

/* The last applied entry of the restored tree, and the ensemble that it replaces. */
struct restored {
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
    uint32_t feature_level;
    bool takes_over;
    struct lineage lineage;     /* known only for a take-over */
    const char *const *dropped; /* the names of the keys that lose their secrets, and a NULL */
    struct buffer keys;         /* a line for each host key that works */
    struct buffer awaiting;     /* a line for each one that awaits a secret */
};

struct loading {
    struct store *store;
    struct kv rows;
    bool is_blocked; /* the disk is full, so all further rows are skipped */
    const char *const *dropped;
    uint8_t filler[KEY_SECRET_BYTES]; /* random, and forgotten after the restore */
    struct buffer value;
};

static bool is_dropped(const struct loading *loading, const void *key, size_t key_len,
                       const void *value, size_t value_len)
{
    for (const char *const *name = loading->dropped; *name != NULL; name++) {
        if (tree_key_row_has_name(key, key_len, value, value_len, *name)) {
            return true;
        }
    }
    return false;
}

static void put_without_secret(struct loading *loading, const uint8_t *key, size_t key_len,
                               const void *value, size_t value_len)
{
    struct buffer *copy = &loading->value;

    buffer_clear(copy);
    buffer_append(copy, value, value_len);
    tree_key_row_drop_secret(key, key_len, copy->data, copy->len, loading->filler);
    loading->rows.put(loading->rows.context, key, key_len, copy->data, copy->len);
}

static void put_row(void *context, const void *key, size_t key_len, const void *value,
                    size_t value_len)
{
    struct loading *loading = context;
    const uint8_t *bytes = key;

    if (loading->is_blocked) {
        return;
    }
    if (bytes[0] == BACKUP_KEY_MARK && tree_row_is_secret(bytes + 1, key_len - 1)) {
        put_without_secret(loading, bytes + 1, key_len - 1, value, value_len);
    } else if (is_dropped(loading, key, key_len, value, value_len)) {
        put_without_secret(loading, key, key_len, value, value_len);
    } else {
        loading->rows.put(loading->rows.context, key, key_len, value, value_len);
    }
}

/* Waits while the store is full, because rows arrive faster than the disk can write them. */
static void make_room(void *arg)
{
    struct loading *loading = arg;

    loading->is_blocked = loading->is_blocked || !data_await_store(loading->store);
}

static bool name_key(void *arg, const struct tree_client_key *key)
{
    struct restored *at = arg;

    buffer_printf(key->added_ns < 0 ? &at->awaiting : &at->keys, "    %s\n", key->name);
    return true;
}

/* A mistyped name would leave a revoked key working. */
static enum err list_keys(struct tree *tree, struct restored *out, struct buffer *error)
{
    struct tree_client_key key;

    for (const char *const *name = out->dropped; *name != NULL; name++) {
        if (!tree_client_key_find(tree, *name, &key)) {
            return EXPLAIN(error, ERR_CONFIG, "--drop-key: the snapshot has no key '%s'", *name);
        }
    }
    tree_client_keys(tree, /* after */ 0, name_key, out);
    return ERR_OK;
}

static enum err load_rows(struct loading *loading, const char *path, struct restored *out,
                          struct buffer *error)
{
    if (getrandom(loading->filler, KEY_SECRET_BYTES, 0) != (ssize_t)KEY_SECRET_BYTES) {
        return EXPLAIN(error, ERR_IO, "cannot get random bytes");
    }
    enum err err =
        backup_read(path, &(struct kv){.context = loading, .put = put_row}, make_room, loading,
                    out->takes_over && !out->lineage.is_known ? &out->lineage : NULL, error);
    buffer_done(&loading->value);
    TRY(err);
    return loading->is_blocked ? ERR_NO_SPACE : ERR_OK;
}

static enum err restore_store(const struct config *config, const char *path, struct restored *out,
                              struct buffer *error)
{
    struct store *store = NULL;
    enum err err = data_open_store(config->data, (struct store_options){0}, &store, error);

    if (err != ERR_OK) {
        return err;
    }
    struct loading loading = {.store = store, .rows = store_kv(store), .dropped = out->dropped};
    err = load_rows(&loading, path, out, error);
    if (err == ERR_OK && out->takes_over && !out->lineage.is_known) {
        err = EXPLAIN(
            error, ERR_CONFIG,
            "%s was saved by an older release, and does not name its ensemble: use --take-over=ID, "
            "with the line 'lineage' of .quorumfs/status in a running mount",
            path);
    }
    struct tree *tree = err == ERR_OK ? tree_new(&loading.rows) : NULL;
    if (tree != NULL) {
        out->index = tree_applied_index(tree);
        out->term = tree_applied_term(tree);
        out->time_ns = tree_applied_time_ns(tree);
        out->feature_level = tree_feature_level(tree);
        err = list_keys(tree, out, error);
    } else if (err == ERR_OK) {
        err = ERR_CORRUPT;
    }
    tree_free(tree);
    enum err closed = store_close(store);
    return err != ERR_OK ? err : closed;
}

static enum err make_identity(const struct config *config, const struct restored *at,
                              struct buffer *error)
{
    struct replica_identity identity = {
        .id = config->id, .formed = true, .founded_ns = at->time_ns};
    const struct raft_member *self = raft_members_find(&config->members, config->id);
    struct {
        uint64_t incarnation;
        uint8_t ensemble[ENSEMBLE_ID_BYTES];
    } random;

    if (getrandom(&random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
        return EXPLAIN(error, ERR_IO, "cannot get random bytes");
    }
    identity.incarnation = random.incarnation | 1; /* 0 means none */
    memcpy(identity.ensemble, random.ensemble, ENSEMBLE_ID_BYTES);
    identity.founders = (struct raft_members){.count = 1, .last_id = config->id};
    identity.founders.member[0] = *self;
    identity.founders.member[0].incarnation = identity.incarnation;
    return identity_save(config->data, &identity, error);
}

/* Creates the store, and an empty log that starts after the snapshot. Removes both on an error. */
static enum err fill(const struct config *config, const char *path, struct restored *out,
                     struct buffer *error)
{
    struct log_state state;
    struct log *log = NULL;
    enum err err = restore_store(config, path, out, error);

    if (err == ERR_OK) {
        err = data_open_log(config, /* flags */ 0, &log, &state, error);
    }
    if (err == ERR_OK) {
        err = log_reset(log, out->index, out->term);
    }
    log_close(log);
    if (err != ERR_OK) {
        (void)disk_remove_dir(data_path(config->data, "store").text);
        (void)disk_remove_dir(data_path(config->data, "log").text);
    }
    return err;
}

static enum err make_replica(const struct config *config, const char *path, struct restored *at,
                             struct buffer *error)
{
    int lock_fd = -1;

    if (data_has(config->data, "identity") || data_has(config->data, "log") ||
        data_has(config->data, "store")) {
        return EXPLAIN(error, ERR_EXISTS,
                       "%s already holds data of a replica: restore into an empty directory",
                       config->data);
    }
    enum err err = identity_lock(config->data, &lock_fd, error);
    if (err == ERR_OK) {
        err = fill(config, path, at, error);
    }
    if (err == ERR_OK) {
        err = make_identity(config, at, error);
    }
    if (lock_fd >= 0) {
        (void)close(lock_fd);
    }
    /* The snapshot names the members of the old ensemble, so this replica must leave that ensemble. */
    if (err == ERR_OK) {
        err = recover_restored(config, &at->lineage, error);
    }
    if (err != ERR_OK && error->len == 0) {
        buffer_printf(error, "cannot restore into %s: %s", config->data, err_text(err));
    }
    return err;
}

/* A snapshot cannot know which of its keys were revoked later, so the operator must see them before any host can connect. */
static void describe_keys(const struct restored *at, struct buffer *text)
{
    if (at->keys.len == 0) {
        buffer_printf(text, "The snapshot has no keys that work. Add the key of each host again:\n"
                            "quorumctl key add NAME --file FILE.\n");
    }
    if (at->keys.len == 0 && at->awaiting.len == 0 && at->feature_level < FEATURE_AWAITED_SECRETS) {
        buffer_printf(
            text, "Warning: it lacks their limits too, so a plain `key add` lets a host write the\n"
                  "whole tree. Give each key the limits that the nightly timer has listed in the\n"
                  "snapshot's .keys file.\n");
    }
    if (at->awaiting.len != 0) {
        buffer_printf(
            text, "These keys have no secret, and keep their limits when they are added again:\n%s",
            (const char *)at->awaiting.data);
    }
    if (at->awaiting.len != 0 && at->feature_level < FEATURE_AWAITED_SECRETS) {
        buffer_printf(
            text,
            "But while 'feature_level' holds the level at %" PRIu32
            ", `key add` refuses them. Then\n"
            "note a key's limits in `quorumctl key ls`, run `quorumctl key rm NAME`, and add\n"
            "it with those limits.\n",
            at->feature_level);
    }
    if (at->keys.len != 0) {
        buffer_printf(
            text,
            "The snapshot has these keys, with the secrets that they had then:\n%s"
            "Warning: a key that was removed or replaced since then works again, and its new\n"
            "secret does not. If there is one, restore again with --drop-key NAME, or start\n"
            "with 'listen = none' and correct it before any host can connect.\n",
            (const char *)at->keys.data);
    }
}

static void describe(const struct restored *at, struct buffer *text)
{
    if (at->takes_over) {
        recover_describe_take_over(&at->lineage, text);
    }
    buffer_printf(text,
                  "Restored as of entry %" PRIu64
                  ". Start this replica: it is an ensemble of its own.\n"
                  "Add the others with empty directories and new ids: quorumctl members add.\n",
                  at->index);
    describe_keys(at, text);
}

enum err restore(const struct config *config, const char *path, const struct take_over *take_over,
                 const char *const *dropped_keys, struct buffer *text, struct buffer *error)
{
    struct restored at = {
        .takes_over = take_over->is_wanted, .lineage = take_over->lineage, .dropped = dropped_keys};
    enum err err = make_replica(config, path, &at, error);

    if (err == ERR_OK) {
        describe(&at, text);
    }
    buffer_done(&at.keys);
    buffer_done(&at.awaiting);
    return err;
}
