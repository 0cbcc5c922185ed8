/* SPDX-License-Identifier: Apache-2.0
 *
 * The user-visible words for node kinds and lifetimes.
 */
#include "common/node/word.h"

#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const char *const kinds[] = {
    [WIRE__KIND__KIND_PLAIN] = "plain",      [WIRE__KIND__KIND_FILE] = "file",
    [WIRE__KIND__KIND_DIR] = "dir",          [WIRE__KIND__KIND_SYMLINK] = "symlink",
    [WIRE__KIND__KIND_FIFO] = "fifo",        [WIRE__KIND__KIND_SOCKET] = "socket",
    [WIRE__KIND__KIND_CHAR_DEVICE] = "char", [WIRE__KIND__KIND_BLOCK_DEVICE] = "block",
};

static const char *const lifetimes[] = {
    [WIRE__LIFETIME__LIFETIME_PERSISTENT] = "persistent",
    [WIRE__LIFETIME__LIFETIME_SESSION] = "session",
    [WIRE__LIFETIME__LIFETIME_FD] = "fd",
    [WIRE__LIFETIME__LIFETIME_PROCESS] = "process",
    [WIRE__LIFETIME__LIFETIME_PARENT] = "parent",
    [WIRE__LIFETIME__LIFETIME_GROUP] = "group",
    [WIRE__LIFETIME__LIFETIME_JOB] = "job",
    [WIRE__LIFETIME__LIFETIME_LOCK] = "lock",
};

const char *word_of_kind(Wire__Kind kind)
{
    return (size_t)kind < COUNT(kinds) && kinds[kind] != NULL ? kinds[kind] : "none";
}

const char *word_of_lifetime(Wire__Lifetime lifetime)
{
    return (size_t)lifetime < COUNT(lifetimes) ? lifetimes[lifetime] : "session";
}

enum err word_to_lifetime(const char *word, size_t len, Wire__Lifetime *out)
{
    for (size_t i = 0; i < COUNT(lifetimes); i++) {
        if (strlen(lifetimes[i]) == len && memcmp(lifetimes[i], word, len) == 0) {
            *out = (Wire__Lifetime)i;
            return ERR_OK;
        }
    }
    return ERR_INVALID;
}
