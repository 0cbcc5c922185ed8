/* SPDX-License-Identifier: Apache-2.0
 *
 * The digests of directories and the cookies of names.
 */
#include "common/wire/digest.h"

#include <sys/param.h>
/* Inline the hash: its input is short, so a call would cost as much as the hashing. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#define COOKIE_MIN 16u /* lower cookies are reserved for entries such as "." */

static bool may_be_dir(const Wire__Attr *attr)
{
    return attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN;
}

bool digest_is_border(const Wire__Attr *attr)
{
    return may_be_dir(attr) && attr->lifetime != WIRE__LIFETIME__LIFETIME_PERSISTENT;
}

bool digest_has_children(const Wire__Attr *attr)
{
    return may_be_dir(attr) && !digest_is_border(attr);
}

uint64_t digest_of_child(uint64_t cookie, const Wire__Attr *attr, uint64_t digest)
{
    uint8_t bytes[5 * sizeof(uint64_t)];

    put_be64(bytes, cookie);
    put_be64(bytes + 8, attr->ino);
    if (digest_is_border(attr)) {
        /* Each new child changes the zxid and the time of this directory, and a mirror is not told. */
        put_be64(bytes + 16, (uint64_t)attr->uid << 32 | attr->gid);
        put_be64(bytes + 24, (uint64_t)attr->lifetime << 32 | attr->mode);
    } else {
        put_be64(bytes + 16, attr->azxid);
        put_be64(bytes + 24, (uint64_t)attr->ctime_ns);
    }
    put_be64(bytes + 32, digest);
    return XXH3_64bits(bytes, sizeof bytes);
}

uint64_t digest_cookie(const void *name, size_t len)
{
    uint64_t hash = XXH3_64bits(name, len) & INT64_MAX;

    return MAX(hash, COOKIE_MIN);
}
