/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens and closes the on-disk state of a replica as one unit: identity, log and store. Event loop thread only,
 * before consensus starts and after it ends.
 */
#pragma once

#include "server/host/config.h"
#include "server/log/log.h"
#include "server/store/store.h"

struct data {
    const char *folder;
    size_t segment_bytes; /* size of a log segment */
    struct replica_identity identity;
    struct log *log;
    struct log_state log_state;
    struct store *store;
    bool installing; /* a snapshot was installed: the log must be adjusted to it */
};

/* Opens everything, and installs a pending snapshot. The caller holds the folder's lock. A new folder gets an
 * identity with this incarnation. The store thread calls `wake`. On failure, `error` gets one sentence, and the
 * parts already opened stay open. */
enum err data_open(struct data *data, const struct config *config, uint64_t incarnation,
                   void (*wake)(void *arg), void *arg, struct buffer *error);
/* Adjusts the log to an installed snapshot. `index` and `term` are those of the tree's last applied entry. */
enum err data_fit_log(struct data *data, uint64_t index, uint64_t term, struct buffer *error);
/* Records that the ensemble has formed: writes its first entry to the log, then the identity. */
enum err data_form(struct data *data, const struct replica_identity *identity,
                   struct buffer *error);
void data_close(struct data *data);
