/* SPDX-License-Identifier: Apache-2.0
 *
 * Hard links in the model. The registers /r0, /r1 ... may have second names /l0, /l1 ... The path map of sim_model.c
 * stores each name as a separate node with its own data.
 *
 * Invariant: both names of a register have the same value.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/sim/sim.h"

#define PATH_LEN 3u

size_t sim_register_of(const Wire__Address *at)
{
    size_t of = (size_t)(at->path.data[2] - '0');
    CHECK(at->path.len == PATH_LEN && of < SIM_CLIENTS);
    return of;
}

/* Copies the value of `from` to the name `to`. */
static void copy(struct omap *nodes, const uint8_t *from, const uint8_t *to)
{
    struct buffer value = {0};
    const struct omap_entry *entry = omap_get(nodes, from, PATH_LEN);
    CHECK(entry != NULL);
    buffer_append(&value, entry->value, entry->value_len);
    omap_put(nodes, to, PATH_LEN, value.data, value.len);
    buffer_done(&value);
}

void sim_links_follow(struct omap *nodes, const Wire__Address *changed)
{
    uint8_t other[PATH_LEN];
    memcpy(other, changed->path.data, PATH_LEN);
    other[1] = other[1] == 'r' ? 'l' : 'r';
    if (omap_get(nodes, other, PATH_LEN) != NULL) {
        copy(nodes, changed->path.data, other);
    }
}

enum err sim_links_add(struct omap *nodes, const Wire__LinkOp *op, char *name, size_t name_bytes)
{
    CHECK(sim_register_of(op->at) == sim_register_of(op->to));
    if (omap_get(nodes, op->at->path.data, PATH_LEN) == NULL) {
        return ERR_NO_NODE;
    }
    if (omap_get(nodes, op->to->path.data, PATH_LEN) != NULL) {
        return ERR_EXISTS;
    }
    copy(nodes, op->at->path.data, op->to->path.data);
    (void)snprintf(name, name_bytes, "%.2s", (const char *)op->to->path.data + 1);
    return ERR_OK;
}

size_t sim_links_count(const struct omap *nodes)
{
    size_t count = 0;
    for (size_t of = 0; of < SIM_CLIENTS; of++) {
        const char path[PATH_LEN] = {'/', 'l', (char)('0' + of)};
        count += omap_get(nodes, path, PATH_LEN) != NULL ? 1 : 0;
    }
    return count;
}
