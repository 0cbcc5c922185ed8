/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the FUSE device without libfuse, which would need the state of the mount.
 *
 * A FORGET is dropped. The mount then keeps that node in memory until the unmount, which is harmless.
 */
#include "fs/mount/kernel/turn_away.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/memory.h"
#include "fs/mount/kernel/device.h"

#define REQUESTS_MAX 1024u /* for one call, so that the search for a replica goes on */

static void reply(int device, uint64_t unique, int error)
{
    const struct fuse_out_header header = {.len = sizeof header, .error = error, .unique = unique};
    (void)!write(device, &header, sizeof header);
}

static void answer(int device, struct handover *handover, const struct fuse_in_header *header)
{
    if (header->opcode == FUSE_RELEASE) {
        uint64_t number = ((const struct fuse_release_in *)(const void *)(header + 1))->fh;
        if (number != 0 && number <= handover->head->file_count &&
            handover->files[number - 1].nodeid != 0) {
            handover_file_free(handover, &handover->files[number - 1]);
        }
    }
    if (header->opcode != FUSE_FORGET && header->opcode != FUSE_BATCH_FORGET &&
        header->opcode != FUSE_INTERRUPT) {
        reply(device, header->unique, -ETIMEDOUT);
    }
}

bool turn_away(int device, struct handover *handover)
{
    struct fuse_in_header *request = xmalloc(DEVICE_REQUEST_BYTES);
    bool is_mounted = true;
    reply(device, 0,
          DEVICE_NOTIFY_RESEND); /* for the requests that the previous process had read */
    for (unsigned i = 0; i < REQUESTS_MAX; i++) {
        if (read(device, request, DEVICE_REQUEST_BYTES) < (ssize_t)sizeof *request) {
            is_mounted = errno != ENODEV;
            break;
        }
        answer(device, handover, request);
    }
    free(request);
    return is_mounted;
}
