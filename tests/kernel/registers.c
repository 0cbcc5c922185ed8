/* SPDX-License-Identifier: Apache-2.0
 *
 * A preloaded library that lets user-mode Linux 6.1 boot on a processor with AMX. That kernel's buffer for the extended
 * registers is too small there, and the host accepts only the whole set. So this pads the set with zeros.
 */
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

#define REGISTER_BYTES_MAX 32768u /* AMX needs 11,008 */

long ptrace(int request, int pid, void *address, void *data);

static long (*real_ptrace)(int request, int pid, void *address, void *data);

/* The stacks of the running kernel are too small for the dynamic linker. */
__attribute__((constructor)) static void find_real_ptrace(void)
{
    *(void **)&real_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

static long set_extended_registers(int pid, void *type, struct iovec *given)
{
    static char padded[REGISTER_BYTES_MAX];
    static size_t host_bytes;
    struct iovec whole = {.iov_base = padded, .iov_len = sizeof padded};

    if (host_bytes == 0) {
        if (real_ptrace(PTRACE_GETREGSET, pid, type, &whole) != 0) {
            return -1;
        }
        host_bytes = whole.iov_len;
        memset(padded, 0, host_bytes);
    }
    if (given->iov_len >= host_bytes) {
        return real_ptrace(PTRACE_SETREGSET, pid, type, given);
    }
    memcpy(padded, given->iov_base, given->iov_len);
    whole.iov_len = host_bytes;
    return real_ptrace(PTRACE_SETREGSET, pid, type, &whole);
}

long ptrace(int request, int pid, void *address, void *data)
{
    if (request == PTRACE_SETREGSET && (uintptr_t)address == NT_X86_XSTATE) {
        return set_extended_registers(pid, address, data);
    }
    return real_ptrace(request, pid, address, data);
}
