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

/* The reverse. Returns 0 for the kinds that can be a regular file or a directory. */
static inline mode_t kind_special_type(Wire__Kind kind)
{
    switch (kind) {
    case WIRE__KIND__KIND_SYMLINK:
        return S_IFLNK;
    case WIRE__KIND__KIND_FIFO:
        return S_IFIFO;
    case WIRE__KIND__KIND_SOCKET:
        return S_IFSOCK;
    case WIRE__KIND__KIND_CHAR_DEVICE:
        return S_IFCHR;
    case WIRE__KIND__KIND_BLOCK_DEVICE:
        return S_IFBLK;
    case WIRE__KIND__KIND_NONE:
    case WIRE__KIND__KIND_PLAIN:
    case WIRE__KIND__KIND_FILE:
    case WIRE__KIND__KIND_DIR:
    case _WIRE__KIND_IS_INT_SIZE:
        break;
    }
    return 0;
}
