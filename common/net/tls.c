/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS with OpenSSL, through a BIO that reads and writes the buffers of the current call.
 *
 * Invariants:
 *   1. OpenSSL consumes all bytes of a call before the call returns. It buffers a partial record itself.
 *   2. The client side authenticates the server only by the pre-shared key, and accepts no certificate.
 */
#include <openssl/err.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/host/parse.h"
#include "common/net/tls_internal.h"

#define RECORD_BYTES       SSL3_RT_MAX_PLAIN_LENGTH
#define RECORD_EXTRA_BYTES 32u /* header, content type and tag of a record, rounded up */

/* A server can try only one secret in a handshake. So the client adds an extension, from the range for private use, with
 * the beginning of its secret's hash. */
#define HINT_EXTENSION 0xFF51u
#define HINT_BYTES     8u

struct tls {
    SSL *ssl;
    const struct tls_server *server; /* NULL on the client side */
    struct tls_psk psk;              /* after the handshake only the key's name is kept */
    uint8_t hint[HINT_BYTES];        /* zeros if the client has sent none */
    enum tls_state state;
    bool is_unknown; /* the other side named an unknown key */
    bool is_key_refused;
    const uint8_t *from;
    size_t from_len;
    struct buffer *to;
    char reason[KEY_NAME_BYTES_MAX + 96u];
};

/* ---- bytes ---- */

static int on_read(BIO *bio, char *to, int len)
{
    struct tls *tls = BIO_get_data(bio);
    size_t count = (size_t)len < tls->from_len ? (size_t)len : tls->from_len;

    BIO_clear_retry_flags(bio);
    if (count == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(to, tls->from, count);
    tls->from += count;
    tls->from_len -= count;
    return (int)count;
}

static int on_write(BIO *bio, const char *bytes, int len)
{
    struct tls *tls = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (tls->is_unknown) {
        return len; /* Discard OpenSSL's alert, because refuse_unknown sends a better one. */
    }
    buffer_append(tls->to, bytes, (size_t)len);
    return len;
}

static long on_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

/* ---- keys ---- */

/* Wraps a key in the session object that OpenSSL expects. Returns NULL if OpenSSL fails. */
static SSL_SESSION *session_of(SSL *ssl, const struct tls_psk *psk)
{
    static const unsigned char aes_128_gcm_sha256[] = {0x13, 0x01};
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_128_gcm_sha256);
    SSL_SESSION *session = SSL_SESSION_new();

    if (cipher == NULL || session == NULL || SSL_SESSION_set_cipher(session, cipher) != 1 ||
        SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1 ||
        SSL_SESSION_set1_master_key(session, psk->secret, sizeof(psk->secret)) != 1) {
        SSL_SESSION_free(session);
        return NULL;
    }
    return session;
}

/* OpenSSL callback on the client side: supplies the pre-shared key and its name. */
static int on_use_key(SSL *ssl, const EVP_MD *digest, const unsigned char **out_name,
                      size_t *out_len, SSL_SESSION **out)
{
    const struct tls *tls = SSL_get_app_data(ssl);

    *out = NULL;
    if (digest != NULL && !EVP_MD_is_a(digest, "SHA256")) {
        return 1; /* offer no key, so that the handshake fails */
    }
    *out = session_of(ssl, &tls->psk);
    *out_name = (const unsigned char *)tls->psk.name;
    *out_len = strlen(tls->psk.name);
    return *out != NULL;
}

static void make_hint(const uint8_t *secret, uint8_t out[static HINT_BYTES])
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = {0};

    (void)SHA256(secret, KEY_SECRET_BYTES, hash);
    memcpy(out, hash, HINT_BYTES);
}

/* NOLINTNEXTLINE(readability-function-size): OpenSSL wants these parameters */
static int on_add_hint(SSL *ssl, unsigned type, unsigned context, const unsigned char **out,
                       size_t *out_len, X509 *certificate, size_t chain_index, int *out_alert,
                       void *arg)
{
    struct tls *tls = SSL_get_app_data(ssl);

    (void)type, (void)context, (void)certificate, (void)chain_index, (void)out_alert, (void)arg;
    make_hint(tls->psk.secret, tls->hint);
    *out = tls->hint;
    *out_len = HINT_BYTES;
    return 1;
}

/* Reads the hint here, because OpenSSL asks for the key before it parses other extensions. */
static int on_hello(SSL *ssl, int *out_alert, void *arg)
{
    struct tls *tls = SSL_get_app_data(ssl);
    const unsigned char *hint = NULL;
    size_t len = 0;

    (void)out_alert, (void)arg;
    if (SSL_client_hello_get0_ext(ssl, HINT_EXTENSION, &hint, &len) == 1 && len == HINT_BYTES) {
        memcpy(tls->hint, hint, HINT_BYTES);
    }
    return SSL_CLIENT_HELLO_SUCCESS;
}

/* Replaces the key's secret by its next one, if the client has that. */
static void follow_hint(const struct tls *tls, struct tls_psk *key)
{
    uint8_t next[KEY_SECRET_BYTES];
    uint8_t hint[HINT_BYTES];

    if (tls->server->find_next == NULL ||
        !tls->server->find_next(tls->server->arg, tls->psk.name, next)) {
        return;
    }
    make_hint(next, hint);
    if (CRYPTO_memcmp(hint, tls->hint, HINT_BYTES) == 0) {
        memcpy(key->secret, next, KEY_SECRET_BYTES);
    }
    OPENSSL_cleanse(next, sizeof(next));
}

/* OpenSSL callback on the server side: looks up the pre-shared key that the client names. */
static int on_find_key(SSL *ssl, const unsigned char *name, size_t len, SSL_SESSION **out)
{
    struct tls *tls = SSL_get_app_data(ssl);
    /* Let `find` write to a separate struct. It cannot write to tls->psk, because it reads the name from there. */
    struct tls_psk found = {.name = ""};

    *out = NULL;
    tls->psk = (struct tls_psk){.name = ""};
    if (parse_is_key_name(name, len)) { /* the name is untrusted input and goes into the log */
        memcpy(tls->psk.name, name, len);
        if (tls->server->find(tls->server->arg, tls->psk.name, &found)) {
            follow_hint(tls, &found);
            *out = session_of(ssl, &found);
            OPENSSL_cleanse(&found, sizeof(found));
            return *out != NULL;
        }
    } else if (tls->server->certificates != NULL) {
        /* This is a session ticket from another server. Ignore it, so that the client uses its certificate. */
        return 1;
    }
    tls->is_unknown = true;
    return 0;
}

/* ---- state shared by all connections ---- */

static struct {
    pthread_once_t once;
    SSL_CTX *client; /* NULL if it could not be allocated */
    SSL_CTX *server;
    BIO_METHOD *method;
} shared = {.once = PTHREAD_ONCE_INIT};

/* In TLS 1.2, these lists also limit the curves of certificates. OpenSSL's macro casts away const. */
static bool set_groups(SSL_CTX *context)
{
    char all[] = "X25519:P-256:P-384:P-521";
    char in_fips_mode[] = "P-256:P-384:P-521";

    if (SSL_CTX_set1_groups_list(context, all) == 1) {
        return true;
    }
    ERR_clear_error();
    return SSL_CTX_set1_groups_list(context, in_fips_mode) == 1;
}

static SSL_CTX *make_context(const SSL_METHOD *method)
{
    SSL_CTX *context = SSL_CTX_new(method);

    if (context == NULL || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(context, TLS_KEY_SUITES) != 1 || !set_groups(context) ||
        SSL_CTX_add_custom_ext(context, HINT_EXTENSION, SSL_EXT_CLIENT_HELLO, on_add_hint, NULL,
                               NULL, NULL, NULL) != 1 ||
        SSL_CTX_set_num_tickets(context, 0) != 1) {
        SSL_CTX_free(context);
        return NULL;
    }
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    /* The client trusts no authority, so it rejects every certificate. */
    SSL_CTX_set_verify(context, method == TLS_client_method() ? SSL_VERIFY_PEER : SSL_VERIFY_NONE,
                       NULL);
    SSL_CTX_set_psk_use_session_callback(context, on_use_key);
    SSL_CTX_set_client_hello_cb(context, on_hello, NULL);
    SSL_CTX_set_psk_find_session_callback(context, on_find_key);
    return context;
}

SSL_CTX *tls_make_server_context(void)
{
    return make_context(TLS_server_method());
}

static void make_shared(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "buffers");

    if (method != NULL && BIO_meth_set_read(method, on_read) == 1 &&
        BIO_meth_set_write(method, on_write) == 1 && BIO_meth_set_ctrl(method, on_control) == 1) {
        shared.method = method;
        shared.client = make_context(TLS_client_method());
        shared.server = tls_make_server_context();
    }
}

void tls_prepare(void)
{
    (void)pthread_once(&shared.once, make_shared);
}

/* ---- new and free ---- */

static SSL *ssl_new(const struct tls_server *server)
{
    tls_prepare();
    if (shared.client == NULL || shared.server == NULL) {
        return NULL;
    }
    if (server == NULL) {
        return SSL_new(shared.client);
    }
    return SSL_new(server->certificates != NULL ? server->certificates->context : shared.server);
}

/* The system's configuration of OpenSSL can forbid our ciphers. That fails each connection, and ends no program. */
static struct tls *tls_new(const struct tls_server *server)
{
    struct tls *tls = xcalloc(1, sizeof(*tls));

    tls->ssl = ssl_new(server);
    if (tls->ssl == NULL || SSL_set_app_data(tls->ssl, tls) != 1) {
        tls->state = TLS_FAILED;
        (void)snprintf(tls->reason, sizeof(tls->reason),
                       "this host's OpenSSL cannot set up TLS 1.3");
        return tls;
    }
    BIO *bio = memory_or_end(BIO_new(shared.method));
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio); /* tls->ssl now owns the BIO */
    return tls;
}

struct tls *tls_new_client(const struct tls_psk *psk)
{
    struct tls *tls = tls_new(NULL);

    if (tls->state != TLS_FAILED) {
        tls->psk = *psk;
        SSL_set_connect_state(tls->ssl);
    }
    return tls;
}

struct tls *tls_new_server(const struct tls_server *server)
{
    struct tls *tls = tls_new(server);

    if (tls->state != TLS_FAILED) {
        tls->server = server;
        if (server->certificates != NULL && server->accepts_anonymous) {
            SSL_set_verify(tls->ssl, SSL_VERIFY_PEER, NULL);
        }
        SSL_set_accept_state(tls->ssl);
    }
    return tls;
}

void tls_free(struct tls *tls)
{
    if (tls != NULL) {
        SSL_free(tls->ssl);
        OPENSSL_cleanse(&tls->psk, sizeof(tls->psk));
        free(tls);
    }
}

/* ---- failures ---- */

/* Handshake failures caused by the peer. The texts are worded to suit the log of either side. */
static const struct cause {
    int code;
    const char *text;
    bool with_name; /* append the name of the key to the text */
} causes[] = {
    {SSL_R_TLSV1_ALERT_UNKNOWN_PSK_IDENTITY, "it does not know the key", true},
    {SSL_R_CERTIFICATE_VERIFY_FAILED, "it does not know the key", true},
    {SSL_R_BINDER_DOES_NOT_VERIFY, "it has a different secret for the key", true},
    {SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER, "it has a different secret for the key", true},
    /* OpenSSL 3.5 sends this alert in place of the one above. */
    {SSL_R_TLSV1_ALERT_DECRYPT_ERROR, "it has a different secret for the key", true},
    {SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM, "it offers no key", false},
    {SSL_R_NO_SHARED_CIPHER, "it offers no key", false},
    {SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, "it presented neither a key nor a certificate",
     false},
    {SSL_R_UNSUPPORTED_PROTOCOL, "it does not speak TLS 1.3", false},
    {SSL_R_TLSV1_ALERT_PROTOCOL_VERSION, "it does not speak TLS 1.3", false},
    {SSL_R_WRONG_VERSION_NUMBER, "it does not speak TLS", false},
};

static void fail(struct tls *tls, const char *text, bool with_name)
{
    tls->state = TLS_FAILED;
    tls->is_key_refused = with_name;
    if (with_name) {
        (void)snprintf(tls->reason, sizeof(tls->reason), "%s '%s'", text, tls->psk.name);
    } else {
        (void)snprintf(tls->reason, sizeof(tls->reason), "%s", text);
    }
}

/* Sends the alert unknown_psk_identity by hand, because OpenSSL would send "internal error". */
static void refuse_unknown(struct tls *tls)
{
    static const uint8_t unknown_psk_identity[] = {0x15, 3, 3, 0, 2, 2, 115};

    buffer_append(tls->to, unknown_psk_identity, sizeof(unknown_psk_identity));
    if (tls->psk.name[0] != '\0') {
        fail(tls, "unknown key", true);
    } else {
        fail(tls, "its key has an invalid name", false);
    }
}

static void explain(struct tls *tls)
{
    unsigned long error = ERR_peek_error();
    long verified = SSL_get_verify_result(tls->ssl);
    int code = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
    const char *text = ERR_reason_error_string(error);

    /* Use the error code to detect a bad certificate. `verified` is not suitable: it differs from X509_V_OK on every
     * connection with a pre-shared key too. */
    if (tls->server != NULL && code == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        (void)snprintf(tls->reason, sizeof(tls->reason), "its certificate: %s",
                       X509_verify_cert_error_string(verified));
        tls->state = TLS_FAILED;
        return;
    }
    if (tls->server != NULL && tls->server->certificates != NULL &&
        code == SSL_R_NO_SHARED_CIPHER) {
        fail(tls, "it offers no cipher suite with AES-GCM or ChaCha20 and forward secrecy", false);
        return;
    }
    for (size_t i = 0; i < sizeof(causes) / sizeof(causes[0]); i++) {
        if (causes[i].code == code) {
            fail(tls, causes[i].text, causes[i].with_name);
            return;
        }
    }
    fail(tls, text != NULL ? text : "OpenSSL has failed", false);
}

/* Handles an unsuccessful OpenSSL call. */
static void handle_result(struct tls *tls, int result)
{
    int error = SSL_get_error(tls->ssl, result);

    if (error == SSL_ERROR_WANT_READ) {
        return;
    }
    if (error == SSL_ERROR_ZERO_RETURN) {
        tls->state = TLS_ENDED;
    } else if (tls->is_unknown) {
        refuse_unknown(tls);
    } else {
        explain(tls);
    }
}

/* ---- bytes in and out ---- */

static void run_handshake(struct tls *tls)
{
    size_t len_before = tls->to->len;
    int result = SSL_do_handshake(tls->ssl);

    if (result != 1) {
        handle_result(tls, result);
        if (tls->is_key_refused && tls->server != NULL && tls->server->is_unsure) {
            tls->to->len = len_before;
        }
    } else if (tls->server == NULL && SSL_session_reused(tls->ssl) != 1) {
        fail(tls, "it does not know the key", true); /* the server did not use the pre-shared key */
    } else {
        tls->state = TLS_SECURED;
        OPENSSL_cleanse(tls->psk.secret, sizeof(tls->psk.secret));
        /* OpenSSL skips a key that does not suit the cipher, without any proof of its secret. */
        if (SSL_session_reused(tls->ssl) != 1) {
            tls->psk.name[0] = '\0';
        }
    }
}

static void take_records(struct tls *tls, struct buffer *plain)
{
    while (tls->state == TLS_SECURED) {
        int count = SSL_read(tls->ssl, buffer_reserve(plain, RECORD_BYTES), RECORD_BYTES);
        if (count > 0) {
            plain->len += (size_t)count;
        } else {
            handle_result(tls, count);
            break;
        }
    }
}

enum tls_state tls_take(struct tls *tls, const void *bytes, size_t len, struct buffer *plain,
                        struct buffer *out)
{
    ERR_clear_error(); /* otherwise SSL_get_error would see older errors */
    tls->from = bytes;
    tls->from_len = len;
    tls->to = out;
    if (tls->state == TLS_HANDSHAKE) {
        run_handshake(tls);
    }
    take_records(tls, plain);
    CHECK(tls->from_len == 0 || tls->state == TLS_ENDED || tls->state == TLS_FAILED);
    tls->from = NULL;
    tls->to = NULL;
    return tls->state;
}

enum err tls_send(struct tls *tls, const void *bytes, size_t len, struct buffer *out)
{
    size_t written = 0;

    CHECK(tls->state != TLS_HANDSHAKE);
    if (tls->state == TLS_FAILED) {
        return ERR_CLOSED;
    }
    if (len == 0) {
        return ERR_OK;
    }
    /* Grow `out` once and not for each record. */
    (void)buffer_reserve(out, len + howmany(len, RECORD_BYTES) * RECORD_EXTRA_BYTES);
    ERR_clear_error();
    tls->to = out;
    if (SSL_write_ex(tls->ssl, bytes, len, &written) != 1) {
        explain(tls);
    }
    tls->to = NULL;
    return tls->state != TLS_FAILED ? ERR_OK : ERR_CLOSED;
}

static bool is_established(const struct tls *tls)
{
    return tls->state == TLS_SECURED || tls->state == TLS_ENDED;
}

void tls_end(struct tls *tls, struct buffer *out)
{
    if (is_established(tls)) {
        ERR_clear_error();
        tls->to = out;
        (void)SSL_shutdown(tls->ssl);
        tls->to = NULL;
    }
}

const char *tls_key_name(const struct tls *tls)
{
    return is_established(tls) ? tls->psk.name : "";
}

enum err tls_subject(const struct tls *tls, struct buffer *out)
{
    X509 *certificate = is_established(tls) ? SSL_get0_peer_certificate(tls->ssl) : NULL;

    return certificate != NULL ? tls_append_name(X509_get_subject_name(certificate), out) : ERR_OK;
}

bool tls_is_key_refused(const struct tls *tls)
{
    return tls->is_key_refused;
}

const char *tls_reason(const struct tls *tls)
{
    return tls->reason;
}
