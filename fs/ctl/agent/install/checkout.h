/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies a file or a directory of the tree, as of one moment, into a private local directory.
 *
 * The copy has the data, permission bits, ACLs and modification times of the nodes, and their owners and groups as far as
 * permissions.h can set them. Set-ID bits, other extended attributes, devices, FIFOs, sockets and subtree_left_out are not copied.
 * In the copy, the owner is always allowed to read each file and change each directory. Symbolic links are copied and
 * never followed. If a directory has data of its own, that data appears as a file in the directory, as it does in mounts.
 *
 * A copy of the past has the same kinds of nodes as a copy of the present. A subdirectory with a history of its own comes
 * from that history. Ephemeral nodes and subdirectories without a history are copied as they are now.
 *
 * A mount publishes a slow `generate > conf` in parts, and marks each with Attr.stays_open. A service must not load such a
 * half, and a copy without that file is not the version either. So there is no copy until the writer has closed the file.
 * Only an open file that has no effect on the host is left out.
 */
#pragma once

#include "fs/ctl/agent/install/fetch.h"

#define CHECKOUT_OPEN_FILE_TEXT                                                                \
    "a file is still being written, so this host changes nothing until the writer closes it; " \
    "if the writer has died, deploy or write the file again"

/* The caller sets the fields up to is_pinned, and zeroes the rest. */
struct checkout {
    struct workdir *workdir;
    const char *file_name; /* the name of the copy if the node is no directory */
    const char *const
        *excludes; /* NULL, or patterns of names that are copied, but do not count in `stamp` */
    const char *template_name; /* see host_rules; may be NULL */
    bool has_new_times;        /* the files get the present time instead of that of their nodes */
    bool saves_space;          /* keep no data for the next copy */
    bool omits_secrets;        /* leave out each .qsecrets */
    size_t nodes_max;          /* limit on the number of nodes; 0 means SUBTREE_NODES_MAX */
    uint64_t bytes_max;        /* limit on the total data size; 0 means no limit */
    uint64_t known_listing; /* the `listing` of a state of which the caller needs no copy, or 0 */
    /* The copy must not be newer than the given zxid, even if a subdirectory's own history has dropped that state. */
    bool is_pinned;
    struct buffer dir;  /* private directory (mode 0700); empty if none exists */
    struct buffer path; /* path of the copy, inside `dir`; a C string */
    Wire__Attr attr;    /* attributes of the node that was copied */
    bool is_file;       /* that node is no directory */
    /* A hash of the path and of all metadata that decides the copy. It is 0 unless one history has all nodes. */
    uint64_t listing;
    bool is_known; /* the state has known_listing, so nothing was written */
    struct fetch fetch;
    uint64_t stamp;    /* a hash of the inode numbers, versions and times of all nodes */
    int local_errno;   /* the cause of ERR_IO */
    size_t nodes;      /* number of nodes so far */
    uint64_t bytes;    /* their data */
    bool has_lost_acl; /* an ACL could not be stored; a warning was printed on stderr */
};

/* Copies the node at `path`, a C string, as it was after the log entry `zxid`. If zxid is 0, copies the current state.
 * The caller must call checkout_done on *out, even after an error.
 *
 * Fails with:
 *   ERR_NO_NODE      if there is no such node;
 *   ERR_BAD_VERSION  if the current state changed during the copy (try again);
 *   ERR_BUSY         if a file is still being written;
 *   ERR_IO           if a local file could not be written (the error is printed on stderr);
 *   ERR_INVALID      if the node is a device, a FIFO or a socket;
 *   ERR_TOO_BIG      if a limit is exceeded;
 * or with an error of subtree_read. */
enum err checkout_make(struct ctl *ctl, const struct buffer *path, uint64_t zxid,
                       struct checkout *out);

/* Only creates `dir` and sets `path`, for a caller that has the content. Fails with ERR_IO. */
enum err checkout_make_dir(struct checkout *checkout);

/* Removes the directory with all its content, including files added later, and zeroes the struct. */
void checkout_done(struct checkout *checkout);
