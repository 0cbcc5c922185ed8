/* SPDX-License-Identifier: Apache-2.0
 *
 * A preloaded library that fails one allocation of our programs, or of jansson.
 *
 * $NO_MEMORY names a symbolic link whose target is a number N. While it exists, the library counts allocations. The N-th one
 * removes the link, and fails. So a test can arm a running program, and sees whether the failure has happened.
 */
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NEXT(name) (__extension__(__typeof__(&(name))) dlsym(RTLD_NEXT, #name))

static bool is_ours(const void *caller)
{
    Dl_info info;

    if (dladdr(caller, &info) == 0) {
        return false;
    }
    const char *name = basename(info.dli_fname);
    return strstr(name, "quorum") != NULL || strstr(name, "jansson") != NULL;
}

static bool fails(const void *caller)
{
    static _Atomic unsigned long count;
    const char *link = getenv("NO_MEMORY");
    char target[16] = "";
    int error = errno;
    bool is_due = link != NULL && readlink(link, target, sizeof target - 1) > 0 &&
                  is_ours(caller) && ++count == strtoul(target, NULL, 10) && unlink(link) == 0;

    errno = is_due ? ENOMEM : error;
    return is_due;
}

void *malloc(size_t size)
{
    static __typeof__(&malloc) next;

    next = next != NULL ? next : NEXT(malloc);
    return fails(__builtin_return_address(0)) ? NULL : next(size);
}

void *calloc(size_t nmemb, size_t size)
{
    static __typeof__(&calloc) next;

    next = next != NULL ? next : NEXT(calloc);
    return fails(__builtin_return_address(0)) ? NULL : next(nmemb, size);
}

void *realloc(void *ptr, size_t size)
{
    static __typeof__(&realloc) next;

    next = next != NULL ? next : NEXT(realloc);
    return fails(__builtin_return_address(0)) ? NULL : next(ptr, size);
}
