/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the keys of the rows that tree_node.h lists.
 */
#include <string.h>

/* Inline the hash: names and keys are short, so a call would cost as much as hashing them. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/check.h"
#include "server/tree/tree_internal.h"

static struct row_key key_of_number(uint8_t space, uint64_t number)
{
    struct row_key key = {.len = 9};

    key.bytes[0] = space;
    put_be64(key.bytes + 1, number);
    return key;
}

struct row_key key_of_root(void)
{
    return (struct row_key){.len = 1, .bytes = {'R'}};
}

struct row_key key_of_children(uint64_t parent, uint64_t cookie)
{
    struct row_key key = key_of_number('N', parent);

    put_be64(key.bytes + 9, cookie);
    key.len = 17;
    return key;
}

struct row_key key_of_child(uint64_t parent, const uint8_t *name, size_t name_len)
{
    uint64_t cookie = XXH3_64bits(name, name_len) & INT64_MAX;
    struct row_key key = key_of_children(parent, cookie >= COOKIE_MIN ? cookie : COOKIE_MIN);

    CHECK(name_len > 0 && name_len <= NAME_BYTES_MAX);
    key.name = (struct node_name){.len = name_len, .bytes = name};
    return key;
}

struct row_key key_of_path(uint64_t ino)
{
    return key_of_number('P', ino);
}

struct row_key key_of_path_in(uint64_t ino, uint64_t parent)
{
    struct row_key key = key_of_path(ino);

    put_be64(key.bytes + 9, parent);
    key.len = 17;
    return key;
}

struct row_key key_of_path_name(uint64_t ino, uint64_t parent, struct node_name name)
{
    struct row_key key = key_of_path_in(ino, parent);

    key.name = name;
    return key;
}

struct row_key key_of_linked(uint64_t ino)
{
    return key_of_number('F', ino);
}

struct row_key key_of_data(uint64_t ino)
{
    return key_of_number('D', ino);
}

struct row_key key_of_chunk(uint64_t ino, uint32_t chunk)
{
    struct row_key key = key_of_data(ino);

    if (chunk != 0) {
        put_be32(key.bytes + 9, chunk);
        key.len = 13;
    }
    return key;
}

struct row_key key_of_removed(uint64_t ino)
{
    return key_of_number('Z', ino);
}

struct row_key key_of_xattrs(uint64_t ino)
{
    return key_of_number('X', ino);
}

struct row_key key_of_acl(uint64_t ino)
{
    return key_of_number('A', ino);
}

struct row_key key_of_ephemeral(uint64_t session, uint64_t ino)
{
    struct row_key key = key_of_number('E', session);

    put_be64(key.bytes + 9, ino);
    key.len = 17;
    return key;
}

struct row_key key_of_ephemerals(uint64_t session)
{
    return key_of_number('E', session);
}

struct row_key key_of_reapable(uint64_t ino)
{
    return key_of_number('G', ino);
}

struct row_key key_of_quota(uint64_t ino)
{
    return key_of_number('Q', ino);
}

struct row_key key_of_vacated(uint64_t ino)
{
    return key_of_number('B', ino);
}

struct row_key key_of_vacated_name(uint64_t parent, struct node_name name)
{
    struct row_key key = key_of_vacated(parent);

    key.name = name;
    return key;
}

struct row_key key_of_history(uint64_t ino)
{
    return key_of_number('C', ino);
}

struct row_key key_of_past_data(uint64_t ino)
{
    return key_of_number('I', ino);
}

struct row_key key_of_journal(uint64_t ino, uint8_t kind, uint64_t number)
{
    struct row_key key = key_of_number('J', ino);

    key.bytes[key.len++] = kind;
    key_append_be64(&key, number);
    return key;
}

struct row_key key_of_bytes(const uint8_t *bytes, size_t len)
{
    CHECK_OP(len, >, 0);
    return (struct row_key){
        .len = 1, .bytes = {bytes[0]}, .name = {.len = len - 1, .bytes = bytes + 1}};
}

struct row_key key_of_session(uint64_t session)
{
    return key_of_number('S', session);
}

struct row_key key_of_nonce(const uint8_t *nonce)
{
    struct row_key key = {.len = 1 + NONCE_BYTES, .bytes = {'O'}};

    memcpy(key.bytes + 1, nonce, NONCE_BYTES);
    return key;
}

struct row_key key_of_answer(uint64_t session, uint64_t sequence)
{
    struct row_key key = key_of_number('W', session);

    put_be16(key.bytes + 9, (uint16_t)(sequence % SESSION_WINDOW));
    key.len = 11;
    return key;
}

struct row_key key_of_staged(uint64_t session)
{
    return key_of_number('T', session);
}

struct row_key key_of_stage(uint64_t session, uint64_t stage)
{
    struct row_key key = key_of_staged(session);

    put_be64(key.bytes + 9, stage);
    key.len = 17;
    return key;
}

struct row_key key_of_part(uint64_t session, uint64_t stage, uint32_t part)
{
    struct row_key key = key_of_stage(session, stage);

    put_be32(key.bytes + 17, part);
    key.len = 21;
    return key;
}

struct row_key key_of_locks(uint64_t ino, uint8_t space, uint8_t state)
{
    struct row_key key = key_of_number('L', ino);

    key.bytes[9] = space;
    key.bytes[10] = state;
    key.len = 11;
    return key;
}

struct row_key key_of_session_locks(uint64_t session)
{
    return key_of_number('K', session);
}

void key_append_be64(struct row_key *key, uint64_t number)
{
    CHECK_OP(key->len + 8, <=, ROW_HEAD_BYTES);
    put_be64(key->bytes + key->len, number);
    key->len += 8;
}

struct row_key key_of_state(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 's'}};
}

struct row_key key_of_members(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 'm'}};
}

struct row_key key_of_zxid_bases(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 'z'}};
}

struct row_key key_of_config(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 'c'}};
}

struct row_key key_of_age(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 'a'}};
}

struct row_key key_of_dropped(void)
{
    return (struct row_key){.len = 2, .bytes = {'M', 'd'}};
}

uint64_t key_cookie(const uint8_t *key, size_t key_len)
{
    CHECK(key_len > 17 && key_len <= ROW_KEY_BYTES_MAX);
    return get_be64(key + 9);
}

const uint8_t *key_name(const uint8_t *key, size_t key_len, size_t *out_len)
{
    CHECK(key_len > 17 && key_len <= ROW_KEY_BYTES_MAX);
    *out_len = key_len - 17;
    return key + 17;
}
