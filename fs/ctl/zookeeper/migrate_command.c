/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl import and export: copy a tree from ZooKeeper into the ensemble, and back.
 */
#include <stdlib.h>
#include <string.h>

#include "common/node/path.h"
#include "fs/client/request.h"
#include "fs/ctl/core/resolve.h"
#include "fs/ctl/zookeeper/migrate.h"

#define OPTIONS struct migration

/* With --follow, the import tolerates an unreachable source for this long. A server with a large tree can restart in
 * that time. */
#define UNREACHABLE_MS 600000u

static bool take_zxid(const struct ctl *ctl, struct option_use use, void *field)
{
    uint64_t *zxid = field;
    char *end = NULL;

    *zxid = strtoull(use.text, &end, 0);
    if (use.text[0] >= '0' && use.text[0] <= '9' && *end == '\0' && *zxid <= ZXID_ABOVE_MAX) {
        return true;
    }
    return BAD_USAGE(ctl, "'%s' is not a zxid, like 0x1200000042", use.text);
}

/* Parses `there` into migration->place, and `here` into `path`. `here` is the path in the ensemble. `there` is the
 * location in ZooKeeper, in the form zk://HOST:PORT/PATH. With --files, `there` is just a path and defaults to
 * `here`. */
static enum ctl_exit take_places(struct migration *migration, const char *there, const char *here,
                                 struct buffer *path)
{
    struct ctl *ctl = migration->ctl;
    bool has_files = migration->files_dir != NULL;

    if (!has_files && there == NULL) {
        return ctl_usage(ctl, "no ZooKeeper was given: name a server as zk://HOST:PORT/PATH, or "
                              "its data directory with --files");
    }
    if (migration->may_be_stale && migration->must_be_current) {
        return ctl_usage(ctl, "--stale and --current exclude each other");
    }
    if ((migration->may_be_stale || migration->must_be_current) && !has_files) {
        return ctl_usage(ctl, "%s needs --files",
                         migration->may_be_stale ? "--stale" : "--current");
    }
    if (migration->follows && (has_files || migration->dry)) {
        return ctl_usage(ctl,
                         "--follow needs a running ZooKeeper and cannot be used with --dry-run");
    }
    if (!has_files && !migrate_place_parse(ctl, there, &migration->place)) {
        return CTL_USAGE;
    }
    if (here == NULL) {
        here = has_files ? there : (const char *)migration->place.path.data;
    }
    enum err err = ctl_path(ctl, here != NULL ? here : "/", path);
    if (err != ERR_OK || !has_files) {
        return ctl_end(ctl, here, err);
    }
    if (there == NULL) {
        there = (const char *)path->data;
    }
    buffer_printf(&migration->place.path, "%s", there);
    return ctl_end(ctl, here, path_check(there, strlen(there), NAME_BYTES_MAX));
}

/* Opens the source and the target. The caller frees *out_zookeeper unless it is NULL. On failure, prints an error and
 * returns false. */
static bool open_sides(struct migration *migration, struct migrate_side **out_zookeeper)
{
    struct ctl *ctl = migration->ctl;
    const char *dir = migration->files_dir;

    if (migration->imports && dir != NULL) {
        /* Load the files before connecting. The event loop does not run while the files are loaded. With large files,
         * an open connection would therefore miss its heartbeats and time out. */
        *out_zookeeper = migrate_files_new(migration, dir, migration->logs_dir);
        if (*out_zookeeper == NULL) {
            return false;
        }
    }
    /* Test the connection now with one request. If the request fails, ctl_end prints the reason for each server. */
    if (!ctl_connect(ctl, /* session */ migration->imports && !migration->dry) ||
        ctl_end(ctl, NULL, ctl_ask(ctl, REQUEST_STATUS(), NULL)) != CTL_OK) {
        return false;
    }
    migrate_signal_catch(ctl);
    if (dir == NULL) {
        *out_zookeeper = migrate_zookeeper_new(migration, migration->auths.items);
    } else if (!migration->imports) {
        *out_zookeeper = migrate_snapshot_new(migration, dir);
    }
    return *out_zookeeper != NULL;
}

static enum ctl_exit export_tree(struct migration *migration)
{
    if (!migrate_check(migration)) {
        return CTL_FAILED;
    }
    enum err err = migrate_sessions_begin(migration);
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, migration->source->name, err, NULL);
        return CTL_FAILED;
    }
    return migrate_run(migration);
}

/* Runs an import or export. `there` is the location in ZooKeeper, and `here` is the path in the ensemble. If only one
 * of the two is given, the same path is used on both sides. */
static enum ctl_exit run(struct ctl *ctl, bool imports, const char *there, const char *here)
{
    struct migration migration = {
        .ctl = ctl,
        .imports = imports,
        .has_zxid = imports && option_is_given(ctl, "zxid"),
        .ready = STAILQ_HEAD_INITIALIZER(migration.ready),
        .waiting = STAILQ_HEAD_INITIALIZER(migration.waiting),
    };
    struct migrate_side ensemble = migrate_ensemble;
    struct migrate_side *zookeeper = NULL;
    struct buffer path = {0};
    enum ctl_exit code = CTL_FAILED;

    if (!OPTIONS_TAKE(ctl, &migration)) {
        return CTL_USAGE;
    }
    migration.unreachable_ms_max = migration.follows ? UNREACHABLE_MS : ctl->timeout_ms;
    if (migrate_auths_take(ctl, migration.auth_file, &migration.auths)) {
        code = take_places(&migration, there, here, &path);
    }
    if (code == CTL_OK && open_sides(&migration, &zookeeper) &&
        ctl_end(ctl, here, resolve_now(ctl, FOLLOW_ALL, /* changes */ imports, &path)) == CTL_OK) {
        migration.source = imports ? zookeeper : &ensemble;
        migration.target = imports ? &ensemble : zookeeper;
        migration.from = (const char *)(imports ? migration.place.path.data : path.data);
        migration.to = (const char *)(imports ? path.data : migration.place.path.data);
        if (imports) {
            code = migrate_import(&migration);
        } else {
            code = export_tree(&migration);
        }
        if (zookeeper->save != NULL && !migrate_is_stopped(&migration) &&
            !zookeeper->save(zookeeper)) {
            code = CTL_FAILED;
        }
        migrate_summary(&migration);
        migrate_signal_settle(code);
    } else if (code == CTL_OK) {
        code = CTL_FAILED;
    }
    if (zookeeper != NULL) {
        zookeeper->free(zookeeper);
    }
    migrate_lost_done(&migration);
    migrate_auths_done(&migration.auths);
    buffer_done(&path);
    buffer_done(&migration.place.hosts);
    buffer_done(&migration.place.path);
    return code;
}

/* True if the command has no argument, and no option besides these. */
static bool has_only(const struct ctl *ctl, const char *const *names)
{
    return ctl->argc == 0 && option_given_besides(ctl, names) == NULL;
}

static enum ctl_exit run_import(struct ctl *ctl)
{
    if (option_is_given(ctl, "give-up")) {
        if (!has_only(ctl, OPTION_NAMES("give-up"))) {
            return ctl_usage(ctl, "--give-up takes no source and no other option");
        }
        return migrate_give_up(ctl);
    }
    if (option_is_given(ctl, "last-logged")) {
        if (!option_is_given(ctl, "files") ||
            !has_only(ctl, OPTION_NAMES("last-logged", "files", "logs"))) {
            return ctl_usage(ctl, "--last-logged needs --files, and takes only --logs besides");
        }
        return migrate_print_position(ctl, option_text(ctl, "files"), option_text(ctl, "logs"));
    }
    return run(ctl, /* imports */ true, ctl->argc > 0 ? ctl->argv[0] : NULL,
               ctl->argc > 1 ? ctl->argv[1] : NULL);
}

static enum ctl_exit run_export(struct ctl *ctl)
{
    const char *first = ctl->argc > 0 ? ctl->argv[0] : NULL;

    if (ctl->argc < 2 && !option_is_given(ctl, "files")) {
        return run(ctl, /* imports */ false, first, NULL);
    }
    return run(ctl, /* imports */ false, ctl->argc > 1 ? ctl->argv[1] : NULL, first);
}

#define AUTH_FILE_OPTION                                                                           \
    {                                                                                              \
        "auth-file", 0, "FILE",                                                                    \
            "log in to ZooKeeper with each line of this private file, such as "                    \
            "digest:USER:PASSWORD. Reading all ACLs needs the permission a on every node, or the " \
            "user super",                                                                          \
            AS_TEXT(auth_file)                                                                     \
    }
#define AUTH_OPTION                                                            \
    {                                                                          \
        "auth", 'a', "SCHEME:PROOF", "the same for one line; can be repeated", \
            AS_LIST(auths.items)                                               \
    }
#define MERGE_OPTION                                                                        \
    {                                                                                       \
        "merge", 'm', NULL,                                                                 \
            "allow a target that is not empty: existing nodes get the data and ACL of the " \
            "source. Also resumes an interrupted copy",                                     \
            AS_FLAG(merge)                                                                  \
    }
#define DRY_RUN_OPTION                                                        \
    {                                                                         \
        "dry-run", 'n', NULL, "read everything, change nothing", AS_FLAG(dry) \
    }

static const struct option_row import_rows[] = {
    AUTH_FILE_OPTION,
    AUTH_OPTION,
    MERGE_OPTION,
    DRY_RUN_OPTION,
    {"follow", 0, NULL,
     "continue to copy changes and removals until the last client has left the source",
     AS_FLAG(follows)},
    {"give-up", 0, NULL,
     "only open an ensemble that an unfinished import has closed; clients then see what was copied "
     "so far",
     NO_FIELD},
    {"zxid", 0, "ZXID",
     "the source's newest zxid, if it does not report one or its files have a lower one",
     AS(take_zxid, uint64_t, zxid)},
    {"files", 0, "DIR",
     "read the files in DIR, the dataDir of a ZooKeeper server or a backup of it. The server may "
     "be running, and no login is needed. The arguments are then [PATH [TARGET]]",
     AS_TEXT(files_dir)},
    {"logs", 0, "DIR", "the dataLogDir of that server, if it has one", AS_TEXT(logs_dir)},
    {"last-logged", 0, NULL,
     "only print how far the log of these files reaches; import from the server whose line sorts "
     "last",
     NO_FIELD},
    {"stale", 0, NULL, "accept files that may lack changes, such as a backup without the log",
     AS_FLAG(may_be_stale)},
    {"current", 0, NULL, "refuse such files; this is the default", AS_FLAG(must_be_current)},
    {0},
};

const struct command command_import = {
    .name = "import",
    .arguments = "zk://HOST:PORT[,...]/PATH [TARGET]",
    .summary = "copy a tree from ZooKeeper",
    .help = "Copy all nodes at and below PATH from a running ZooKeeper or from its data files\n"
            "to TARGET (default: the same path), with their data, ACLs, versions, times and\n"
            "sequence numbers. With --files, an import of / into an empty ensemble also keeps\n"
            "the sessions, their ephemeral nodes and all zxids. Any other import ends the\n"
            "sessions, and skips and counts ephemeral nodes. Below /zookeeper only\n"
            "quotas are copied. The nodes in /keeper that describe ClickHouse Keeper are\n"
            "skipped too. Containers and times to live are recognized only with the\n"
            "option --files. After the import, ZooKeeper clients see zxids above those of the\n"
            "source. An import into an empty ensemble closes it to new ZooKeeper sessions\n"
            "until the tree is copied. Needs root on the host of a replica.\n",
    .options = import_rows,
    .arguments_max = 2,
    .run = run_import,
};

static const struct option_row export_rows[] = {
    AUTH_FILE_OPTION,
    AUTH_OPTION,
    MERGE_OPTION,
    DRY_RUN_OPTION,
    {"files", 0, "DIR",
     "write a snapshot into the new directory DIR, which a ZooKeeper server can use as its "
     "dataDir. The snapshot keeps versions and times. If no member has a client port, a snapshot "
     "of / also keeps the sessions that came from ZooKeeper. The arguments are then [PATH "
     "[TARGET]]",
     AS_TEXT(files_dir)},
    {0},
};

const struct command command_export = {
    .name = "export",
    .arguments = "[PATH] zk://HOST:PORT[,...]/PATH",
    .summary = "copy a tree to ZooKeeper",
    .help = "Copy all nodes at and below PATH (default: the path of the target) to a running\n"
            "ZooKeeper with data, ACLs, containers, times to live and sequence numbers. The\n"
            "export skips and counts ephemeral nodes, symbolic links, fifos, sockets and\n"
            "devices. Each node gets the ACL that quorumctl acl shows, so private files stay\n"
            "closed. Owners and attributes are not copied. A node above 1 MiB cannot be\n"
            "exported to a running ZooKeeper; it is reported and left out with everything\n"
            "below it.\n",
    .options = export_rows,
    .arguments_max = 2,
    .run = run_export,
};
