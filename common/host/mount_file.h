/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a mount file, /etc/quorumfs/mounts/NAME. The service that mounts, the generator of its mount unit and quorumctl
 * all use this parser, so they cannot disagree.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/base/err.h"

#define MOUNT_FILES "/etc/quorumfs/mounts"

/* All strings are owned, and empty if they are not set. They have no line break. */
struct mount_file {
    char *servers;
    char *mountpoint;
    char *options;
    struct buffer warning; /* about a name that looks mistyped; may be empty */
};

/* The file has the syntax of EnvironmentFile= in systemd.exec(5), in any encoding that ini_read accepts. A comment may also
 * follow a value, unless it can be part of a name that is in use. Names may have
 * any letter case, and unknown ones are ignored. The environment gives the defaults. Fails with ERR_CONFIG and a reason
 * in `error`. Call mount_file_done in any case. */
enum err mount_file_read(const char *path, struct mount_file *out, struct buffer *error);

void mount_file_done(struct mount_file *file);
