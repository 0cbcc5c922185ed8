/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl import and export: copy a tree from ZooKeeper into the ensemble, and back.
 */
#include <stdlib.h>
#include <string.h>

#include "common/path.h"
#include "fs/client/request.h"
#include "fs/migrate/migrate.h"

/* Options without a letter. */
#define OPTION_ZXID   1
#define OPTION_FILES  2
#define OPTION_LOGS   3
#define OPTION_FOLLOW 4

/* How long the source may be unreachable with --follow: enough for a server with a large tree to start. */
#define UNREACHABLE_MS 600000u

/* An import or export. */
struct move {
    struct ctl *ctl;
    struct migration migration;
    struct migrate_place place;
    struct buffer path;
    struct migrate_side *there; /* the ZooKeeper side */
    struct migrate_side *ensemble;
    bool imports;
    bool has_zxid; /* from --zxid or the files */
    uint64_t zxid;
};

/* ---- zxids ---- */

/* Raises the ensemble's zxid above the source's, because a client refuses a server that is behind the last zxid it saw.
 * Runs before the first node and again at the end, because the source keeps changing. */
static void follow_zxids(struct move *move)
{
    struct migration *migration = &move->migration;
    uint64_t zxid = move->zxid;
    uint64_t clients = 0;
    enum err err = move->has_zxid
                       ? ERR_OK
                       : migrate_ask_with_retries(migration, &move->place, &zxid, &clients);

    if (err != ERR_OK) {
        migrate_fail(migration, NULL, "ZooKeeper", err,
                     err == ERR_CLOSED ? "no server answers"
                                       : "the server does not answer srvr: add srvr to "
                                         "4lw.commands.whitelist, or use --zxid");
        return;
    }
    err = migration->dry ? ERR_OK : ctl_ask(move->ctl, REQUEST_ZXID(zxid), NULL);
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, "the ensemble", err,
                     err == ERR_PERM ? "only root on the unix socket of a replica may import"
                                     : NULL);
    }
}

/* ---- the move ---- */

static bool take_zxid(struct move *move)
{
    const char *text = move->ctl->value[OPTION_ZXID];
    char *end = NULL;

    if (!move->ctl->given[OPTION_ZXID]) {
        return true;
    }
    move->has_zxid = true;
    if (text[0] >= '0' && text[0] <= '9') {
        move->zxid = strtoull(text, &end, 0);
    }
    if (end != NULL && *end == '\0' && move->zxid <= ZXID_ABOVE_MAX) {
        return true;
    }
    (void)ctl_usage(move->ctl, "'%s' is not a zxid, like 0x1200000042", text);
    return false;
}

/* Opens the ZooKeeper side: a running server, its files, or a new snapshot. */
static struct migrate_side *open_zookeeper(struct move *move)
{
    struct ctl *ctl = move->ctl;

    if (!ctl->given[OPTION_FILES]) {
        return migrate_zookeeper_new(&move->migration, (const char *)move->place.hosts.data,
                                     ctl->list);
    }
    if (!move->imports) {
        return migrate_snapshot_new(&move->migration, ctl->value[OPTION_FILES]);
    }
    move->has_zxid = true;
    return migrate_files_new(&move->migration, ctl->value[OPTION_FILES],
                             ctl->given[OPTION_LOGS] ? ctl->value[OPTION_LOGS] : NULL, &move->zxid);
}

static void close_zookeeper(struct move *move)
{
    if (!move->ctl->given[OPTION_FILES]) {
        migrate_zookeeper_free(move->there);
    } else if (move->imports) {
        migrate_files_free(move->there);
    } else {
        migrate_snapshot_free(move->there);
    }
}

/* Runs one whole import and raises the zxid. */
static enum ctl_exit import_once(void *arg)
{
    struct move *move = arg;
    struct migration *migration = &move->migration;
    enum ctl_exit code = CTL_FAILED;

    follow_zxids(move);
    code = migration->failed ? CTL_FAILED : migrate_run(migration);
    if (code == CTL_OK && !move->has_zxid) {
        follow_zxids(move);
    }
    return migration->failed ? CTL_FAILED : code;
}

static enum ctl_exit do_move(struct move *move)
{
    struct migration *migration = &move->migration;
    enum ctl_exit code = CTL_FAILED;

    ctl_catch_signals(move->ctl);
    move->ensemble = migrate_ensemble_new(migration);
    if (move->ensemble != NULL && move->there == NULL) {
        move->there = open_zookeeper(move);
    }
    if (move->ensemble != NULL && move->there != NULL) {
        migration->source = move->imports ? move->there : move->ensemble;
        migration->target = move->imports ? move->ensemble : move->there;
        if (move->ctl->given[OPTION_FOLLOW]) {
            code = migrate_follow(migration, &move->place, import_once, move);
        } else {
            code = move->imports ? import_once(move) : migrate_run(migration);
        }
        if (!move->imports && move->ctl->given[OPTION_FILES] && !migration->failed &&
            !move->ctl->interrupted && !migrate_snapshot_save(move->there)) {
            code = CTL_FAILED;
        }
        migrate_summary(migration, move->imports ? "imported" : "exported");
    }
    migrate_lost_done(migration);
    close_zookeeper(move);
    migrate_ensemble_free(move->ensemble);
    return code;
}

/* Parses both locations. ZooKeeper's is zk://HOST:PORT/PATH or, with --files, a path that defaults to the
 * ensemble's. */
static enum ctl_exit take_places(struct move *move, const char *there, const char *here)
{
    struct ctl *ctl = move->ctl;
    bool has_files = ctl->given[OPTION_FILES];
    enum err err = ERR_OK;

    if (!has_files && there == NULL) {
        return ctl_usage(ctl, "which ZooKeeper? zk://HOST:PORT/PATH, or --files");
    }
    if (ctl->given[OPTION_FOLLOW] && (has_files || ctl->given['n'])) {
        return ctl_usage(ctl,
                         "--follow needs a running ZooKeeper and cannot be used with --dry-run");
    }
    if ((!has_files && !migrate_place_parse(ctl, there, &move->place)) || !take_zxid(move)) {
        return CTL_USAGE;
    }
    here = here != NULL ? here : has_files ? there : (const char *)move->place.path.data;
    err = ctl_path(ctl, here != NULL ? here : "/", &move->path);
    if (err == ERR_OK && has_files) {
        there = there != NULL ? there : (const char *)move->path.data;
        err = path_check(there, strlen(there), NAME_BYTES_MAX);
        if (err == ERR_OK) {
            err = buffer_printf(&move->place.path, "%s", there);
        }
    }
    return err == ERR_OK ? CTL_OK : ctl_fail(ctl, here, err);
}

/* Checks at the start that a replica answers. False: reported on stderr, with the reason for each server. */
static bool connect_ensemble(struct ctl *ctl, bool session)
{
    enum err err = ERR_OK;

    if (!ctl_connect(ctl, session)) {
        return false;
    }
    err = ctl_ask(ctl, REQUEST_STATUS(), NULL);
    if (err != ERR_OK) {
        (void)ctl_fail(ctl, NULL, err);
    }
    return err == ERR_OK;
}

/* `there`: the location in ZooKeeper; `here`: the path in the ensemble. NULL: the same path as the other. */
static enum ctl_exit run(struct ctl *ctl, bool imports, const char *there, const char *here)
{
    struct move move = {.ctl = ctl, .imports = imports};
    struct migration *migration = &move.migration;
    enum ctl_exit code = take_places(&move, there, here);

    STAILQ_INIT(&migration->ready);
    STAILQ_INIT(&migration->waiting);
    SLIST_INIT(&migration->dirs);
    migration->ctl = ctl;
    migration->merge = ctl->given['m'];
    migration->dry = ctl->given['n'];
    migration->unreachable_ms_max = ctl->given[OPTION_FOLLOW] ? UNREACHABLE_MS : ctl->timeout_ms;
    migration->imports = imports;
    migration->from = (const char *)(imports ? move.place.path.data : move.path.data);
    migration->to = (const char *)(imports ? move.path.data : move.place.path.data);
    if (code == CTL_OK && imports && ctl->given[OPTION_FILES]) {
        /* Load the files before connecting: large ones take longer than the connection's heartbeat timeout. */
        move.there = open_zookeeper(&move);
        code = move.there != NULL ? CTL_OK : CTL_FAILED;
    }
    if (code == CTL_OK && connect_ensemble(ctl, /* session */ imports && !migration->dry)) {
        code = do_move(&move);
    } else if (code == CTL_OK) {
        close_zookeeper(&move);
        code = CTL_FAILED;
    }
    buffer_done(&move.path);
    migrate_place_done(&move.place);
    return code;
}

static enum ctl_exit run_import(struct ctl *ctl, int argc, char **argv)
{
    return run(ctl, /* imports */ true, argc > 0 ? argv[0] : NULL, argc > 1 ? argv[1] : NULL);
}

static enum ctl_exit run_export(struct ctl *ctl, int argc, char **argv)
{
    const char *last = argc > 0 ? argv[argc - 1] : NULL;
    bool has_files = ctl->given[OPTION_FILES];

    return run(ctl, /* imports */ false, has_files && argc < 2 ? NULL : last,
               has_files || argc > 1 ? argc > 0 ? argv[0] : NULL : NULL);
}

#define COMMON_OPTIONS                                                                \
    "  -a, --auth SCHEME:PROOF\n"                                                     \
    "                         log in to ZooKeeper, as in digest:USER:PASSWORD; can\n" \
    "                         be repeated. Reading all ACLs needs the permission a\n" \
    "                         (admin) on every node, or the user super\n"             \
    "  -m, --merge            allow a target that is not empty: existing nodes get\n" \
    "                         the data and ACL of the source. Continues an\n"         \
    "                         interrupted copy\n"                                     \
    "  -n, --dry-run          read everything, change nothing\n"

const struct command command_import = {
    .name = "import",
    .arguments = "zk://HOST:PORT[,...]/PATH [TARGET]",
    .summary = "copy a tree from ZooKeeper",
    .help = "Copy all nodes at and below PATH of ZooKeeper, running or from its files, to\n"
            "TARGET (default: the same path) with data, ACLs, versions, times and sequence\n"
            "numbers. Ephemeral nodes are skipped and counted. Below /zookeeper only quotas\n"
            "are copied. Containers and times to live are recognized only with --files. After\n"
            "the import, ZooKeeper clients see zxids above those of the source. Needs root on\n"
            "the host of a replica.\n"
            "\n" COMMON_OPTIONS
            "      --follow           continue to copy changes and removals until the last\n"
            "                         client has left the source\n"
            "      --zxid ZXID        the source's newest zxid, if it does not report one\n"
            "      --files DIR        read the files in DIR, the dataDir of a ZooKeeper\n"
            "                         server, which may run, or a backup of it; this\n"
            "                         needs no --auth. The arguments are [PATH [TARGET]]\n"
            "      --logs DIR         the dataLogDir of that server, if it has one\n",
    .options = {{'a', "auth", true},
                {'m', "merge", false},
                {'n', "dry-run", false},
                {OPTION_FOLLOW, "follow", false},
                {OPTION_ZXID, "zxid", true},
                {OPTION_FILES, "files", true},
                {OPTION_LOGS, "logs", true}},
    .many = 'a',
    .arguments_min = 0,
    .arguments_max = 2,
    .run = run_import,
};

const struct command command_export = {
    .name = "export",
    .arguments = "[PATH] zk://HOST:PORT[,...]/PATH",
    .summary = "copy a tree to ZooKeeper",
    .help = "Copy all nodes at and below PATH (default: the path of the target) to a running\n"
            "ZooKeeper with data, ACLs, containers, times to live and sequence numbers. What\n"
            "ZooKeeper cannot store is skipped and counted: ephemeral nodes, symbolic links,\n"
            "fifos, sockets, devices; modes, owners and attributes of files. A running\n"
            "ZooKeeper gets no node above 1 MiB: such a node is reported and left out with\n"
            "everything below it.\n"
            "\n" COMMON_OPTIONS
            "      --files DIR        write a snapshot into the new folder DIR, with which a\n"
            "                         ZooKeeper server starts as its dataDir; it keeps\n"
            "                         versions and times. The arguments are then\n"
            "                         [PATH [TARGET]]\n",
    .options = {{'a', "auth", true},
                {'m', "merge", false},
                {'n', "dry-run", false},
                {OPTION_FILES, "files", true}},
    .many = 'a',
    .arguments_min = 0,
    .arguments_max = 2,
    .run = run_export,
};
