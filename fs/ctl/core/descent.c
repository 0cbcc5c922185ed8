/* SPDX-License-Identifier: Apache-2.0
 *
 * See descent.h. The newest waiting directories are listed first, so few directories wait even in a wide tree.
 */
#include "fs/ctl/core/descent.h"

#include <string.h>

#include "common/base/limits.h"
#include "fs/ctl/core/node.h"

/* If all pages are full, a round takes about 64 MiB. */
#define ROUND_PAGES_MAX 256u

static void add_page(struct descent *descent, struct descent_page page, const char *path)
{
    page.path = xstrdup(path);
    ARRAY_APPEND(&descent->waiting, page);
}

static enum err take_page(void *arg, size_t item, enum err err, const Wire__Answer *answer)
{
    struct descent *descent = arg;
    struct descent_page *page = &descent->round.items[item];

    if (err == ERR_NO_NODE || err == ERR_NOT_DIR || err == ERR_ACCESS || err == ERR_NAME_TOO_LONG) {
        page->err = err;
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return err;
    }
    for (size_t i = 0; i < answer->n_entries; i++) {
        if (answer->entries[i]->attr == NULL) {
            return ERR_MALFORMED;
        }
    }
    if (!answer->end && list_next_cookie(answer) <= page->cookie) {
        return ERR_MALFORMED; /* Without progress the rounds would never end. */
    }
    if (!answer->end) {
        add_page(descent,
                 (struct descent_page){
                     .tag = page->tag, .bytes = page->bytes, .cookie = list_next_cookie(answer)},
                 page->path);
    }
    page->answer = ctl_copy(answer);
    return ERR_OK;
}

static void pages_done(struct descent_pages *pages)
{
    for (size_t i = 0; i < pages->count; i++) {
        free(pages->items[i].path);
        ctl_free(pages->items[i].answer);
    }
    ARRAY_DONE(pages);
}

void descent_add(struct descent *descent, const char *path, const Wire__Attr *attr, size_t tag)
{
    add_page(descent, (struct descent_page){.tag = tag, .bytes = list_page_bytes(attr)}, path);
}

enum err descent_next(struct descent *descent)
{
    struct pipeline pipeline = {.ctl = descent->ctl, .take = take_page, .arg = descent};
    struct descent_pages *waiting = &descent->waiting;

    pages_done(&descent->round);
    for (; waiting->count != 0 && descent->round.count < ROUND_PAGES_MAX; waiting->count--) {
        ARRAY_APPEND(&descent->round, waiting->items[waiting->count - 1]);
    }
    for (size_t i = 0; i < descent->round.count; i++) {
        const struct descent_page *page = &descent->round.items[i];
        pipeline_add(&pipeline,
                     REQUEST_CHILDREN(AT_PAST(page->path, strlen(page->path), descent->zxid),
                                      .cookie = page->cookie, .bytes_max = READDIR_BYTES_MAX),
                     i, page->bytes);
    }
    return pipeline_wait(&pipeline);
}

char *descent_path(const struct descent_page *page, const Wire__Entry *entry)
{
    return xprintf("%s/%.*s", strcmp(page->path, "/") == 0 ? "" : page->path, (int)entry->name.len,
                   (const char *)entry->name.data);
}

void descent_done(struct descent *descent)
{
    pages_done(&descent->round);
    pages_done(&descent->waiting);
}
