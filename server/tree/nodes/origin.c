/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads where a restored or recovered tree comes from.
 */
#include "server/tree/tree_internal.h"

struct tree_origin tree_origin(struct tree *tree)
{
    struct buffer *id = &tree->scratch.value;
    struct tree_origin origin = {.index = 0};

    if (row_get_numbered(tree, ORIGIN_KEY, &origin.index, id) &&
        id->len == sizeof origin.lineage.id) {
        origin.lineage.is_known = true;
        memcpy(origin.lineage.id, id->data, id->len);
    }
    return origin;
}
