/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the names of extended attributes, and replies to GETXATTR and LISTXATTR.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "common/base/buffer.h"
#include "common/wire/wire.h"

#define XATTR_USER       "user."
#define XATTR_TRUSTED    "trusted."
#define XATTR_CAPABILITY "security.capability"

/* Checks that the tree can store an attribute with this name. Fails with ERR_UNSUPPORTED for an unknown namespace, and
 * with ERR_INVALID if nothing follows the namespace. */
enum err xattr_check_name(const char *name);

/* Replies with the error, with a value or a list, or with ERANGE if that does not fit. Frees `value`. `size` is the size
 * of the caller's buffer. A size of 0 requests only the length. */
void xattr_reply(fuse_req_t req, size_t size, enum err err, struct buffer *value);

/* Appends a name and its NUL to a list, unless the name is hidden from the caller. */
void xattr_list_add(fuse_req_t req, struct buffer *list, const void *name, size_t len);

/* Appends the value of one attribute of an XattrsRead, or the list if `name` is empty. `answer` may be NULL. The file's
 * capabilities count only with `has_capability`. Fails with ERR_XATTR_NONE. */
enum err xattr_write(fuse_req_t req, const char *name, const Wire__Answer *answer,
                     bool has_capability, struct buffer *out);
