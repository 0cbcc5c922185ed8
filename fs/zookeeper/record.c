/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads file headers, and converts ACLs between ZooKeeper's encoding and common/acl.h.
 */
#include "fs/zookeeper/record.h"

#include <string.h>

#include "common/acl.h"

#define ACL_LEAST 12u

bool record_take_header(struct jute_in *in, const char letters[4])
{
    uint32_t magic = (uint32_t)jute_int(in);
    int32_t version = jute_int(in);

    (void)jute_long(in);
    return !in->bad && magic == get_be32((const uint8_t *)letters) && version == RECORD_VERSION;
}

static enum err take_lines(struct jute_in *in, struct buffer *out)
{
    enum err err = ERR_OK;

    for (size_t left = jute_count(in, ACL_LEAST); left > 0 && err == ERR_OK; left--) {
        struct acl_line line = {.perms = (uint32_t)jute_int(in)};
        struct jute_bytes scheme = jute_bytes(in);
        struct jute_bytes id = jute_bytes(in);

        if (in->bad || scheme.len > UINT8_MAX || id.len > UINT16_MAX) {
            return ERR_MALFORMED;
        }
        line.scheme = scheme.data;
        line.scheme_len = (uint8_t)scheme.len;
        line.id = id.data;
        line.id_len = (uint16_t)id.len;
        err = acl_append(out, &line);
    }
    return in->bad ? ERR_MALFORMED : err;
}

static enum err keep(const struct buffer *lines, struct scratch *scratch, struct jute_bytes *out)
{
    void *room = NULL;
    enum err err = lines->len != 0 ? scratch_take(scratch, lines->len, &room) : ERR_OK;

    *out = (struct jute_bytes){.data = (const uint8_t *)""};
    if (room != NULL) {
        memcpy(room, lines->data, lines->len);
        *out = (struct jute_bytes){.data = room, .len = lines->len};
    }
    return err;
}

enum err record_take_acl(struct jute_in *in, struct scratch *scratch, struct jute_bytes *out)
{
    struct buffer lines = {0};
    enum err err = take_lines(in, &lines);

    if (err == ERR_OK) {
        err = keep(&lines, scratch, out);
    }
    buffer_done(&lines);
    return err;
}

enum err record_open_acl(struct scratch *scratch, struct jute_bytes *out)
{
    struct buffer lines = {0};
    enum err err = acl_append(&lines, &acl_open);

    if (err == ERR_OK) {
        err = keep(&lines, scratch, out);
    }
    buffer_done(&lines);
    return err;
}

void record_put_acl(struct jute_out *out, const struct buffer *acl)
{
    struct acl_line line;
    int32_t count = 0;

    for (size_t at = 0; acl_next(acl->data, acl->len, &at, &line);) {
        count++;
    }
    jute_put_int(out, count);
    for (size_t at = 0; acl_next(acl->data, acl->len, &at, &line);) {
        jute_put_int(out, (int32_t)line.perms);
        jute_put_bytes(out, line.scheme, line.scheme_len);
        jute_put_bytes(out, line.id, line.id_len);
    }
}
