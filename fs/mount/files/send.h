/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a patch to the log. Up to FILE_BYTES_MAX bytes are sent as one entry. A larger patch is sent as invisible parts
 * (a "stage"), followed by an entry that applies them to the file (wire.proto, StageOp).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/wire.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/files/patch.h"
#include "fs/mount/files/rights.h"

struct sending {
    uint64_t ino;
    const Wire__CreateOp
        *create;               /* not NULL: creates the file, `ino` is unused; valid until `done` */
    const struct patch *patch; /* stays as it is until `done` */
    const struct rights *rights; /* applied too, if set when the entry is sent */
    bool if_version;             /* BAD_VERSION unless the data has this version */
    uint32_t version;
    const uint64_t *fence;       /* Request.fence; read when the final entry is sent */
    struct caller *caller;       /* the writer, or NULL; valid until `done` */
    const struct author *author; /* or NULL; valid until `done` */
    uint32_t timeout_ms;         /* timeout of each call; 0: none */
    /* Called once, from the loop, never from within send_patch; `answer` as in client_answer_fn. */
    void (*done)(void *arg, enum err err, const Wire__Answer *answer);
    /* Called when a part has arrived. */
    void (*progress)(void *arg);
    void *arg;
};

/* ERR_OK: `done` will be called, possibly by client_close. After an error (those of client_call) it will not. */
enum err send_patch(struct mount *mount, const struct sending *sending);
