/* SPDX-License-Identifier: Apache-2.0
 *
 * Knows the paths and formats of /proc/PID. See proc.h.
 */
#include "common/host/proc.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk_read.h"

/* The numbers that proc(5) gives the fields of `stat`. */
enum {
    STAT_STATE = 3,
    STAT_TERMINAL = 7,
    STAT_FLAGS = 9,
    STAT_USER_TIME = 14,
    STAT_SYSTEM_TIME = 15,
    STAT_THREADS = 20,
    STAT_START = 22,
    STAT_STACK = 28,
    STAT_EXIT_CODE = 52,
};

#define STAT_BYTES 1280u /* a name, and 51 numbers of at most 20 digits */

bool proc_is_ours(void)
{
    char text[32];
    ssize_t len = readlink("/proc/self", text, sizeof text - 1);

    text[len > 0 ? len : 0] = '\0';
    return strtoul(text, NULL, 10) == (unsigned long)getpid();
}

/* ---- files ---- */

struct proc_path proc_path(pid_t pid, const char *file_format, ...)
{
    struct proc_path path;
    va_list arguments;

    if (pid == PROC_SELF || pid == PROC_THREAD_SELF) {
        (void)snprintf(path.text, sizeof path.text, "/proc/%s/",
                       pid == PROC_SELF ? "self" : "thread-self");
    } else {
        (void)snprintf(path.text, sizeof path.text, "/proc/%d/", (int)pid);
    }
    size_t len = strlen(path.text);
    va_start(arguments, file_format);
    (void)vsnprintf(path.text + len, sizeof path.text - len, file_format, arguments);
    va_end(arguments);
    return path;
}

ssize_t proc_read(pid_t pid, const char *file, char *out, size_t out_bytes)
{
    return disk_read_text(proc_path(pid, "%s", file).text, out, out_bytes);
}

/* ---- lines ---- */

/* A process cannot forge a line, because `status` escapes the newlines in its name. */
const char *proc_field(const char *text, const char *key)
{
    size_t len = strlen(key);

    for (const char *at = strstr(text, key); at != NULL; at = strstr(at + 1, key)) {
        if ((at == text || at[-1] == '\n') && at[len] == ':') {
            return at + len + 1 + strspn(at + len + 1, "\t ");
        }
    }
    return NULL;
}

uint64_t proc_number(const char *text, const char *key, int base)
{
    const char *value = proc_field(text, key);

    return value != NULL ? strtoull(value, NULL, base) : 0;
}

char proc_state(const char *status)
{
    const char *value = proc_field(status, "State");

    return *(value != NULL ? value : "");
}

bool proc_has_real_uid(const char *status, uid_t uid)
{
    const char *value = proc_field(status, "Uid");
    char *end = NULL;

    /* Without the tab, the number may have been cut off. */
    return value != NULL && strtoul(value, &end, 10) == uid && *end == '\t';
}

/* ---- stat ---- */

static bool read_stat_file(const char *path, struct proc_stat *out)
{
    char text[STAT_BYTES];
    uint64_t fields[STAT_EXIT_CODE + 1] = {0};

    if (disk_read_text(path, text, sizeof text) < 0) {
        return false;
    }
    /* The program name is in parentheses and may contain any character. */
    char *at = strrchr(text, ')');
    if (at == NULL || strlen(at) < strlen(") S")) {
        errno = ESRCH;
        return false;
    }
    const char state = at[strlen(") ")];
    at += strlen(") S");
    for (size_t i = STAT_STATE + 1; i <= STAT_EXIT_CODE; i++) {
        fields[i] = strtoull(at, &at, 10);
    }
    *out = (struct proc_stat){.state = state,
                              .has_terminal = fields[STAT_TERMINAL] != 0,
                              .flags = fields[STAT_FLAGS],
                              .cpu_ticks = fields[STAT_USER_TIME] + fields[STAT_SYSTEM_TIME],
                              .threads = fields[STAT_THREADS],
                              .start_ticks = fields[STAT_START],
                              .stack = fields[STAT_STACK],
                              .exit_code = fields[STAT_EXIT_CODE]};
    return true;
}

bool proc_read_stat(pid_t pid, struct proc_stat *out)
{
    return read_stat_file(proc_path(pid, "stat").text, out);
}

bool proc_read_thread_stat(pid_t pid, pid_t tid, struct proc_stat *out)
{
    return read_stat_file(proc_path(pid, "task/%d/stat", (int)tid).text, out);
}

/* ---- directories ---- */

DIR *proc_open_dir(pid_t pid, const char *name)
{
    return opendir(proc_path(pid, "%s", name).text);
}

pid_t proc_next_id(DIR *dir)
{
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        pid_t id = (pid_t)strtoul(entry->d_name, NULL, 10);
        if (id != 0) {
            return id;
        }
    }
    return 0;
}
