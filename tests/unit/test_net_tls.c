/* SPDX-License-Identifier: Apache-2.0
 *
 * Both sides of a TLS connection in one process, and the bytes between them. That other programs can
 * connect is shown with OpenSSL's own client.
 */
#include "net/tls.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static const struct tls_psk web1 = {.name = "web1", .secret = "0123456789abcdef0123456789abcde"};

static bool find(void *arg, const char *name, struct tls_psk *out)
{
    int *asked = arg;

    (*asked)++;
    if (strcmp(name, web1.name) == 0) {
        *out = web1;
        return true;
    }
    return false;
}

struct pair {
    struct tls *client;
    struct tls *server;
    struct tls_server keys;
    int asked;
    enum tls_state client_state;
    enum tls_state server_state;
    struct buffer to_client; /* in flight */
    struct buffer to_server;
    struct buffer at_client; /* decrypted bytes received */
    struct buffer at_server;
};

static void begin(struct pair *pair, const struct tls_psk *psk)
{
    *pair = (struct pair){.keys = {.find = find, .arg = &pair->asked}};
    pair->client = tls_new_client(psk);
    pair->server = tls_new_server(&pair->keys);
    assert_non_null(pair->client);
    assert_non_null(pair->server);
    assert_int_equal(tls_take(pair->client, NULL, 0, &pair->at_client, &pair->to_server),
                     TLS_HANDSHAKE);
    assert_int_equal(pair->to_server.data[0], TLS_FIRST_BYTE);
}

/* Carries `piece` bytes at a time until none are in flight. */
static void carry(struct pair *pair, size_t piece)
{
    while (pair->to_server.len != 0 || pair->to_client.len != 0) {
        size_t len = pair->to_server.len < piece ? pair->to_server.len : piece;

        if (len != 0) {
            pair->server_state = tls_take(pair->server, pair->to_server.data, len, &pair->at_server,
                                          &pair->to_client);
            buffer_consume(&pair->to_server, len);
        }
        len = pair->to_client.len < piece ? pair->to_client.len : piece;
        if (len != 0) {
            pair->client_state = tls_take(pair->client, pair->to_client.data, len, &pair->at_client,
                                          &pair->to_server);
            buffer_consume(&pair->to_client, len);
        }
    }
}

static void done(struct pair *pair)
{
    tls_free(pair->client);
    tls_free(pair->server);
    buffer_done(&pair->to_client);
    buffer_done(&pair->to_server);
    buffer_done(&pair->at_client);
    buffer_done(&pair->at_server);
}

static bool contains(const struct buffer *bytes, const void *part, size_t len)
{
    return memmem(bytes->data, bytes->len, part, len) != NULL;
}

TEST(both_sides_prove_the_key_and_talk)
{
    static const size_t pieces[] = {1, 7, 1000000};

    for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
        struct pair pair;

        begin(&pair, &web1);
        assert_string_equal(tls_key_name(pair.server), "");
        carry(&pair, pieces[i]);
        assert_int_equal(pair.client_state, TLS_SECURED);
        assert_int_equal(pair.server_state, TLS_SECURED);
        assert_string_equal(tls_key_name(pair.server), "web1");
        assert_int_equal(tls_send(pair.client, "question", 8, &pair.to_server), ERR_OK);
        assert_int_equal(tls_send(pair.server, "answer", 6, &pair.to_client), ERR_OK);
        assert_false(contains(&pair.to_server, "question", 8));
        carry(&pair, pieces[i]);
        assert_int_equal(pair.at_server.len, 8);
        assert_memory_equal(pair.at_server.data, "question", 8);
        assert_int_equal(pair.at_client.len, 6);
        assert_memory_equal(pair.at_client.data, "answer", 6);
        assert_int_equal(pair.asked, 1);
        done(&pair);
    }
}

TEST(three_mebibytes_arrive_as_they_were_sent)
{
    size_t len = 3u * MIB + 17;
    uint8_t *bytes = malloc(len);
    struct pair pair;

    assert_non_null(bytes);
    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)(i * 2654435761u >> 13);
    }
    begin(&pair, &web1);
    carry(&pair, 4096);
    assert_int_equal(tls_send(pair.client, bytes, len, &pair.to_server), ERR_OK);
    carry(&pair, 100003);
    assert_int_equal(pair.at_server.len, len);
    assert_memory_equal(pair.at_server.data, bytes, len);
    free(bytes);
    done(&pair);
}

TEST(both_sides_say_which_key_was_wrong)
{
    struct tls_psk wrong = web1;
    struct tls_psk unknown = web1;
    struct pair pair;

    wrong.secret[31] ^= 1;
    begin(&pair, &wrong);
    carry(&pair, 4096);
    assert_int_equal(pair.server_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.server), "it has a different secret for the key 'web1'");
    assert_string_equal(tls_key_name(pair.server), "");
    assert_int_equal(pair.client_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.client), "it has a different secret for the key 'web1'");
    assert_int_equal(tls_send(pair.client, "x", 1, &pair.to_server), ERR_CLOSED);
    done(&pair);

    memcpy(unknown.name, "web2", 5);
    begin(&pair, &unknown);
    carry(&pair, 4096);
    assert_int_equal(pair.server_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.server), "unknown key 'web2'");
    assert_int_equal(pair.client_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.client), "it does not know the key 'web2'");
    done(&pair);
}

TEST(a_name_that_no_key_can_have_is_not_looked_for)
{
    struct tls_psk strange = web1;
    struct pair pair;

    memcpy(strange.name, "a\"\nb", 5);
    begin(&pair, &strange);
    carry(&pair, 4096);
    assert_int_equal(pair.asked, 0);
    assert_int_equal(pair.server_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.server), "its key has an invalid name");
    done(&pair);
}

TEST(a_peer_that_does_not_speak_tls_is_told_so)
{
    struct pair pair;

    begin(&pair, &web1);
    buffer_clear(&pair.to_server);
    assert_int_equal(buffer_append(&pair.to_server, "GET / HTTP/1.1\r\n\r\n", 18), ERR_OK);
    assert_int_equal(buffer_append(&pair.to_client, "\xD1QF\1\0\0\0\0", 8), ERR_OK);
    carry(&pair, 4096);
    assert_int_equal(pair.client_state, TLS_FAILED);
    assert_string_equal(tls_reason(pair.client), "it does not speak TLS");
    assert_int_equal(pair.server_state, TLS_FAILED);
    done(&pair);
}

TEST(the_end_is_reported_and_the_other_direction_stays_open)
{
    struct pair pair;

    begin(&pair, &web1);
    carry(&pair, 4096);
    assert_int_equal(tls_send(pair.client, "last", 4, &pair.to_server), ERR_OK);
    tls_end(pair.client, &pair.to_server);
    carry(&pair, 1000000);
    assert_int_equal(pair.server_state, TLS_ENDED);
    assert_int_equal(pair.at_server.len, 4);
    assert_int_equal(tls_send(pair.server, "answer", 6, &pair.to_client), ERR_OK);
    carry(&pair, 1000000);
    assert_int_equal(pair.at_client.len, 6);
    done(&pair);
}

TEST(a_changed_bit_ends_the_connection)
{
    struct pair pair;

    begin(&pair, &web1);
    carry(&pair, 4096);
    assert_int_equal(tls_send(pair.client, "question", 8, &pair.to_server), ERR_OK);
    pair.to_server.data[9] ^= 1;
    carry(&pair, 4096);
    assert_int_equal(pair.server_state, TLS_FAILED);
    assert_int_equal(pair.at_server.len, 0);
    done(&pair);
}

/* A handshake that was recorded is of no use for another one. */
TEST(recorded_bytes_open_no_connection)
{
    struct buffer recorded = {0};
    struct pair pair;

    begin(&pair, &web1);
    assert_int_equal(buffer_append(&recorded, pair.to_server.data, pair.to_server.len), ERR_OK);
    (void)tls_take(pair.server, pair.to_server.data, pair.to_server.len, &pair.at_server,
                   &pair.to_client);
    buffer_clear(&pair.to_server);
    (void)tls_take(pair.client, pair.to_client.data, pair.to_client.len, &pair.at_client,
                   &pair.to_server);
    assert_int_equal(buffer_append(&recorded, pair.to_server.data, pair.to_server.len), ERR_OK);
    done(&pair);

    begin(&pair, &web1);
    buffer_clear(&pair.to_server);
    assert_int_equal(
        tls_take(pair.server, recorded.data, recorded.len, &pair.at_server, &pair.to_client),
        TLS_FAILED);
    buffer_done(&recorded);
    done(&pair);
}

/* ---- OpenSSL's client ---- */

/* The client sends the bytes written to *out_in, and writes the bytes that it receives to *out_out. */
static pid_t start_openssl(const char *path, int listener, int *out_in, int *out_out)
{
    int in[2] = {-1, -1};
    int out[2] = {-1, -1};
    char secret[2 * KEY_SECRET_BYTES + 1];
    pid_t pid = 0;

    for (size_t i = 0; i < KEY_SECRET_BYTES; i++) {
        (void)snprintf(secret + 2 * i, 3, "%02x", web1.secret[i]);
    }
    assert_int_equal(pipe(in), 0);
    assert_int_equal(pipe(out), 0);
    pid = fork();
    if (pid == 0) {
        (void)dup2(in[0], STDIN_FILENO);
        (void)dup2(out[1], STDOUT_FILENO);
        (void)close(in[1]);
        (void)close(out[0]);
        (void)close(listener);
        (void)dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
        (void)execlp("openssl", "openssl", "s_client", "-quiet", "-unix", path, "-tls1_3", "-psk",
                     secret, "-psk_identity", "web1", NULL);
        _exit(127);
    }
    assert_true(pid > 0);
    (void)close(in[0]);
    (void)close(out[1]);
    *out_in = in[1];
    *out_out = out[0];
    return pid;
}

TEST(the_client_of_openssl_connects)
{
    char path[] = "/tmp/test_net_tls.XXXXXX";
    struct sockaddr_storage address = {.ss_family = AF_UNIX};
    int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    enum tls_state now = TLS_HANDSHAKE;
    struct pair pair;
    uint8_t bytes[4096];
    int to_openssl = -1;
    int from_openssl = -1;
    pid_t pid = 0;

    assert_non_null(mkdtemp(path));
    assert_int_equal(rmdir(path), 0);
    memcpy((char *)&address + sizeof(sa_family_t), path, sizeof(path));
    assert_int_equal(bind(listener, (const struct sockaddr *)&address,
                          (socklen_t)(sizeof(sa_family_t) + sizeof(path))),
                     0);
    assert_int_equal(listen(listener, 1), 0);
    pid = start_openssl(path, listener, &to_openssl, &from_openssl);
    int fd = accept(listener, NULL, NULL);
    assert_true(fd >= 0);

    begin(&pair, &web1);
    while (now == TLS_HANDSHAKE || (now == TLS_SECURED && pair.at_server.len < 9)) {
        ssize_t count = read(fd, bytes, sizeof(bytes));

        assert_true(count > 0);
        now = tls_take(pair.server, bytes, (size_t)count, &pair.at_server, &pair.to_client);
        assert_int_equal(write(fd, pair.to_client.data, pair.to_client.len), pair.to_client.len);
        buffer_clear(&pair.to_client);
        if (now == TLS_SECURED && pair.at_server.len == 0) {
            assert_int_equal(write(to_openssl, "question\n", 9), 9);
        }
    }
    assert_int_equal(now, TLS_SECURED);
    assert_memory_equal(pair.at_server.data, "question\n", 9);
    assert_int_equal(tls_send(pair.server, "answer\n", 7, &pair.to_client), ERR_OK);
    assert_int_equal(write(fd, pair.to_client.data, pair.to_client.len), pair.to_client.len);
    assert_int_equal(read(from_openssl, bytes, sizeof(bytes)), 7);
    assert_memory_equal(bytes, "answer\n", 7);

    (void)close(fd);
    (void)close(to_openssl);
    (void)close(from_openssl);
    (void)close(listener);
    (void)unlink(path);
    (void)kill(pid, SIGTERM);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    done(&pair);
}
