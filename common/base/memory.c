/* SPDX-License-Identifier: Apache-2.0
 *
 * A program that went on without memory would need an error path for each allocation, and no test reaches those paths. They gave
 * wrong results without an error. An end is safe, because each program must survive the kernel's OOM killer anyway.
 */
#include "common/base/memory.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/logging.h"

static void (*own_end)(void);

void *xmalloc(size_t bytes)
{
    return memory_or_end(malloc(MAX(bytes, 1)));
}

void *xcalloc(size_t count, size_t item_bytes)
{
    return memory_or_end(calloc(MAX(count, 1), MAX(item_bytes, 1)));
}

void *xreallocarray(void *old, size_t count, size_t item_bytes)
{
    size_t bytes = 0;

    if (__builtin_mul_overflow(count, item_bytes, &bytes)) {
        memory_exhausted();
    }
    return memory_or_end(realloc(old, MAX(bytes, 1)));
}

char *xstrdup(const char *text)
{
    return xmemdup(text, strlen(text));
}

char *xstrndup(const char *text, size_t len_max)
{
    return xmemdup(text, strnlen(text, len_max));
}

void *xmemdup(const void *bytes, size_t len)
{
    char *copy = xmalloc(len + 1);

    if (len != 0) {
        memcpy(copy, bytes, len);
    }
    copy[len] = '\0';
    return copy;
}

char *xprintf(const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    char *text = xvprintf(format, arguments);
    va_end(arguments);
    return text;
}

char *xvprintf(const char *format, va_list arguments)
{
    char *text = NULL;

    if (vasprintf(&text, format, arguments) < 0) {
        memory_exhausted();
    }
    return text;
}

void *memory_or_end(void *memory)
{
    if (memory == NULL) {
        memory_exhausted();
    }
    return memory;
}

void memory_exhausted(void)
{
    if (own_end != NULL) {
        own_end();
    }
    /* The ordinary log may have a queue, which allocates. */
    char text[64];
    int len = snprintf(text, sizeof text, "%slevel=error at=memory event=out_of_memory\n",
                       logging_priority(LOG_LEVEL_ERROR));
    (void)!write(STDERR_FILENO, text, (size_t)len);
    abort();
}

void memory_set_end(void (*end)(void))
{
    own_end = end;
}
