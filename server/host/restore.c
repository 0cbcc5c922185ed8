/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds a data folder from a snapshot. backup_read loads the rows; recover_alone makes the new ensemble.
 *
 * Invariant: the identity is written after the store and the log, so a half-built folder is no replica.
 */
#include "server/host/restore.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/disk.h"
#include "server/host/backup.h"
#include "server/host/identity.h"
#include "server/host/recover.h"
#include "server/log/log.h"
#include "server/store/snapshot.h"
#include "server/store/store.h"
#include "server/tree/tree.h"

#define PATH_BYTES (CONFIG_PATH_BYTES + 32u)

/* The last applied entry of the restored tree. */
struct restored {
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
};

static void on_wake(void *arg)
{
    (void)arg; /* called by the store thread; make_room polls instead */
}

/* Blocks while the store is full: rows arrive faster than the disk can write them. */
static void make_room(void *arg)
{
    struct store *store = arg;

    store_poll(store, clock_monotonic_ms(), 0);
    while (store_is_full(store)) {
        (void)poll(NULL, 0, 1);
        store_poll(store, clock_monotonic_ms(), 0);
    }
}

static enum err restore_store(const struct config *config, const char *path, struct restored *out,
                              struct buffer *error)
{
    char folder[PATH_BYTES];
    struct store_options options = {.folder = folder, .wake = on_wake};
    struct store *store = NULL;
    struct tree *tree = NULL;
    enum err err = ERR_OK;
    struct kv kv;

    (void)snprintf(folder, sizeof(folder), "%s/store", config->data);
    err = store_open(&options, &store, error);
    if (err != ERR_OK) {
        return err;
    }
    kv = store_kv(store);
    err = backup_read(path, &kv, make_room, store, error);
    tree = err == ERR_OK ? tree_new(&kv) : NULL;
    if (tree != NULL) {
        *out = (struct restored){.index = tree_applied_index(tree),
                                 .term = tree_applied_term(tree),
                                 .time_ns = tree_applied_time_ns(tree)};
    }
    tree_free(tree);
    store_close(store);
    return err != ERR_OK ? err : tree != NULL ? ERR_OK : ERR_MEMORY;
}

/* Creates an empty log that starts after the snapshot. */
static enum err restore_log(const struct config *config, const struct restored *at,
                            struct buffer *error)
{
    char folder[PATH_BYTES];
    const struct log_options options = {
        .folder = folder, .io = &log_io_system, .segment_bytes = config_segment_bytes(config)};
    struct log_state state;
    struct log *log = NULL;
    enum err err = ERR_OK;

    (void)snprintf(folder, sizeof(folder), "%s/log", config->data);
    err = log_open(&options, &log, &state, error);
    if (err == ERR_OK) {
        err = log_reset(log, at->index, at->term);
    }
    log_close(log);
    return err;
}

static enum err make_identity(const struct config *config, const struct restored *at,
                              struct buffer *error)
{
    struct replica_identity identity = {.formed = true, .founded_ns = at->time_ns};
    const struct raft_member *self = raft_members_find(&config->members, config->id);
    struct {
        uint64_t incarnation;
        uint8_t ensemble[ENSEMBLE_ID_BYTES];
    } random;

    if (getrandom(&random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
        (void)buffer_printf(error, "cannot get random bytes");
        return ERR_IO;
    }
    identity.id = config->id;
    identity.incarnation = random.incarnation | 1; /* 0 means none */
    memcpy(identity.ensemble, random.ensemble, ENSEMBLE_ID_BYTES);
    identity.founders = (struct raft_members){.count = 1, .last_id = config->id};
    identity.founders.member[0] = *self;
    identity.founders.member[0].incarnation = identity.incarnation;
    return identity_save(config->data, &identity, error);
}

static enum err check_empty(const struct config *config, struct buffer *error)
{
    static const char *const names[] = {"identity", "log", "store"};
    char path[PATH_BYTES];

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", config->data, names[i]);
        if (access(path, F_OK) == 0) {
            (void)buffer_printf(error,
                                "%s already holds data of a replica: restore into an empty folder",
                                config->data);
            return ERR_EXISTS;
        }
    }
    return ERR_OK;
}

/* Creates the store and the log. Removes both on an error. */
static enum err fill(const struct config *config, const char *path, struct restored *out,
                     struct buffer *error)
{
    char folder[PATH_BYTES];
    enum err err = restore_store(config, path, out, error);

    if (err == ERR_OK) {
        err = restore_log(config, out, error);
    }
    if (err != ERR_OK) {
        (void)snprintf(folder, sizeof(folder), "%s/store", config->data);
        (void)disk_remove_folder(folder);
        (void)snprintf(folder, sizeof(folder), "%s/log", config->data);
        (void)disk_remove_folder(folder);
    }
    return err;
}

enum err restore(const struct config *config, const char *path, struct buffer *text,
                 struct buffer *error)
{
    enum recover_result result = RECOVER_NEEDED;
    struct restored at = {.index = 0};
    struct buffer report = {0};
    int lock_fd = -1;
    enum err err = check_empty(config, error);

    if (err == ERR_OK) {
        err = identity_lock(config->data, &lock_fd, error);
    }
    if (err == ERR_OK) {
        err = fill(config, path, &at, error);
    }
    if (err == ERR_OK) {
        err = make_identity(config, &at, error);
    }
    if (lock_fd >= 0) {
        (void)close(lock_fd);
    }
    /* The snapshot names the members of the old ensemble, so this replica must leave that ensemble. */
    if (err == ERR_OK) {
        err = recover_alone(config, /* yes */ true, &result, &report, error);
    }
    buffer_done(&report);
    if (err != ERR_OK) {
        if (error->len == 0) {
            (void)buffer_printf(error, "cannot restore into %s: %s", config->data, err_text(err));
        }
        return err;
    }
    return buffer_printf(
        text,
        "Restored as of entry %" PRIu64 ". Start this replica: it is an ensemble of its own.\n"
        "Add the others with empty folders: quorumd --join, then quorumctl members add.\n"
        "Hosts with keys can connect only if the snapshot was saved --with-keys. Otherwise add\n"
        "each key again, with its options: quorumctl key add NAME --file FILE.\n",
        at.index);
}
