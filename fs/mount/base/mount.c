/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports the state of the mount as a whole, and sends the requests that the mount makes on its own behalf.
 */
#include "fs/mount/base/mount.h"

#include <string.h>

#include "common/clock.h"

int64_t mount_time_ns(const struct mount *mount)
{
    int64_t offset_ns = mount->client != NULL ? mount_status(mount).clock_offset_ns : 0;
    return offset_ns != 0 ? (int64_t)clock_monotonic_ns() + offset_ns : clock_realtime_ns();
}

enum err mount_ask(const struct mount *mount, Wire__Request *request, client_answer_fn *done,
                   void *arg)
{
    const struct call_options options = {
        .timeout_ms = mount->options->timeo_ms, .done = done, .arg = arg};
    enum err err = ERR_OK;
    return client_call(mount->client, request, &options, &err) != NULL ? ERR_OK : err;
}

bool mount_is_whole_tree(const struct mount *mount)
{
    return strcmp(mount->options->subtree, "/") == 0;
}

ProtobufCBinaryData mount_root_path(const struct mount *mount, const Wire__Answer *answer)
{
    const char *mounted = mount->options->subtree;
    return answer != NULL && answer->name.len > 0 ? answer->name : wire_text(mounted);
}

uint64_t mount_file_bytes_max(const struct mount *mount)
{
    uint64_t bytes = mount_status(mount).file_bytes_max;
    return bytes > 0 ? bytes : FILE_BYTES_MAX;
}

bool mount_is_without_leader(struct mount *mount)
{
    mount->no_leader = mount->no_leader && !mount->options->hard && mount_status(mount).leader == 0;
    return mount->no_leader || mount->is_offline;
}

bool mount_is_without_replica(struct mount *mount)
{
    mount->no_replica =
        mount->no_replica && !mount->options->hard && mount_status(mount).replica == 0;
    return mount->no_replica || mount->is_offline;
}

void mount_note_outage(struct mount *mount, enum err err)
{
    if (err == ERR_NO_LEADER || err == ERR_TIMEOUT) {
        /* This code might set a flag needlessly. That is harmless, because every reader of the flags also checks the
         * client's status. */
        mount->no_leader = true;
        mount->no_replica = err == ERR_TIMEOUT;
    } else {
        /* These two calls clear the outage flags if the outage is over. Otherwise requests would fail at once in the
         * next outage, instead of waiting first. */
        (void)mount_is_without_leader(mount);
        (void)mount_is_without_replica(mount);
    }
}
