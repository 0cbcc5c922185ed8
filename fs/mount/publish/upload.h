/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the bytes of a change that is too large for one log entry ahead of that entry, so that no reader sees them. Private to
 * publish*.c and send.c.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "fs/client/upload_window.h"

struct change;
struct mount;
struct publish;
struct upload;

/* The uploads of a mount. */
struct uploads {
    struct upload *first;
    uint64_t last_upload; /* id of the newest upload */
    struct upload_window window;
};

/* The upload that the final log entry names. */
struct upload_target {
    uint64_t id;
    uint32_t parts;  /* number of parts or chunks sent */
    bool has_chunks; /* it holds the file's whole data (ChunkOp), not a patch (UploadOp) */
};

/* Call after each change of the pending patch, even a failed one. The change has touched no earlier bytes outside
 * [from, to). Sends completed chunks of a new content ahead of the publish. A failure only means that the publish sends
 * everything. */
void upload_ahead(struct publish *publish, uint64_t from, uint64_t to);

/* True if the patch in flight is too large for one log entry, or for the link as far as it is known. */
bool upload_is_needed(const struct publish *publish);

/* Sends the rest of the change in flight. If the result is ERR_OK, the event loop or client_close calls `done` exactly
 * once, when the upload is complete or has failed. The errors are those of publish_call. */
typedef void upload_done_fn(struct publish *publish, enum err err);
enum err upload_rest(struct publish *publish, upload_done_fn *done);

/* Returns the upload of a change, or a zeroed one if the change has none. */
struct upload_target upload_target(const struct change *change);

/* Ends the upload of a change, if there is one. Unless a write has used it, the replicas drop it. */
void upload_end(struct change *change, bool is_used);

/* Frees all uploads without a call. The client must be closed. */
void uploads_done(struct uploads *uploads);
