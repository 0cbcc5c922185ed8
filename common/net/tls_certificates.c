/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads a server's certificates, checks their dates, and formats the names in client certificates.
 */
#include <ctype.h>
#include <errno.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "common/base/text.h"
#include "common/net/tls_internal.h"

/* ---- dates ---- */

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm date = {.tm_year = 0};

    /* An unreadable or ancient date counts as long past. 0 would mean that there is no certificate. */
    return ASN1_TIME_to_tm(time, &date) == 1 ? MAX(timegm(&date), 1) : 1;
}

struct validity tls_validity_of(const X509 *certificate)
{
    return (struct validity){.from_s = seconds_of(X509_get0_notBefore(certificate)),
                             .until_s = seconds_of(X509_get0_notAfter(certificate))};
}

static void warn(const X509 *certificate, const char *file, const char *reason)
{
    struct buffer name = {0};
    char subject[128];

    (void)tls_append_name(X509_get_subject_name(certificate), &name);
    text_plain(subject, sizeof subject, name.data, name.len);
    buffer_done(&name);
    log_warn("config", "certificate_dates",
             "path=\"%s\" subject=\"%s\" reason=\"the certificate %s\" "
             "action=\"replace it in this file, and reload\"",
             file, subject, reason);
}

/* Narrows `all` to the validity of the certificate. An authority may begin later: it is added ahead of its use. */
static void check_dates(const X509 *certificate, const char *file, bool is_authority,
                        struct validity *all)
{
    const int64_t now_s = clock_realtime_ns() / 1000000000;
    struct validity own = tls_validity_of(certificate);

    own.from_s = is_authority ? 0 : own.from_s;
    if (validity_needs_attention(&own, now_s)) {
        warn(certificate, file, validity_text(&own, now_s).text);
    }
    all->from_s = MAX(all->from_s, own.from_s);
    if (all->until_s == 0 || own.until_s < all->until_s) {
        all->until_s = own.until_s;
        all->is_of_authority = is_authority;
    }
}

/* True if the list has a later certificate with the same name and key. That one verifies the same clients. */
static bool is_renewed(const X509 *authority, const STACK_OF(X509) * list)
{
    for (int i = 0; i < sk_X509_num(list); i++) {
        const X509 *other = sk_X509_value(list, i);
        if (X509_subject_name_cmp(other, authority) == 0 &&
            EVP_PKEY_eq(X509_get0_pubkey(other), X509_get0_pubkey(authority)) == 1 &&
            ASN1_TIME_compare(X509_get0_notAfter(other), X509_get0_notAfter(authority)) > 0) {
            return true;
        }
    }
    return false;
}

static void check_all_dates(SSL_CTX *context, const char *certificate, const char *authorities,
                            struct validity *out)
{
    STACK_OF(X509) *trusted =
        memory_or_end(X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context)));
    STACK_OF(X509) *chain = NULL;

    check_dates(SSL_CTX_get0_certificate(context), certificate, /* is_authority */ false, out);
    (void)SSL_CTX_get0_chain_certs(context, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        check_dates(sk_X509_value(chain, i), certificate, /* is_authority */ false, out);
    }
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        if (!is_renewed(sk_X509_value(trusted, i), trusted)) {
            check_dates(sk_X509_value(trusted, i), authorities, /* is_authority */ true, out);
        }
    }
    sk_X509_pop_free(trusted, X509_free);
}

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
    buffer_printf(error, "%s: %s%s%s", file, what, reason != NULL ? ": " : "",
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
        buffer_printf(error,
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
    SSL_CTX *context = tls_make_server_context();

    if (context == NULL || SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1 ||
        /* Pre-shared keys need SHA-256, so we prefer those suites. */
        SSL_CTX_set_ciphersuites(context, TLS_KEY_SUITES ":TLS_AES_256_GCM_SHA384") != 1 ||
        /* For TLS 1.2, allow only ciphers with forward secrecy. */
        SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20") != 1) {
        SSL_CTX_free(context);
        buffer_printf(error, "this host's OpenSSL cannot set up TLS");
        return ERR_UNSUPPORTED;
    }
    /* OpenSSL requires a session id context whenever peer verification is on, even for connections with a pre-shared
     * key. */
    (void)SSL_CTX_set_session_id_context(context, (const unsigned char *)"quorumfs", 8);
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    /* As in a Java truststore, an authority is trusted even without its root certificate. */
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    enum err err = read_files(context, certificate, key, authorities, error);
    if (err != ERR_OK) {
        SSL_CTX_free(context);
        return err;
    }
    *out = xcalloc(1, sizeof(**out));
    (*out)->context = context;
    check_all_dates(context, certificate, authorities, &(*out)->validity);
    return ERR_OK;
}

struct validity tls_certificates_validity(const struct tls_certificates *certificates)
{
    return certificates != NULL ? certificates->validity : (struct validity){.until_s = 0};
}

void tls_certificates_replace(struct tls_certificates *certificates, struct tls_certificates *from)
{
    const struct tls_certificates old =
        *certificates; /* connections hold a reference to its context */

    *certificates = *from;
    *from = old;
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
    BIO *text = memory_or_end(BIO_new(BIO_s_mem()));
    char *bytes = NULL;
    size_t start = out->len;
    enum err err = ERR_MALFORMED;

    if (ASN1_STRING_print_ex(text, value, flags) >= 0) {
        long len = BIO_get_mem_data(text, &bytes);
        buffer_append(out, bytes, (size_t)len);
        err = out->err;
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
    buffer_printf(out, "%s=", name != NULL ? name : number);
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

    /* Write the components (RDN sets) of the name in reverse order. */
    for (int end = count; end > 0;) {
        int first = find_first(name, end - 1);

        for (int i = first; i < end; i++) {
            if (i > first || end < count) {
                buffer_append_u8(out, i > first ? '+' : ',');
            }
            TRY(append_entry(X509_NAME_get_entry(name, i), out));
        }
        end = first;
    }
    return ERR_OK;
}
