/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the file of a mirror up to date, and loads it at the start. It decides when to save, and reports the result in
 * mount->mirror_status. A failure only stops the saving.
 *
 * A save writes the changed directories, and the changed pieces of each file. The saved copy is up to a second behind, or
 * 10 s while a new file is being written.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/mirror_copy/copy_file.h"
#include "fs/mount/mirror_copy/left_out.h"

/* The origin of the tree that a copy shows, as a replica has reported it. */
struct copy_origin {
    uint8_t ensemble[CLIENT_ENSEMBLE_BYTES];
    char key_root[SHORT_PATH_BYTES_MAX + 1];
    bool read_only;
};

struct saver {
    struct mount *mount;
    struct mirror_dir *dir;
    struct copy_file file;
    char *subtree; /* as the options name it, before the key's directory replaces "/"; owned */
    char key[KEY_NAME_BYTES_MAX + 1];
    struct copy_origin origin;
    uint8_t
        file_ensemble[CLIENT_ENSEMBLE_BYTES]; /* of the file on the disk; zeros if there is none */
    /* By the host's clock: when the copy was last known to be the newest state, that time in the newest commit, and the
     * same for the state on the disk. */
    int64_t current_ns;
    int64_t commit_ns;
    int64_t durable_ns;
    bool is_changed;        /* the copy has changed since the last save */
    uint64_t due_ms;        /* no save starts before this time */
    uint64_t changed_ms;    /* when is_changed was set */
    uint64_t unfinished_ms; /* when a file was last created whose content is still to come */
    uint64_t writing_zxid;
    uint8_t writing_ensemble[CLIENT_ENSEMBLE_BYTES];
    struct left_out left_out;
};

/* Opens the directory that the mount's options name. `key` is the name of the host's key, or "". For `is_required` and
 * `error`, see mirror_dir_open. Always call saver_done. */
enum err saver_init(struct saver *saver, struct mount *mount, const char *key, bool is_required,
                    struct buffer *error);

/* Saves `copy` a last time unless it is NULL, and waits for that. */
void saver_done(struct saver *saver, struct copy *copy);

/* Returns the saved copy, and sets `origin` and current_ns. Returns NULL if there is no usable copy, and logs why. */
struct copy *saver_load(struct saver *saver);

/* Call when the copy has changed. */
void saver_note_change(struct saver *saver);

/* Removes the file, because the mount has moved on without a mirror. */
void saver_discard(struct saver *saver);

/* Ends and starts saves. `copy` is the copy that the mount shows, or NULL. `is_current` is true while it
 * follows the tree. Returns true if the function should be called again soon. */
bool saver_step(struct saver *saver, struct copy *copy, bool is_current);
