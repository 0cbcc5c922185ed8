/* SPDX-License-Identifier: Apache-2.0
 *
 * The status page at / and its script. Both are files of this directory, embedded unchanged in the program. The script
 * fetches /status and /tree.
 *
 * The page shows at most 500 rows of locks, 100 of them for one node, and nodes with waiters first. For a lock on a node
 * that is not public, it shows no host, user or program. It has 8 lines of each history, from its last 1,024 changes, and
 * 200,000 children of a directory. A note says where a list is cut short, and a sign where a size omits private or too many
 * nodes. An address such as /#/config/app.conf opens that node.
 */
#include "server/http/answer.h"

#define LINK(name, file)                                                          \
    __asm__(".pushsection .rodata\n" #name "_begin: .incbin \"" file "\"\n" #name \
            "_end:\n.popsection\n");                                              \
    extern const char name##_begin[];                                             \
    extern const char name##_end[]

LINK(page, "server/http/page.html");
LINK(script, "server/http/page.js");

enum err answer_page(const struct question *question, struct answer *answer)
{
    (void)question;
    answer->type = "text/html; charset=utf-8";
    buffer_append(&answer->body, page_begin, (size_t)(page_end - page_begin));
    return ERR_OK;
}

enum err answer_script(const struct question *question, struct answer *answer)
{
    (void)question;
    answer->type = "text/javascript; charset=utf-8";
    buffer_append(&answer->body, script_begin, (size_t)(script_end - script_begin));
    return ERR_OK;
}
