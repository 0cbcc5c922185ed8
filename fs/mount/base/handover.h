/* SPDX-License-Identifier: Apache-2.0
 *
 * What the next program needs to go on with the kernel's connection if this one is killed: the nodes that the kernel
 * holds, and its open files. It lies in memory that the holder has, too (holder.h), and is right at any moment, as
 * nobody tells us when the end comes.
 *
 * Thread of the loop.
 */
#ifndef QUORUMFS_HANDOVER_H
#define QUORUMFS_HANDOVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* To be raised with each change of the structs below that an earlier program would misread or fill wrongly: then the next
 * program mounts afresh. */
#define HANDOVER_LAYOUT 4u

/* INIT as it was agreed, with its header; the kernel does not say it twice. */
#define HANDOVER_INIT_BYTES 128u

/* Workers of the replay (replayer.h). */
#define HANDOVER_WORKERS_MAX 8u

enum remounted {
    REMOUNTED_NOT, /* it is as the command line says */
    REMOUNTED_READ_ONLY,
    REMOUNTED_READ_WRITE,
};

/* A known node, or a further kinode of one (kinode.c). */
struct handover_node {
    uint64_t ino;         /* 0: the record is free */
    uint64_t nlookup[2];  /* by face: how often the kernel holds it */
    uint32_t is_layer;    /* of an overlay (overlay.h) */
    uint32_t unpublished; /* programs have written what is not published */
};

/* The version that the readers of a kinode keep (version.h). It has the index of the kinode's record. */
struct handover_version {
    uint64_t bytes;
    uint64_t hash; /* 0: there is none */
};

/* An open file. The kernel knows it by the number of its record + 1. */
struct handover_file {
    uint64_t nodeid; /* by which it was opened; 0: the record is free */
    uint64_t
        thing; /* what the operations know it by: an address of the program that runs now; 0: it is lost */
    int32_t flags;       /* of open(2) */
    uint32_t open_flags; /* of our answer */
    int32_t opener_tid;
    uint32_t locked;
};

struct handover_head {
    uint32_t layout;
    uint32_t init_bytes;
    uint8_t init[HANDOVER_INIT_BYTES]; /* what the kernel has offered, as far as it was taken */
    uint64_t node_count;               /* records that were ever used */
    uint64_t file_count;
    uint64_t session;                      /* of the program that serves */
    uint64_t zxid_seen;                    /* newest state that programs of this host may know */
    uint64_t nodeids;                      /* temporary ones that were given until now (kinode.c) */
    int32_t workers[HANDOVER_WORKERS_MAX]; /* 0: none */
    enum remounted remounted;
    uint32_t has_layers; /* overlay.h */
};

struct handover {
    struct handover_head *head;
    struct handover_node *nodes;
    struct handover_file *files;
    struct handover_version *versions;
    uint64_t
        free_node; /* number of the first free record + 1; 0: none. The next one stands in its second field */
    uint64_t free_file;
};

/* The memory for a holder: a descriptor, or -1. */
int handover_create(void);

/* Maps it. What another program has left in it stays, if it has our layout. NULL: no memory. */
struct handover *handover_open(int fd);
void handover_close(struct handover *handover);

/* Forgets all that is in it: for a new connection. */
void handover_clear(struct handover *handover);

/* NULL: there are too many. */
struct handover_node *handover_node_new(struct handover *handover, uint64_t ino);
void handover_node_free(struct handover *handover, struct handover_node *node);
struct handover_version *handover_version_of(const struct handover *handover,
                                             const struct handover_node *node);
struct handover_file *handover_file_new(struct handover *handover, uint64_t nodeid);
void handover_file_free(struct handover *handover, struct handover_file *file);

#endif
