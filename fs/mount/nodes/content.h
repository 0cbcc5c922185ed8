/* SPDX-License-Identifier: Apache-2.0
 *
 * The cache of file contents. A struct content holds the data of one version of a file and is shared by its readers.
 * The bytes of a shared content never change. But a content can lack chunks, which fetch.h fills in.
 *
 * Each inode holds the newest committed content of its file. The option cache= limits the total size of those
 * that are not in use. Readers keep an older content when the file is replaced (version.h).
 */
#pragma once

#include "fs/mount/nodes/inode.h"

struct content {
    uint32_t refs;
    uint64_t mzxid; /* zxid of the change that wrote this data; 0 if not committed */
    uint64_t hash;  /* hash of all data; 0 until it is calculated */
    size_t len;
    uint8_t *data;
    struct block *block; /* the memory of `data` */
    uint64_t missing;    /* the chunks that are not loaded (common/wire/chunks.h) */
    size_t missing_from; /* the bytes before this offset are loaded, even in a chunk of `missing` */
};

/* Returns a new content with one reference, or NULL if memory runs out. If `data` is NULL, the caller must fill in the
 * bytes. */
struct content *content_new(const void *data, size_t len, uint64_t mzxid);
/* Returns a new content with one reference. Takes over the memory of `bytes`, which must not be empty. */
struct content *content_take_over(struct buffer bytes, uint64_t mzxid);
struct content *content_ref(struct content *content);
void content_unref(struct content *content); /* `content` may be NULL */

/* Returns a hash of the first `len` bytes. The hash is odd, so it is never 0. */
uint64_t content_hash(struct content *content, size_t len);

/* ---- missing chunks ---- */

/* Like content_new, for the data that `attr` describes. The content lacks all chunks. */
struct content *content_new_missing(const Wire__Attr *attr);

/* Returns the chunks that a read of this range would need. The range may exceed the content. */
uint64_t content_missing(const struct content *content, uint64_t offset, uint64_t size);

/* Returns the offset of the first byte that a missing chunk lacks. */
size_t content_gap(const struct content *content, unsigned chunk);

/* Stores bytes of this version, if they complete the missing chunk that contains `offset`. */
void content_fill(struct content *content, uint64_t offset, ProtobufCBinaryData bytes);

/* ---- the next version ----
 *
 * These functions take over the reference to `old`, and return NULL if memory runs out. */

/* Returns a content that the caller may change. It has the length `len`; bytes beyond the old length are not set. Copies
 * the data only if it is shared. */
struct content *content_resize(struct content *old, size_t len);

/* Returns `old` with these bytes appended. The time for that does not depend on the old length, on average. */
struct content *content_append(struct content *old, ProtobufCBinaryData bytes);

/* Returns the content that the node of an event has after it, or NULL if all of it must be fetched. `old` is the
 * content before the event, or NULL. The result lacks the changed chunks if the event does not carry their bytes. */
struct content *content_after_event(struct content *old, const Wire__Event *event);

/* ---- the content of an inode ---- */

/* Caches the data that the answer to a LookupRead might carry. */
void content_take_small(struct mount *mount, struct inode *inode, const Wire__Answer *answer);

/* Returns the inode's cached content if, as far as this mount knows, it matches the tree. Otherwise returns NULL. The
 * result of content_begun can lack chunks; that of content_current is complete. */
struct content *content_begun(const struct inode *inode);
struct content *content_current(const struct inode *inode);

/* content_set installs the inode's content and takes over the caller's reference. content_drop releases it.
 * content_take passes its reference to the caller, and returns NULL if the inode has no content. */
void content_set(struct mount *mount, struct inode *inode, struct content *content);
void content_drop(struct mount *mount, struct inode *inode);
struct content *content_take(struct mount *mount, struct inode *inode);

/* False if the inode is in use, so that waiters find the content they waited for. Also false for a removed file,
 * because its content cannot be fetched again. */
bool content_is_evictable(const struct inode *inode);

/* Call when an inode has been opened or released. Only evictable contents count toward the option cache=. Evicts
 * contents, perhaps this one, until the cache is within that limit. */
void content_note_use(struct mount *mount, struct inode *inode);
