/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the serving process of a mount, from the first connection to the last publish.
 */
#pragma once

#include "fs/mount/base/mount.h"

struct life_start {
    int inject_fd; /* the result of injector_start, or -1 */
    /* The key from the key file. Its name is "" if the file cannot be read; the previous process's key is used then. */
    const struct tls_psk *key;
    /* Reports the result of the start, once. An empty text means that the mount is being served; otherwise the text is
     * one sentence that says why there is no mount. */
    void (*started)(const char *text);
    /* Called before `started` if the start takes long. The text says why. */
    void (*delayed)(const char *text);
};

/* Connects, mounts, and serves requests until the filesystem is unmounted or a signal arrives. The mount point in
 * `options` must be absolute. Returns the exit code. */
int life_run(struct mount_options *options, const struct life_start *given);
