/* SPDX-License-Identifier: Apache-2.0
 *
 * The user-visible words for node kinds and lifetimes.
 */
#include "common/word.h"

#include <string.h>

static const struct lifetime_word {
    Wire__Lifetime lifetime;
    const char *word;
} lifetimes[] = {
    {WIRE__LIFETIME__LIFETIME_PERSISTENT, "persistent"},
    {WIRE__LIFETIME__LIFETIME_SESSION, "session"},
    {WIRE__LIFETIME__LIFETIME_FD, "fd"},
    {WIRE__LIFETIME__LIFETIME_PROCESS, "process"},
    {WIRE__LIFETIME__LIFETIME_PARENT, "parent"},
    {WIRE__LIFETIME__LIFETIME_GROUP, "group"},
};

#define LIFETIME_COUNT (sizeof lifetimes / sizeof lifetimes[0])

const char *word_of_kind(Wire__Kind kind)
{
    switch (kind) {
    case WIRE__KIND__KIND_PLAIN:
        return "plain";
    case WIRE__KIND__KIND_FILE:
        return "file";
    case WIRE__KIND__KIND_DIR:
        return "dir";
    case WIRE__KIND__KIND_SYMLINK:
        return "symlink";
    case WIRE__KIND__KIND_FIFO:
        return "fifo";
    case WIRE__KIND__KIND_SOCKET:
        return "socket";
    case WIRE__KIND__KIND_CHAR_DEVICE:
        return "char";
    case WIRE__KIND__KIND_BLOCK_DEVICE:
        return "block";
    case WIRE__KIND__KIND_NONE:
    case _WIRE__KIND_IS_INT_SIZE:
        break;
    }
    return "none";
}

const char *word_of_lifetime(Wire__Lifetime lifetime)
{
    for (size_t i = 0; i < LIFETIME_COUNT; i++) {
        if (lifetimes[i].lifetime == lifetime) {
            return lifetimes[i].word;
        }
    }
    return "session";
}

enum err word_to_lifetime(const char *word, size_t len, Wire__Lifetime *out)
{
    for (size_t i = 0; i < LIFETIME_COUNT; i++) {
        if (strlen(lifetimes[i].word) == len && memcmp(lifetimes[i].word, word, len) == 0) {
            *out = lifetimes[i].lifetime;
            return ERR_OK;
        }
    }
    return ERR_INVALID;
}
