/* SPDX-License-Identifier: Apache-2.0
 *
 * The busiest directory is found in constant space by the algorithm Space-Saving (Metwally, Agrawal, El Abbadi 2005): a
 * new directory takes over the slot with the lowest count. A directory with more than 1/USAGE_DIRECTORIES of the
 * changes always has a slot.
 */
#include "server/clients/usage.h"

#include <sys/param.h>

#include "server/tree/tree.h"

#define HALF_LIFE_MS 1000u

static void count_directory(struct usage *usage, uint64_t ino)
{
    struct usage_directory *slot = &usage->directory[0];

    for (size_t i = 0; i < USAGE_DIRECTORIES; i++) {
        struct usage_directory *other = &usage->directory[i];
        if (other->ino == ino && other->count != 0) {
            slot = other;
            break;
        }
        slot = other->count < slot->count ? other : slot;
    }
    slot->ino = ino;
    slot->count++;
}

void usage_add(struct usage *usage, const struct tree_result *result, uint64_t now_ms)
{
    uint64_t halvings = (now_ms - usage->aged_ms) / HALF_LIFE_MS;

    usage->changes++;
    usage->nodes += result->change_count;
    usage->bytes += result->command_bytes;
    if (halvings != 0 && result->change_count != 0) {
        usage->aged_ms = now_ms;
        for (size_t i = 0; i < USAGE_DIRECTORIES; i++) {
            usage->directory[i].count >>= MIN(halvings, 63);
        }
    }
    for (size_t i = 0; i < result->change_count; i++) {
        count_directory(usage, result->changes[i].parent);
    }
}

uint64_t usage_directory(const struct usage *usage)
{
    const struct usage_directory *most = &usage->directory[0];

    for (size_t i = 1; i < USAGE_DIRECTORIES; i++) {
        most = usage->directory[i].count > most->count ? &usage->directory[i] : most;
    }
    return most->count != 0 ? most->ino : UINT64_MAX;
}
