/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads a mirror's file at the start, and saves the shown copy at most once a second. A save waits for the first
 * content of a new file. An unchanged copy is saved now and then too, because the age of the file counts from its last
 * save.
 */
#include "fs/mount/mirror_copy/saver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/logging.h"

#define SAVE_MS  1000u /* between two saves */
#define RETRY_MS 5000u /* after a failed save, which makes the next one write the whole file */
/* A save waits this long for the first content of a new file. Otherwise the host could boot with an empty one. */
#define UNFINISHED_MS 10000u
/* An unchanged copy gets a new commit this often, because its age counts from the last one. */
#define REFRESH_NS (60 * INT64_C(1000000000))

enum err saver_init(struct saver *saver, struct mount *mount, const char *key, bool is_required,
                    struct buffer *error)
{
    const struct mount_options *options = mount->options;
    *saver =
        (struct saver){.mount = mount,
                       .file = {.with_private = options->mirror_private,
                                .is_private = options->show_mode && (options->mode & 055u) != 055u},
                       .durable_ns = clock_realtime_ns(),
                       .subtree = xstrdup(options->subtree)};
    (void)snprintf(saver->key, sizeof saver->key, "%s", key);
    return mirror_dir_open(options->mirror, options->mountpoint, is_required, &saver->dir, error);
}

/* ---- loading ---- */

static bool is_text(ProtobufCBinaryData bytes, const char *text)
{
    return bytes.len == strlen(text) &&
           (bytes.len == 0 || memcmp(bytes.data, text, bytes.len) == 0);
}

/* Returns NULL, or the reason why the file is of no use to this mount. */
static const char *check_head(const struct saver *saver, const Wire__MirrorHead *head)
{
    if (head->ensemble.len != sizeof saver->origin.ensemble || head->key_root.len == 0 ||
        head->key_root.len >= sizeof saver->origin.key_root) {
        return err_text(ERR_CORRUPT);
    }
    if (!is_text(head->subtree, saver->subtree)) {
        return "it is a copy of another subtree";
    }
    return is_text(head->key, saver->key) ? NULL : "it was made with a key of another name";
}

static void take_loaded(struct saver *saver, const struct copy_loaded *loaded, size_t file_bytes)
{
    const Wire__MirrorHead *head = loaded->head->head;
    memcpy(saver->origin.ensemble, head->ensemble.data, head->ensemble.len);
    memcpy(saver->origin.key_root, head->key_root.data, head->key_root.len);
    saver->origin.read_only = head->read_only;
    saver->current_ns = loaded->time_ns;
    saver->commit_ns = loaded->time_ns;
    saver->durable_ns = loaded->time_ns;
    copy_fit(loaded->copy, saver->mount->options->cache_bytes);
    if (copy_file_find_public(&saver->file, loaded->copy) == ERR_OK) {
        left_out_count(&saver->left_out, saver->mount, &saver->file, loaded->copy);
    }
    saver->mount->mirror_status.saved_zxid = loaded->copy->zxid;
    /* Private data leaves the disk as soon as the option is gone, even if no replica answers. */
    saver->is_changed = head->with_private && !saver->file.with_private;
    if (loaded->good_bytes < file_bytes) {
        log_warn("mirror", "file_cut",
                 "bytes=%zu good_bytes=%zu action=\"using the state before the damage\"",
                 file_bytes, loaded->good_bytes);
    }
    log_info("mirror", "loaded", "zxid=%" PRIu64 " nodes=%u", loaded->copy->zxid,
             HASH_COUNT(loaded->copy->nodes));
}

struct copy *saver_load(struct saver *saver)
{
    struct buffer bytes = {0};
    struct copy_loaded loaded = {0};
    int read_errno = mirror_dir_load(saver->dir, &bytes);
    enum err err = read_errno == 0 ? copy_file_decode(bytes.data, bytes.len, &loaded) : ERR_IO;
    const char *reason = read_errno != 0 ? strerror(read_errno)
                         : err != ERR_OK ? err_text(err)
                                         : check_head(saver, loaded.head->head);
    if (err == ERR_OK && loaded.head->head->ensemble.len == sizeof saver->file_ensemble) {
        memcpy(saver->file_ensemble, loaded.head->head->ensemble.data, sizeof saver->file_ensemble);
    }
    if (err == ERR_OK && reason == NULL) {
        take_loaded(saver, &loaded, bytes.len);
    } else {
        copy_free(loaded.copy);
        loaded.copy = NULL;
    }
    if (reason != NULL && read_errno != ENOENT) {
        log_warn("mirror", "file_ignored", "folder=%s reason=\"%s\"", saver->mount->options->mirror,
                 reason);
    }
    wire_free((ProtobufCMessage *)loaded.head);
    buffer_done(&bytes);
    return loaded.copy;
}

/* ---- saving ---- */

void saver_note_change(struct saver *saver)
{
    if (!saver->is_changed) {
        saver->is_changed = true;
        saver->changed_ms = uv_now(saver->mount->loop);
    }
}

static void note_outcome(struct saver *saver, int write_errno)
{
    struct mirror_status *status = &saver->mount->mirror_status;
    if (write_errno != 0 && write_errno != status->save_errno) {
        log_error("mirror", "not_saved", "folder=%s error=\"%s\"", saver->mount->options->mirror,
                  strerror(write_errno));
    } else if (write_errno == 0 && status->save_errno != 0) {
        log_info("mirror", "saved_again", "zxid=%" PRIu64, saver->writing_zxid);
    }
    status->save_errno = write_errno;
    if (write_errno == 0) {
        status->saved_zxid = saver->writing_zxid;
        saver->durable_ns = saver->commit_ns;
        memcpy(saver->file_ensemble, saver->writing_ensemble, sizeof saver->file_ensemble);
    } else {
        saver->file.bytes = 0;
        saver->due_ms = uv_now(saver->mount->loop) + RETRY_MS;
        saver_note_change(saver);
    }
}

static void end_save(struct saver *saver, bool waits)
{
    int write_errno = 0;
    if (mirror_dir_write_ended(saver->dir, waits, &write_errno)) {
        note_outcome(saver, write_errno);
    }
    if (!mirror_dir_is_writing(saver->dir) && mirror_dir_has_lost_file(saver->dir)) {
        log_warn("mirror", "file_lost",
                 "folder=%s action=\"another program has changed the file; rewriting it\"",
                 saver->mount->options->mirror);
        saver->mount->mirror_status.saved_zxid = 0;
        saver->file.bytes = 0;
        saver_note_change(saver);
    }
}

/* The file might be all that is left of another ensemble's tree. So it stays, under that ensemble's id. */
static void keep_other_ensemble(struct saver *saver, struct mirror_dir_change *change)
{
    static const uint8_t none[CLIENT_ENSEMBLE_BYTES];
    const uint8_t *id = saver->file_ensemble;
    memcpy(saver->writing_ensemble, saver->origin.ensemble, sizeof saver->writing_ensemble);
    if (memcmp(id, none, sizeof none) == 0 ||
        memcmp(id, saver->origin.ensemble, sizeof none) == 0) {
        return;
    }
    (void)snprintf(change->kept_as, sizeof change->kept_as, "tree.%016" PRIx64 "%016" PRIx64,
                   get_be64(id), get_be64(id + 8));
    if (saver->mount->mirror_status.save_errno == 0) {
        log_warn("mirror", "other_ensemble",
                 "folder=%s file=%s action=\"keeping the previous copy in this file\"",
                 saver->mount->options->mirror, change->kept_as);
    }
}

static void start_save(struct saver *saver, struct copy *copy)
{
    const struct copy_origin *origin = &saver->origin;
    const Wire__MirrorHead *head = WIRE(
        MirrorHead, mirror_head, .ensemble = wire_bytes(origin->ensemble, sizeof origin->ensemble),
        .subtree = wire_text(saver->subtree), .key = wire_text(saver->key),
        .key_root = wire_text(origin->key_root), .read_only = origin->read_only);
    struct mirror_dir_change change = {.is_whole = false};
    enum err err = copy_file_encode(&saver->file, copy, head, saver->current_ns, &change);
    /* After ERR_BUSY, the arrival of the missing part counts as a change. */
    saver->is_changed = false;
    saver->commit_ns = saver->current_ns;
    if (err == ERR_OK) {
        saver->due_ms = uv_now(saver->mount->loop) + SAVE_MS;
        saver->writing_zxid = copy->zxid;
        left_out_count(&saver->left_out, saver->mount, &saver->file, copy);
        keep_other_ensemble(saver, &change);
        mirror_dir_write(saver->dir, &change);
        return;
    }
    mirror_dir_change_done(&change);
    if (err != ERR_BUSY) {
        note_outcome(saver, err_errno(err));
    }
}

void saver_discard(struct saver *saver)
{
    end_save(saver, true /* waits */);
    copy_file_done(&saver->file);
    /* The file of another ensemble is no older state of this tree. */
    if (memcmp(saver->file_ensemble, mount_status(saver->mount).ensemble,
               sizeof saver->file_ensemble) == 0 &&
        mirror_dir_remove(saver->dir) == 0) {
        memset(saver->file_ensemble, 0, sizeof saver->file_ensemble);
        saver->mount->mirror_status.saved_zxid = 0;
    }
}

static bool awaits_content(const struct saver *saver, const struct copy *copy)
{
    uint64_t now_ms = uv_now(saver->mount->loop);
    return copy->unfinished > 0 && saver->unfinished_ms != 0 &&
           now_ms - saver->unfinished_ms < UNFINISHED_MS &&
           now_ms - saver->changed_ms < UNFINISHED_MS;
}

bool saver_step(struct saver *saver, struct copy *copy, bool is_current)
{
    struct mirror_status *status = &saver->mount->mirror_status;
    int64_t now_ns = clock_realtime_ns();
    end_save(saver, false /* waits */);
    saver->current_ns = is_current ? now_ns : saver->current_ns;
    if (copy != NULL && copy->zxid == status->saved_zxid && !saver->is_changed &&
        !mirror_dir_is_writing(saver->dir)) {
        saver->durable_ns = saver->current_ns;
    }
    status->age_ms = (uint64_t)MAX(now_ns / 1000000 - saver->durable_ns / 1000000, 0);
    if (copy == NULL) {
        return mirror_dir_is_writing(saver->dir);
    }
    /* When an outage begins, the file gets the exact time, and the last state at once. */
    bool is_outage = !mount_is_up_to_date(saver->mount);
    if (llabs(saver->current_ns - saver->commit_ns) > (is_outage ? 0 : REFRESH_NS)) {
        saver_note_change(saver);
    }
    bool is_due = (is_outage && status->save_errno == 0) ||
                  (uv_now(saver->mount->loop) >= saver->due_ms && !awaits_content(saver, copy));
    if (saver->is_changed && is_due && !mirror_dir_is_writing(saver->dir)) {
        start_save(saver, copy);
    }
    return saver->is_changed || mirror_dir_is_writing(saver->dir);
}

void saver_done(struct saver *saver, struct copy *copy)
{
    if (saver->dir != NULL) {
        end_save(saver, true /* waits */);
    }
    if (copy != NULL && (saver->is_changed || saver->current_ns != saver->commit_ns)) {
        start_save(saver, copy);
        end_save(saver, true /* waits */);
    }
    mirror_dir_close(saver->dir);
    copy_file_done(&saver->file);
    free(saver->subtree);
}
