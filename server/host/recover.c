/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns one surviving replica into an ensemble of its own. Opens identity, log, tree and store as a start would.
 *
 * Invariants:
 *   1. Nothing is changed until all checks have passed.
 *   2. The log never gets the new members while the identity still names the old ensemble.
 */
#include "server/host/recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/logging.h"
#include "common/base/version.h"
#include "server/base/newest_members.h"
#include "server/checkpoints/inspect.h"
#include "server/host/data.h"
#include "server/tree/tree.h"

#define LINEAGE_FILE "lineage"
#define ID_HINT      "with the line 'lineage' of .quorumfs/status in one of their mounts.\n"

#define READ_BYTES     (1u * MIB)
#define READ_COUNT     512u
#define CLOCK_SLACK_NS INT64_C(60000000000) /* the clocks of healthy hosts differ by less */
#define BLIND_SKIP \
    (UINT64_C(1) << 40) /* entries to skip if the clock is wrong: a year at 30,000 a second */

struct survivor {
    const struct config *config;
    int lock_fd;
    struct data data;
    bool is_damaged; /* the log is damaged, so it is open read-only until begin_anew runs */
    struct tree *tree;
    struct newest_members newest;
    struct take_over take_over;
    struct lineage old_lineage; /* of the ensemble that this replica leaves */
    uint64_t blocked_index;     /* the first entry that needs a damaged row, or 0 */
};

/* ---- opening ---- */

/* Must run before anything is opened, because opening creates missing files. */
static enum err check_dir(const struct survivor *survivor, struct buffer *error)
{
    if (!data_has(survivor->data.dir, "identity")) {
        return EXPLAIN(error, ERR_INVALID, "%s holds no replica", survivor->data.dir);
    }
    if (data_has(survivor->data.dir, "incoming.complete")) {
        return EXPLAIN(error, ERR_INVALID,
                       "%s holds a snapshot that is not installed yet: start this replica, stop it "
                       "after it has "
                       "installed the snapshot, and try again",
                       survivor->data.dir);
    }
    if (data_has(survivor->data.dir, "store.dropped")) {
        return EXPLAIN(error, ERR_INVALID,
                       "%s has no tree, because it was waiting for a snapshot: recover another "
                       "replica",
                       survivor->data.dir);
    }
    return ERR_OK;
}

static enum err open_identity(struct survivor *survivor, struct buffer *error)
{
    const struct config *config = survivor->config;
    enum err err = identity_open(config->data, config->id, 1 /* unused: the identity exists */,
                                 &survivor->data.identity, error);

    if (err == ERR_OK && !survivor->data.identity.formed) {
        return EXPLAIN(error, ERR_INVALID, "the replica in %s never belonged to an ensemble",
                       config->data);
    }
    return err;
}

static enum err new_ensemble(struct survivor *survivor, struct buffer *error)
{
    struct replica_identity *identity = &survivor->data.identity;

    if (getrandom(identity->ensemble, ENSEMBLE_ID_BYTES, 0) != (ssize_t)ENSEMBLE_ID_BYTES) {
        return EXPLAIN(error, ERR_IO, "cannot get random bytes for the id of the ensemble");
    }
    return identity_save(survivor->data.dir, identity, error);
}

/* Opens the log. A damaged log is an error unless `yes` is set. With `yes`, a damaged log is opened read-only and
 * truncated only in memory. So the files stay unchanged until all checks have passed. */
static enum err open_log(struct survivor *survivor, bool yes, struct buffer *error)
{
    struct data *data = &survivor->data;
    enum err err =
        data_open_log(survivor->config, /* flags */ 0, &data->log, &data->log_state, error);

    if (err != ERR_CORRUPT || !yes) {
        return err;
    }
    buffer_clear(error);
    survivor->is_damaged = true;
    err = data_open_log(survivor->config, DATA_LOG_READ_ONLY | DATA_LOG_GIVE_UP_DAMAGED, &data->log,
                        &data->log_state, error);
    if (err == ERR_OK) {
        data_extend_log(data, survivor->config);
    }
    return err;
}

static enum err open_tree(struct survivor *survivor, struct buffer *error)
{
    struct data *data = &survivor->data;
    enum err err = data_open_store(data->dir, (struct store_options){0}, &data->store, error);

    if (err != ERR_OK) {
        return err;
    }
    const struct kv kv = store_kv(data->store);
    survivor->tree = tree_new(&kv);
    return survivor->tree != NULL ? ERR_OK : data_explain_no_tree(data, error);
}

/* True if the log may end before the tree: it was damaged, or a recovery was interrupted. */
static bool is_log_superseded(const struct survivor *survivor)
{
    const struct log_state *state = &survivor->data.log_state;
    uint64_t applied = tree_applied_index(survivor->tree);

    return state->last_index < applied && (state->gave_up || state->lost_index >= applied ||
                                           tree_origin(survivor->tree).index == applied);
}

/* Refuses a log that does not match the tree. A normal start does the same. Even an ensemble of one could not run on
 * such a log. */
static enum err check_log_matches(struct survivor *survivor, struct buffer *error)
{
    const struct log_state *state = &survivor->data.log_state;
    uint64_t applied = tree_applied_index(survivor->tree);
    uint64_t term = 0;

    if (state->last_index == 0 || state->first_index > applied + 1 || state->last_index < applied ||
        log_term(survivor->data.log, applied, &term) != ERR_OK ||
        term != tree_applied_term(survivor->tree)) {
        return data_explain_mismatch(&survivor->data, applied, error);
    }
    return ERR_OK;
}

static enum err open_all(struct survivor *survivor, bool yes, struct buffer *error)
{
    enum err err = check_dir(survivor, error);

    if (err == ERR_OK) {
        err = identity_lock(survivor->data.dir, &survivor->lock_fd, error);
    }
    if (err == ERR_OK) {
        err = open_identity(survivor, error);
    }
    if (err == ERR_OK) {
        err = open_log(survivor, yes, error);
    }
    if (err == ERR_OK) {
        err = open_tree(survivor, error);
    }
    if (err != ERR_OK || is_log_superseded(survivor)) {
        return err;
    }
    return check_log_matches(survivor, error);
}

/* ---- the old members ---- */

static enum err find_members(struct survivor *survivor, struct buffer *error)
{
    enum err err = data_find_members(&survivor->data, survivor->tree, &survivor->newest);

    if (err != ERR_OK) {
        buffer_printf(error, "cannot read the members in %s: %s", survivor->data.dir,
                      err_text(err));
    }
    return err;
}

/* Finds this replica among the members. Returns NULL if the replica was removed. Also returns NULL if the member with
 * this id had a different data directory. */
static const struct raft_member *find_self(const struct survivor *survivor)
{
    const struct raft_member *self =
        raft_members_find(&survivor->newest.members, survivor->data.identity.id);

    return self != NULL && !self->leaving &&
                   self->incarnation == survivor->data.identity.incarnation
               ? self
               : NULL;
}

/* ---- the lineage ---- */

/* After an interrupted recovery the identity has a new id, and only the file knows the one that the hosts have. */
static enum err find_lineage(struct survivor *survivor, struct buffer *error)
{
    const struct data_path path = data_path(survivor->data.dir, LINEAGE_FILE);
    struct lineage *lineage = &survivor->old_lineage;

    *lineage = tree_origin(survivor->tree).lineage;
    if (!lineage->is_known) {
        lineage->is_known = true;
        memcpy(lineage->id, survivor->data.identity.ensemble, ENSEMBLE_ID_BYTES);
    }
    FILE *file = fopen(path.text, "re");
    bool is_read = file == NULL && errno == ENOENT;
    if (file != NULL) {
        is_read = fread(lineage->id, ENSEMBLE_ID_BYTES, 1, file) == 1;
        (void)fclose(file);
    }
    if (!is_read) {
        return EXPLAIN(error, ERR_IO,
                       "cannot read %s: remove it, and use --take-over=ID if hosts are to follow",
                       path.text);
    }
    if (survivor->take_over.is_wanted && !survivor->take_over.lineage.is_known) {
        survivor->take_over.lineage = *lineage;
    }
    return ERR_OK;
}

static enum err save_lineage(const struct survivor *survivor, struct buffer *error)
{
    const struct data_path path = data_path(survivor->data.dir, LINEAGE_FILE);
    enum err err = disk_err(disk_replace(path.text, survivor->old_lineage.id, ENSEMBLE_ID_BYTES));

    if (err != ERR_OK) {
        return EXPLAIN(error, err, "cannot write %s: %s", path.text, err_text(err));
    }
    return ERR_OK;
}

static enum err remove_lineage(const char *dir)
{
    return disk_err(unlink(data_path(dir, LINEAGE_FILE).text) == 0 ? disk_sync(dir) : -1);
}

/* True if the take-over names other hosts than those that use this replica. That needs a new ensemble. */
static bool changes_lineage(const struct survivor *survivor)
{
    return survivor->take_over.is_wanted &&
           memcmp(survivor->take_over.lineage.id, survivor->old_lineage.id, ENSEMBLE_ID_BYTES) != 0;
}

/* ---- applying the log ---- */

/* A damaged row ends a trial by a longjmp, so this struct owns the entries. */
struct replay {
    struct log *log;
    struct tree *tree;
    struct store *store; /* NULL in a trial, whose changes stay in memory */
    uint64_t last_index;
    uint64_t index; /* of the entry that is being applied, or 0 */
    struct raft_entry *entries[READ_COUNT];
    size_t count;
};

static void drop_entries(struct replay *replay)
{
    while (replay->count > 0) {
        raft_entry_unref(replay->entries[--replay->count]);
    }
}

static enum err apply_entry(const struct replay *replay, const struct raft_entry *entry)
{
    const struct tree_entry tree_entry = {.index = entry->index,
                                          .term = entry->term,
                                          .time_ns = entry->time_ns,
                                          .command = entry->type == RAFT_ENTRY_COMMAND,
                                          .data = entry->data,
                                          .len = entry->len};
    struct tree_result result;

    if (tree_feature_level(replay->tree) > FEATURE_LEVEL_MAX) {
        return ERR_UNSUPPORTED;
    }
    if (entry->type == RAFT_ENTRY_MEMBERS) {
        tree_members_set(replay->tree, entry->index, entry->data, entry->len);
    }
    while (!tree_apply(replay->tree, &tree_entry, &result)) {
        /* A large entry takes several calls. */
    }
    return replay->store == NULL || data_await_store(replay->store) ? ERR_OK : ERR_NO_SPACE;
}

static enum err apply_log(struct replay *replay)
{
    enum err err = ERR_OK;

    while (err == ERR_OK && tree_applied_index(replay->tree) < replay->last_index) {
        uint64_t applied = tree_applied_index(replay->tree);
        err = log_read(replay->log, applied + 1, READ_BYTES,
                       (size_t)MIN(READ_COUNT, replay->last_index - applied), replay->entries,
                       &replay->count);
        for (size_t i = 0; i < replay->count && err == ERR_OK; i++) {
            replay->index = replay->entries[i]->index;
            err = apply_entry(replay, replay->entries[i]);
        }
        replay->index = 0;
        drop_entries(replay);
    }
    return err;
}

static enum err try_log(void *arg, struct tree *tree, const struct kv *kv)
{
    struct replay *replay = arg;

    (void)kv;
    replay->tree = tree;
    return apply_log(replay);
}

/* Applies the log to a tree that is thrown away, because a damaged row leaves an entry half applied. */
static uint64_t find_blocked_entry(const struct data *data)
{
    struct replay replay = {.log = data->log, .last_index = data->log_state.last_index};

    if (store_is_damaged(data->store)) {
        (void)inspect_store(data_path(data->dir, "store").text, try_log, &replay);
        drop_entries(&replay);
    }
    return replay.index;
}

static uint64_t last_kept_index(const struct survivor *survivor)
{
    return survivor->blocked_index != 0 ? survivor->blocked_index - 1
                                        : survivor->data.log_state.last_index;
}

/* ---- the report ---- */

static void print_ensemble(struct buffer *text, const char *before, const struct survivor *survivor)
{
    buffer_printf(text, "%s", before);
    for (size_t i = 0; i < ENSEMBLE_ID_BYTES; i++) {
        buffer_printf(text, "%02x", survivor->data.identity.ensemble[i]);
    }
    buffer_printf(text, "\n");
}

static void print_members(struct buffer *text, const struct survivor *survivor)
{
    for (size_t i = 0; i < survivor->newest.members.count; i++) {
        const struct raft_member *member = &survivor->newest.members.member[i];
        bool stays = member == find_self(survivor);
        buffer_printf(text, "  member %-5" PRIu64 " %-8s %-7s %s\n", member->id,
                      member->voter ? "voter" : "learner", stays ? "stays" : "dropped",
                      member->address);
    }
}

static void describe_survivor(struct buffer *text, const struct survivor *survivor)
{
    buffer_printf(text, "replica        %" PRIu64 ", data in %s\n", survivor->data.identity.id,
                  survivor->data.dir);
    print_ensemble(text, "ensemble       ", survivor);
    buffer_printf(text,
                  "applied index  %" PRIu64 "\n"
                  "last in log    %" PRIu64 ", term %" PRIu64 "\n"
                  "members        as of entry %" PRIu64 "\n",
                  tree_applied_index(survivor->tree), survivor->data.log_state.last_index,
                  survivor->data.log_state.last_term, survivor->newest.index);
    if (survivor->data.log_state.lost_index != 0) {
        buffer_printf(text,
                      "lost from log  all later entries, up to %" PRIu64 ", term %" PRIu64 "\n",
                      survivor->data.log_state.lost_index, survivor->data.log_state.lost_term);
    }
    print_members(text, survivor);
}

static void describe_consequences(struct buffer *text, const struct survivor *survivor)
{
    const struct raft_member *self = find_self(survivor);

    if (self == NULL) {
        buffer_printf(
            text, "This replica was removed from the ensemble: its log lacks all later changes.\n");
    } else if (!self->voter) {
        buffer_printf(text, "This replica was a learner: its log may lack committed entries.\n");
    }
    if (data_has(survivor->data.dir, "diverged")) {
        buffer_printf(text, "The tree of this replica differed from that of the majority: choose "
                            "another one if you can.\n");
    }
    buffer_printf(text,
                  "All entries up to %" PRIu64
                  " will count as committed; later entries of other members are lost.\n"
                  "The other members will be refused: never start them again with their old "
                  "data directories.\n",
                  MAX(last_kept_index(survivor), tree_applied_index(survivor->tree)));
    if (survivor->take_over.is_wanted) {
        recover_describe_take_over(&survivor->take_over.lineage, text);
    } else {
        buffer_printf(text, "Running mounts and agents will refuse the new ensemble, because "
                            "--take-over is not given.\n");
    }
}

/* ---- the recovery ---- */

/* Returns a member list with this replica as the only voter. Ids that were used before stay reserved. */
static struct raft_members members_alone(const struct survivor *survivor)
{
    const struct replica_identity *identity = &survivor->data.identity;
    const struct raft_member *known = find_self(survivor);
    struct raft_members members = {.last_id = MAX(survivor->newest.members.last_id, identity->id),
                                   .count = 1};
    struct raft_member *self = &members.member[0];

    if (known == NULL) {
        known = raft_members_find(&survivor->config->members, identity->id);
    }
    *self = (struct raft_member){
        .id = identity->id, .incarnation = identity->incarnation, .voter = true};
    if (known != NULL) {
        memcpy(self->address, known->address, sizeof(self->address));
    }

    return members;
}

static enum err append_members(struct survivor *survivor)
{
    const struct log_state *state = &survivor->data.log_state;
    const struct raft_members members = members_alone(survivor);
    uint64_t term = MAX(MAX(state->term, tree_applied_term(survivor->tree)), state->lost_term) + 1;
    int64_t now_ns = clock_realtime_ns();
    int64_t time_ns = MAX(MAX(state->last_time_ns, tree_applied_time_ns(survivor->tree)), now_ns);
    enum err err = log_save_term(survivor->data.log, term, survivor->data.identity.id);

    if (err != ERR_OK) {
        return err;
    }
    return data_append_members(survivor->data.log, &members, tree_applied_index(survivor->tree) + 1,
                               term, time_ns);
}

/* Returns the microseconds since 1970. No ensemble makes a million entries in each second, so that is above the indexes
 * of all earlier ensembles, even of those that were restored from the same file. It stays below 2^53, as JSON needs. */
static uint64_t unused_index(const struct tree *tree)
{
    int64_t now_ns = MAX(clock_realtime_ns(), 0);
    uint64_t now_us = (uint64_t)now_ns / 1000;

    if (now_us > tree_applied_index(tree) &&
        now_ns + CLOCK_SLACK_NS >= tree_applied_time_ns(tree)) {
        return now_us;
    }
    log_warn("recover", "clock_behind",
             "reason=\"the data is newer than this host's clock, so fences may not exceed those of "
             "an earlier restore\" action=\"continuing; check the clock\"");
    return MAX(now_us, tree_applied_index(tree)) + BLIND_SKIP;
}

/* Steps 2 to 5 of recover.h. */
static enum err begin_anew(struct survivor *survivor, struct buffer *error)
{
    struct data *data = &survivor->data;
    enum err err = apply_log(&(struct replay){.log = data->log,
                                              .tree = survivor->tree,
                                              .store = data->store,
                                              .last_index = last_kept_index(survivor)});

    if (err != ERR_OK) {
        return err;
    }
    tree_set_origin(survivor->tree, &(struct tree_origin){.index = unused_index(survivor->tree),
                                                          .lineage = survivor->take_over.lineage});
    err = store_close(data->store);
    data->store = NULL; /* Only the tree's counters are used from here on. */
    if (err == ERR_OK) {
        err = remove_lineage(data->dir);
    }
    if (err == ERR_OK && survivor->is_damaged) {
        log_close(data->log);
        data->log = NULL;
        err = data_open_log(survivor->config, DATA_LOG_GIVE_UP_DAMAGED, &data->log,
                            &data->log_state, error);
    }
    if (err == ERR_OK) {
        err = log_reset(data->log, tree_applied_index(survivor->tree),
                        tree_applied_term(survivor->tree));
    }
    if (err != ERR_OK) {
        return err;
    }
    return append_members(survivor);
}

static enum err form_ensemble(struct survivor *survivor, struct buffer *text, struct buffer *error)
{
    enum err err = save_lineage(survivor, error);

    if (err == ERR_OK) {
        err = new_ensemble(survivor, error);
    }
    if (err != ERR_OK) {
        return err;
    }
    err = begin_anew(survivor, error);
    if (err != ERR_OK) {
        buffer_clear(error);
        return EXPLAIN(
            error, err,
            "cannot write the tree and the log in %s: %s; this replica has left its ensemble "
            "but has not formed a new one: run the command again",
            survivor->data.dir, err_text(err));
    }
    print_ensemble(text, "This replica is now the only member of the ensemble ", survivor);
    return identity_clear_diverged(survivor->data.dir, error);
}

/* Describes the surviving replica. Recovers it if recovery is needed and the operator has confirmed it with `yes`. */
static enum err decide(struct survivor *survivor, bool yes, enum recover_result *out,
                       struct buffer *text, struct buffer *error)
{
    const struct data *data = &survivor->data;
    /* A replica that is the only voter needs no recovery, unless its directory is marked as diverged. Then the directory is
     * an old copy, from before the ensemble gained members, and recovery must give it a new ensemble of its own. */
    bool is_alone = newest_members_is_alone(&survivor->newest, &data->log_state, &data->identity) &&
                    !data_has(data->dir, "diverged") && !data->log_state.gave_up &&
                    !is_log_superseded(survivor) && survivor->blocked_index == 0 &&
                    !changes_lineage(survivor);

    describe_survivor(text, survivor);
    if (data->log_state.gave_up) {
        buffer_printf(text,
                      "The log was damaged: everything after its last intact entry is lost.\n");
    }
    if (survivor->blocked_index != 0) {
        buffer_printf(
            text,
            "Entry %" PRIu64 " needs a damaged row. Recovery discards the entries %" PRIu64
            " to %" PRIu64 ", which may include acknowledged changes.\n"
            "The store stays damaged: copy the intact files, and then restore a backup.\n",
            survivor->blocked_index, survivor->blocked_index, data->log_state.last_index);
    }
    if (is_alone) {
        *out = RECOVER_NOT_NEEDED;
        buffer_printf(
            text, "This replica is the only voter: it needs no recovery. Nothing was changed.\n");
        if (survivor->take_over.is_wanted) {
            buffer_printf(text, "If running hosts refuse it, use --take-over=ID,\n" ID_HINT);
        }
    } else {
        *out = yes ? RECOVER_DONE : RECOVER_NEEDED;
        describe_consequences(text, survivor);
    }
    return yes && !is_alone ? form_ensemble(survivor, text, error) : ERR_OK;
}

static enum err recover(struct survivor survivor, bool yes, enum recover_result *out,
                        struct buffer *text, struct buffer *error)
{
    const struct config *config = survivor.config;

    survivor.lock_fd = -1;
    survivor.data.dir = config->data;
    *out = RECOVER_NEEDED;
    enum err err = open_all(&survivor, yes, error);
    if (err == ERR_OK) {
        err = find_members(&survivor, error);
    }
    if (err == ERR_OK) {
        err = find_lineage(&survivor, error);
    }
    if (err == ERR_OK) {
        survivor.blocked_index = find_blocked_entry(&survivor.data);
        err = decide(&survivor, yes, out, text, error);
    }
    tree_free(survivor.tree);
    data_close(&survivor.data);
    if (survivor.lock_fd >= 0) {
        (void)close(survivor.lock_fd);
    }
    if (err != ERR_OK && error->len == 0) {
        buffer_printf(error, "cannot inspect %s: %s", config->data, err_text(err));
    }
    return err;
}

enum err recover_alone(const struct config *config, bool yes, const struct take_over *take_over,
                       enum recover_result *out, struct buffer *text, struct buffer *error)
{
    return recover((struct survivor){.config = config, .take_over = *take_over}, yes, out, text,
                   error);
}

enum err recover_restored(const struct config *config, const struct lineage *lineage,
                          struct buffer *error)
{
    enum recover_result result = RECOVER_NEEDED;
    const struct take_over take_over = {.is_wanted = lineage->is_known, .lineage = *lineage};
    struct buffer text = {0};
    enum err err = recover((struct survivor){.config = config, .take_over = take_over},
                           /* yes */ true, &result, &text, error);

    buffer_done(&text);
    return err;
}

void recover_describe_take_over(const struct lineage *lineage, struct buffer *text)
{
    buffer_printf(text,
                  "Warning: running mounts and agents of the lineage %016" PRIx64 "%016" PRIx64 "\n"
                  "will follow this ensemble as soon as it starts, and\n"
                  "agents will install its older state on their hosts. Newer locks are lost, and\n"
                  "those of dead hosts stay until their session timeout.\n"
                  "Permanently stop the replicas of the previous ensemble.\n"
                  "If an earlier restore or recovery lacked --take-over, hosts started since then\n"
                  "have another lineage, and will refuse this ensemble. To let them follow, run\n"
                  "quorumd with --recover-alone --yes --take-over=ID,\n" ID_HINT,
                  get_be64(lineage->id), get_be64(lineage->id + 8));
}
