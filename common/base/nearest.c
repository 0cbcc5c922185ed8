/* SPDX-License-Identifier: Apache-2.0
 *
 * See nearest.h. The distance counts added, missing and wrong letters, and swapped neighbours.
 */
#include "common/base/nearest.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define LETTERS_PER_MISTAKE 3u /* with more mistakes, it is probably another word */

static bool is_same(char a, char b)
{
    return (a == '-' ? '_' : tolower((unsigned char)a)) ==
           (b == '-' ? '_' : tolower((unsigned char)b));
}

static size_t distance_of(const char *a, size_t a_len, const char *b, size_t b_len)
{
    /* costs[i][j] is the distance between the first i letters of `a` and the first j of `b`. */
    uint8_t costs[NEAREST_BYTES_MAX + 1][NEAREST_BYTES_MAX + 1] = {{0}};

    for (size_t i = 0; i <= a_len; i++) {
        for (size_t j = 0; j <= b_len; j++) {
            if (i == 0 || j == 0) {
                costs[i][j] = (uint8_t)(i + j);
                continue;
            }
            int cost = MIN(costs[i - 1][j], costs[i][j - 1]) + 1;
            cost = MIN(cost, costs[i - 1][j - 1] + (is_same(a[i - 1], b[j - 1]) ? 0 : 1));
            if (i > 1 && j > 1 && is_same(a[i - 1], b[j - 2]) && is_same(a[i - 2], b[j - 1])) {
                cost = MIN(cost, costs[i - 2][j - 2] + 1);
            }
            costs[i][j] = (uint8_t)cost;
        }
    }
    return costs[a_len][b_len];
}

void nearest_offer(struct nearest *nearest, const char *name)
{
    size_t word_len = strlen(nearest->word);
    size_t len = strlen(name);

    if (MAX(word_len, len) > NEAREST_BYTES_MAX) {
        return;
    }
    size_t distance = distance_of(nearest->word, word_len, name, len);
    if (distance <= MAX(word_len, len) / LETTERS_PER_MISTAKE &&
        (nearest->name == NULL || distance < nearest->distance)) {
        nearest->name = name;
        nearest->distance = distance;
    }
}

struct nearest_text nearest_hint(const struct nearest *nearest)
{
    struct nearest_text out = {""};

    if (nearest->name != NULL) {
        (void)snprintf(out.text, sizeof out.text, " (did you mean '%s'?)", nearest->name);
    }
    return out;
}
