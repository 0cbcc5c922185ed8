/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes that an owner has locked. The set tells when a program that unlocks range by range holds nothing any more.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Few programs hold more separate ranges. With more, the set also covers bytes between them, so it errs towards "held". */
#define RANGE_SET_MAX 8u

/* Starts zeroed. It is empty if `count` is 0. */
struct range_set {
    uint32_t count;
    struct range {
        uint64_t start;
        uint64_t end; /* last byte */
    } ranges[RANGE_SET_MAX];
};

void range_set_add(struct range_set *set, uint64_t start, uint64_t end);
void range_set_remove(struct range_set *set, uint64_t start, uint64_t end);
bool range_set_overlaps(const struct range_set *set, uint64_t start, uint64_t end);
