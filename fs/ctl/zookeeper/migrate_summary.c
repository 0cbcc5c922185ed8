/* SPDX-License-Identifier: Apache-2.0
 *
 * The output of import and export: progress, the fatal error and the summary.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/node/acl.h"
#include "fs/ctl/core/when.h"
#include "fs/ctl/zookeeper/files/image.h"
#include "fs/ctl/zookeeper/migrate.h"

#define PROGRESS_MS 1000u

#define EXAMPLES_MAX 3u

static const struct {
    const char *key; /* key in the output of --json */
    const char *text;
} losses[LOST_KINDS] = {
    [LOST_EPHEMERALS] = {"skipped_ephemerals", "ephemeral nodes, which their clients create again"},
    [LOST_SPECIAL] = {"skipped_special", "links and special files"},
    [LOST_NODES] = {"left_out", "nodes that the target cannot store, with their subtrees"},
    [LOST_SYSTEM] = {"skipped_own", "system nodes, which each ensemble maintains itself"},
    [LOST_NUMBERS] = {"counters_lower",
                      "nodes whose next sequence number is lower than in the source"},
    [LOST_VERSIONS] = {"versions_lost", "nodes whose versions and times are reset"},
    [LOST_MODES] = {"modes_lost",
                    "nodes whose ACL in ZooKeeper follows from modes: quorumctl acl shows it"},
    [LOST_ATTRIBUTES] = {"attributes_lost", "nodes with extended attributes, which are not copied"},
    [LOST_LINKS] = {"links_lost", "hard links, each of which becomes a separate node"},
    [LOST_DEFAULTS] = {"above_defaults", "nodes are larger than ZooKeeper's limit"},
    [LOST_LOGINS] = {"acls_login",
                     "nodes have ACLs that name SASL users or certificates: set zk_sasl_users, "
                     "zk_sasl_keytab or tls_cert on the replicas"},
    [LOST_USERS] = {"acls_unknown",
                    "nodes have ACLs that name identities unknown to quorumd: change their ACLs"},
    [LOST_TTLS] = {"need_extended_types",
                   "nodes have a time to live: start ZooKeeper with "
                   "-Dzookeeper.extendedTypesEnabled=true, or it deletes them immediately"},
    [LOST_ACLS] = {"acls_lost", "nodes deny all access because the files lack their ACLs: set them "
                                "with quorumctl acl --set"},
};

void migrate_progress(struct migration *migration)
{
    const struct migrate_counts *counts = &migration->counts;
    uint64_t now_ms = clock_monotonic_ms();

    migration->progress_ms = migration->progress_ms != 0 ? migration->progress_ms : now_ms;
    if (now_ms - migration->progress_ms < PROGRESS_MS) {
        return;
    }
    migration->progress_ms = now_ms;
    uint64_t nodes = counts->nodes + counts->changed + counts->same;
    if (isatty(STDERR_FILENO)) {
        ctl_progress("%" PRIu64 " nodes, %" PRIu64 " KiB", nodes, counts->bytes / KIB);
    } else {
        message_print(LOG_LEVEL_INFO, NULL, "%" PRIu64 " nodes, %" PRIu64 " KiB", nodes,
                      counts->bytes / KIB);
    }
}

/* Advice for the user after an incomplete run. */
static const char *advice(const struct migration *migration)
{
    if (migration->has_stale) {
        return "nothing was changed. To start over, remove the copied nodes with quorumctl rm -r, "
               "and run this command again";
    }
    if (migration->dry || (migration->imports && !migration->has_begun)) {
        return "nothing was changed";
    }
    if (migration->is_taken_over) {
        return "the source's last changes may be missing. import --merge --files copies them, but "
               "overwrites what clients have written here since";
    }
    return migration->target->is_new ? "no snapshot was written"
                                     : "to continue, run the command again with --merge";
}

void migrate_fail(struct migration *migration, const char *path, const char *side, enum err err,
                  const char *hint)
{
    /* The usual text for ERR_TIMEOUT says that the outcome is unknown. That text would be wrong here, because a dry run
     * changes nothing. */
    const char *text = migration->dry && err == ERR_TIMEOUT ? "no answer in time" : err_text(err);

    if (err == ERR_SUPERSEDED) {
        text = "another command has opened the ensemble, ended a session or begun an import";
    }
    if (migration->failed) {
        return;
    }
    migration->failed = true;
    message_keep_failure(path, err, hint != NULL ? hint : text, /* details */ NULL);
    message_print(LOG_LEVEL_ERROR, path, "%s%s%s%s%s (%s)", side != NULL ? side : "",
                  side != NULL ? ": " : "", text, hint != NULL ? ": " : "",
                  hint != NULL ? hint : "", err_name(err));
}

const char *migrate_source_hint(enum err err)
{
    return err == ERR_ACCESS ? "no permission to read the node or its whole ACL: use --auth-file"
                             : NULL;
}

const char *migrate_target_hint(const struct migrate_task *task)
{
    bool is_closed = task->err == ERR_ACCESS && task->side->obeys_acls;

    return is_closed ? "an ACL at the target forbids it: use --auth, or an empty target" : NULL;
}

void migrate_taken_over(struct migration *migration)
{
    migration->is_taken_over = true;
    migrate_fail(migration, NULL, "ZooKeeper", ERR_INVALID,
                 "a replica answers at its address, and a copy of the ensemble onto itself would "
                 "undo writes");
}

/* ---- losses ---- */

void migrate_note_loss(struct migration *migration, enum migrate_loss kind, const char *path)
{
    struct migrate_lost *lost = &migration->lost[kind];

    lost->count++;
    if (lost->example_count < EXAMPLES_MAX) {
        buffer_append(&lost->examples, path, strlen(path) + 1);
        lost->example_count++;
    }
}

void migrate_note_losses(struct migration *migration, const char *path,
                         const struct migrate_node *node)
{
    uint64_t packet_bytes = migration->imports ? 0 : migrate_packet_bytes(path, node);
    bool applies[LOST_KINDS] = {
        [LOST_VERSIONS] = !migration->target->has_stamps,
        [LOST_DEFAULTS] = packet_bytes > ZK_PACKET_BYTES_MAX,
        [LOST_TTLS] = migration->target->is_new && node->ttl_ms != 0,
        [LOST_ACLS] = node->acl_is_lost,
        [LOST_MODES] = node->has_mode,
        [LOST_ATTRIBUTES] = node->has_attributes,
        [LOST_LINKS] = node->linked,
    };
    struct acl_line line;

    /* Warn about ACL identities that quorumd does not support, or supports only with extra configuration. Clients with
     * such an identity would get NoAuth without any explanation. */
    for (size_t at = 0;
         migration->imports && acl_next(node->acl.data, node->acl.len, &at, &line);) {
        applies[LOST_LOGINS] |= acl_is_scheme(&line, "sasl") || acl_is_scheme(&line, "x509");
        applies[LOST_USERS] |= !acl_is_allowed(&line);
    }
    if (applies[LOST_DEFAULTS] && packet_bytes > migration->packet_bytes_max) {
        migration->packet_bytes_max = packet_bytes;
    }
    for (enum migrate_loss kind = 0; kind < LOST_KINDS; kind++) {
        if (applies[kind]) {
            migrate_note_loss(migration, kind, path);
        }
    }
}

void migrate_lost_done(struct migration *migration)
{
    for (size_t i = 0; i < LOST_KINDS; i++) {
        buffer_done(&migration->lost[i].examples);
        migration->lost[i] = (struct migrate_lost){0};
    }
}

/* Returns the jute.maxbuffer that ZooKeeper and its clients need, rounded up to a MiB. Returns 0 if the default is
 * enough. */
static uint64_t maxbuffer(const struct migration *migration)
{
    return (migration->packet_bytes_max + MIB - 1) / MIB * MIB;
}

static void print_losses(const struct migration *migration)
{
    for (size_t i = 0; i < LOST_KINDS; i++) {
        const struct migrate_lost *lost = &migration->lost[i];
        const char *path = (const char *)lost->examples.data;
        if (lost->count == 0) {
            continue;
        }
        (void)printf("%" PRIu64 " %s:", lost->count, losses[i].text);
        for (size_t n = 0; n < lost->example_count; n++, path += strlen(path) + 1) {
            (void)printf(" %s", ctl_escape(path, strlen(path)));
        }
        (void)puts(lost->count > lost->example_count ? " ..." : "");
    }
    if (migration->packet_bytes_max != 0) {
        (void)printf("start ZooKeeper and its clients with -Djute.maxbuffer=%" PRIu64 "\n",
                     maxbuffer(migration));
    }
}

static json_t *json_examples(const struct migrate_lost *lost)
{
    const char *path = (const char *)lost->examples.data;
    json_t *array = json_array();

    for (size_t n = 0; n < lost->example_count; n++, path += strlen(path) + 1) {
        (void)json_array_append_new(array, OBJECT(FIELD("path", wire_text(path))));
    }
    return array;
}

/* ---- sessions ---- */

static uint64_t kept_sessions(const struct migration *migration)
{
    bool are_kept = migration->sessions.are_copied && !migrate_is_stopped(migration);

    return are_kept ? migration->image->session_count : 0;
}

/* Returns the time since the last change in the imported files, or -1 if that is unknown. */
static int64_t age_ms(const struct migration *migration)
{
    int64_t now_ms = clock_realtime_ns() / 1000000;

    if (kept_sessions(migration) == 0 || migration->image->time_ms <= 0) {
        return -1;
    }
    return MAX(now_ms - migration->image->time_ms, 0);
}

/* Rounds an age down to the largest unit of which it has two. */
static uint64_t rounded(uint64_t ms)
{
    static const uint64_t units_ms[] = {86400000, 3600000, 60000};

    for (size_t i = 0; i < sizeof units_ms / sizeof units_ms[0]; i++) {
        if (ms >= 2 * units_ms[i]) {
            return ms - ms % units_ms[i];
        }
    }
    return MAX(ms - ms % 1000, 1000);
}

static void print_sessions(const struct migration *migration)
{
    const struct migrate_sessions *sessions = &migration->sessions;
    int64_t age = age_ms(migration);

    if (migrate_is_stopped(migration)) {
        return;
    }
    if (sessions->are_copied) {
        (void)printf("%" PRIu64 " sessions with their ephemeral nodes", kept_sessions(migration));
        if (age >= 0) {
            (void)printf(", as of the last change %s ago",
                         when_format_duration(rounded((uint64_t)age)).text);
        }
        (void)putchar('\n');
    }
    if (sessions->left_count != 0) {
        (void)printf("%" PRIu64 " sessions cannot go back, because %s\n", sessions->left_count,
                     sessions->why_not);
    } else if (sessions->why_not != NULL) {
        (void)printf("all sessions end, because %s\n", sessions->why_not);
    }
}

/* ---- the summary ---- */

static void print_json(const struct migration *migration)
{
    const struct migrate_counts *counts = &migration->counts;
    json_t *examples = json_object();
    json_t *object = OBJECT(FIELD("nodes", counts->nodes), FIELD("changed", counts->changed),
                            FIELD("unchanged", counts->same), FIELD("removed", counts->removed),
                            FIELD("bytes", counts->bytes), FIELD("acls", counts->acls));
    const char *why_not = migration->sessions.why_not;
    int64_t age = age_ms(migration);

    OBJECT_ADD(object, FIELD("sessions", kept_sessions(migration)),
               FIELD_IF(age >= 0, "sessions_age_ms", age),
               FIELD_IF(!migration->imports, "sessions_ended", migration->sessions.left_count),
               FIELD_IF(why_not != NULL, "sessions_end_because", json_string(why_not)));
    for (size_t i = 0; i < LOST_KINDS; i++) {
        const struct migrate_lost *lost = &migration->lost[i];
        OBJECT_ADD(object, FIELD(losses[i].key, lost->count));
        OBJECT_ADD(examples, FIELD_IF(lost->count != 0, losses[i].key, json_examples(lost)));
    }
    ctl_json_print(OBJECT_ADD(
        message_move_failure(object), FIELD("examples", examples),
        FIELD_IF(maxbuffer(migration) != 0, "jute_maxbuffer", maxbuffer(migration)),
        FIELD_IF(migration->is_closed && !migration->dry, "closed_for_import", json_true()),
        FLAG("dry_run", migration->dry), FLAG("complete", !migrate_is_stopped(migration))));
}

void migrate_summary(const struct migration *migration)
{
    const char *verb = migration->imports ? "imported" : "exported";
    const struct migrate_counts *counts = &migration->counts;

    ctl_progress_end();
    if (migrate_is_stopped(migration)) {
        (void)message_fail(NULL, ERR_CANCELED, "%s; %s",
                           migration->ctl->interrupted ? "interrupted" : "not complete",
                           advice(migration));
    }
    migrate_admit_report(migration);
    if (migration->ctl->json) {
        print_json(migration);
        return;
    }
    (void)printf("%s %" PRIu64 " nodes, %" PRIu64 " bytes of data, %" PRIu64 " ACLs",
                 migration->dry ? "found" : verb, counts->nodes + counts->changed + counts->same,
                 counts->bytes, counts->acls);
    if (migration->merge) {
        (void)printf(" (%" PRIu64 " new, %" PRIu64 " changed, %" PRIu64 " as they were)",
                     counts->nodes, counts->changed, counts->same);
    }
    (void)putchar('\n');
    print_sessions(migration);
    print_losses(migration);
}
