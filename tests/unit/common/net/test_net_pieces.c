/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests the limit on joined pieces. tests/fuzz/fuzz_pieces.c tests everything that short inputs reach.
 */
#include "common/base/limits.h"
#include "common/net/pieces.h"
#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

TEST(pieces_without_an_end_are_refused_beyond_the_longest_frame)
{
    static uint8_t bytes[FRAME_HEADER_BYTES + FRAME_BYTES_MAX];
    const Wire__ToClient *piece =
        WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_PIECE,
             .piece = WIRE(Piece, piece, .is_last = false));
    struct buffer packed = {0};
    struct buffer pieces = {0};
    Wire__ToClient *message = NULL;
    bool is_piece = false;

    assert_ok(wire_pack(&piece->base, &packed));
    struct frame frame = {
        .message = packed.data, .message_len = packed.len, .raw = bytes, .raw_len = sizeof bytes};
    assert_ok(pieces_take(&pieces, &frame, &message, &is_piece));
    frame.raw_len = 1;
    assert_int_equal(pieces_take(&pieces, &frame, &message, &is_piece), ERR_TOO_BIG);
    assert_null(message);
    assert_int_equal(pieces.len, sizeof bytes);
    buffer_done(&pieces);
    buffer_done(&packed);
}
