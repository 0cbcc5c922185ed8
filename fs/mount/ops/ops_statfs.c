/* SPDX-License-Identifier: Apache-2.0
 *
 * STATFS, answered from memory: `df` never waits for a replica.
 */
#include "fs/mount/ops/ops.h"

#include <sys/param.h>
#include <sys/statvfs.h>

#include "fs/mount/files/recognized.h"

#define STATFS_BLOCK  4096u
#define STATFS_AGE_MS 1000u
#define NODES_FREE    (1u << 30) /* arbitrary: only the disk limits the number of nodes */

static uint64_t rest(uint64_t max, uint64_t used)
{
    return used < max ? max - used : 0;
}

/* Applies the quota that covers the mount's root. The quota is shown as the size of the filesystem, though the disk
 * may fill up earlier. */
static void statfs_limit(struct statvfs *out, const Wire__Quota *quota)
{
    if (quota->bytes_max != 0) {
        uint64_t left = rest(quota->bytes_max, quota->bytes) / STATFS_BLOCK;
        out->f_blocks = (quota->bytes_max + STATFS_BLOCK - 1) / STATFS_BLOCK;
        out->f_bfree = left < out->f_bfree ? left : out->f_bfree;
        out->f_bavail = out->f_bfree;
    }
    if (quota->nodes_max != 0) {
        out->f_files = quota->nodes_max;
        out->f_ffree = rest(quota->nodes_max, quota->nodes);
        out->f_favail = out->f_ffree;
    }
}

static void statfs_done(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mount *mount = arg;
    struct statvfs *out = &mount->statfs;
    mount->statfs_in_flight = false;
    if (err != ERR_OK || answer == NULL) {
        return;
    }
    out->f_blocks = answer->disk_bytes_total / STATFS_BLOCK;
    out->f_bfree = answer->disk_bytes_free / STATFS_BLOCK;
    out->f_bavail = out->f_bfree;
    out->f_files = answer->total_nodes + NODES_FREE;
    out->f_ffree = NODES_FREE;
    out->f_favail = NODES_FREE;
    /* Older replicas do not report the maximum length of a name. */
    out->f_namemax = MIN(MAX(answer->name_bytes_max, NAME_BYTES_OLD), NAME_BYTES_SHOWN);
    if (answer->quota != NULL) {
        statfs_limit(out, answer->quota);
    }
}

void ops_refresh_statfs(struct mount *mount)
{
    mount->statfs.f_bsize = STATFS_BLOCK;
    mount->statfs.f_frsize = STATFS_BLOCK;
    mount->statfs.f_namemax = MAX(mount->statfs.f_namemax, NAME_BYTES_OLD);
    if (!mount->statfs_in_flight) {
        Wire__Request *request = REQUEST_STATFS(AT_INO(mount->root_ino));
        mount->statfs_asked_ms = uv_now(mount->loop);
        mount->statfs_in_flight = mount_ask(mount, request, statfs_done, mount) == ERR_OK;
    }
}

void ops_statfs(fuse_req_t req, fuse_ino_t nodeid)
{
    struct mount *mount = task_mount(req);
    enum face face = FACE_FILE;
    struct inode *dir = inode_of_nodeid(mount, nodeid, &face);
    if (dir != NULL && face == FACE_DIR) {
        recognized_note_statfs(mount, dir, fuse_req_ctx(req)->pid);
    }
    (void)fuse_reply_statfs(req, &mount->statfs);
    if (uv_now(mount->loop) - mount->statfs_asked_ms > STATFS_AGE_MS) {
        ops_refresh_statfs(mount);
    }
}
