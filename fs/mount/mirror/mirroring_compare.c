/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the digest of a mirror's next copy with the replica's. The comparison also gets the subtree promise.
 */
#include "fs/mount/mirror/mirroring_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/logging.h"
#include "fs/mount/mirror_copy/copy_change.h"

/* A current mirror compares its digest this often, so that no fault leaves it wrong for ever. */
#define CHECK_MS 600000u
/* Digests can differ a second time if directories move during the listings. So many times in a row point to a bug. */
#define DIFFERENCES_MAX 20u

/* The directory of a later key must not become the root of the copy. */
static const char *key_root_of(const struct mirror *mirror)
{
    const char *root = mount_status(mirror->mount).root;
    return strcmp(mirror->saver.subtree, "/") == 0 ? mount_default_root(mirror->mount, root) : root;
}

static void take_origin(struct mirror *mirror)
{
    const struct client_status status = mount_status(mirror->mount);
    struct copy_origin *origin = &mirror->origin;
    memset(origin, 0, sizeof *origin);
    memcpy(origin->ensemble, status.ensemble, sizeof origin->ensemble);
    (void)snprintf(origin->key_root, sizeof origin->key_root, "%s", key_root_of(mirror));
    origin->read_only = status.read_only;
}

static bool is_equal(const struct copy *copy, const Wire__Answer *answer)
{
    return digest_of_child(0, &copy->root->attr, copy->root->digest) ==
           digest_of_child(0, answer->attr, answer->digest);
}

static bool is_same_root(const struct mirror *mirror, const Wire__Attr *root)
{
    return mirror->next != NULL && mirror->next->root->ino == root->ino &&
           !origin_is_other(&mirror->origin, mount_status(mirror->mount).ensemble);
}

/* Takes the comparison of a copy that was a state of the tree. */
static void check_verified(struct mirror *mirror, const Wire__Answer *answer)
{
    /* The digests cannot be equal while a directory that has moved in is not listed. */
    bool is_listed = !fill_is_listing(&mirror->fill) && mirror->fill.retry_ms == 0;
    if (!is_same_root(mirror, answer->attr)) {
        log_info("mirror", "new_root", "zxid=%" PRIu64, answer->zxid);
        mirror_start_over(mirror, BEHIND);
    } else if (is_listed && !is_equal(mirror->next, answer)) {
        log_warn("mirror", "differs", "zxid=%" PRIu64 " action=\"catching up\"", answer->zxid);
        mirror_start_over(mirror, BEHIND);
    }
}

/* Takes a comparison while the mirror catches up. The copy then lists what differs. */
static enum err verify(struct mirror *mirror, const Wire__Answer *answer)
{
    if (!is_same_root(mirror, answer->attr)) {
        mirror_drop_next(mirror);
        mirror->next = copy_new(answer->attr);
    }
    take_origin(mirror);
    if (!mirror_is_followed(mirror)) {
        fill_stop(&mirror->fill);
        fill_start(&mirror->fill, mirror->next);
    }
    if (!is_equal(mirror->next, answer)) {
        (void)copy_apply_state(mirror->next, answer->attr, answer->digest);
        return ++mirror->differences > DIFFERENCES_MAX ? ERR_INTERNAL : ERR_OK;
    }
    mirror->next->zxid = answer->zxid;
    mirror->fill.is_verified = true;
    mirror->fill.misses = 0;
    return ERR_OK;
}

static enum err take_comparison(struct mirror *mirror, const Wire__Answer *answer)
{
    if (answer->attr == NULL || inode_face(answer->attr) != FACE_DIR) {
        return ERR_NOT_DIR;
    }
    mirror->doubts_path = false;
    mirror->verified_ms = uv_now(mirror->mount->loop);
    backlog_note_zxid(&mirror->backlog, answer->zxid);
    (void)backlog_apply(&mirror->backlog, mirror->next, mirror->fill.is_verified);
    if (!mirror->fill.is_verified) {
        return verify(mirror, answer);
    }
    check_verified(mirror, answer);
    return ERR_OK;
}

static void on_comparison(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mirror *mirror = arg;
    mirror->comparison = NULL;
    if (!mirror->is_canceled) {
        err = err == ERR_OK ? take_comparison(mirror, answer) : err;
        if (err != ERR_OK && mount_status(mirror->mount).is_attached) {
            mirror_turn_off(mirror, err);
        } else if (err != ERR_OK) {
            mirror_start_over(mirror, AWAY); /* A replica without a leader might be out of date. */
        }
    }
    mirror_iteration(mirror);
}

static bool needs_comparison(const struct mirror *mirror)
{
    bool is_due =
        !mirror->fill.is_verified || uv_now(mirror->mount->loop) - mirror->verified_ms >= CHECK_MS;
    return !mirror_is_followed(mirror) || mirror->doubts_path ||
           (is_due && !fill_is_listing(&mirror->fill));
}

/* A mirror stands for its path, whichever directory is there. */
void mirror_compare(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    const char *subtree = mirror->saver.subtree;
    const char *path = strcmp(subtree, "/") == 0 ? key_root_of(mirror) : subtree;
    Wire__Request *request = REQUEST_MIRROR(AT_PATH(path, strlen(path)));
    enum err err = ERR_OK;

    if ((mirror->state != BEHIND && mirror->state != CURRENT) || mirror->comparison != NULL ||
        !needs_comparison(mirror)) {
        return;
    }
    request->for_mirror = true;
    mirror->is_canceled = false;
    mirror->comparison = client_call(
        mount->client, request, &(struct call_options){.done = on_comparison, .arg = mirror}, &err);
    if (mirror->comparison == NULL) {
        mirror_turn_off(mirror, err);
    }
}
