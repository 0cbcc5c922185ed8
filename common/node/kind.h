/* SPDX-License-Identifier: Apache-2.0
 *
 * The kind of node that stands for a type of file.
 */
#pragma once

#include <sys/stat.h>

#include "common/wire/wire.h"

/* Returns KIND_NONE if the mode has no known type. */
static inline Wire__Kind kind_of_mode(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return WIRE__KIND__KIND_FILE;
    case S_IFDIR:
        return WIRE__KIND__KIND_DIR;
    case S_IFLNK:
        return WIRE__KIND__KIND_SYMLINK;
    case S_IFIFO:
        return WIRE__KIND__KIND_FIFO;
    case S_IFSOCK:
        return WIRE__KIND__KIND_SOCKET;
    case S_IFCHR:
        return WIRE__KIND__KIND_CHAR_DEVICE;
    case S_IFBLK:
        return WIRE__KIND__KIND_BLOCK_DEVICE;
    default:
        return WIRE__KIND__KIND_NONE;
    }
}
