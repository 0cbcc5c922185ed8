/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes over the FUSE connection of the previous mount process. The kernel sends INIT only once, so libfuse is given
 * the INIT that the previous process saved. This process has to agree to the same flags.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "common/err.h"
#include "fs/mount/base/handover.h"

struct fuse_in_header;
struct fuse_init_out;
struct takeover;

/* In flags2 of INIT: the kernel can repeat requests (Linux 6.9). */
#define FUSE_2_HAS_RESEND (1u << 7)

/* The minor version of the protocol that knows FUSE_NOTIFY_INC_EPOCH (Linux 6.16). */
#define MINOR_WITH_EPOCH 44u

/* Save for the next process the INIT request (`len` bytes after its header) and the reply. */
void takeover_note_init(struct handover *handover, const struct fuse_in_header *header, size_t len);
void takeover_note_agreed(struct handover *handover, const struct fuse_init_out *out);

/* Makes the next process, too, assume a kernel without epochs. */
void takeover_note_no_epoch(struct handover *handover);

/* Loads the state that the previous process left. ERR_MEMORY. */
enum err takeover_new(struct handover *handover, struct takeover **out);
void takeover_free(struct takeover *takeover); /* NULL is fine */

/* Copies the saved INIT to `bytes` and returns its length. */
size_t takeover_copy_init(const struct takeover *takeover, void *bytes, size_t room);

/* True if this INIT reply matches the reply that the kernel got. */
bool takeover_agrees(const struct takeover *takeover, const struct fuse_init_out *out);

/* True if `pid` is a replay worker of the previous process (replayer.h). Its requests must be refused, because this
 * process would execute them as real changes. The worker has been killed and exits on any reply. False if `takeover` is
 * NULL. */
bool takeover_is_old_worker(const struct takeover *takeover, pid_t pid);
