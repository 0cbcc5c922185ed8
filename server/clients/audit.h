/* SPDX-License-Identifier: Apache-2.0
 *
 * The audit log of commands (docs/using/audit.md, "What is logged"). Only the replica that has admitted a command knows
 * its client, so that replica writes the line, when it applies the command. Event loop thread only.
 *
 * A transaction or a step of `rm -r` has a line for each changed path, up to 1,000. The lines that are always logged have a
 * limit of their own, which is the same.
 */
#pragma once

#include <sys/queue.h>

#include "server/clients/audit_line.h"

struct change_record;
struct proposal_key;
struct tree_result;

struct audit {
    struct audit_lines lines;
    /* The commands of clients that have disconnected, which may still be applied. Each has a copy of its client. */
    struct proposals *orphans;
    TAILQ_HEAD(, departed_client) departed; /* these copies, the oldest first */
    size_t departed_count;
    /* The lines of the current command: those that are always logged [0], and those of audit_path [1]. */
    size_t line_count[2];
    uint64_t left_out;
};

struct audit *audit_new(void);
/* Logs the remaining commands with an unknown outcome. Call after the clients are closed, and before the tree is freed. */
void audit_free(struct replica *replica);

/* Call for each change of an applied command, in order. `record` has its paths, or is NULL if they are unknown. */
void audit_change(struct replica *replica, const struct tree_result *result, size_t at,
                  const struct change_record *record);
/* Call after these changes, and before the proposal with this key is removed. */
void audit_applied(struct replica *replica, const struct proposal_key *key,
                   const struct tree_result *result);

/* Call before the proposals of the client are dropped. Frees client->audit. */
void audit_client_closed(struct replica *replica, struct client *client);
/* Logs the commands of disconnected clients whose outcome has not become known in time. */
void audit_iteration(struct replica *replica);
/* Logs that a restore or a recovery has made this ensemble, if the replica starts for the first time since. */
void audit_started(struct replica *replica);
