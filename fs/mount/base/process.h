/* SPDX-License-Identifier: Apache-2.0
 *
 * Who the callers are: processes behind the thread ids that the kernel gives. Any thread.
 */
#ifndef QUORUMFS_PROCESS_H
#define QUORUMFS_PROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/wire.h"

#define PROGRAM_NAME_BYTES 32u

/* A process that is watched for its end. */
struct process {
    pid_t tgid; /* 0: unknown */
    int pidfd;  /* -1: none, the end cannot be seen; readable when it has ended */
};

/* The process of this thread. tgid 0: unknown (tid 0: another pid namespace; or gone). */
pid_t process_tgid(pid_t tid);

/* A process and who has made or adopted it, as numbers; 0: unknown. */
struct process_family {
    pid_t tgid;
    pid_t parent;
};

/* Those of the process of this thread. */
struct process_family process_family(pid_t tid);

/* Begins to watch; release with process_close. */
struct process process_open(pid_t tid);
void process_close(struct process *process);

/* Whom what a process makes may go with. */
enum process_kin {
    PROCESS_ITSELF,
    PROCESS_PARENT,
    PROCESS_LEADER, /* of its process group */
};

/* Begins to watch this relative of the process of this thread; where there is none that lives (its
 * parent has ended, and init or another one has adopted it; the leader is gone), the process itself.
 * tgid 0: it cannot be told, as the thread, the relative or /proc is of another pid namespace, or /proc
 * hides it, or it is gone; pidfd -1: no descriptor is left. */
struct process process_open_kin(pid_t tid, enum process_kin kin);

/* Whether this thread, which waits for us, is on its way out: what it closes now is all that its process has open. */
bool process_is_ending(pid_t tid);

/* The same of one that does not wait for us. */
bool process_other_is_ending(pid_t tid);

/* When it was started, in ticks since the boot: with its number that is unique. 0: it has ended, or cannot be
 * seen. */
uint64_t process_started(pid_t tgid);

/* The same, and it is a signal that ends it. False if it cannot be told, which needs what ptrace(2) needs. */
bool process_is_killed(pid_t tid);

/* Descriptors that write to the file with this st_ino: of the process, or of that child of it which has
 * the most. SIZE_MAX: it cannot be told. */
size_t process_writers(pid_t tgid, uint64_t st_ino);

/* Who has made this process, or has adopted it. 0: it cannot be told. */
pid_t process_parent(pid_t tgid);

/* Whether this thread, which waits for us, will go on when it has its answer: no signal has killed it meanwhile.
 * False if it cannot be told. */
bool process_goes_on(pid_t tid);

/* Whether this thread, whose fcntl(2) waits for us, asks for a lock of its process: not for one of the
 * open file description (F_OFD_SETLK). False if it cannot be told, which needs what ptrace(2) needs. */
bool process_locks_for_itself(pid_t tid);

/* Whether this thread, which waits for us, is making a mount. Its system call tells, which needs what ptrace(2) needs; else
 * only mount(8) is recognized. */
bool process_mounts(pid_t tid);

/* Whether this thread waits for us in read(2). False if it cannot be told, which needs what ptrace(2) needs. */
bool process_reads(pid_t tid);
/* The same for openat(2). */
bool process_opens(pid_t tid);

/* Whether this thread, which waits for us, belongs to an NFS server of root: that of the kernel, or NFS-Ganesha. */
bool process_serves_nfs(pid_t tid);

/* Whether this thread, which waits for us in fstat(2), polls the end of a file as `tail -f` does: the descriptor is that of
 * this st_ino, has O_NONBLOCK, and is at this offset or behind it. False if it cannot be told, which needs what ptrace(2)
 * needs. */
bool process_polls_end(pid_t tid, uint64_t st_ino, uint64_t end);

/* Whether this thread is root to the kernel: it has CAP_SYS_ADMIN, and not in a user namespace of its own. False
 * if it cannot be told. */
bool process_is_admin(pid_t tid);

/* `host pid command` of the process of this thread, as a C string; host NULL: the host name. */
#define PROCESS_TEXT_BYTES 160u
void process_describe(pid_t tid, const char *host, char *text, size_t text_bytes);

/* Has surely exited. */
bool process_is_gone(const struct process *process);

/* The same of one that was not watched, by its number; false for 0. */
bool process_has_ended(pid_t tgid);

/* Who changes data, as user.znode.writer tells it. */
struct author {
    pid_t tid; /* 0: nobody is known */
    uint32_t uid;
    char name[PROGRAM_NAME_BYTES]; /* of the program */
};

/* Of this thread; nothing if *author is of it already. */
void process_author(pid_t tid, uint32_t uid, struct author *author);
/* Says so in a request, which points at it. `author` may be NULL. */
void process_tell(const struct author *author, Wire__Request *request);

#endif
