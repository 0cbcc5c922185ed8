/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds and filters the writer text of a node (see writer.h). It runs for every change, so it must be cheap.
 */
#include "server/clients/writer.h"

#include <string.h>

#include "common/base/check.h"
#include "server/clients/audit_line.h"
#include "server/tree/tree.h"

#define HOST_COLUMNS    80u
#define PROGRAM_COLUMNS 59u

/* Appends `word`. A character is replaced with '?' if it could end the line or move a terminal's cursor. In a host
 * name, spaces are replaced too, because a space ends the host field. */
static size_t add_word(char *text, size_t len, const void *word, size_t word_len,
                       char first_allowed)
{
    const char *from = word;

    for (size_t i = 0; i < word_len; i++) {
        bool is_text = (unsigned char)from[i] >= (unsigned char)first_allowed && from[i] != 0x7f;
        text[len + i] = (char)(is_text ? from[i] : '?');
    }
    return len + word_len;
}

/* Appends a decimal number. printf is avoided because it would take longer than building all the rest of the text. */
static size_t add_number(char *text, size_t len, uint32_t number)
{
    char digits[10];
    size_t count = 0;

    do {
        digits[sizeof digits - ++count] = (char)('0' + number % 10);
        number /= 10;
    } while (number != 0);
    memcpy(text + len, digits + sizeof digits - count, count);
    return len + count;
}

uint32_t writer_uid(const struct client *client, const struct change *change)
{
    const Wire__Identity *identity = change->identity;
    uint32_t uid = change->program.len != 0 ? change->program_uid : client->origin.uid;

    if (identity->zookeeper.len != 0) {
        return AUDIT_NO_USER;
    }
    bool may_claim =
        identity->trusted || (client->origin.no_root && change->program.len != 0 && uid != 0);
    return may_claim ? uid : identity->uid;
}

/* Appends the writer's uid, or '-' for a ZooKeeper client. */
static size_t add_user(const struct client *client, const struct change *change, char *text,
                       size_t len)
{
    if (change->identity->zookeeper.len != 0) {
        text[len] = '-';
        return len + 1;
    }
    return add_number(text, len, writer_uid(client, change));
}

ProtobufCBinaryData writer_of(const struct replica *replica, const struct client *client,
                              const struct change *change, char text[static WRITER_BYTES_MAX])
{
    /* ZooKeeper's clients send no host name. */
    const char *host = client->name.host[0] != '\0' ? client->name.host : client->origin.address;
    const char *own = client->name.program;
    ProtobufCBinaryData program = change->program;
    size_t len = 0;

    if (!tree_op_keeps_writer(replica->tree, change->op)) {
        return wire_bytes(NULL, 0);
    }
    program = program.len != 0 ? program : wire_bytes(own, strlen(own));
    len = add_word(text, len, host, strnlen(host, HOST_COLUMNS), '!');
    text[len++] = ' ';
    len = add_user(client, change, text, len);
    text[len++] = ' ';
    len = add_word(text, len, program.data,
                   program.len < PROGRAM_COLUMNS ? program.len : PROGRAM_COLUMNS, ' ');
    len = writer_mark(client->origin.key, text, len);
    CHECK_OP(len, <=, WRITER_BYTES_MAX);
    return wire_bytes(text, len);
}

size_t writer_mark(uint64_t key, char *text, size_t len)
{
    if (key == 0) {
        return len;
    }
    text[len] = '\0';
    put_be64((uint8_t *)text + len + 1, key);
    return len + KEY_MARK_BYTES;
}

ProtobufCBinaryData writer_shown(const struct client *asker, const struct buffer *stored)
{
    static const char hidden[] = "- - -";
    /* The next deploy must find the change of an unfinished one, whichever key that has used. */
    static const char deploy[] = "- - " DEPLOY_PROGRAM;
    static const size_t program_len = sizeof " " DEPLOY_PROGRAM - 1;
    /* The first zero byte separates the text from the key id. The text contains no zero bytes, but the key id might
     * contain some. */
    const uint8_t *mark = stored->len == 0 ? NULL : memchr(stored->data, '\0', stored->len);
    size_t len = mark == NULL ? stored->len : (size_t)(mark - stored->data);
    bool has_key = mark != NULL && stored->len == len + KEY_MARK_BYTES;
    uint64_t key = has_key ? get_be64(mark + 1) : 0;

    if (len != 0 && asker->origin.is_bound && key != asker->origin.key) {
        bool is_deploy = len > program_len && memcmp(stored->data + len - program_len,
                                                     " " DEPLOY_PROGRAM, program_len) == 0;
        return wire_text(is_deploy ? deploy : hidden);
    }
    return wire_bytes(stored->data, len);
}
