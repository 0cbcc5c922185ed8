/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the TLS handshake. Depending on its first byte, the input is either fed to one endpoint, or used to corrupt
 * the traffic between two valid endpoints. An endpoint must never accept a peer without the key, and must deliver only
 * bytes that the peer has sent.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/net/tls.h"

#define ROUNDS_MAX 20

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct tls_psk key = {.name = "web1", .secret = "0123456789abcdef0123456789abcde"};
static const char question[] = "what the other side has sent";

static bool find(void *arg, const char *name, struct tls_psk *out)
{
    (void)arg;
    CHECK(strlen(name) <= KEY_NAME_BYTES_MAX);
    *out = key;
    return strcmp(name, key.name) == 0;
}

static const struct tls_server keys = {.find = find};

/* Feeds the input to one TLS endpoint. The handshake must not succeed: replayed bytes cannot prove the key. */
static void take_alone(struct tls *tls, const uint8_t *data, size_t size)
{
    struct buffer plain = {0};
    struct buffer out = {0};
    size_t half = size / 2;

    CHECK(tls != NULL);
    (void)tls_take(tls, NULL, 0, &plain, &out);
    (void)tls_take(tls, data, half, &plain, &out);
    CHECK(tls_take(tls, data + half, size - half, &plain, &out) != TLS_SECURED);
    CHECK(plain.len == 0 && tls_key_name(tls)[0] == '\0');
    buffer_done(&plain);
    buffer_done(&out);
    tls_free(tls);
}

/* Changes to the bytes in transit. Each change is encoded in three bytes: its distance from the previous change, and a
 * value. */
struct member_changes {
    const uint8_t *data;
    size_t size;
    size_t at; /* position among all bytes carried so far */
};

static void change(struct member_changes *changes, struct buffer *bytes)
{
    size_t place = 0;

    while (changes->size >= 3) {
        place = get_be16(changes->data) % 2048u;
        if (place < changes->at || place - changes->at >= bytes->len) {
            break;
        }
        bytes->data[place - changes->at] ^= changes->data[2];
        changes->data += 3;
        changes->size -= 3;
    }
    changes->at += bytes->len;
}

static enum tls_state carry(struct tls *to, struct buffer *bytes, struct buffer *plain,
                            struct buffer *out, struct member_changes *changes)
{
    enum tls_state state = TLS_HANDSHAKE;

    change(changes, bytes);
    state = tls_take(to, bytes->data, bytes->len, plain, out);
    buffer_clear(bytes);
    return state;
}

static void take_between(const uint8_t *data, size_t size)
{
    struct tls *client = tls_new_client(&key);
    struct tls *server = tls_new_server(&keys);
    struct member_changes changes = {.data = data, .size = size};
    struct buffer to_client = {0};
    struct buffer to_server = {0};
    struct buffer at_client = {0};
    struct buffer at_server = {0};
    bool has_asked = false;

    CHECK(client != NULL && server != NULL);
    (void)tls_take(client, NULL, 0, &at_client, &to_server);
    for (int round = 0; round < ROUNDS_MAX && to_server.len != 0; round++) {
        (void)carry(server, &to_server, &at_server, &to_client, &changes);
        if (carry(client, &to_client, &at_client, &to_server, &changes) == TLS_SECURED &&
            !has_asked) {
            has_asked = true;
            CHECK(tls_send(client, question, sizeof(question), &to_server) == ERR_OK);
        }
    }
    CHECK(at_client.len == 0);
    CHECK(at_server.len == 0 || (at_server.len == sizeof(question) &&
                                 memcmp(at_server.data, question, sizeof(question)) == 0));
    CHECK(size >= 3 || at_server.len == sizeof(question)); /* nothing was changed */
    tls_free(client);
    tls_free(server);
    buffer_done(&to_client);
    buffer_done(&to_server);
    buffer_done(&at_client);
    buffer_done(&at_server);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    switch (data[0] % 3) {
    case 0:
        take_alone(tls_new_server(&keys), data + 1, size - 1);
        break;
    case 1:
        take_alone(tls_new_client(&key), data + 1, size - 1);
        break;
    default:
        take_between(data + 1, size - 1);
    }
    return 0;
}
