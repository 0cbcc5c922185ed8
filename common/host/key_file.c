/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes key files.
 */
#include "common/host/key_file.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/evp.h>

#include "common/host/ini.h"
#include "common/host/parse.h"

#define SECRET_TEXT_BYTES (4u * ((KEY_SECRET_BYTES + 2u) / 3u)) /* in base64 */

struct key {
    char name[KEY_NAME_BYTES_MAX + 1]; /* "": no name line yet */
    uint8_t secret[KEY_SECRET_BYTES];
    bool has_secret;
};

/* False if the text is not the base64 of KEY_SECRET_BYTES bytes. */
static bool take_secret(const char *text, uint8_t secret[KEY_SECRET_BYTES])
{
    uint8_t bytes[KEY_SECRET_BYTES + 2] = {0}; /* OpenSSL writes zeros for the padding */
    uint8_t again[SECRET_TEXT_BYTES + 1];
    bool is_good = strlen(text) == SECRET_TEXT_BYTES &&
                   EVP_DecodeBlock(bytes, (const uint8_t *)text, (int)SECRET_TEXT_BYTES) > 0;

    /* Encode the bytes again and compare, so that only the canonical encoding is accepted. */
    (void)EVP_EncodeBlock(again, bytes, (int)KEY_SECRET_BYTES);
    is_good = is_good && memcmp(again, text, SECRET_TEXT_BYTES) == 0;
    if (is_good) {
        memcpy(secret, bytes, KEY_SECRET_BYTES);
    }
    return is_good;
}

/* Returns a description of the line's fault, or NULL. */
static const char *take_line(struct key *key, const struct ini_line *line)
{
    if (line->section != NULL) {
        return "a key file cannot have sections";
    }
    if (strcasecmp(line->key, "name") == 0) {
        if (key->name[0] != '\0') {
            return "the name is given twice";
        }
        if (!parse_is_key_name(line->value, strlen(line->value))) {
            return "the name of a key must be 1 to 64 letters, digits or .-_@";
        }
        memcpy(key->name, line->value, strlen(line->value) + 1);
        return NULL;
    }
    if (strcasecmp(line->key, "secret") == 0) {
        if (key->has_secret) {
            return "the secret is given twice";
        }
        key->has_secret = take_secret(line->value, key->secret);
        return key->has_secret ? NULL : "the secret is damaged: copy the file again";
    }
    return "unknown setting: a key file has only 'name' and 'secret'";
}

/* Returns a description of the error in the file, or NULL. Sets text->line to the faulty line, or to 0. */
static const char *take_lines(struct ini *text, struct key *key)
{
    struct buffer syntax_error = {0};
    struct ini_line line;
    const char *fault = NULL;

    while (fault == NULL && ini_next(text, &line, &syntax_error)) {
        fault = take_line(key, &line);
    }
    if (fault == NULL && syntax_error.len > 0) {
        fault = "expected KEY = VALUE or a comment";
    }
    buffer_done(&syntax_error);
    if (fault == NULL && (key->name[0] == '\0' || !key->has_secret)) {
        text->line = 0;
        fault = key->has_secret ? "the name of the key is missing"
                                : "this is not a key file: create one with quorumctl key add";
    }
    return fault;
}

/* Parses `bytes`, or reads the file if that is NULL. */
static enum err load(const char *path, const struct buffer *bytes,
                     char name[KEY_NAME_BYTES_MAX + 1], uint8_t secret[KEY_SECRET_BYTES],
                     struct buffer *error)
{
    struct buffer read_error = {0};
    struct key key = {.has_secret = false};
    struct ini text;
    const char *fault = NULL;
    enum err err = bytes != NULL ? ini_parse(bytes->data, bytes->len, &text, &read_error)
                                 : ini_read(path, /* is_secret */ true, &text, &read_error);

    if (err == ERR_OK) {
        fault = take_lines(&text, &key);
    } else {
        fault = read_error.len > 0 ? (const char *)read_error.data : err_text(err);
    }
    if (fault == NULL) {
        memcpy(name, key.name, sizeof key.name);
        memcpy(secret, key.secret, sizeof key.secret);
    } else if (text.line > 0) {
        buffer_printf(error, "%s:%d: %s", path, text.line, fault);
    } else {
        buffer_printf(error, "%s: %s", path, fault);
    }
    ini_done(&text);
    buffer_done(&read_error);
    return fault == NULL ? ERR_OK : ERR_CONFIG;
}

enum err key_file_read(const char *path, char name[KEY_NAME_BYTES_MAX + 1],
                       uint8_t secret[KEY_SECRET_BYTES], struct buffer *error)
{
    return load(path, NULL, name, secret, error);
}

enum err key_file_parse(const char *origin, const struct buffer *bytes,
                        char name[KEY_NAME_BYTES_MAX + 1], uint8_t secret[KEY_SECRET_BYTES],
                        struct buffer *error)
{
    return load(origin, bytes, name, secret, error);
}

void key_file_write(const char *name, const uint8_t secret[KEY_SECRET_BYTES], struct buffer *out)
{
    char text[SECRET_TEXT_BYTES + 1];

    (void)EVP_EncodeBlock((uint8_t *)text, secret, (int)KEY_SECRET_BYTES);
    buffer_printf(out, "# quorumfs key %s\nname = %s\nsecret = %s\n", name, name, text);
}

struct key_fingerprint key_file_fingerprint(const uint8_t secret[KEY_SECRET_BYTES])
{
    struct key_fingerprint out = {""};
    uint8_t hash[EVP_MAX_MD_SIZE];

    if (EVP_Digest(secret, KEY_SECRET_BYTES, hash, NULL, EVP_sha256(), NULL) == 1) {
        (void)snprintf(out.text, sizeof out.text, "%016llx", (unsigned long long)get_be64(hash));
    }
    return out;
}
