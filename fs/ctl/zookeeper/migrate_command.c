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

/* Ids of the options that have no short form. */
#define OPTION_ZXID        1
#define OPTION_FILES       2
#define OPTION_LOGS        3
#define OPTION_FOLLOW      4
#define OPTION_GIVE_UP     5
#define OPTION_CURRENT     6
#define OPTION_STALE       7
#define OPTION_LAST_LOGGED 8
#define OPTION_AUTH_FILE   9

/* With --follow, the import tolerates an unreachable source for this long. A server with a large tree can restart in
 * that time. */
#define UNREACHABLE_MS 600000u

static bool take_zxid(struct migration *migration)
{
    const char *text = migration->ctl->value[OPTION_ZXID];
    char *end = NULL;

    if (!migration->ctl->given[OPTION_ZXID]) {
        return true;
    }
    migration->has_zxid = true;
    migration->zxid = strtoull(text, &end, 0);
    if (text[0] >= '0' && text[0] <= '9' && *end == '\0' && migration->zxid <= ZXID_ABOVE_MAX) {
        return true;
    }
    (void)ctl_usage(migration->ctl, "'%s' is not a zxid, like 0x1200000042", text);
    return false;
}

/* Parses `there` into migration->place, and `here` into `path`. `here` is the path in the ensemble. `there` is the
 * location in ZooKeeper, in the form zk://HOST:PORT/PATH. With --files, `there` is just a path and defaults to
 * `here`. */
static enum ctl_exit take_places(struct migration *migration, const char *there, const char *here,
                                 struct buffer *path)
{
    struct ctl *ctl = migration->ctl;
    bool has_files = ctl->given[OPTION_FILES];

    if (!has_files && there == NULL) {
        return ctl_usage(ctl, "no ZooKeeper was given: name a server as zk://HOST:PORT/PATH, or "
                              "its data directory with --files");
    }
    if (migration->may_be_stale && ctl->given[OPTION_CURRENT]) {
        return ctl_usage(ctl, "--stale and --current exclude each other");
    }
    if ((migration->may_be_stale || ctl->given[OPTION_CURRENT]) && !has_files) {
        return ctl_usage(ctl, "%s needs --files",
                         migration->may_be_stale ? "--stale" : "--current");
    }
    if (migration->follows && (has_files || migration->dry)) {
        return ctl_usage(ctl,
                         "--follow needs a running ZooKeeper and cannot be used with --dry-run");
    }
    if ((!has_files && !migrate_place_parse(ctl, there, &migration->place)) ||
        !take_zxid(migration)) {
        return CTL_USAGE;
    }
    if (here == NULL) {
        here = has_files ? there : (const char *)migration->place.path.data;
    }
    enum err err = ctl_path(ctl, here != NULL ? here : "/", path);
    if (err == ERR_OK && has_files) {
        there = there != NULL ? there : (const char *)path->data;
        err = path_check(there, strlen(there), NAME_BYTES_MAX);
        if (err == ERR_OK) {
            err = buffer_printf(&migration->place.path, "%s", there);
        }
    }
    return ctl_end(ctl, here, err);
}

/* Opens the source and the target. The caller frees *out_zookeeper unless it is NULL. On failure, prints an error and
 * returns false. */
static bool open_sides(struct migration *migration, struct migrate_side **out_zookeeper)
{
    struct ctl *ctl = migration->ctl;
    const char *dir = ctl->value[OPTION_FILES];

    if (migration->imports && dir != NULL) {
        /* Load the files before connecting. The event loop does not run while the files are loaded. With large files,
         * an open connection would therefore miss its heartbeats and time out. */
        *out_zookeeper = migrate_files_new(migration, dir, ctl->value[OPTION_LOGS]);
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
        .merge = ctl->given['m'],
        .dry = ctl->given['n'],
        .imports = imports,
        .follows = ctl->given[OPTION_FOLLOW],
        .may_be_stale = ctl->given[OPTION_STALE],
        .unreachable_ms_max = ctl->given[OPTION_FOLLOW] ? UNREACHABLE_MS : ctl->timeout_ms,
        .ready = STAILQ_HEAD_INITIALIZER(migration.ready),
        .waiting = STAILQ_HEAD_INITIALIZER(migration.waiting),
    };
    struct migrate_side ensemble = migrate_ensemble;
    struct migrate_side *zookeeper = NULL;
    struct buffer path = {0};
    enum ctl_exit code = CTL_FAILED;

    if (migrate_auths_take(ctl, ctl->value[OPTION_AUTH_FILE], &migration.auths)) {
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
static bool has_only(const struct ctl *ctl, const char *letters)
{
    for (const struct ctl_option *option = ctl->command->options; option->letter != 0; option++) {
        if (ctl->given[(unsigned char)option->letter] && strchr(letters, option->letter) == NULL) {
            return false;
        }
    }
    return ctl->argc == 0;
}

static enum ctl_exit run_import(struct ctl *ctl)
{
    if (ctl->given[OPTION_GIVE_UP]) {
        if (!has_only(ctl, (const char[]){OPTION_GIVE_UP, 0})) {
            return ctl_usage(ctl, "--give-up takes no source and no other option");
        }
        return migrate_give_up(ctl);
    }
    if (ctl->given[OPTION_LAST_LOGGED]) {
        if (!ctl->given[OPTION_FILES] ||
            !has_only(ctl, (const char[]){OPTION_LAST_LOGGED, OPTION_FILES, OPTION_LOGS, 0})) {
            return ctl_usage(ctl, "--last-logged needs --files, and takes only --logs besides");
        }
        return migrate_print_position(ctl, ctl->value[OPTION_FILES], ctl->value[OPTION_LOGS]);
    }
    return run(ctl, /* imports */ true, ctl->argc > 0 ? ctl->argv[0] : NULL,
               ctl->argc > 1 ? ctl->argv[1] : NULL);
}

static enum ctl_exit run_export(struct ctl *ctl)
{
    const char *first = ctl->argc > 0 ? ctl->argv[0] : NULL;

    if (ctl->argc < 2 && !ctl->given[OPTION_FILES]) {
        return run(ctl, /* imports */ false, first, NULL);
    }
    return run(ctl, /* imports */ false, ctl->argc > 1 ? ctl->argv[1] : NULL, first);
}

#define COMMON_OPTIONS                                                                   \
    "      --auth-file FILE   log in to ZooKeeper with each line of this private\n"      \
    "                         file, such as digest:USER:PASSWORD. Reading all ACLs\n"    \
    "                         needs the permission a on every node, or the user super\n" \
    "  -a, --auth SCHEME:PROOF\n"                                                        \
    "                         the same for one line; can be repeated\n"                  \
    "  -m, --merge            allow a target that is not empty: existing nodes get\n"    \
    "                         the data and ACL of the source. Also resumes an\n"         \
    "                         interrupted copy\n"                                        \
    "  -n, --dry-run          read everything, change nothing\n"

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
            "until the tree is copied. Needs root on the host of a replica.\n"
            "\n" COMMON_OPTIONS
            "      --follow           continue to copy changes and removals until the last\n"
            "                         client has left the source\n"
            "      --give-up          only open an ensemble that an unfinished import has\n"
            "                         closed; clients then see what was copied so far\n"
            "      --zxid ZXID        the source's newest zxid, if it does not report one or\n"
            "                         its files have a lower one\n"
            "      --files DIR        read the files in DIR, the dataDir of a ZooKeeper\n"
            "                         server or a backup of it. The server may be running,\n"
            "                         and no login is needed. The arguments are then\n"
            "                         [PATH [TARGET]]\n"
            "      --logs DIR         the dataLogDir of that server, if it has one\n"
            "      --last-logged      only print how far the log of these files reaches;\n"
            "                         import from the server whose line sorts last\n"
            "      --stale            accept files that may lack changes, such as a backup\n"
            "                         without the log\n"
            "      --current          refuse such files; this is the default\n",
    .options = {{'a', "auth", true},
                {OPTION_AUTH_FILE, "auth-file", true},
                {'m', "merge", false},
                {'n', "dry-run", false},
                {OPTION_FOLLOW, "follow", false},
                {OPTION_GIVE_UP, "give-up", false},
                {OPTION_ZXID, "zxid", true},
                {OPTION_FILES, "files", true},
                {OPTION_LOGS, "logs", true},
                {OPTION_LAST_LOGGED, "last-logged", false},
                {OPTION_STALE, "stale", false},
                {OPTION_CURRENT, "current", false}},
    .many = {'a'},
    .arguments_max = 2,
    .run = run_import,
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
            "below it.\n"
            "\n" COMMON_OPTIONS
            "      --files DIR        write a snapshot into the new directory DIR, which a\n"
            "                         ZooKeeper server can use as its dataDir. The snapshot\n"
            "                         keeps versions and times. If no member has a client\n"
            "                         port, a snapshot of / also keeps the sessions that came\n"
            "                         from ZooKeeper. The arguments are then [PATH [TARGET]]\n",
    .options = {{'a', "auth", true},
                {OPTION_AUTH_FILE, "auth-file", true},
                {'m', "merge", false},
                {'n', "dry-run", false},
                {OPTION_FILES, "files", true}},
    .many = {'a'},
    .arguments_max = 2,
    .run = run_export,
};
