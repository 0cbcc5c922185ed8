/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries ZooKeeper's sessions into a closed ensemble, so that their clients see only a restart, and back.
 *
 * The sessions come before the nodes that they own, and stay pending until the copy is whole (server/tree/ops/move.c).
 * A repeated import first ends those of the earlier attempt, because ZooKeeper may have run in between.
 *
 * ZooKeeper computes each password from the id. So only the sessions that came from there can go back.
 *
 * Any myid works, and new sessions skip the imported ids. If a session of the ensemble already has one of them, all sessions
 * end. Above the limit of sessions, the import and its dry run fail before any change. After --give-up or a skipped node,
 * the sessions end before the ensemble opens. An import that keeps no sessions ends those of an earlier move if no member
 * has a client port, because their clients may have gone back to ZooKeeper.
 *
 * An export of / to files takes the imported sessions back if no member has a client port, and then keeps the zxids of all
 * nodes. The parents of the other sessions' nodes get a new pzxid.
 */
#include <stdlib.h>

#include "common/base/clock.h"
#include "fs/ctl/zookeeper/files/files.h"
#include "fs/ctl/zookeeper/migrate.h"

#define BATCH_SESSIONS 1000u /* in one log entry */

struct batch {
    size_t count;
    Wire__ImportedSession *pointers[BATCH_SESSIONS];
    Wire__ImportedSession rows[BATCH_SESSIONS];
    uint8_t passwords[BATCH_SESSIONS][PASSWORD_BYTES];
};

/* Calls each() for the sessions of the ensemble, until it fails. */
static enum err list_sessions(struct ctl *ctl,
                              enum err (*each)(void *arg, const Wire__Session *session), void *arg)
{
    uint64_t after = 0;

    TRY(ctl_ask(ctl, REQUEST_SYNC(), NULL));
    for (bool is_end = false; !is_end;) {
        AUTO_ANSWER Wire__Answer *page = NULL;
        TRY(ctl_ask(ctl, REQUEST_SESSIONS(after), &page));
        is_end = page->end || page->n_sessions == 0;
        for (size_t i = 0; i < page->n_sessions; i++) {
            after = page->sessions[i]->id;
            TRY(each(arg, page->sessions[i]));
        }
    }
    return ERR_OK;
}

/* ---- imports ---- */

static enum err end_if_pending(void *arg, const Wire__Session *session)
{
    struct pipeline *pipeline = arg;

    if (session->is_pending) {
        pipeline_add(pipeline, REQUEST_SESSION_KILL(session->id), /* item */ 0, /* bytes */ 0);
    }
    return pipeline->err;
}

static enum err end_if_parked(void *arg, const Wire__Session *session)
{
    struct pipeline *pipeline = arg;

    if (session->can_go_back) {
        pipeline_add(pipeline, REQUEST_SESSION_KILL(session->id), /* item */ 0, /* bytes */ 0);
    }
    return pipeline->err;
}

static enum err end_sessions(struct ctl *ctl,
                             enum err (*end_if)(void *arg, const Wire__Session *session),
                             uint64_t *out_count)
{
    struct pipeline pipeline = {.ctl = ctl, .harmless = ERR_SESSION_EXPIRED};
    enum err err = list_sessions(ctl, end_if, &pipeline);
    enum err failed = pipeline_wait(&pipeline);

    *out_count = pipeline.done;
    return err != ERR_OK ? err : failed;
}

enum err migrate_sessions_give_up(struct ctl *ctl, uint64_t *out_count)
{
    return end_sessions(ctl, end_if_pending, out_count);
}

/* Fills the batch with the next sessions of the image. */
static void fill_batch(struct image *image, struct batch *batch)
{
    uint64_t after = batch->count != 0 ? batch->rows[batch->count - 1].id : 0;
    const struct image_session *session = image_next_session(image, after);

    for (batch->count = 0; session != NULL && batch->count < BATCH_SESSIONS; batch->count++) {
        size_t i = batch->count;
        files_password(session->id, batch->passwords[i]);
        batch->rows[i] = *WIRE(ImportedSession, imported_session, .id = session->id,
                               .timeout_ms = (uint32_t)session->timeout_ms,
                               .password = wire_bytes(batch->passwords[i], PASSWORD_BYTES));
        batch->pointers[i] = &batch->rows[i];
        session = image_next_session(image, session->id);
    }
}

/* A session with many nodes ends in steps, and keeps its id until the last one. `patience_ms` allows for that. */
static enum err send_batch(struct ctl *ctl, struct batch *batch, uint32_t patience_ms)
{
    Wire__Request *request =
        REQUEST_ZXID(0, .n_sessions = batch->count, .sessions = batch->pointers);
    uint64_t end_ms = clock_monotonic_ms() + patience_ms;
    enum err err = ctl_ask(ctl, request, NULL);

    while (err == ERR_EXISTS && clock_monotonic_ms() < end_ms) {
        ctl_pause(ctl);
        err = ctl_ask(ctl, request, NULL);
    }
    return err;
}

static enum err send_sessions(struct migration *migration)
{
    struct ctl *ctl = migration->ctl;
    struct image *image = migration->image;
    AUTO_FREE struct batch *batch = xcalloc(1, sizeof *batch);
    uint64_t ended = 0;

    Wire__Move *move =
        WIRE(Move, move, .logged_zxid = image->zxid, .epoch_zxid = image->current_epoch_zxid);
    TRY(ctl_ask(ctl, REQUEST_ZXID(migration->zxid, .move = move), NULL));
    TRY(migrate_sessions_give_up(ctl, &ended));
    for (fill_batch(image, batch); batch->count != 0; fill_batch(image, batch)) {
        TRY(send_batch(ctl, batch, ended != 0 ? ctl->timeout_ms : 0));
    }
    return ERR_OK;
}

static void drop_sessions(struct migration *migration, const char *why)
{
    migration->sessions = (struct migrate_sessions){.why_not = why};
}

static enum err begin_import(struct migration *migration)
{
    uint64_t ended = 0;

    if (migration->sessions.are_copied && !migration->dry) {
        enum err err = send_sessions(migration);
        if (err != ERR_EXISTS && err != ERR_LIMIT) {
            return err;
        }
        drop_sessions(migration, err == ERR_LIMIT
                                     ? "they are too many for the ensemble"
                                     : "a session of the ensemble has one of their ids");
    }
    if (migration->dry) {
        return ERR_OK;
    }
    /* The clients of an earlier move may have returned to ZooKeeper, and taken locks there that this copy lacks. */
    TRY(end_sessions(migration->ctl, end_if_parked, &ended));
    bool will_open = migration->is_closed && migration->to[1] == '\0';
    return will_open ? migrate_sessions_give_up(migration->ctl, &ended) : ERR_OK;
}

enum err migrate_sessions_end(struct migration *migration)
{
    uint64_t ended = 0;

    if (!migration->sessions.are_copied || migration->lost[LOST_NODES].count == 0) {
        return ERR_OK;
    }
    drop_sessions(migration, "nodes were left out");
    return migration->dry ? ERR_OK : migrate_sessions_give_up(migration->ctl, &ended);
}

/* ---- exports ---- */

static enum err take_session(void *arg, const Wire__Session *session)
{
    struct migration *migration = arg;
    struct migrate_sessions *sessions = &migration->sessions;

    if (session->can_go_back) {
        return image_add_session(migration->image, session->id, (int32_t)session->timeout_ms);
    }
    if (session->is_zookeeper) {
        sessions->left_count++;
    }
    if (session->is_imported && !session->is_pending) {
        sessions->why_not =
            "a member has a client port: set listen = none on all, and export again";
    }
    return ERR_OK;
}

static enum err begin_export(struct migration *migration)
{
    struct migrate_sessions *sessions = &migration->sessions;

    if (!sessions->are_copied) {
        return ERR_OK;
    }
    enum err err = list_sessions(migration->ctl, take_session, migration);
    sessions->are_copied = migration->image->session_count != 0;
    if (sessions->left_count != 0 && sessions->why_not == NULL) {
        sessions->why_not = "no finished import has brought them from ZooKeeper";
    }
    return err;
}

/* ---- both ---- */

/* Returns why this kind of copy has no sessions, or NULL. */
static const char *obstacle(const struct migration *migration)
{
    bool is_closed = migration->is_closed || (!migration->has_begun && migration->was_empty);

    if (migration->image == NULL || !migrate_is_whole_tree(migration)) {
        return "only a copy of / with --files has them";
    }
    return migration->imports && !is_closed ? "the ensemble has other nodes" : NULL;
}

/* Pending sessions do not count, because the import replaces them. */
static enum err count_staying(void *arg, const Wire__Session *session)
{
    uint64_t *count = arg;

    if (session->is_zookeeper && !session->is_pending) {
        ++*count;
    }
    return ERR_OK;
}

void migrate_sessions_check(struct migration *migration)
{
    char hint[256];

    if (!migration->imports || obstacle(migration) != NULL) {
        return;
    }
    uint64_t count = migration->image->session_count;
    enum err err = list_sessions(migration->ctl, count_staying, &count);
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, migration->target->name, err, NULL);
    } else if (count > ZK_SESSIONS_MAX) {
        (void)snprintf(
            hint, sizeof hint,
            "it would have %" PRIu64 " ZooKeeper sessions, and the limit is %u. Stop some "
            "clients, or import the directories of / one by one, which ends all sessions",
            count, ZK_SESSIONS_MAX);
        migrate_fail(migration, NULL, migration->target->name, ERR_TOO_BIG, hint);
    }
}

enum err migrate_sessions_begin(struct migration *migration)
{
    const char *why_not = obstacle(migration);

    migration->sessions =
        (struct migrate_sessions){.are_copied = why_not == NULL, .why_not = why_not};
    return migration->imports ? begin_import(migration) : begin_export(migration);
}

bool migrate_lacks_owner(const struct migration *migration, const struct migrate_node *node)
{
    return node->owner != 0 &&
           !(migration->sessions.are_copied && image_has_session(migration->image, node->owner));
}
