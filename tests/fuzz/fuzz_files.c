/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the data files of a ZooKeeper server. The first byte chooses between a snapshot and a log, which is applied
 * to a small tree. In an accepted tree, every node has a parent, and the sessions can be sent as they are listed.
 */
#include <string.h>

#include "common/base/check.h"
#include "fs/ctl/zookeeper/files/files.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void begin(struct image *image)
{
    static const char *const paths[] = {"", "/a", "/a/b", "/c"};
    struct image_node *node = NULL;

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        CHECK(image_make(image, paths[i], strlen(paths[i]), &node) == ERR_OK);
        if (i == 3) {
            CHECK(image_add_session(image, 7, 4000) == ERR_OK);
            image_own(image, node, 7);
        }
    }
}

/* Visits every node that is reachable from the root, by its path. */
static size_t count(struct image *image)
{
    struct image_node *root = image_find(image, "", 0);
    struct image_node *node = root;
    size_t count = 0;

    while (node != NULL) {
        CHECK(image_find(image, node->path, node->path_len) == node);
        CHECK((node->parent == NULL) == (node->path_len == 0));
        CHECK(!node->is_owned || !image_has_session(image, (uint64_t)node->stat.owner) ||
              image_owner(image, node) == (uint64_t)node->stat.owner);
        count++;
        struct image_node *next = LIST_FIRST(&node->children);
        for (; next == NULL && node != root; node = node->parent) {
            next = LIST_NEXT(node, sibling);
        }
        node = next;
    }
    return count;
}

static size_t count_sessions(struct image *image)
{
    uint64_t last = 0;
    size_t count = 0;

    for (const struct image_session *session = image_next_session(image, 0); session != NULL;
         session = image_next_session(image, last)) {
        CHECK(session->id > last && session->id != UINT64_MAX &&
              image_has_session(image, session->id));
        last = session->id;
        count++;
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct image image = {0};
    enum err err = ERR_OK;

    if (size == 0) {
        return 0;
    }
    if ((data[0] & 1) != 0) {
        begin(&image);
        err = files_take_log(data + 1, size - 1, &image);
    } else {
        err = files_take_snapshot(data + 1, size - 1, &image);
    }
    CHECK(err == ERR_OK || err == ERR_MALFORMED);
    CHECK(count(&image) == image.count);
    CHECK(count_sessions(&image) == image.session_count);
    image_done(&image);
    return 0;
}
