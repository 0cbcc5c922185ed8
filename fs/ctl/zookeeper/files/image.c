/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes of an image, indexed by path and by owning session. Each node lists its children.
 */
#include "fs/ctl/zookeeper/files/image.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/omap.h"
#include "common/base/scope.h"

/* The upper 24 bits of the owner field have this value if the field encodes a TTL (ZooKeeper's EphemeralType). */
#define TTL_MARK 0xff0000u
#define TTL_BITS 40u

static int compare_paths(const struct image_node *a, const struct image_node *b)
{
    return omap_compare(a->path, a->path_len, b->path, b->path_len);
}

static int compare_owners(const struct image_node *a, const struct image_node *b)
{
    int64_t first = a->stat.owner;
    int64_t second = b->stat.owner;

    return first != second ? (first > second) - (first < second) : compare_paths(a, b);
}

static int compare_sessions(const struct image_session *a, const struct image_session *b)
{
    return (a->id > b->id) - (a->id < b->id);
}

/* The macros generate more functions than this file uses. */
RB_GENERATE_INTERNAL(image_sessions, image_session, by_id, compare_sessions,
                     __attribute__((unused)) static)
RB_GENERATE_INTERNAL(image_paths, image_node, by_path, compare_paths,
                     __attribute__((unused)) static)
RB_GENERATE_INTERNAL(image_owners, image_node, by_owner, compare_owners,
                     __attribute__((unused)) static)

struct image_node *image_find(struct image *image, const char *path, size_t len)
{
    struct image_node wanted = {.path = len > 1 ? path : "", .path_len = len == 1 ? 0 : len};

    scratch_use(&image->scratch);
    return RB_FIND(image_paths, &image->nodes, &wanted);
}

static bool is_path(const char *path, size_t len)
{
    return len == 0 || (len > 1 && path[0] == '/' && path[len - 1] != '/' &&
                        memchr(path, '\0', len) == NULL && memmem(path, len, "//", 2) == NULL);
}

enum err image_make(struct image *image, const char *path, size_t len, struct image_node **out)
{
    if (!is_path(path, len)) {
        return ERR_BAD_NAME;
    }
    if (image_find(image, path, len) != NULL) {
        return ERR_EXISTS;
    }
    const char *slash = len != 0 ? memrchr(path, '/', len) : NULL;
    struct image_node *parent =
        slash != NULL ? image_find(image, path, (size_t)(slash - path)) : NULL;
    if (slash != NULL && parent == NULL) {
        return ERR_NO_NODE;
    }
    void *room = NULL;
    TRY(scratch_take(&image->scratch, sizeof(struct image_node), &room));
    struct image_node *node = room;
    *node = (struct image_node){.path = path, .path_len = len, .parent = parent};
    (void)RB_INSERT(image_paths, &image->nodes, node);
    image->count++;
    if (parent != NULL) {
        LIST_INSERT_HEAD(&parent->children, node, sibling);
    }
    *out = node;
    return ERR_OK;
}

void image_own(struct image *image, struct image_node *node, int64_t session)
{
    node->stat.owner = session;
    (void)RB_INSERT(image_owners, &image->owned, node);
    node->is_owned = true;
}

static void remove_leaf(struct image *image, struct image_node *node)
{
    scratch_use(&image->scratch);
    (void)RB_REMOVE(image_paths, &image->nodes, node);
    image->count--;
    if (node->parent != NULL) {
        LIST_REMOVE(node, sibling);
    }
    if (node->is_owned) {
        (void)RB_REMOVE(image_owners, &image->owned, node);
    }
}

static struct image_session *find_session(struct image *image, uint64_t id)
{
    scratch_use(&image->scratch);
    return RB_FIND(image_sessions, &image->sessions, &(struct image_session){.id = id});
}

uint64_t image_owner(struct image *image, const struct image_node *node)
{
    uint64_t owner = (uint64_t)node->stat.owner;
    bool looks_special = node->stat.owner == IMAGE_CONTAINER || image_ttl_ms(node->stat.owner) != 0;

    /* The sessions of a server with the myid 255 can look like times to live. */
    return !looks_special || image_has_session(image, owner) ? owner : 0;
}

enum err image_add_session(struct image *image, uint64_t id, int32_t timeout_ms)
{
    const struct image_session session = {.id = id, .timeout_ms = timeout_ms};
    struct image_session *known = find_session(image, id);
    void *copy = NULL;

    if (id == 0 || id == UINT64_MAX || id == (uint64_t)IMAGE_CONTAINER) {
        return ERR_MALFORMED;
    }
    if (known != NULL) {
        known->timeout_ms = timeout_ms;
        return ERR_OK;
    }
    TRY(scratch_copy(&image->scratch, &session, sizeof session, &copy));
    (void)RB_INSERT(image_sessions, &image->sessions, (struct image_session *)copy);
    image->session_count++;
    return ERR_OK;
}

bool image_has_session(struct image *image, uint64_t id)
{
    return find_session(image, id) != NULL;
}

const struct image_session *image_next_session(struct image *image, uint64_t after)
{
    scratch_use(&image->scratch);
    return RB_NFIND(image_sessions, &image->sessions, &(struct image_session){.id = after + 1});
}

void image_end_session(struct image *image, int64_t session, int64_t zxid)
{
    struct image_session *ended = find_session(image, (uint64_t)session);
    struct image_node first = {.path = "", .stat.owner = session};
    struct image_node *node = RB_NFIND(image_owners, &image->owned, &first);

    while (node != NULL && node->stat.owner == session) {
        struct image_node *next = RB_NEXT(image_owners, &image->owned, node);
        if (LIST_EMPTY(&node->children) && node->parent != NULL) {
            node->parent->stat.pzxid = MAX(node->parent->stat.pzxid, zxid);
            remove_leaf(image, node);
        }
        node = next;
    }
    if (ended != NULL) {
        (void)RB_REMOVE(image_sessions, &image->sessions, ended);
        image->session_count--;
    }
}

void image_remove(struct image *image, struct image_node *node)
{
    struct image_node *at = node;

    /* Remove the deepest nodes first, without recursion: a damaged file may nest to any depth. */
    while (at != NULL) {
        struct image_node *child = LIST_FIRST(&at->children);
        struct image_node *parent = at == node ? NULL : at->parent;
        if (child != NULL) {
            at = child;
        } else {
            remove_leaf(image, at);
            at = parent;
        }
    }
}

void image_done(struct image *image)
{
    scratch_done(&image->scratch);
    *image = (struct image){0};
}

uint64_t image_ttl_ms(int64_t owner)
{
    uint64_t bits = (uint64_t)owner;

    return bits >> TTL_BITS == TTL_MARK ? bits & (((uint64_t)1 << TTL_BITS) - 1) : 0;
}

int64_t image_owner_of_ttl(uint64_t ttl_ms)
{
    return (int64_t)((uint64_t)TTL_MARK << TTL_BITS | ttl_ms);
}
