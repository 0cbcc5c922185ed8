/* SPDX-License-Identifier: Apache-2.0
 *
 * The reports of hosts about their reloads. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_pin.h"

#define REPORT_BATCH_MAX 128u

/* A host's last ReportOp. The first four fields are the report's name, so a client cannot replace the report of another
 * key or user. */
struct report {
    struct watched_path at;
    struct node_name host;
    uint64_t key;
    uint32_t uid;
    uint64_t session;
    uint64_t zxid;
    uint64_t running_zxid;
    int64_t time_ns;
    uint64_t age_ms; /* age of the ensemble at the time of the report */
    int32_t exit_status;
    bool refused;
    struct node_name output;
};

/* Some reports, ascending by session. Must start zeroed. */
struct report_batch {
    size_t count;
    struct report report[REPORT_BATCH_MAX];
    struct buffer rows; /* holds the names that the reports point to */
};

/* Replaces the batch with the first count_max reports of sessions above `after`. */
void reports_load(struct tree *tree, uint64_t after, size_t count_max, struct report_batch *out);
void reports_done(struct report_batch *batch);
/* Replaces the batch with the report that has the same name as `name`, or empties it. */
void reports_find(struct tree *tree, const struct report *name, struct report_batch *out);
/* True if the report's session has ended. */
bool report_is_away(struct tree *tree, const struct report *report);
/* True if a host may report under this name. */
bool report_host_is_valid(ProtobufCBinaryData host);
/* Removes a batch of the reports of a history that has ended. Returns true if none are left. */
bool reports_drop(struct tree *tree, uint64_t dir);
/* Removes the pins and the first batch of reports when a history ends. Returns true if no reports are left. */
bool rollouts_end(struct tree *tree, uint64_t dir);
