/* SPDX-License-Identifier: Apache-2.0
 *
 * Locks the read-only segments, and not all mappings: a locked stack or heap could not grow beyond RLIMIT_MEMLOCK.
 */
#include "common/host/resident.h"

#include <link.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static int lock_segments(struct dl_phdr_info *object, size_t size, void *arg)
{
    (void)size;
    (void)arg;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_W) == 0) {
            /* The loader gives addresses as numbers, which the wrapper of libc does not take. */
            (void)syscall(SYS_mlock2, object->dlpi_addr + segment->p_vaddr, segment->p_memsz,
                          MLOCK_ONFAULT);
        }
    }
    return 0;
}

void resident_keep_code(void)
{
    (void)dl_iterate_phdr(lock_segments, NULL);
}
