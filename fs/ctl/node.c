/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the requests that look up and create nodes. See node.h.
 */
#include "fs/ctl/node.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ENSURE_TRIES 16 /* others may make and remove the node meanwhile */

uint32_t node_mask(void)
{
    mode_t mask = umask(0);
    (void)umask(mask);
    return (uint32_t)mask;
}

#define HOLDER_TEXT_BYTES 160u

/* Formats "host pid command" for this process. */
static ProtobufCBinaryData holder(char text[HOLDER_TEXT_BYTES])
{
    char host[65] = "";

    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(text, HOLDER_TEXT_BYTES, "%s %ld quorumctl", host, (long)getpid());
    return wire_bytes(text, strlen(text));
}

#define REQUEST_MAKE(at, node, holder_)                                                       \
    REQUEST_CREATE(at, .kind = (node)->kind, .mode = (node)->mode, .uid = geteuid(),          \
                   .gid = getegid(), .data = wire_bytes((node)->data.data, (node)->data.len), \
                   .ephemeral = (node)->ephemeral, .sequential = (node)->sequential,          \
                   .container = (node)->container, .ttl_ms = (node)->ttl_ms, .holder = (holder_))

enum err node_create(struct ctl *ctl, Wire__Address *at, const struct node *node,
                     Wire__Answer **out)
{
    char text[HOLDER_TEXT_BYTES];

    return ctl_ask(ctl, REQUEST_MAKE(at, node, holder(text)), out);
}

enum err node_start(struct pipeline *pipeline, Wire__Address *at, const struct node *node)
{
    char text[HOLDER_TEXT_BYTES];

    return pipeline_send(pipeline, REQUEST_MAKE(at, node, holder(text)));
}

enum err node_lookup_at(struct ctl *ctl, Wire__Address *at, Wire__Answer **out)
{
    enum err err = ctl_ask(ctl, REQUEST_LOOKUP(at), out);

    if (err == ERR_OK && (*out)->attr == NULL) {
        ctl_free(*out);
        *out = NULL;
        err = ERR_MALFORMED;
    }
    return err;
}

enum err node_lookup(struct ctl *ctl, const struct buffer *path, Wire__Answer **out)
{
    return node_lookup_at(ctl, AT_PATH(path->data, path->len), out);
}

enum err node_ensure(struct ctl *ctl, const struct buffer *path, Wire__Kind kind,
                     Wire__Answer **out)
{
    uint32_t mode = kind == WIRE__KIND__KIND_DIR ? 0777 : 0666;
    const struct node node = {.kind = kind, .mode = mode & ~node_mask()};
    enum err err = ERR_NO_NODE;

    for (int i = 0; i < ENSURE_TRIES && err == ERR_NO_NODE; i++) {
        err = node_lookup(ctl, path, out);
        if (err != ERR_NO_NODE) {
            break;
        }
        err = node_create(ctl, AT_PATH(path->data, path->len), &node, NULL);
        /* The node exists now, whoever created it: look it up again. Any other error is final. */
        if (err != ERR_OK && err != ERR_EXISTS) {
            break;
        }
        err = ERR_NO_NODE;
    }
    return err;
}
