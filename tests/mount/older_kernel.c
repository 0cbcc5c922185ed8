/* SPDX-License-Identifier: Apache-2.0
 *
 * `older_kernel KERNEL PROGRAM [ARGUMENT...]` runs a program for which the system calls that KERNEL lacks give ENOSYS.
 * KERNEL is rhel7, rhel8 or 5.4. The calls of RHEL are those in the headers of 7.9 and 8.9.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NONE (~0u)

static const struct kernel {
    const char *name;
    unsigned last;     /* the calls above this number are missing, */
    unsigned added[3]; /* apart from these */
} kernels[] = {
    {"rhel7", SYS_statx - 1, {NONE, NONE, NONE}},
    {"rhel8", SYS_fspick, {SYS_close_range, SYS_openat2, SYS_faccessat2}},
    {"5.4", SYS_clone3, {NONE, NONE, NONE}},
};

#define LOAD(field)  BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define IF(test, k)  BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 0, 1)
#define ALLOW        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)
#define GIVE(number) BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | (number))

static int pretend(const struct kernel *kernel)
{
    /* clang-format off */
    struct sock_filter steps[] = {
        LOAD(nr),
        IF(BPF_JEQ, kernel->added[0]), ALLOW,
        IF(BPF_JEQ, kernel->added[1]), ALLOW,
        IF(BPF_JEQ, kernel->added[2]), ALLOW,
        IF(BPF_JGT, kernel->last), GIVE(ENOSYS),
        /* Before Linux 5.8, utimensat knows no AT_EMPTY_PATH. */
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_utimensat, 0, 3),
        LOAD(args[3]),
        IF(BPF_JSET, AT_EMPTY_PATH), GIVE(EINVAL),
        ALLOW,
    };
    /* clang-format on */
    const struct sock_fprog filter = {.len = sizeof steps / sizeof steps[0], .filter = steps};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter);
}

int main(int argc, char **argv)
{
    for (size_t i = 0; argc > 2 && i < sizeof kernels / sizeof kernels[0]; i++) {
        if (strcmp(argv[1], kernels[i].name) == 0) {
            if (pretend(&kernels[i]) == 0) {
                (void)execvp(argv[2], argv + 2);
            }
            perror("older_kernel");
            return 126;
        }
    }
    (void)fputs("Usage: older_kernel rhel7|rhel8|5.4 PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
}
