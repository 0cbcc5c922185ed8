/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and paths of the tree.
 *
 * Invariant: path_next takes only paths that path_check has accepted, and CHECKs what it relies on.
 */
#include "common/node/path.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"

enum err path_name_check(const uint8_t *name, size_t len, size_t name_max)
{
    if (len == 0) {
        return ERR_BAD_NAME;
    }
    if (len > name_max) {
        return ERR_NAME_TOO_LONG;
    }
    if (memchr(name, '/', len) != NULL || memchr(name, '\0', len) != NULL) {
        return ERR_BAD_NAME;
    }
    if (name[0] == '.' && (len == 1 || (len == 2 && name[1] == '.'))) {
        return ERR_BAD_NAME;
    }
    return ERR_OK;
}

/* Returns the end of the name that starts at `begin`. */
static size_t name_end(const char *path, size_t len, size_t begin)
{
    const char *slash = memchr(path + begin, '/', len - begin);

    return slash != NULL ? (size_t)(slash - path) : len;
}

enum err path_check(const char *path, size_t len, size_t name_max)
{
    size_t begin = 1;

    if (len == 0 || path[0] != '/') {
        return ERR_BAD_NAME;
    }
    if (len > PATH_BYTES_MAX) {
        return ERR_NAME_TOO_LONG;
    }
    if (len == 1) {
        return ERR_OK;
    }
    /* The loop also runs for begin == len. So a trailing slash yields an empty name, and path_name_check refuses that
     * name. */
    while (begin <= len) {
        size_t end = name_end(path, len, begin);
        enum err err = path_name_check((const uint8_t *)path + begin, end - begin, name_max);

        if (err != ERR_OK) {
            return err;
        }
        begin = end + 1;
    }
    return ERR_OK;
}

int path_next(const char *path, size_t len, size_t *offset, const char **out_name,
              size_t *out_name_len)
{
    size_t begin = *offset + 1;

    CHECK_OP(*offset, <=, len);
    if (begin >= len) {
        return 0;
    }
    CHECK(path[*offset] == '/');
    size_t end = name_end(path, len, begin);
    *out_name = path + begin;
    *out_name_len = end - begin;
    *offset = end;
    return 1;
}

bool path_is_within(const void *path, size_t len, const void *top, size_t top_len)
{
    return top_len <= 1 || (len >= top_len && memcmp(path, top, top_len) == 0 &&
                            (len == top_len || ((const char *)path)[top_len] == '/'));
}
