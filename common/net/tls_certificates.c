/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads a server's certificates, and formats the names in client certificates.
 */
#include <ctype.h>
#include <errno.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#include "common/net/tls_internal.h"

/* ---- files ---- */

static enum err describe_failure(const char *file, const char *what, struct buffer *error)
{
    unsigned long first = ERR_peek_error();
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());

    if (ERR_SYSTEM_ERROR(first)) { /* for these, OpenSSL's text is only "system lib" */
        reason = ERR_GET_REASON(first) == EACCES
                     ? "Permission denied; the user of the replica must be able to read it"
                     : strerror(ERR_GET_REASON(first));
    }
    (void)buffer_printf(error, "%s: %s%s%s", file, what, reason != NULL ? ": " : "",
                        reason != NULL ? reason : "");
    return ERR_CONFIG;
}

/* Replaces OpenSSL's password prompt, because a service has no terminal. Sets the bool at `arg` to record that a
 * password was asked for. */
// NOLINTNEXTLINE(readability-non-const-parameter): the type is OpenSSL's
static int refuse_pass_phrase(char *to, int size, int is_writing, void *arg)
{
    (void)to;
    (void)size;
    (void)is_writing;
    if (arg != NULL) {
        *(bool *)arg = true;
    }
    return -1;
}

static enum err read_key(SSL_CTX *context, const char *key, struct buffer *error)
{
    bool is_encrypted = false;

    SSL_CTX_set_default_passwd_cb_userdata(context, &is_encrypted);
    /* Check the key separately. SSL_CTX_use_PrivateKey_file accepts a key even if the certificate uses a different
     * algorithm. */
    bool is_read = SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1 &&
                   SSL_CTX_check_private_key(context) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(context, NULL);
    if (is_encrypted) {
        (void)buffer_printf(error,
                            "%s: the key is encrypted, and a service cannot ask for its password; "
                            "decrypt it: openssl pkey -in %s -out NEW_FILE",
                            key, key);
        return ERR_CONFIG;
    }
    return is_read ? ERR_OK
                   : describe_failure(key, "cannot read a private key that matches the certificate",
                                      error);
}

static enum err read_files(SSL_CTX *context, const char *certificate, const char *key,
                           const char *authorities, struct buffer *error)
{
    STACK_OF(X509_NAME) *names = NULL;

    ERR_clear_error();
    SSL_CTX_set_default_passwd_cb(context, refuse_pass_phrase);
    if (SSL_CTX_use_certificate_chain_file(context, certificate) != 1) {
        return describe_failure(certificate, "cannot read a certificate", error);
    }
    enum err err = read_key(context, key, error);
    if (err != ERR_OK) {
        return err;
    }
    names = SSL_load_client_CA_file(authorities);
    if (names == NULL || SSL_CTX_load_verify_file(context, authorities) != 1) {
        sk_X509_NAME_pop_free(names, X509_NAME_free);
        return describe_failure(authorities, "cannot read any certificates", error);
    }
    SSL_CTX_set_client_CA_list(context, names);
    return ERR_OK;
}

enum err tls_certificates_read(const char *certificate, const char *key, const char *authorities,
                               struct tls_certificates **out, struct buffer *error)
{
    struct tls_certificates *certificates = calloc(1, sizeof(*certificates));
    SSL_CTX *context = tls_make_server_context();
    enum err err = ERR_MEMORY;

    if (certificates == NULL || context == NULL ||
        SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1 ||
        /* For TLS 1.2, allow only ciphers with forward secrecy. */
        SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20") != 1) {
        goto out;
    }
    /* OpenSSL requires a session id context whenever peer verification is on, even for connections with a pre-shared
     * key. */
    (void)SSL_CTX_set_session_id_context(context, (const unsigned char *)"quorumfs", 8);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    /* As in a Java truststore, an authority is trusted even without its root certificate. */
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    err = read_files(context, certificate, key, authorities, error);

out:
    if (err != ERR_OK) {
        SSL_CTX_free(context);
        free(certificates);
        return err;
    }
    certificates->context = context;
    *out = certificates;
    return ERR_OK;
}

void tls_certificates_replace(struct tls_certificates *certificates, struct tls_certificates *from)
{
    SSL_CTX *old = certificates->context; /* connections that use it hold a reference */

    certificates->context = from->context;
    from->context = old;
    tls_certificates_free(from);
}

void tls_certificates_free(struct tls_certificates *certificates)
{
    if (certificates != NULL) {
        SSL_CTX_free(certificates->context);
        free(certificates);
    }
}

/* ---- names ---- */

/* Returns the short name of an attribute if RFC 2253 defines one. All other attributes are written as numeric OIDs. */
static const char *short_name(const ASN1_OBJECT *object)
{
    switch (OBJ_obj2nid(object)) {
    case NID_commonName:
        return "CN";
    case NID_countryName:
        return "C";
    case NID_localityName:
        return "L";
    case NID_stateOrProvinceName:
        return "ST";
    case NID_organizationName:
        return "O";
    case NID_organizationalUnitName:
        return "OU";
    case NID_streetAddress:
        return "STREET";
    case NID_domainComponent:
        return "DC";
    case NID_userId:
        return "UID";
    default:
        return NULL;
    }
}

static enum err append_value(const ASN1_STRING *value, bool as_hex, struct buffer *out)
{
    unsigned long flags = as_hex ? ASN1_STRFLGS_DUMP_ALL | ASN1_STRFLGS_DUMP_DER
                                 : ASN1_STRFLGS_RFC2253 & ~(unsigned long)ASN1_STRFLGS_ESC_MSB;
    BIO *text = BIO_new(BIO_s_mem());
    char *bytes = NULL;
    size_t start = out->len;
    enum err err = ERR_MEMORY;

    if (text != NULL && ASN1_STRING_print_ex(text, value, flags) >= 0) {
        long len = BIO_get_mem_data(text, &bytes);
        err = buffer_append(out, bytes, (size_t)len);
    }
    for (size_t i = start; as_hex && i < out->len; i++) {
        out->data[i] = (uint8_t)tolower(out->data[i]);
    }
    (void)BIO_free(text);
    return err;
}

static enum err append_entry(const X509_NAME_ENTRY *entry, struct buffer *out)
{
    const ASN1_OBJECT *object = X509_NAME_ENTRY_get_object(entry);
    const char *name = short_name(object);
    char number[128];

    if (name == NULL) {
        (void)OBJ_obj2txt(number, sizeof(number), object, /* no_name */ 1);
    }
    enum err err = buffer_printf(out, "%s=", name != NULL ? name : number);
    if (err != ERR_OK) {
        return err;
    }
    return append_value(X509_NAME_ENTRY_get_data(entry), name == NULL, out);
}

/* Returns the index of the first entry in the RDN set whose last entry is `last`. In text, the entries of one set are
 * joined by '+'. */
static int find_first(const X509_NAME *name, int last)
{
    int first = last;

    while (first > 0 && X509_NAME_ENTRY_set(X509_NAME_get_entry(name, first - 1)) ==
                            X509_NAME_ENTRY_set(X509_NAME_get_entry(name, last))) {
        first--;
    }
    return first;
}

enum err tls_append_name(const X509_NAME *name, struct buffer *out)
{
    int count = X509_NAME_entry_count(name);
    enum err err = ERR_OK;

    /* Write the components (RDN sets) of the name in reverse order. */
    for (int end = count; end > 0 && err == ERR_OK;) {
        int first = find_first(name, end - 1);

        for (int i = first; i < end && err == ERR_OK; i++) {
            if (i > first || end < count) {
                err = buffer_append_u8(out, i > first ? '+' : ',');
            }
            if (err == ERR_OK) {
                err = append_entry(X509_NAME_get_entry(name, i), out);
            }
        }
        end = first;
    }
    return err;
}
