/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the handshake between replicas: only a peer that knows the key is accepted, and recorded or reflected
 * proofs fail.
 */
#include "server/net/handshake.h"
#include "tests/lib/test.h"

static const struct replica_hello one = {.id = 1, .incarnation = 111, .address = "one:2888"};
static const struct replica_hello two = {.id = 2,
                                         .incarnation = 222,
                                         .ensemble = "ensemble-number",
                                         .ensemble_len = ENSEMBLE_ID_BYTES,
                                         .members_index = 77};

static struct handshake_self self_of(const char *key)
{
    return (struct handshake_self){.key = {{(const uint8_t *)key, strlen(key)}}, .key_count = 1};
}

/* Both ends, and the bytes on their way to each. */
struct pair {
    struct handshake_self self_dialer;
    struct handshake_self self_acceptor;
    struct handshake dialer;
    struct handshake acceptor;
    struct buffer to_dialer;
    struct buffer to_acceptor;
};

static void begin_as(struct pair *pair, struct handshake_self dialer,
                     struct handshake_self acceptor)
{
    memset(pair, 0, sizeof(*pair));
    pair->self_dialer = dialer;
    pair->self_acceptor = acceptor;
    assert_int_equal(handshake_begin(&pair->dialer, &one, true, true, &pair->to_acceptor), ERR_OK);
    assert_int_equal(handshake_begin(&pair->acceptor, &two, false, false, &pair->to_dialer),
                     ERR_OK);
}

static void begin(struct pair *pair, const char *key_dialer, const char *key_acceptor)
{
    begin_as(pair, self_of(key_dialer), self_of(key_acceptor));
}

static void pair_done(struct pair *pair)
{
    handshake_done(&pair->dialer);
    handshake_done(&pair->acceptor);
    buffer_done(&pair->to_dialer);
    buffer_done(&pair->to_acceptor);
}

/* Takes the first frame of `from`. */
static enum err take(struct handshake *handshake, const struct handshake_self *self,
                     struct buffer *from, struct buffer *to, bool *done)
{
    struct frame frame = {0};
    enum err err = ERR_OK;

    assert_int_equal(frame_parse(from->data, from->len, &frame), FRAME_WHOLE);
    err = handshake_take(handshake, self, &frame, to, done);
    buffer_consume(from, frame.total_len);
    return err;
}

static void exchange_hellos(struct pair *pair)
{
    bool done = false;

    assert_int_equal(
        take(&pair->dialer, &pair->self_dialer, &pair->to_dialer, &pair->to_acceptor, &done),
        ERR_OK);
    assert_false(done);
    assert_int_equal(
        take(&pair->acceptor, &pair->self_acceptor, &pair->to_acceptor, &pair->to_dialer, &done),
        ERR_OK);
    assert_false(done);
}

TEST(each_side_learns_the_identity_of_the_other)
{
    struct pair pair;
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte key");
    exchange_hellos(&pair);
    assert_int_equal(
        take(&pair.dialer, &pair.self_dialer, &pair.to_dialer, &pair.to_acceptor, &done), ERR_OK);
    assert_true(done);
    assert_int_equal(
        take(&pair.acceptor, &pair.self_acceptor, &pair.to_acceptor, &pair.to_dialer, &done),
        ERR_OK);
    assert_true(done);
    assert_int_equal(pair.dialer.said.id, 2);
    assert_int_equal(pair.dialer.said.incarnation, 222);
    assert_int_equal(pair.dialer.said.ensemble_len, ENSEMBLE_ID_BYTES);
    assert_memory_equal(pair.dialer.said.ensemble, two.ensemble, ENSEMBLE_ID_BYTES);
    assert_int_equal(pair.acceptor.said.id, 1);
    assert_int_equal(pair.acceptor.said.ensemble_len, 0);
    assert_int_equal(pair.dialer.said.members_index, 77);
    assert_string_equal(pair.acceptor.said.address, "one:2888");
    assert_true(pair.acceptor.is_bulk);
    assert_false(pair.dialer.is_bulk);
    pair_done(&pair);
}

TEST(a_peer_with_another_key_is_a_stranger)
{
    struct pair pair;
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte kex");
    exchange_hellos(&pair);
    assert_int_equal(
        take(&pair.dialer, &pair.self_dialer, &pair.to_dialer, &pair.to_acceptor, &done),
        ERR_STRANGER);
    assert_int_equal(
        take(&pair.acceptor, &pair.self_acceptor, &pair.to_acceptor, &pair.to_dialer, &done),
        ERR_STRANGER);
    pair_done(&pair);
}

TEST(a_proof_sent_back_to_its_maker_is_refused)
{
    struct pair pair;
    struct frame frame = {0};
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte key");
    exchange_hellos(&pair);
    /* The acceptor gets back its own message to the dialer. */
    assert_int_equal(frame_parse(pair.to_dialer.data, pair.to_dialer.len, &frame), FRAME_WHOLE);
    assert_int_equal(
        handshake_take(&pair.acceptor, &pair.self_acceptor, &frame, &pair.to_acceptor, &done),
        ERR_STRANGER);
    pair_done(&pair);
}

TEST(a_recorded_proof_does_not_open_a_later_connection)
{
    struct pair old;
    struct pair new;
    struct frame frame = {0};
    bool done = false;

    begin(&old, "sixteen byte key", "sixteen byte key");
    begin(&new, "sixteen byte key", "sixteen byte key");
    exchange_hellos(&old);
    exchange_hellos(&new);
    assert_int_equal(frame_parse(old.to_acceptor.data, old.to_acceptor.len, &frame), FRAME_WHOLE);
    assert_int_equal(
        handshake_take(&new.acceptor, &new.self_acceptor, &frame, &new.to_dialer, &done),
        ERR_STRANGER);
    pair_done(&old);
    pair_done(&new);
}

TEST(a_proof_before_the_hello_or_a_second_hello_is_malformed)
{
    struct pair pair;
    struct pair other;
    struct frame frame = {0};
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte key");
    begin(&other, "sixteen byte key", "sixteen byte key");
    exchange_hellos(&other);
    assert_int_equal(frame_parse(other.to_acceptor.data, other.to_acceptor.len, &frame),
                     FRAME_WHOLE);
    assert_int_equal(
        handshake_take(&pair.acceptor, &pair.self_acceptor, &frame, &pair.to_dialer, &done),
        ERR_MALFORMED);
    assert_int_equal(frame_parse(pair.to_acceptor.data, pair.to_acceptor.len, &frame), FRAME_WHOLE);
    assert_int_equal(
        handshake_take(&other.acceptor, &other.self_acceptor, &frame, &other.to_dialer, &done),
        ERR_MALFORMED);
    pair_done(&pair);
    pair_done(&other);
}

TEST(another_message_is_malformed)
{
    struct pair pair;
    struct buffer bytes = {0};
    struct frame frame = {0};
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte key");
    Wire__PeerMessage *message =
        WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_TOUCHED,
             .touched = WIRE(Touched, touched, ));
    assert_int_equal(wire_frame(&message->base, NULL, 0, &bytes), ERR_OK);
    assert_int_equal(frame_parse(bytes.data, bytes.len, &frame), FRAME_WHOLE);
    assert_int_equal(
        handshake_take(&pair.acceptor, &pair.self_acceptor, &frame, &pair.to_dialer, &done),
        ERR_MALFORMED);
    buffer_done(&bytes);
    pair_done(&pair);
}

/* Exchanges both proofs. Returns true if the two accept each other. */
static bool exchange_proofs(struct pair *pair)
{
    bool dialer = false;
    bool acceptor = false;

    (void)take(&pair->dialer, &pair->self_dialer, &pair->to_dialer, &pair->to_acceptor, &dialer);
    (void)take(&pair->acceptor, &pair->self_acceptor, &pair->to_acceptor, &pair->to_dialer,
               &acceptor);
    assert_int_equal(dialer, acceptor);
    return dialer;
}

/* Each replica is restarted twice: first with the new key in front of the old key, then with the new key alone. */
TEST(any_two_replicas_share_a_key_while_it_is_replaced)
{
    static const struct handshake_key old = {(const uint8_t *)"the old key, 16b", 16};
    static const struct handshake_key new = {(const uint8_t *)"the new key, 16b", 16};
    static const struct handshake_key other = {(const uint8_t *)"another key, 16b", 16};
    const struct handshake_self stages[] = {
        {{old}, 1}, {{new, old}, 2}, {{new}, 1}, {{other, new}, 2}};
    struct tls_psk keys[2];
    struct pair pair;

    for (size_t i = 0; i < 4; i++) {
        for (size_t j = 0; j < 4; j++) {
            begin_as(&pair, stages[i], stages[j]);
            exchange_hellos(&pair);
            /* A replica with only the old key can meet only the first two stages. */
            assert_int_equal(exchange_proofs(&pair), i == 0 ? j <= 1 : j != 0 || i == 1);
            pair_done(&pair);
        }
    }
    begin_as(&pair, stages[1], stages[2]);
    exchange_hellos(&pair);
    assert_true(pair.dialer.is_encrypting && pair.acceptor.is_encrypting);
    assert_int_equal(handshake_tls_key(&pair.dialer, &pair.self_dialer, &keys[0]), ERR_OK);
    assert_int_equal(handshake_tls_key(&pair.acceptor, &pair.self_acceptor, &keys[1]), ERR_OK);
    assert_memory_equal(&keys[0], &keys[1], sizeof(keys[0]));
    pair_done(&pair);
}

/* An older release sends the hello without the fields that it does not know. An attacker on the path cannot make a
 * newer replica look like that. */
TEST(a_hello_stripped_of_its_promise_to_encrypt_is_refused)
{
    ProtobufCMessage *unpacked = NULL;
    struct buffer changed = {0};
    struct frame frame = {0};
    struct pair pair;
    bool done = false;

    begin(&pair, "sixteen byte key", "sixteen byte key");
    assert_int_equal(frame_parse(pair.to_acceptor.data, pair.to_acceptor.len, &frame), FRAME_WHOLE);
    assert_int_equal(
        wire_unpack(&wire__peer_message__descriptor, frame.message, frame.message_len, &unpacked),
        ERR_OK);
    ((Wire__PeerMessage *)unpacked)->hello->version = 1;
    assert_int_equal(wire_frame(unpacked, NULL, 0, &changed), ERR_OK);
    wire_free(unpacked);
    buffer_consume(&pair.to_acceptor, frame.total_len);
    assert_int_equal(take(&pair.acceptor, &pair.self_acceptor, &changed, &pair.to_dialer, &done),
                     ERR_OK);
    assert_false(pair.acceptor.is_encrypting);
    assert_int_equal(
        take(&pair.dialer, &pair.self_dialer, &pair.to_dialer, &pair.to_acceptor, &done), ERR_OK);
    assert_false(exchange_proofs(&pair));
    buffer_done(&changed);
    pair_done(&pair);
}
