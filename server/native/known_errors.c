/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which errors a client knows, and replaces the others. From level 13 on, a client lists its errors in its
 * hello. The release of an older client follows from the fields that its hello has.
 */
#include "server/native/known_errors.h"

#include <string.h>

#include "common/base/limits.h"

/* The errors of the releases that send no list, with the level of the first release that had them. */
static const struct {
    enum err first;
    enum err last;
    unsigned release;
} released[] = {
    {ERR_OK, ERR_INTERNAL, 4},
    {ERR_CLOSED, ERR_NO_QUORUM, 4},
    {ERR_OLD_REPLICAS, ERR_ADDRESS_USED, 10},
    {ERR_MEMBER_FULL, ERR_MEMBER_AWAY, 11},
    {ERR_SESSION_EXPIRED, ERR_ANSWER_LOST, 4},
    {ERR_KEY_REMOVED, ERR_PLAIN, 10},
    {ERR_NO_NODE, ERR_CROSS_EPHEMERAL, 4},
    {ERR_CROSS_HISTORY, ERR_HISTORY_FUTURE, 12},
    {ERR_ACL_INVALID, ERR_RECONFIG_DISABLED, 4},
};

/* The stand-in is the first known error with the same errno, in the order of ERR_TABLE. These errors go first. The
 * earlier rows with their errno are about members or connections, and would make a client retry or leave. */
static const uint8_t preferred[] = {ERR_NO_NODE, ERR_EXISTS, ERR_ACCESS,       ERR_PERM,
                                    ERR_INVALID, ERR_STALE,  ERR_KEY_READ_ONLY};

static unsigned release_of(const Wire__ClientHello *hello)
{
    if (hello->health) {
        return 12; /* or 11, whose hello is the same */
    }
    return hello->name_bytes_max != 0 ? 10 : 4;
}

struct known_errors known_errors_of(const Wire__ClientHello *hello)
{
    struct known_errors known;

    memset(known.lacks, true, sizeof known.lacks);
    for (size_t i = 0; i < hello->errors.len; i++) {
        known.lacks[hello->errors.data[i]] = false;
    }
    if (hello->errors.len != 0) {
        return known;
    }
    for (size_t i = 0; i < sizeof released / sizeof released[0]; i++) {
        for (unsigned number = released[i].first;
             number <= released[i].last && released[i].release <= release_of(hello); number++) {
            known.lacks[number] = false;
        }
    }
    /* A mount of level 11 can meet these two errors of level 12. A mount of level 12 uses only their errno. */
    if (hello->name_bytes_max == NAME_BYTES_SHOWN) {
        known.lacks[ERR_CROSS_HISTORY] = true;
        known.lacks[ERR_HAS_HISTORY] = true;
    }
    return known;
}

/* Returns the first known error among `numbers` that has this errno, or ERR_OK. */
static enum err find(const struct known_errors *known, int errno_value, const uint8_t *numbers,
                     size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!known->lacks[numbers[i]] && err_errno((enum err)numbers[i]) == errno_value) {
            return (enum err)numbers[i];
        }
    }
    return ERR_OK;
}

static void replace(const struct known_errors *known, int32_t *number)
{
    if (*number == ERR_OK || !known->lacks[(uint8_t)*number]) {
        return;
    }
    int errno_value = err_errno((enum err)(*number));
    enum err other = find(known, errno_value, preferred, sizeof preferred);
    if (other == ERR_OK) {
        other = find(known, errno_value, err_numbers, err_count);
    }
    *number = (int32_t)(other != ERR_OK ? other : ERR_IO);
}

void known_errors_replace(const struct known_errors *known, const Wire__ToClient *message)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        replace(known, &message->answer->err);
        for (size_t i = 0; i < message->answer->n_parts; i++) {
            replace(known, &message->answer->parts[i]->err);
        }
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_OPENED) {
        replace(known, &message->opened->err);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_WATCH_CHANGES) {
        replace(known, &message->watch_changes->err);
    }
}
