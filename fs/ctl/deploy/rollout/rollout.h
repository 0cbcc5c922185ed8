/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of `quorumctl rollout` share, with each other and with `quorumctl deploy`.
 */
#pragma once

#include "common/node/deploy_log.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/rollout_table.h"

#define ROLLOUT_WAIT_MS_MAX (366 * UINT64_C(86400000))

/* The session timeout of a deploy. Its hosts roll back when the session ends, so it must outlast a short outage. */
#define DEPLOY_SESSION_MS 30000u

/* ---- rollout_read.c ---- */

/* Like ctl_open, but also waits until the replica has caught up with the leader. The user
 * might just have made a change through a different replica. `session_ms` is the session timeout, or 0 for no session. */
bool rollout_open(struct ctl *ctl, const char *argument, uint32_t session_ms);

/* The fields of a RolloutRead, as flags. */
enum {
    ROLLOUT_ALL_REPORTS = 1,
    ROLLOUT_WITHOUT_BYSTANDERS = 2, /* for a command that may roll back */
};

/* Reads the table of ctl->path; begin_zxid is that of a RolloutRead. If a `watch --exec` has started this command, that watch
 * is left out, because it can report only after this command has ended. */
enum err rollout_read(struct ctl *ctl, uint64_t begin_zxid, unsigned flags,
                      struct rollout_table *table);

/* The same for another path. */
enum err rollout_read_at(struct ctl *ctl, ProtobufCBinaryData path, uint64_t begin_zxid,
                         unsigned flags, struct rollout_table *table);

/* Like rollout_read with both flags, and with the names of their hosts' own values. */
enum err rollout_read_names(struct ctl *ctl, uint64_t begin_zxid, struct rollout_table *table);

/* Pauses between two polls, longer for a larger table. */
void rollout_pause(struct ctl *ctl, const struct rollout_table *table);

/* Returns the zxid under which `quorumctl log` lists the state that the path had at `zxid`. Returns `zxid` itself if the
 * history cannot tell. */
uint64_t rollout_change_name(struct ctl *ctl, ProtobufCBinaryData path, uint64_t zxid);

/* Returns the oldest state that the path's history has, or 0 if that cannot be read. */
uint64_t rollout_oldest_zxid(struct ctl *ctl, ProtobufCBinaryData path);

/* ---- rollout_pin.c ---- */

/* Appends a list of host patterns in the form of a RolloutOp. Blanks and line ends separate them too, as in
 * "$(cat canaries)". On failure, prints an error and returns false; the caller then exits with CTL_USAGE. */
bool rollout_parse_hosts(const struct ctl *ctl, const char *given, struct buffer *out);

/* Sends the operation, and sets *out_zxid to its entry or to 0. Waits while deploys hold the lock, and names each.
 * Deploys of one existing path go in the order of their arrival. Fails with ERR_BUSY if a stage or batch of another deploy, without
 * its bake, takes longer than `wait_ms` plus the time to notice that it was killed. Any other
 * operation waits for 15 s in all. For a deploy, `target` is a recent lookup of the path; otherwise it is NULL. */
enum err rollout_change_pin(struct ctl *ctl, Wire__RolloutOp *op, struct early_read *target,
                            uint64_t wait_ms, uint64_t *out_zxid);

/* Like ctl_fail, for an error of rollout_change_pin. */
enum ctl_exit rollout_pin_failed(const struct ctl *ctl, const char *argument, enum err err);

/* ---- rollout_verdict.c ---- */

/* The number of hosts that must have a change. */
struct rollout_goal {
    uint64_t hosts;   /* required number of hosts, or 0 if `percent` applies */
    uint64_t percent; /* required percentage of hosts; hosts that are away or pinned do not count */
};

/* The sums of all rows. `applied` leaves out the rollback service. */
struct rollout_counts {
    uint64_t applied;
    uint64_t refused;
    uint64_t waiting;
    uint64_t stuck; /* a part of `waiting` */
    uint64_t pinned;
};

/* Counts the hosts that have kept the change without passing their health check as stuck, not as applied. */
void rollout_discount_unproven(struct rollout_table *table);

struct rollout_counts rollout_count(const struct rollout_table *table);

/* Returns CTL_OK, CTL_REFUSED or CTL_INCOMPLETE. */
enum ctl_exit rollout_verdict(const struct rollout_table *table, const struct rollout_goal *goal);

/* Returns a row with hosts whose newest change no host runs, or NULL. */
const Wire__Rollout *rollout_unserved(const struct rollout_table *table);

/* True if a host refuses the row's change although it worked before. The table must list the refusals. */
bool rollout_has_witness(const struct rollout_table *table, const Wire__Rollout *row);

/* True if most hosts run the row's change and have never run an older state. `all` must list all reports. */
bool rollout_has_new_majority(const struct rollout_table *all, const Wire__Rollout *row);

/* Returns the newest state before the change of `row` that most hosts of its path, or of a path below it, have accepted.
 * Returns 0 if there is none. `all` must list all reports. */
uint64_t rollout_accepted_zxid(const struct rollout_table *all, const Wire__Rollout *row);

/* ---- rollout_print.c ---- */

/* Prints the counts, the pins, and the hosts with trouble. If `is_long` is set, also prints a line for each host and omits no
 * trouble. */
void rollout_print(struct ctl *ctl, const struct rollout_table *table, bool is_long);
/* Prints that a host has refused the change `zxid`, with its output. */
void rollout_print_refusal(struct ctl *ctl, const Wire__HostReport *report, uint64_t zxid);
/* Returns the step in which a host has refused a version, such as "check", or NULL if that is unknown. */
const char *rollout_failed_step(const Wire__HostReport *report);
/* Prints the output of a host, indented, or that it is hidden. */
void rollout_print_output(const Wire__HostReport *report);
/* Formats a duration as in "1h5m", "2m10s" or "7s", rounded up. */
struct ctl_text rollout_duration_text(uint64_t ms);
/* Prints a blank and a text from ctl_escape, as one word for a shell. */
void rollout_print_argument(FILE *file, const char *text);
/* Prints, indented, the command that aborts the deploy of this row. */
void rollout_print_abort(FILE *file, const Wire__Rollout *row);
/* Prints a line for each pin, and for that of a deploy how to end it. */
void rollout_print_pins(struct ctl *ctl, const struct rollout_table *table);
/* Prints the last failed deploy among the recent changes of each path. If `json` is not NULL, adds it to that result of
 * rollout_json instead. */
void rollout_print_failed_deploys(struct ctl *ctl, const struct rollout_table *table, json_t *json);
/* An object with the lists "paths" and "hosts". */
json_t *rollout_json(const struct rollout_table *table);
json_t *rollout_paths_json(const struct rollout_table *table); /* the first list */
json_t *rollout_report_json(const Wire__HostReport *report);   /* an element of the second */

/* ---- rollout_versions.c ---- */

/* Reads and prints the versions that the online hosts at and below ctl->path run. If `json` is not NULL, adds them to it as
 * the list "versions" instead. Warns of an error. */
void rollout_print_versions(struct ctl *ctl, json_t *json);

/* ---- rollout_rollback.c ---- */

/* True if `rollout wait --undo` or a deploy has made this change to roll back another. */
bool rollout_is_rollback(const struct last_change *change);

/* Rolls back the changes that hosts have refused, by restoring each affected path of the table. A path is skipped if it has
 * changed again since `begin_zxid`. If `json` is NULL, prints the outcome for each path. Otherwise adds the outcomes to
 * `json` as the list "undo". `all` is the same table with all reports; if it is NULL, each rollback fails. The client must
 * have a session. */
void rollout_roll_back(struct ctl *ctl, const struct rollout_table *table,
                       const struct rollout_table *all, uint64_t begin_zxid, json_t *json);
