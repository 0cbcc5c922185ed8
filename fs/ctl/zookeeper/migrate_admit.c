/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the source's clients may enter the ensemble.
 *
 * A replica refuses a client that has seen a zxid above its own, as ZooKeeper does. So an import raises the zxid. But a
 * running application takes a half-copied tree for the truth: Solr deletes the indexes that the tree does not name. So
 * the same entry closes an empty ensemble, and the end of the first pass opens it:
 *
 *     open, empty  --migrate_admit_begin-->  closed  --migrate_admit_end, migrate_give_up-->  open
 *
 * The state is in the tree, and not tied to a session, because it must outlast a killed import. An ensemble that has
 * other nodes stays open, because their applications need new sessions.
 *
 * The new zxids begin at the next multiple of 2^32 above the source's. For --files, the source's zxid is the highest of the
 * log, the files currentEpoch and acceptedEpoch, and --zxid.
 *
 * A tree with only /zookeeper counts as empty. The first pass opens the ensemble even if it has skipped nodes. After a
 * failure, an import into the same target, or into a directory above it, opens it.
 *
 * A closed ensemble disconnects a ZooKeeper client that asks for a new session, also a read-only one, or resumes one that
 * does not exist. srvr and /commands say that it does not serve. Existing sessions, mounts, quorumctl and /health are not
 * affected. `quorumctl status` has the row `import` (closed_for_import and import_target in JSON), and keeps its exit
 * status.
 */
#include <inttypes.h>

#include "fs/ctl/zookeeper/migrate.h"

#define NEEDS_ROOT "only root on the unix socket of a replica may import"

static enum err ask_is_closed(struct ctl *ctl, bool *out)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;

    TRY(ctl_ask(ctl, REQUEST_STATUS(), &answer));
    if (answer->status == NULL) {
        return ERR_MALFORMED;
    }
    *out = answer->status->closed_for_import;
    return ERR_OK;
}

static void fail_unless_ok(struct migration *migration, enum err err)
{
    if (err != ERR_OK && !migration->ctl->interrupted) {
        migrate_fail(migration, NULL, migration->target->name, err,
                     err == ERR_PERM ? NEEDS_ROOT : NULL);
    }
}

void migrate_admit_look(struct migration *migration)
{
    fail_unless_ok(migration, ask_is_closed(migration->ctl, &migration->is_closed));
}

void migrate_admit_begin(struct migration *migration)
{
    struct ctl *ctl = migration->ctl;

    if (migration->dry) {
        fail_unless_ok(migration, migrate_sessions_begin(migration));
        return;
    }
    enum err err = ctl_ask(
        ctl, REQUEST_ZXID(migration->zxid, .closes = true, .target = wire_text(migration->to)),
        NULL);
    migration->has_begun = err == ERR_OK || err == ERR_TIMEOUT;
    fail_unless_ok(migration, err);
    if (migration->has_begun) {
        migrate_admit_look(migration);
    }
    if (!migrate_is_stopped(migration) && !migration->is_closed) {
        message_print(
            LOG_LEVEL_WARN, NULL,
            "ZooKeeper clients can see a part of the copy until the import has ended, because "
            "the ensemble has other nodes and stays open");
    }
    if (!migrate_is_stopped(migration)) {
        fail_unless_ok(migration, migrate_sessions_begin(migration));
    }
}

void migrate_admit_end(struct migration *migration)
{
    bool opens = migration->is_closed;

    fail_unless_ok(migration, migrate_sessions_end(migration));
    if (migration->dry || migrate_is_stopped(migration)) {
        return;
    }
    enum err err = ctl_ask(migration->ctl,
                           REQUEST_ZXID(migration->zxid, .opens = opens,
                                        .admits = migration->sessions.are_copied,
                                        .target = wire_text(opens ? migration->to : "")),
                           NULL);
    fail_unless_ok(migration, err);
    if (err == ERR_OK && opens) {
        migrate_admit_look(migration);
    }
}

void migrate_admit_report(const struct migration *migration)
{
    if (migration->is_closed && !migration->dry && !migration->has_stale) {
        message_print(
            LOG_LEVEL_WARN, NULL,
            "the ensemble stays closed to new ZooKeeper sessions until %s has finished with "
            "--merge. "
            "To give up and admit them to a part of the tree, run: quorumctl import --give-up",
            migrate_is_stopped(migration) ? "the import"
                                          : "the import that quorumctl status names");
    }
}

static enum err open_if_closed(struct ctl *ctl, bool *out_was_closed, uint64_t *out_ended)
{
    TRY(ctl_ask(ctl, REQUEST_SYNC(), NULL));
    TRY(ask_is_closed(ctl, out_was_closed));
    if (!*out_was_closed) {
        return ERR_OK;
    }
    TRY(migrate_sessions_give_up(ctl, out_ended));
    return ctl_ask(ctl, REQUEST_ZXID(0, .opens = true, .target = wire_text("/")), NULL);
}

enum ctl_exit migrate_give_up(struct ctl *ctl)
{
    bool was_closed = false;
    uint64_t ended = 0;

    if (!ctl_connect(ctl, /* session */ true)) {
        return CTL_FAILED;
    }
    enum err err = open_if_closed(ctl, &was_closed, &ended);
    if (err != ERR_OK) {
        return ctl_fail_with(ctl, NULL, err, err == ERR_PERM ? NEEDS_ROOT : err_text(err), NULL);
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FLAG("was_closed", was_closed), FIELD("sessions_ended", ended)));
    } else {
        (void)puts(was_closed ? "the ensemble is open; the nodes that were copied so far stay"
                              : "no import has closed the ensemble");
    }
    if (!ctl->json && ended != 0) {
        (void)printf("%" PRIu64 " sessions have ended, because the copy is not complete\n", ended);
    }
    return CTL_OK;
}
