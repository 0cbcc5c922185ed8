/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks open files, their locks and requests in flight. The record of an open file lasts from its OPEN to the reply to
 * its RELEASE.
 */
#include "fs/mount/kernel/opened.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/xattr.h>

#include "common/table.h"
#include "fs/mount/base/mount.h"

/* Newer than the header of Debian 12. */
#define OPCODE_TMPFILE 51u
#define OPCODE_STATX   52u

#define UNIQUE_RESENT (1ull << 63)

#define FLAG_EXCHANGE (1u << 1) /* of renameat2(2) */

/* A request that is not yet answered: the OPEN or RELEASE of a file, a lock, or a change of names or attributes. */
struct flight {
    uint64_t unique;
    UT_hash_handle hh;
    struct handover_file *file; /* or NULL */
    bool is_release;
    struct handover_file *locks; /* the file that the request locks, or NULL */
    uint64_t lock_owner;
};

/* Records that an owner holds locks that were taken through this open file. */
struct holding {
    LIST_ENTRY(holding) link;
    struct handover_file *file;
    uint64_t owner; /* the kernel's lock owner: a process, or for flock(2) the open file */
};

struct opened {
    struct handover *handover;
    struct flight *flights;
    LIST_HEAD(, holding) holdings;
};

enum err opened_new(struct handover *handover, struct opened **out)
{
    *out = calloc(1, sizeof **out);
    if (*out == NULL) {
        return ERR_MEMORY;
    }
    (*out)->handover = handover;
    LIST_INIT(&(*out)->holdings);
    return ERR_OK;
}

static void flight_end(struct opened *opened, struct flight *flight)
{
    HASH_DEL(opened->flights, flight);
    free(flight);
}

static void holding_end(struct holding *holding)
{
    LIST_REMOVE(holding, link);
    free(holding);
}

void opened_free(struct opened *opened)
{
    while (opened != NULL && opened->flights != NULL) {
        flight_end(opened, opened->flights);
    }
    while (opened != NULL && !LIST_EMPTY(&opened->holdings)) {
        holding_end(LIST_FIRST(&opened->holdings));
    }
    free(opened);
}

static bool flight_new(struct opened *opened, const struct flight *like)
{
    struct flight *flight = malloc(sizeof *flight);
    if (flight == NULL) {
        return false;
    }
    *flight = *like;
    HASH_ADD(hh, opened->flights, unique, sizeof flight->unique, flight);
    if (flight->hh.tbl == NULL) {
        free(flight);
        return false;
    }
    return true;
}

/* A file is about to be opened. */
static int open_begins(struct opened *opened, const struct fuse_in_header *header, uint32_t flags)
{
    struct handover_file *file = handover_file_new(opened->handover, header->nodeid);
    if (file == NULL) {
        return -ENFILE;
    }
    if (!flight_new(opened, &(struct flight){.unique = header->unique, .file = file})) {
        handover_file_free(opened->handover, file);
        return -ENOMEM;
    }
    file->flags = (int32_t)flags;
    file->opener_tid = (int32_t)header->pid;
    return 1;
}

/* Returns the address of the file number in a request; NULL: the request has none. */
static uint64_t *number_in(const struct fuse_in_header *header, void *body)
{
    struct fuse_getattr_in *getattr = body; /* STATX has the same first fields */
    struct fuse_setattr_in *setattr = body;
    switch (header->opcode) {
    case FUSE_READ: /* These all begin with the file number. */
    case FUSE_WRITE:
    case FUSE_FLUSH:
    case FUSE_RELEASE:
    case FUSE_FSYNC:
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_POLL:
    case FUSE_FALLOCATE:
    case FUSE_LSEEK:
    case FUSE_IOCTL:
    case FUSE_COPY_FILE_RANGE:
        return body;
    case FUSE_GETATTR:
    case OPCODE_STATX:
        return (getattr->getattr_flags & FUSE_GETATTR_FH) != 0 ? &getattr->fh : NULL;
    case FUSE_SETATTR:
        return (setattr->valid & FATTR_FH) != 0 ? &setattr->fh : NULL;
    default:
        return NULL;
    }
}

/* ---- locks: an open file must not go on without a lock that was lost with a killed mount process ---- */

static void lock_taken(struct opened *opened, const struct flight *flight)
{
    struct holding *holding = NULL;
    flight->locks->locked = 1;
    LIST_FOREACH(holding, &opened->holdings, link)
    {
        if (holding->file == flight->locks && holding->owner == flight->lock_owner) {
            return;
        }
    }
    holding = malloc(sizeof *holding);
    if (holding != NULL) { /* Otherwise the file counts as locked until it is closed. */
        *holding = (struct holding){.file = flight->locks, .owner = flight->lock_owner};
        LIST_INSERT_HEAD(&opened->holdings, holding, link);
    }
}

static bool has_locks(const struct opened *opened, const struct handover_file *file)
{
    const struct holding *holding = NULL;
    LIST_FOREACH(holding, &opened->holdings, link)
    {
        if (holding->file == file) {
            return true;
        }
    }
    return false;
}

static bool is_same_file(uint64_t nodeid, uint64_t other)
{
    return ((nodeid ^ other) & ~NODEID_SLOT_BITS) == 0;
}

/* Forgets all locks of this owner on a node, whichever open file they were taken through. */
static void locks_freed(struct opened *opened, uint64_t nodeid, uint64_t owner)
{
    struct holding *holding = LIST_FIRST(&opened->holdings);
    while (holding != NULL) {
        struct holding *next = LIST_NEXT(holding, link);
        struct handover_file *file = holding->file;
        if (is_same_file(file->nodeid, nodeid) && holding->owner == owner) {
            holding_end(holding);
            file->locked = has_locks(opened, file) ? 1 : 0;
        }
        holding = next;
    }
}

static void file_closed(struct opened *opened, struct handover_file *file)
{
    struct holding *holding = LIST_FIRST(&opened->holdings);
    while (holding != NULL) {
        struct holding *next = LIST_NEXT(holding, link);
        if (holding->file == file) {
            holding_end(holding);
        }
        holding = next;
    }
    handover_file_free(opened->handover, file);
}

/* Tracks a lock request. Only an unlock of the whole file counts: a partial one may leave locks. False: no memory. */
static bool note_lock(struct opened *opened, const struct fuse_in_header *header,
                      struct handover_file *file, const struct fuse_lk_in *in)
{
    if (in->lk.type != F_UNLCK) {
        return flight_new(
            opened,
            &(struct flight){.unique = header->unique, .locks = file, .lock_owner = in->owner});
    }
    if (in->lk.start == 0 && in->lk.end >= INT64_MAX) {
        locks_freed(opened, header->nodeid, in->owner);
    }
    return true;
}

/* ---- requests that may be resent ---- */

/* True if the request fails when it is executed a second time. */
static bool fails_again(uint32_t opcode, const void *body, size_t len)
{
    if (opcode == FUSE_SETXATTR && len >= FUSE_COMPAT_SETXATTR_IN_SIZE) {
        const struct fuse_setxattr_in *in = body;
        return (in->flags & XATTR_CREATE) != 0;
    }
    return opcode == FUSE_MKDIR || opcode == FUSE_MKNOD || opcode == FUSE_SYMLINK ||
           opcode == FUSE_LINK || opcode == FUSE_UNLINK || opcode == FUSE_RMDIR ||
           opcode == FUSE_RENAME || opcode == FUSE_RENAME2 || opcode == FUSE_REMOVEXATTR;
}

/* True if executing the request twice would change the result. */
static bool is_once_only(uint32_t opcode, const void *body, size_t len)
{
    if (opcode == FUSE_WRITE && len >= sizeof(struct fuse_write_in)) {
        const struct fuse_write_in *in = body;
        return (in->flags & O_APPEND) != 0 && (in->write_flags & FUSE_WRITE_CACHE) == 0;
    }
    if (opcode == FUSE_RENAME2 && len >= sizeof(struct fuse_rename2_in)) {
        const struct fuse_rename2_in *in = body;
        return (in->flags & FLAG_EXCHANGE) != 0;
    }
    return false;
}

/* Replaces the file number with the address. Returns 1, or the result to reply with. */
static int translate(struct opened *opened, const struct fuse_in_header *header, uint64_t *number)
{
    struct handover *handover = opened->handover;
    bool is_release = header->opcode == FUSE_RELEASE;
    struct handover_file *file =
        *number <= handover->head->file_count ? &handover->files[*number - 1] : NULL;
    if (file == NULL || file->nodeid == 0 || file->handle_address == 0) {
        if (is_release && file != NULL && file->nodeid != 0) {
            file_closed(opened, file);
        }
        return is_release ? 0 : -EIO;
    }
    if (is_release &&
        !flight_new(opened,
                    &(struct flight){.unique = header->unique, .file = file, .is_release = true})) {
        return -ENOMEM; /* The kernel does not retry RELEASE, so the file stays open here. */
    }
    if ((header->opcode == FUSE_SETLK || header->opcode == FUSE_SETLKW) &&
        !note_lock(opened, header, file, (const void *)number)) {
        return -ENOMEM;
    }
    if (header->opcode == FUSE_FLUSH) { /* Closing a file releases the process's locks on it. */
        locks_freed(opened, header->nodeid,
                    ((const struct fuse_flush_in *)(const void *)number)->lock_owner);
    }
    *number = file->handle_address;
    return 1;
}

int opened_request(struct opened *opened, void *message, size_t len)
{
    const struct fuse_in_header *header = message;
    void *body = (char *)message + sizeof *header;
    /* An unknown request may carry a file number, which a newer libfuse would take for an address. */
    if (header->opcode > OPCODE_STATX) {
        return -ENOSYS;
    }
    if ((header->unique & UNIQUE_RESENT) != 0 &&
        is_once_only(header->opcode, body, len - sizeof *header)) {
        return -ETIMEDOUT;
    }
    if (fails_again(header->opcode, body, len - sizeof *header)) {
        return flight_new(opened, &(struct flight){.unique = header->unique}) ? 1 : -ENOMEM;
    }
    if (len < sizeof *header + sizeof(uint64_t)) {
        return 1; /* The body holds at most a short name. */
    }
    if (header->opcode == FUSE_OPEN || header->opcode == FUSE_CREATE ||
        header->opcode == OPCODE_TMPFILE) {
        /* All these requests begin with the flags. */
        return open_begins(opened, header, *(const uint32_t *)body);
    }
    uint64_t *number = number_in(header, body);
    int result = number != NULL && *number != 0 ? translate(opened, header, number) : 1;
    if (result == 1 && header->opcode == FUSE_COPY_FILE_RANGE) {
        struct fuse_copy_file_range_in *copy = body;
        result = translate(opened, header, &copy->fh_out);
    }
    return result;
}

bool opened_is_idle(const struct opened *opened)
{
    const struct flight *flight = opened->flights;
    while (flight != NULL && flight->locks != NULL) {
        flight = flight->hh.next; /* A lock request can go on waiting in the next process. */
    }
    return flight == NULL;
}

static struct flight *flight_find(struct opened *opened, uint64_t unique)
{
    struct flight *flight = NULL;
    HASH_FIND(hh, opened->flights, &unique, sizeof unique, flight);
    return flight;
}

void opened_answer(struct opened *opened, const struct iovec *iov, int count)
{
    struct fuse_out_header *header = iov[0].iov_base;
    const struct flight *flight = flight_find(opened, header->unique);
    if (flight != NULL && (header->unique & UNIQUE_RESENT) != 0 &&
        (header->error == -EEXIST || header->error == -ENOENT || header->error == -ENODATA)) {
        header->error = -ETIMEDOUT; /* The previous process may have executed the request. */
    }
    if (flight != NULL && flight->locks != NULL && header->error == 0) {
        lock_taken(opened, flight);
    }
    if (flight == NULL || flight->file == NULL || flight->is_release || header->error != 0 ||
        count != 2 || iov[1].iov_len < sizeof(struct fuse_open_out)) {
        return;
    }
    /* fuse_open_out comes last; in a CREATE reply the entry precedes it. */
    struct fuse_open_out *out =
        (void *)((char *)iov[1].iov_base + iov[1].iov_len - sizeof(struct fuse_open_out));
    struct handover_file *file = flight->file;
    if (out->fh == 0) {
        return; /* One of the mount's own files, which needs no handle. */
    }
    if (iov[1].iov_len > sizeof *out) {
        file->nodeid = ((const struct fuse_entry_out *)iov[1].iov_base)->nodeid;
    }
    file->open_flags = out->open_flags;
    file->handle_address = out->fh;
    out->fh = (uint64_t)(file - opened->handover->files) + 1;
}

void opened_answered(struct opened *opened, uint64_t unique, bool taken)
{
    struct flight *flight = flight_find(opened, unique);
    if (flight == NULL) {
        return;
    }
    if (flight->file != NULL &&
        (flight->is_release || !taken || flight->file->handle_address == 0)) {
        file_closed(opened, flight->file);
    }
    flight_end(opened, flight);
}
