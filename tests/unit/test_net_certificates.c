/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients with certificates instead of a key, as those of ZooKeeper are: OpenSSL's own client against tls.c. The
 * authorities are made by the test.
 */
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include "net/tls.h"
#include "tests/lib/test.h"

#define DAY_SECONDS 86400l

/* A certificate and its key, and the files with them. */
struct identity {
    X509 *certificate;
    EVP_PKEY *key;
    char certificate_file[64];
    char key_file[64];
};

struct fixture {
    char folder[32];
    struct identity authority;
    struct identity replica;
    struct identity client;
    struct tls_certificates *certificates;
};

static void add(X509_NAME *name, const char *what, const char *value, int set)
{
    assert_int_equal(X509_NAME_add_entry_by_txt(name, what, MBSTRING_UTF8,
                                                (const unsigned char *)value, -1, -1, set),
                     1);
}

/* Makes a certificate that is valid for one day, starting in `from` days. It is self-signed if `by` is NULL. A name
 * that contains "authority" may sign others. */
static void make(struct identity *out, const char *folder, const char *name, long from,
                 const struct identity *by)
{
    const struct identity *signer = by != NULL ? by : out;
    bool is_authority = by == NULL || strstr(name, "authority") != NULL;
    FILE *file = NULL;

    out->key = EVP_EC_gen("P-256");
    out->certificate = X509_new();
    assert_non_null(out->key);
    assert_non_null(out->certificate);
    X509_NAME *subject = X509_get_subject_name(out->certificate);
    add(subject, "C", "DE", 0);
    add(subject, "O", "Example, Inc.", 0);
    add(subject, "emailAddress", "a@b", 0);
    add(subject, "CN", name, 0);
    add(subject, "UID", "7", -1);
    assert_int_equal(X509_set_version(out->certificate, X509_VERSION_3), 1);
    assert_int_equal(ASN1_INTEGER_set(X509_get_serialNumber(out->certificate), by != NULL ? 2 : 1),
                     1);
    assert_non_null(X509_gmtime_adj(X509_getm_notBefore(out->certificate), from * DAY_SECONDS));
    assert_non_null(
        X509_gmtime_adj(X509_getm_notAfter(out->certificate), (from + 1) * DAY_SECONDS));
    assert_int_equal(X509_set_pubkey(out->certificate, out->key), 1);
    assert_int_equal(
        X509_set_issuer_name(out->certificate, X509_get_subject_name(signer->certificate)), 1);
    X509_EXTENSION *basic = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints,
                                                is_authority ? "critical,CA:TRUE" : "CA:FALSE");
    assert_int_equal(X509_add_ext(out->certificate, basic, -1), 1);
    X509_EXTENSION_free(basic);
    assert_true(X509_sign(out->certificate, signer->key, EVP_sha256()) > 0);

    (void)snprintf(out->certificate_file, sizeof(out->certificate_file), "%s/%s.pem", folder, name);
    (void)snprintf(out->key_file, sizeof(out->key_file), "%s/%s.key", folder, name);
    file = fopen(out->certificate_file, "we");
    assert_int_equal(PEM_write_X509(file, out->certificate), 1);
    assert_int_equal(fclose(file), 0);
    file = fopen(out->key_file, "we");
    assert_int_equal(PEM_write_PrivateKey(file, out->key, NULL, NULL, 0, NULL, NULL), 1);
    assert_int_equal(fclose(file), 0);
}

static void drop(struct identity *identity)
{
    (void)unlink(identity->certificate_file);
    (void)unlink(identity->key_file);
    X509_free(identity->certificate);
    EVP_PKEY_free(identity->key);
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct buffer error = {0};

    assert_non_null(fixture);
    (void)snprintf(fixture->folder, sizeof(fixture->folder), "/tmp/certificates.XXXXXX");
    assert_non_null(mkdtemp(fixture->folder));
    make(&fixture->authority, fixture->folder, "authority", 0, NULL);
    make(&fixture->replica, fixture->folder, "replica", 0, &fixture->authority);
    make(&fixture->client, fixture->folder, "client", 0, &fixture->authority);
    assert_int_equal(
        tls_certificates_read(fixture->replica.certificate_file, fixture->replica.key_file,
                              fixture->authority.certificate_file, &fixture->certificates, &error),
        ERR_OK);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    tls_certificates_free(fixture->certificates);
    drop(&fixture->authority);
    drop(&fixture->replica);
    drop(&fixture->client);
    assert_int_equal(rmdir(fixture->folder), 0);
    free(fixture);
    return 0;
}

FIXTURE(const struct fixture, NULL, NULL);

static bool find(void *arg, const char *name, struct tls_psk *out)
{
    (void)arg;
    *out = (struct tls_psk){.name = "web1", .secret = "0123456789abcdef0123456789abcde"};
    return strcmp(name, "web1") == 0;
}

/* Makes an OpenSSL client with this certificate (NULL: none) and TLS version. */
static SSL *client_of(const struct fixture *fixture, const struct identity *identity, int version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());

    assert_non_null(context);
    assert_int_equal(SSL_CTX_set_max_proto_version(context, version), 1);
    assert_int_equal(SSL_CTX_load_verify_file(context, fixture->authority.certificate_file), 1);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (identity != NULL) {
        assert_int_equal(SSL_CTX_use_certificate(context, identity->certificate), 1);
        assert_int_equal(SSL_CTX_use_PrivateKey(context, identity->key), 1);
    }
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context);
    assert_non_null(ssl);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(ssl);
    return ssl;
}

/* Does the handshake and sends "hello", until no bytes are in flight. */
static enum tls_state connect_them(SSL *client, struct tls *server, struct buffer *plain)
{
    struct buffer to_client = {0};
    enum tls_state state = TLS_HANDSHAKE;
    bool has_sent = false;
    char *bytes = NULL;
    long len = 0;

    do {
        if (SSL_do_handshake(client) == 1 && !has_sent) {
            has_sent = SSL_write(client, "hello", 5) == 5;
        }
        len = BIO_get_mem_data(SSL_get_wbio(client), &bytes);
        if (len > 0) {
            state = tls_take(server, bytes, (size_t)len, plain, &to_client);
            (void)BIO_reset(SSL_get_wbio(client));
        }
        if (to_client.len != 0) {
            assert_int_equal(BIO_write(SSL_get_rbio(client), to_client.data, (int)to_client.len),
                             to_client.len);
        }
        len += (long)to_client.len;
        buffer_clear(&to_client);
    } while (len > 0);
    buffer_done(&to_client);
    return state;
}

TEST_F(a_client_with_a_certificate_of_the_authority_is_known_by_its_name)
{
    static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};
    const struct tls_server keys = {.find = find, .certificates = fixture->certificates};

    for (size_t i = 0; i < 2; i++) {
        struct tls *server = tls_new_server(&keys);
        SSL *client = client_of(fixture, &fixture->client, versions[i]);
        struct buffer plain = {0};
        struct buffer subject = {0};

        assert_int_equal(connect_them(client, server, &plain), TLS_SECURED);
        assert_int_equal(plain.len, 5);
        assert_string_equal(tls_key_name(server), "");
        assert_int_equal(tls_subject(server, &subject), ERR_OK);
        assert_int_equal(buffer_append_u8(&subject, 0), ERR_OK);
        /* As Java's X500Principal.getName writes it. */
        assert_string_equal(
            (const char *)subject.data,
            "CN=client+UID=7,1.2.840.113549.1.9.1=#1603614062,O=Example\\, Inc.,C=DE");
        buffer_done(&plain);
        buffer_done(&subject);
        SSL_free(client);
        tls_free(server);
    }
}

static void expect_refused(const struct fixture *fixture, const struct identity *identity,
                           const char *reason)
{
    const struct tls_server keys = {.find = find, .certificates = fixture->certificates};
    struct tls *server = tls_new_server(&keys);
    SSL *client = client_of(fixture, identity, TLS1_3_VERSION);
    struct buffer plain = {0};

    assert_int_equal(connect_them(client, server, &plain), TLS_FAILED);
    assert_string_equal(tls_reason(server), reason);
    assert_int_equal(plain.len, 0);
    buffer_done(&plain);
    SSL_free(client);
    tls_free(server);
}

TEST_F(other_clients_are_refused_with_the_reason)
{
    struct identity other;

    expect_refused(fixture, NULL, "it presented neither a key nor a certificate");
    make(&other, fixture->folder, "old", -2, &fixture->authority);
    expect_refused(fixture, &other, "its certificate: certificate has expired");
    drop(&other);
    make(&other, fixture->folder, "foreign", 0, NULL);
    expect_refused(fixture, &other, "its certificate: self-signed certificate");
    drop(&other);
}

TEST_F(an_issuing_authority_counts_without_its_root)
{
    struct fixture own = *fixture;
    struct identity issuing;
    struct identity issued;
    struct buffer plain = {0};

    make(&issuing, own.folder, "issuing-authority", 0, &own.authority);
    make(&issued, own.folder, "issued", 0, &issuing);
    assert_int_equal(tls_certificates_read(own.replica.certificate_file, own.replica.key_file,
                                           issuing.certificate_file, &own.certificates, &plain),
                     ERR_OK);
    const struct tls_server keys = {.find = find, .certificates = own.certificates};
    struct tls *server = tls_new_server(&keys);
    SSL *client = client_of(&own, &issued, TLS1_3_VERSION);
    assert_int_equal(connect_them(client, server, &plain), TLS_SECURED);
    /* Other clients under the same root are still not trusted. */
    expect_refused(&own, &own.client,
                   "its certificate: self-signed certificate in certificate chain");
    SSL_free(client);
    tls_free(server);
    tls_certificates_free(own.certificates);
    buffer_done(&plain);
    drop(&issued);
    drop(&issuing);
}

/* A session that an ordinary server with our certificate has given to this client. */
static SSL_SESSION *ticket_of_another_server(const struct fixture *fixture, int version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    SSL *client = client_of(fixture, &fixture->client, version);
    BIO *ends[2];
    char byte = 0;

    assert_int_equal(SSL_CTX_use_certificate(context, fixture->replica.certificate), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(context, fixture->replica.key), 1);
    SSL *server = SSL_new(context);
    assert_int_equal(BIO_new_bio_pair(&ends[0], 0, &ends[1], 0), 1);
    SSL_set_bio(client, ends[0], ends[0]);
    SSL_set_bio(server, ends[1], ends[1]);
    SSL_set_accept_state(server);
    for (int round = 0; round < 4; round++) {
        (void)SSL_read(client, &byte, 1);
        (void)SSL_read(server, &byte, 1);
    }
    SSL_SESSION *session = SSL_SESSION_dup(SSL_get0_session(client));
    assert_true(SSL_SESSION_has_ticket(session));
    SSL_free(client);
    SSL_free(server);
    SSL_CTX_free(context);
    return session;
}

TEST_F(a_client_with_a_ticket_of_another_server_is_accepted_at_once)
{
    static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};
    const struct tls_server keys = {.find = find, .certificates = fixture->certificates};

    for (size_t i = 0; i < 2; i++) {
        SSL_SESSION *ticket = ticket_of_another_server(fixture, versions[i]);
        struct tls *server = tls_new_server(&keys);
        SSL *client = client_of(fixture, &fixture->client, versions[i]);
        struct buffer plain = {0};

        assert_int_equal(SSL_set_session(client, ticket), 1);
        assert_int_equal(connect_them(client, server, &plain), TLS_SECURED);
        assert_int_equal(plain.len, 5);
        assert_string_equal(tls_key_name(server), "");
        SSL_free(client);
        tls_free(server);

        /* The ticket does not stand in for a certificate. */
        server = tls_new_server(&keys);
        client = client_of(fixture, NULL, versions[i]);
        assert_int_equal(SSL_set_session(client, ticket), 1);
        assert_int_equal(connect_them(client, server, &plain), TLS_FAILED);
        buffer_done(&plain);
        SSL_SESSION_free(ticket);
        SSL_free(client);
        tls_free(server);
    }
}

TEST_F(keys_are_accepted_beside_certificates)
{
    const struct tls_server keys = {.find = find, .certificates = fixture->certificates};
    struct tls *server = tls_new_server(&keys);
    struct tls_psk key;
    struct buffer plain = {0};
    struct buffer to_server = {0};
    struct buffer to_client = {0};

    assert_true(find(NULL, "web1", &key));
    struct tls *client = tls_new_client(&key);
    (void)tls_take(client, NULL, 0, &plain, &to_server);
    (void)tls_take(server, to_server.data, to_server.len, &plain, &to_client);
    buffer_clear(&to_server);
    assert_int_equal(tls_take(client, to_client.data, to_client.len, &plain, &to_server),
                     TLS_SECURED);
    assert_int_equal(tls_take(server, to_server.data, to_server.len, &plain, &to_client),
                     TLS_SECURED);
    assert_string_equal(tls_key_name(server), "web1");
    assert_int_equal(tls_subject(server, &plain), ERR_OK);
    assert_int_equal(plain.len, 0);
    /* When such a connection breaks, no certificate is blamed. */
    buffer_clear(&to_server);
    assert_int_equal(tls_send(client, "hello", 5, &to_server), ERR_OK);
    to_server.data[to_server.len - 1] ^= 1;
    assert_int_equal(tls_take(server, to_server.data, to_server.len, &plain, &to_client),
                     TLS_FAILED);
    assert_null(strstr(tls_reason(server), "certificate"));
    buffer_done(&to_server);
    buffer_done(&to_client);
    tls_free(client);

    /* Certificates do not help an unknown key. */
    tls_free(server);
    server = tls_new_server(&keys);
    memcpy(key.name, "web2", 5);
    client = tls_new_client(&key);
    buffer_clear(&to_server);
    (void)tls_take(client, NULL, 0, &plain, &to_server);
    assert_int_equal(tls_take(server, to_server.data, to_server.len, &plain, &to_client),
                     TLS_FAILED);
    assert_string_equal(tls_reason(server), "unknown key 'web2'");
    buffer_done(&plain);
    buffer_done(&to_server);
    buffer_done(&to_client);
    tls_free(client);
    tls_free(server);
}

TEST_F(a_file_that_cannot_be_used_is_named)
{
    const struct identity *replica = &fixture->replica;
    const char *authority = fixture->authority.certificate_file;
    struct tls_certificates *certificates = NULL;
    struct buffer error = {0};

    assert_int_equal(
        tls_certificates_read("/none.pem", replica->key_file, authority, &certificates, &error),
        ERR_CONFIG);
    assert_ptr_equal(
        strstr((const char *)error.data, "/none.pem: cannot read a certificate: No such file"),
        error.data);
    buffer_clear(&error);
    assert_int_equal(tls_certificates_read(replica->certificate_file, fixture->client.key_file,
                                           authority, &certificates, &error),
                     ERR_CONFIG);
    assert_ptr_equal(strstr((const char *)error.data, fixture->client.key_file), error.data);
    assert_non_null(strstr((const char *)error.data, "key values mismatch"));
    buffer_clear(&error);
    assert_int_equal(tls_certificates_read(replica->certificate_file, replica->key_file,
                                           replica->key_file, &certificates, &error),
                     ERR_CONFIG);
    assert_ptr_equal(strstr((const char *)error.data, replica->key_file), error.data);
    assert_null(certificates);
    buffer_done(&error);
}

/* Checks that the replica's certificate with this key is refused with a message that contains `words`. */
static void expect_bad_key(const struct fixture *fixture, EVP_PKEY *key, const EVP_CIPHER *cipher,
                           const char *words)
{
    struct tls_certificates *certificates = NULL;
    struct buffer error = {0};
    char path[64];

    (void)snprintf(path, sizeof(path), "%s/bad.key", fixture->folder);
    FILE *file = fopen(path, "we");
    assert_int_equal(
        PEM_write_PrivateKey(file, key, cipher, (const unsigned char *)"secret", 6, NULL, NULL), 1);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(tls_certificates_read(fixture->replica.certificate_file, path,
                                           fixture->authority.certificate_file, &certificates,
                                           &error),
                     ERR_CONFIG);
    assert_non_null(strstr((const char *)error.data, words));
    assert_int_equal(unlink(path), 0);
    buffer_done(&error);
}

TEST_F(a_key_with_which_no_service_works_is_refused)
{
    EVP_PKEY *of_another_algorithm = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");

    expect_bad_key(fixture, fixture->replica.key, EVP_aes_128_cbc(), "the key is encrypted");
    expect_bad_key(fixture, of_another_algorithm, NULL, "cannot read a private key");
    EVP_PKEY_free(of_another_algorithm);
}

int main(void)
{
    return test_run_all(setup, teardown);
}
