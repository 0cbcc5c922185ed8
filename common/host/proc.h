/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads /proc/PID (proc(5)). Any thread may call these functions. Except for proc_open_dir they allocate nothing and take no
 * lock, so a child may also call them between fork and exec.
 *
 * A read can hang while the process waits for a mount:
 *
 * - `status`, `comm` and the list of children answer even during execve(2).
 * - `stat`, `syscall`, `fd` and most other files wait for the end of an execve(2). `cmdline` and `maps` wait for a page fault.
 * - A reader of a process that is exiting may have to write back its mappings. That harms only the mount itself, which
 *   therefore reads through fs/mount/base/process.h.
 */
#pragma once

#include <dirent.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* These stand for a pid. They also work if /proc belongs to an outer pid namespace. */
#define PROC_SELF        ((pid_t)INT_MIN)
#define PROC_THREAD_SELF ((pid_t)INT_MIN + 1)

/* True if /proc belongs to this process's pid namespace. Otherwise a pid names a stranger there. */
bool proc_is_ours(void);

/* ---- files ---- */

struct proc_path {
    char text[64];
};

/* Returns /proc/PID/FILE, as in `open(proc_path(pid, "fd/%d", fd).text, flags)`. */
struct proc_path proc_path(pid_t pid, const char *file_format, ...)
    __attribute__((format(printf, 2, 3)));

/* Reads the start of /proc/PID/FILE as a string. Returns its length, or -1 with errno; the string is then empty. */
ssize_t proc_read(pid_t pid, const char *file, char *out, size_t out_bytes);

/* ---- lines of the form `KEY: VALUE`, as in `status` and `fdinfo` ---- */

/* Returns the text from the key's value on, or NULL if the key is missing. `key` has no colon. */
const char *proc_field(const char *text, const char *key);

/* Returns the first number of the value, or 0 if the key is missing. */
uint64_t proc_number(const char *text, const char *key, int base);

/* Returns the letter of the state, such as 'Z' for a zombie, or 0 if it is missing. It is in the first 128 bytes of `status`. */
char proc_state(const char *status);

/* False also if `status` shows no user. */
bool proc_has_real_uid(const char *status, uid_t uid);

/* ---- the file `stat` ---- */

struct proc_stat {
    char state; /* as proc_state */
    bool has_terminal;
    uint64_t flags;     /* the kernel's PF_ bits */
    uint64_t cpu_ticks; /* user and system time */
    uint64_t threads;
    uint64_t start_ticks; /* since boot; tells a process from a later one with its pid */
    uint64_t stack;       /* its address; 0 without ptrace access */
    uint64_t exit_code;   /* as for wait(2); 0 without ptrace access */
};

/* These return false with errno on failure. They can hang; see above. The second gives the CPU time of that thread alone. */
bool proc_read_stat(pid_t pid, struct proc_stat *out);
bool proc_read_thread_stat(pid_t pid, pid_t tid, struct proc_stat *out);

/* ---- directories ---- */

/* Opens /proc/PID/NAME for readdir. Returns NULL with errno on failure. */
DIR *proc_open_dir(pid_t pid, const char *name);

/* Returns the next id in /proc or in /proc/PID/task, or 0 after the last one. This never hangs. */
pid_t proc_next_id(DIR *dir);
