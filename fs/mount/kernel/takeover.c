/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves the INIT exchange in the handover, and restores it in the next process.
 */
#include "fs/mount/kernel/takeover.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "fs/mount/base/process.h"

struct takeover {
    size_t init_bytes;
    uint8_t init[HANDOVER_INIT_BYTES];
    struct process workers[HANDOVER_WORKERS_MAX];
};

void takeover_note_init(struct handover *handover, const struct fuse_in_header *header, size_t len)
{
    struct handover_head *head = handover->head;
    size_t bytes = sizeof *header + len;
    head->init_bytes = bytes <= sizeof head->init ? (uint32_t)bytes : 0;
    memcpy(head->init, header, head->init_bytes);
}

static struct fuse_init_in *init_in(uint8_t *init)
{
    return (void *)(init + sizeof(struct fuse_in_header));
}

void takeover_note_agreed(struct handover *handover, const struct fuse_init_out *out)
{
    /* The next process is offered the flags that this process accepted. */
    struct fuse_init_in *in = init_in(handover->head->init);
    in->flags = out->flags;
    in->flags2 = out->flags2 | (in->flags2 & FUSE_2_HAS_RESEND);
}

void takeover_note_no_epoch(struct handover *handover)
{
    init_in(handover->head->init)->minor = MINOR_WITH_EPOCH - 1;
}

enum err takeover_new(struct handover *handover, struct takeover **out)
{
    const struct handover_head *head = handover->head;
    struct takeover *takeover = calloc(1, sizeof *takeover);
    if (takeover == NULL) {
        return ERR_MEMORY;
    }
    takeover->init_bytes = head->init_bytes;
    memcpy(takeover->init, head->init, sizeof head->init);
    for (size_t i = 0; i < HANDOVER_WORKERS_MAX; i++) {
        takeover->workers[i] = process_open(head->workers[i]);
    }
    *out = takeover;
    return ERR_OK;
}

void takeover_free(struct takeover *takeover)
{
    for (size_t i = 0; takeover != NULL && i < HANDOVER_WORKERS_MAX; i++) {
        process_close(&takeover->workers[i]);
    }
    free(takeover);
}

size_t takeover_copy_init(const struct takeover *takeover, void *bytes, size_t room)
{
    size_t len = takeover->init_bytes <= room ? takeover->init_bytes : 0;
    memcpy(bytes, takeover->init, len);
    return len;
}

bool takeover_agrees(const struct takeover *takeover, const struct fuse_init_out *out)
{
    struct fuse_init_in in;
    memcpy(&in, takeover->init + sizeof(struct fuse_in_header), sizeof in);
    return out->flags == in.flags && out->flags2 == (in.flags2 & ~FUSE_2_HAS_RESEND);
}

bool takeover_is_old_worker(const struct takeover *takeover, pid_t pid)
{
    for (size_t i = 0; takeover != NULL && i < HANDOVER_WORKERS_MAX; i++) {
        const struct process *worker = &takeover->workers[i];
        if (worker->tgid != 0 && worker->tgid == pid && !process_is_gone(worker)) {
            return true;
        }
    }
    return false;
}
