/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the parts of open files out of an agent's copies. A mount publishes a slow `generate > conf` in parts, and marks
 * each with Attr.stays_open. A service must not load such a half. So each copy records the versions of its files, and the
 * next copy takes the recorded version of an open file from the kept data (fetch.h):
 *
 *     conf is whole                 the copy has it, and records it
 *     its first half is published   the copy has the recorded conf, and the newest version of all other files
 *     its writer closes it          the copy has the new conf
 *
 * An open file that the last copy lacked is left out.
 */
#pragma once

#include "common/base/array.h"
#include "fs/ctl/install/fetch.h"

/* The version of one file. Each field has 64 bits, because the records are stored as they are. */
struct whole_file {
    uint64_t path_hash;
    uint64_t ino;
    uint64_t mzxid;
    int64_t birth_ns;
    int64_t mtime_ns;
    uint64_t data_bytes;
};

NAMED_ARRAY(whole_list, struct whole_file);

/* The records of one copy. Start with a zeroed struct. */
struct whole_files {
    bool is_known; /* false without records, if leaving a file out could remove it from the host */
    struct whole_list earlier;
    struct whole_list now;
};

/* These block. whole_files_save replaces the records only if the copy is complete. Otherwise it protects the data of the
 * earlier ones, so call it before fetch_end. `deletes` says that the host loses its own files if the copy lacks them. */
void whole_files_load(struct whole_files *files, struct workdir *workdir, bool deletes);
void whole_files_save(const struct whole_files *files, struct workdir *workdir, struct fetch *fetch,
                      bool is_complete);

/* Gives each open file of the subtree the attributes of its recorded version, and records all files. Afterwards only those
 * files have `stays_open`. `is_top` says that the subtree is the copied path itself. Fails with ERR_BUSY if the records are
 * unknown and `excludes` (left_out.h) does not cover an open file, or with ERR_MEMORY. */
enum err whole_files_take(struct whole_files *files, struct subtree *subtree, bool is_top,
                          const char *const *excludes);

/* True if whole_files_take has found no earlier version of this open file. */
bool whole_files_is_left_out(const struct subtree_node *node);

void whole_files_done(struct whole_files *files);
