/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of TLS with keys and with certificates. Both sides of a connection run in this process. OpenSSL's own client
 * shows that other programs can connect.
 */
#include "common/base/logging.h"
#include "common/net/tls.h"

#include <fcntl.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "tests/lib/temp_dir.h"

static const struct tls_psk web1 = {.name = "web1", .secret = "0123456789abcdef0123456789abcde"};
static int lookups;

static bool find(UNUSED void *arg, const char *name, struct tls_psk *out)
{
    lookups++;
    *out = web1;
    return strcmp(name, web1.name) == 0;
}

static struct tls_server keys = {.find = find};

/* One side of the connection. */
struct side {
    struct tls *tls;
    enum tls_state state;
    struct buffer inbound; /* encrypted bytes in flight to this side */
    struct buffer plain;   /* decrypted bytes that it has received */
};

static struct side client;
static struct side server;

static struct buffer *outbound(const struct side *side)
{
    return side == &client ? &server.inbound : &client.inbound;
}

static void reset(struct side *side, struct tls *tls)
{
    tls_free(side->tls);
    buffer_done(&side->inbound);
    buffer_done(&side->plain);
    *side = (struct side){.tls = tls, .state = TLS_HANDSHAKE};
}

static int teardown(UNUSED void **state)
{
    reset(&client, NULL);
    reset(&server, NULL);
    return 0;
}

FIXTURE(void, NULL, teardown);

/* Begins a new connection: the client has sent its first bytes. */
static void begin(const struct tls_psk *key)
{
    lookups = 0;
    reset(&client, tls_new_client(key));
    reset(&server, tls_new_server(&keys));
    assert_true(client.tls != NULL && server.tls != NULL);
    assert_int_equal(tls_take(client.tls, NULL, 0, &client.plain, &server.inbound), TLS_HANDSHAKE);
    assert_int_equal(server.inbound.data[0], TLS_FIRST_BYTE);
}

/* Passes up to `piece` of its inbound bytes to one side. */
static void deliver(struct side *side, size_t piece)
{
    size_t len = side->inbound.len < piece ? side->inbound.len : piece;

    if (len != 0) {
        side->state = tls_take(side->tls, side->inbound.data, len, &side->plain, outbound(side));
        buffer_consume(&side->inbound, len);
    }
}

/* Carries `piece` bytes at a time until none are in flight. */
static void carry(size_t piece)
{
    while (server.inbound.len != 0 || client.inbound.len != 0) {
        deliver(&server, piece);
        deliver(&client, piece);
    }
}

static enum err send_text(struct side *side, const char *text)
{
    return tls_send(side->tls, text, strlen(text), outbound(side));
}

static void expect_failure(const struct side *side, const char *reason)
{
    assert_int_equal(side->state, TLS_FAILED);
    assert_string_equal(tls_reason(side->tls), reason);
}

/* ---- keys ---- */

TEST_F(both_sides_prove_the_key_and_talk)
{
    static const size_t pieces[] = {1, 7, 1000000};

    for (size_t i = 0; i < COUNT(pieces); i++) {
        begin(&web1);
        assert_string_equal(tls_key_name(server.tls), "");
        carry(pieces[i]);
        assert_int_equal(client.state, TLS_SECURED);
        assert_int_equal(server.state, TLS_SECURED);
        assert_string_equal(tls_key_name(server.tls), "web1");
        assert_ok(send_text(&client, "question"));
        assert_ok(send_text(&server, "answer"));
        assert_null(memmem(server.inbound.data, server.inbound.len, "question", 8));
        carry(pieces[i]);
        assert_text(server.plain, "question");
        assert_text(client.plain, "answer");
        assert_int_equal(lookups, 1);
    }
}

TEST_F(three_mebibytes_arrive_as_they_were_sent)
{
    size_t len = 3u * MIB + 17;
    uint8_t *bytes = malloc(len);

    assert_non_null(bytes);
    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)(i * 2654435761u >> 13);
    }
    begin(&web1);
    carry(4096);
    assert_ok(tls_send(client.tls, bytes, len, &server.inbound));
    carry(100003);
    assert_int_equal(server.plain.len, len);
    assert_memory_equal(server.plain.data, bytes, len);
    free(bytes);
}

TEST_F(both_sides_say_which_key_was_wrong)
{
    struct tls_psk wrong = web1;
    struct tls_psk unknown = web1;

    wrong.secret[31] ^= 1;
    begin(&wrong);
    carry(4096);
    expect_failure(&server, "it has a different secret for the key 'web1'");
    assert_string_equal(tls_key_name(server.tls), "");
    expect_failure(&client, "it has a different secret for the key 'web1'");
    assert_int_equal(send_text(&client, "x"), ERR_CLOSED);

    memcpy(unknown.name, "web2", 5);
    begin(&unknown);
    carry(4096);
    expect_failure(&server, "unknown key 'web2'");
    expect_failure(&client, "it does not know the key 'web2'");
}

TEST_F(a_name_that_no_key_can_have_is_not_looked_for)
{
    struct tls_psk strange = web1;

    memcpy(strange.name, "a\"\nb", 5);
    begin(&strange);
    carry(4096);
    assert_int_equal(lookups, 0);
    expect_failure(&server, "its key has an invalid name");
}

TEST_F(a_peer_that_does_not_speak_tls_is_told_so)
{
    begin(&web1);
    buffer_clear(&server.inbound);
    buffer_append(&server.inbound, "GET / HTTP/1.1\r\n\r\n", 18);
    buffer_append(&client.inbound, "\xD1QF\1\0\0\0\0", 8);
    carry(4096);
    expect_failure(&client, "it does not speak TLS");
    assert_int_equal(server.state, TLS_FAILED);
}

TEST_F(the_end_is_reported_and_the_other_direction_stays_open)
{
    begin(&web1);
    carry(4096);
    assert_ok(send_text(&client, "last"));
    tls_end(client.tls, &server.inbound);
    carry(1000000);
    assert_int_equal(server.state, TLS_ENDED);
    assert_int_equal(server.plain.len, 4);
    assert_ok(send_text(&server, "answer"));
    carry(1000000);
    assert_int_equal(client.plain.len, 6);
}

TEST_F(a_changed_bit_ends_the_connection)
{
    begin(&web1);
    carry(4096);
    assert_ok(send_text(&client, "question"));
    server.inbound.data[9] ^= 1;
    carry(4096);
    assert_int_equal(server.state, TLS_FAILED);
    assert_int_equal(server.plain.len, 0);
}

TEST_F(a_recorded_handshake_opens_no_other_connection)
{
    struct buffer recorded = {0};

    begin(&web1);
    for (int round = 0; round < 2; round++) {
        buffer_append(&recorded, server.inbound.data, server.inbound.len);
        deliver(&server, SIZE_MAX);
        deliver(&client, SIZE_MAX);
    }
    assert_int_equal(server.state, TLS_SECURED);
    begin(&web1);
    buffer_done(&server.inbound);
    server.inbound = recorded;
    deliver(&server, SIZE_MAX);
    assert_int_equal(server.state, TLS_FAILED);
}

/* ---- the openssl program as a client ---- */

/* Starts a client that connects to `path`. Its standard input and output are `stdio`. */
static pid_t start_openssl(const char *path, int stdio)
{
    char secret[2 * KEY_SECRET_BYTES + 1];

    for (size_t i = 0; i < KEY_SECRET_BYTES; i++) {
        (void)snprintf(secret + 2 * i, 3, "%02x", web1.secret[i]);
    }
    pid_t pid = fork();
    if (pid == 0) {
        (void)dup2(stdio, STDIN_FILENO);
        (void)dup2(stdio, STDOUT_FILENO);
        (void)dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
        (void)execlp("openssl", "openssl", "s_client", "-quiet", "-unix", path, "-tls1_3", "-psk",
                     secret, "-psk_identity", "web1", NULL);
        _exit(127);
    }
    assert_true(pid > 0);
    (void)close(stdio);
    return pid;
}

static void flush_to(int fd)
{
    assert_int_equal(write(fd, client.inbound.data, client.inbound.len), client.inbound.len);
    buffer_clear(&client.inbound);
}

TEST_F(the_openssl_program_connects_with_a_key)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int stdio[2];
    uint8_t bytes[4096];

    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket", temp_dir);
    assert_int_equal(bind(listener, (const struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, stdio), 0);
    pid_t pid = start_openssl(address.sun_path, stdio[1]);
    int fd = accept(listener, NULL, NULL);

    reset(&server, tls_new_server(&keys));
    assert_int_equal(write(stdio[0], "question\n", 9), 9);
    while (server.state == TLS_HANDSHAKE || (server.state == TLS_SECURED && server.plain.len < 9)) {
        ssize_t count = read(fd, bytes, sizeof(bytes));
        assert_true(count > 0);
        server.state = tls_take(server.tls, bytes, (size_t)count, &server.plain, &client.inbound);
        flush_to(fd);
    }
    assert_int_equal(server.state, TLS_SECURED);
    assert_text(server.plain, "question\n");
    assert_ok(send_text(&server, "answer\n"));
    flush_to(fd);
    assert_int_equal(read(stdio[0], bytes, sizeof(bytes)), 7);
    assert_memory_equal(bytes, "answer\n", 7);

    (void)close(fd);
    (void)close(stdio[0]);
    (void)close(listener);
    (void)kill(pid, SIGTERM);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* ---- certificates, as the clients of ZooKeeper use them ---- */

#define DAY_SECONDS 86400l

struct identity {
    X509 *certificate;
    EVP_PKEY *key;
    char certificate_file[64];
    char key_file[64];
};

static struct identity identities[8];
static size_t identity_count;
static const struct identity *authority;
static const struct identity *replica;
static const struct identity *user;
static struct tls_certificates *certificates;
static const char *curve; /* of the next certificate */
static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};

static void add_name(X509_NAME *name, const char *what, const char *value, int set)
{
    assert_int_equal(X509_NAME_add_entry_by_txt(name, what, MBSTRING_UTF8,
                                                (const unsigned char *)value, -1, -1, set),
                     1);
}

/* Encrypts the key unless `cipher` is NULL. */
static void write_key(const char *path, EVP_PKEY *key, const EVP_CIPHER *cipher)
{
    FILE *file = fopen(path, "we");

    assert_true(PEM_write_PrivateKey(file, key, cipher, (const uint8_t *)"secret", 6, NULL, NULL));
    assert_int_equal(fclose(file), 0);
}

/* Makes a certificate that is valid for one day, starting in `from` days. It is self-signed if `by` is NULL. A name
 * that contains "authority" may sign others. */
static const struct identity *issue(const char *name, long from, const struct identity *by)
{
    struct identity *made = &identities[identity_count++];
    const struct identity *signer = by != NULL ? by : made;
    bool is_authority = by == NULL || strstr(name, "authority") != NULL;
    X509 *x509 = X509_new();
    X509_NAME *subject = X509_get_subject_name(x509);
    X509_EXTENSION *basic = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints,
                                                is_authority ? "critical,CA:TRUE" : "CA:FALSE");

    *made = (struct identity){.certificate = x509, .key = EVP_EC_gen(curve)};
    add_name(subject, "C", "DE", 0);
    add_name(subject, "O", "Example, Inc.", 0);
    add_name(subject, "emailAddress", "a@b", 0);
    add_name(subject, "CN", name, 0);
    add_name(subject, "UID", "7", -1);
    assert_true(X509_set_version(x509, X509_VERSION_3));
    assert_true(ASN1_INTEGER_set(X509_get_serialNumber(x509), by != NULL ? 2 : 1));
    assert_non_null(X509_gmtime_adj(X509_getm_notBefore(x509), from * DAY_SECONDS));
    assert_non_null(X509_gmtime_adj(X509_getm_notAfter(x509), (from + 1) * DAY_SECONDS));
    assert_true(X509_set_pubkey(x509, made->key));
    assert_true(X509_set_issuer_name(x509, X509_get_subject_name(signer->certificate)));
    assert_true(X509_add_ext(x509, basic, -1));
    assert_true(X509_sign(x509, signer->key, EVP_sha256()) > 0);
    X509_EXTENSION_free(basic);

    (void)snprintf(made->certificate_file, sizeof(made->certificate_file), "%s/%s.pem", temp_dir,
                   name);
    (void)snprintf(made->key_file, sizeof(made->key_file), "%s/%s.key", temp_dir, name);
    FILE *file = fopen(made->certificate_file, "we");
    assert_true(PEM_write_X509(file, x509));
    assert_int_equal(fclose(file), 0);
    write_key(made->key_file, made->key, NULL);
    return made;
}

/* From now on the server accepts the certificates of this authority. */
static void trust(const struct identity *trusted)
{
    tls_certificates_free(certificates);
    assert_ok(tls_certificates_read(replica->certificate_file, replica->key_file,
                                    trusted->certificate_file, &certificates, &(struct buffer){0}));
    keys.certificates = certificates;
}

static int setup_certificates(UNUSED void **state)
{
    curve = "P-256";
    authority = issue("authority", 0, NULL);
    replica = issue("replica", 0, authority);
    user = issue("client", 0, authority);
    trust(authority);
    return 0;
}

static int teardown_certificates(void **state)
{
    (void)teardown(state);
    tls_certificates_free(certificates);
    keys.certificates = certificates = NULL;
    while (identity_count > 0) {
        X509_free(identities[--identity_count].certificate);
        EVP_PKEY_free(identities[identity_count].key);
    }
    return 0;
}

#define TEST_CERTIFICATES(name) TEST_WITH(name, setup_certificates, teardown_certificates)

/* Makes an OpenSSL endpoint with this certificate (NULL: none) and highest TLS version. */
static SSL *openssl_new(const struct identity *identity, int version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());

    assert_true(SSL_CTX_set_max_proto_version(context, version));
    assert_true(SSL_CTX_load_verify_file(context, authority->certificate_file));
    if (identity != NULL) {
        assert_int_equal(SSL_CTX_use_certificate(context, identity->certificate), 1);
        assert_int_equal(SSL_CTX_use_PrivateKey(context, identity->key), 1);
    }
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context);
    return ssl;
}

/* An OpenSSL client connects to a new server and sends "hello". It offers `ticket` unless that is NULL. */
static void connect_as(const struct identity *identity, int version, SSL_SESSION *ticket)
{
    SSL *ssl = openssl_new(identity, version);
    bool has_sent = false;
    char *bytes = NULL;

    reset(&server, tls_new_server(&keys));
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(ssl);
    assert_true(ticket == NULL || SSL_set_session(ssl, ticket) == 1);
    for (int round = 0; round < 4; round++) {
        has_sent = has_sent || (SSL_do_handshake(ssl) == 1 && SSL_write(ssl, "hello", 5) == 5);
        long len = BIO_get_mem_data(SSL_get_wbio(ssl), &bytes);
        buffer_append(&server.inbound, bytes, (size_t)len);
        (void)BIO_reset(SSL_get_wbio(ssl));
        deliver(&server, SIZE_MAX);
        (void)BIO_write(SSL_get_rbio(ssl), client.inbound.data, (int)client.inbound.len);
        buffer_clear(&client.inbound);
    }
    SSL_free(ssl);
}

static void expect_accepted(const struct identity *identity, int version, SSL_SESSION *ticket)
{
    connect_as(identity, version, ticket);
    assert_int_equal(server.state, TLS_SECURED);
    assert_text(server.plain, "hello");
    assert_string_equal(tls_key_name(server.tls), "");
}

static void expect_refused(const struct identity *identity, const char *reason)
{
    connect_as(identity, TLS1_3_VERSION, NULL);
    expect_failure(&server, reason);
    assert_int_equal(server.plain.len, 0);
}

TEST_CERTIFICATES(a_client_with_a_certificate_of_the_authority_is_known_by_its_name)
{
    /* Java's X500Principal.getName writes the name like this. */
    const char *name = "CN=client+UID=7,1.2.840.113549.1.9.1=#1603614062,O=Example\\, Inc.,C=DE";

    for (size_t i = 0; i < COUNT(versions); i++) {
        struct buffer subject = {0};
        expect_accepted(user, versions[i], NULL);
        assert_ok(tls_subject(server.tls, &subject));
        assert_text(subject, name);
        buffer_done(&subject);
    }
}

TEST_CERTIFICATES(certificates_on_both_sides_may_use_the_larger_curves)
{
    static const char *const curves[] = {"P-384", "P-521"};

    for (size_t i = 0; i < COUNT(curves); i++) {
        curve = curves[i];
        replica = issue("replica", 0, authority);
        user = issue("client", 0, authority);
        trust(authority);
        for (size_t j = 0; j < COUNT(versions); j++) {
            expect_accepted(user, versions[j], NULL);
        }
    }
}

TEST_CERTIFICATES(the_validity_is_that_of_all_certificates_but_an_authority_may_begin_later)
{
    const struct validity first = tls_validity_of(replica->certificate);
    const struct identity *old = issue("old authority", -2, NULL);

    trust(issue("next authority", 5, NULL));
    assert_int_equal(tls_certificates_validity(certificates).from_s, first.from_s);
    assert_int_equal(tls_certificates_validity(certificates).until_s, first.until_s);
    assert_false(tls_certificates_validity(certificates).is_of_authority);
    trust(old);
    assert_int_equal(tls_certificates_validity(certificates).until_s,
                     tls_validity_of(old->certificate).until_s);
    assert_true(tls_certificates_validity(certificates).is_of_authority);
}

TEST_CERTIFICATES(other_clients_are_refused_with_the_reason)
{
    expect_refused(NULL, "it presented neither a key nor a certificate");
    expect_refused(issue("old", -2, authority), "its certificate: certificate has expired");
    expect_refused(issue("foreign", 0, NULL), "its certificate: self-signed certificate");
}

TEST_CERTIFICATES(an_issuing_authority_counts_without_its_root)
{
    const struct identity *issuing = issue("issuing-authority", 0, authority);

    trust(issuing);
    expect_accepted(issue("issued", 0, issuing), TLS1_3_VERSION, NULL);
    expect_refused(user, "its certificate: self-signed certificate in certificate chain");
}

/* Returns a session that an ordinary server with the replica's certificate has given to the user. */
static SSL_SESSION *ticket_of_another_server(int version)
{
    SSL *dialer = openssl_new(user, version);
    SSL *other = openssl_new(replica, version);
    BIO *ends[2];
    char byte = 0;

    assert_true(BIO_new_bio_pair(&ends[0], 0, &ends[1], 0));
    SSL_set_bio(dialer, ends[0], ends[0]);
    SSL_set_bio(other, ends[1], ends[1]);
    SSL_set_connect_state(dialer);
    SSL_set_accept_state(other);
    for (int round = 0; round < 4; round++) {
        (void)SSL_read(dialer, &byte, 1);
        (void)SSL_read(other, &byte, 1);
    }
    SSL_SESSION *session = SSL_SESSION_dup(SSL_get0_session(dialer));
    assert_true(SSL_SESSION_has_ticket(session));
    SSL_free(dialer);
    SSL_free(other);
    return session;
}

TEST_CERTIFICATES(a_ticket_of_another_server_does_no_harm_and_replaces_no_certificate)
{
    for (size_t i = 0; i < COUNT(versions); i++) {
        SSL_SESSION *ticket = ticket_of_another_server(versions[i]);
        expect_accepted(user, versions[i], ticket);
        connect_as(NULL, versions[i], ticket);
        assert_int_equal(server.state, TLS_FAILED);
        SSL_SESSION_free(ticket);
    }
}

TEST_CERTIFICATES(keys_are_accepted_beside_certificates)
{
    struct tls_psk unknown = web1;

    begin(&web1);
    carry(SIZE_MAX);
    assert_int_equal(client.state, TLS_SECURED);
    assert_int_equal(server.state, TLS_SECURED);
    assert_string_equal(tls_key_name(server.tls), "web1");
    assert_ok(tls_subject(server.tls, &server.plain));
    assert_int_equal(server.plain.len, 0);

    /* When such a connection breaks, no certificate is blamed. */
    assert_ok(send_text(&client, "hello"));
    server.inbound.data[server.inbound.len - 1] ^= 1;
    deliver(&server, SIZE_MAX);
    assert_int_equal(server.state, TLS_FAILED);
    assert_null(strstr(tls_reason(server.tls), "certificate"));

    memcpy(unknown.name, "web2", 5);
    begin(&unknown);
    deliver(&server, SIZE_MAX);
    expect_failure(&server, "unknown key 'web2'");
}

/* Checks that the files are refused with a message that begins with `bad` and contains `words`. */
static void expect_bad_file(const char *certificate, const char *key, const char *trusted,
                            const char *bad, const char *words)
{
    struct tls_certificates *none = NULL;
    struct buffer error = {0};

    assert_int_equal(tls_certificates_read(certificate, key, trusted, &none, &error), ERR_CONFIG);
    assert_null(none);
    assert_memory_equal(error.data, bad, strlen(bad));
    assert_contains(error.data, words);
    buffer_done(&error);
}

TEST_CERTIFICATES(a_file_that_cannot_be_used_is_named)
{
    const char *own = replica->certificate_file;
    const char *key = replica->key_file;
    const char *trusted = authority->certificate_file;
    EVP_PKEY *of_another_algorithm = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");

    expect_bad_file("/none.pem", key, trusted, "/none.pem",
                    "/none.pem: cannot read a certificate: No such file");
    expect_bad_file(own, user->key_file, trusted, user->key_file, "key values mismatch");
    expect_bad_file(own, key, key, key, "");
    write_key(key, replica->key, EVP_aes_128_cbc());
    expect_bad_file(own, key, trusted, key, "the key is encrypted");
    write_key(key, of_another_algorithm, NULL);
    expect_bad_file(own, key, trusted, key, "cannot read a private key");
    EVP_PKEY_free(of_another_algorithm);
}

int main(void)
{
    logging_set_level(LOG_LEVEL_ERROR); /* All certificates here expire soon. */
    (void)temp_dir_make();
    int status = test_run_all(NULL, NULL);
    test_dir_remove(temp_dir);
    return status;
}
