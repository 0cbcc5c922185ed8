/* SPDX-License-Identifier: Apache-2.0
 *
 * The attributes `user.znode` and `user.znode.*`, which show a node's metadata as text. They are readable by name but
 * never listed, so that cp -a, tar and rsync do not copy them. This module does no I/O.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/wire/wire.h"

#define VIRTUAL             "user.znode" /* all attributes, one `name value` per line */
#define VIRTUAL_IF_VERSION  "user.znode.if-version"
#define VIRTUAL_ACL         "user.znode.acl"
#define VIRTUAL_LIFETIME    "user.znode.lifetime"
#define VIRTUAL_QUOTA_NODES "user.znode.quota.nodes"
#define VIRTUAL_QUOTA_BYTES "user.znode.quota.bytes"

/* True if the name is VIRTUAL, or begins with VIRTUAL and a dot. */
bool virtual_is_name(const char *name);

/* True if this attribute exists for at least some nodes. */
bool virtual_is_known(const char *name);

/* True if the value must be requested from the replica. Other values are derived from the node's attributes. */
bool virtual_needs_replica(const char *name);

/* Appends the value of the virtual attribute `name`, which must be a known name. `asked` is the answer to an
 * XattrsRead, or NULL if the attribute does not need one. Fails with ERR_XATTR_NONE if this node lacks the attribute. */
enum err virtual_write(const char *name, const Wire__Attr *attr, const Wire__Answer *asked,
                       struct buffer *out);
