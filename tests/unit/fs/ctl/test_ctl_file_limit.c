/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl holds whole files in memory, so it refuses a size above FILE_BYTES_LIMIT before it reads the data.
 */
#include "fs/ctl/copy/plan/local_tree.h"
#include "fs/ctl/copy/restore/restore_copy.h"
#include "fs/ctl/core/node.h"

#undef PART /* The tests have their own. */

#include "tests/lib/fake_replica.h"
#include "tests/lib/messages.h"
#include "tests/lib/temp_dir.h"
#include "tests/lib/tree_steps.h"

static const struct command command = {.name = "test"};

static void prepare(void)
{
    make_file("/f", "text");
}

TREE_FIXTURE(prepare);

TEST(a_local_file_above_the_limit_is_not_read)
{
    struct local_tree local = {.subtree.top = "/nonexistent"};
    const struct subtree_node node = {.attr.data_bytes = FILE_BYTES_LIMIT + 1};
    struct buffer data = {0};

    assert_err(local_tree_data(&local, &node, &data), ERR_FILE_TOO_BIG);
    assert_null(data.data);
}

TEST_F(a_file_of_a_snapshot_above_the_limit_is_not_read)
{
    struct ctl ctl = {.command = &command, .servers = "unix:/nonexistent/sock", .timeout_ms = 100};
    struct restore_copy copy = {.ctl = &ctl, .tree = TREE};
    struct restore_copy_top top = {.to = ROOT_INO, .name = "copy"};
    const struct tree_address at = {.path = (const uint8_t *)"/f", .path_len = 2};

    assert_ok(tree_lookup(TREE, &at, &(struct tree_identity){.trusted = true}, &top.from,
                          /* parent */ NULL));
    top.from.data_bytes = FILE_BYTES_LIMIT + 1;
    assert_true(ctl_connect(&ctl, /* session */ true));
    assert_err(restore_copy_run(&copy, &top, 1), ERR_FILE_TOO_BIG);
    ctl_close(&ctl);
}

/* Answers the first request with one byte of a huge file, and later requests with an error. */
static void answer_with_huge_file(uv_check_t *check)
{
    static size_t answered;
    struct fake_replica *fake = check->data;

    for (; answered < fake->request_count; answered++) {
        Wire__Answer *answer =
            WIRE(Answer, answer, .call = fake->request[answered].call, .data = wire_text("x"),
                 .err = answered == 0 ? ERR_OK : ERR_NO_NODE,
                 .attr = WIRE(Attr, attr, .data_bytes = FILE_BYTES_LIMIT + 1));
        fake_send(fake, TO_CLIENT(ANSWER, answer, answer));
    }
}

TEST(a_file_of_a_replica_above_the_limit_is_not_read)
{
    static struct fake_replica fake;
    const char *dir = temp_dir_make();
    struct ctl ctl = {
        .command = &command, .servers = formatted("unix:%s/1.sock", dir), .timeout_ms = 60000};
    struct buffer data = {0};
    struct node_version version;
    uv_check_t check = {.data = &fake};

    assert_true(ctl_connect(&ctl, /* session */ false));
    fake_start(&fake, &ctl.loop, dir, 1);
    fake.answering = false;
    assert_int_equal(uv_check_init(&ctl.loop, &check), 0);
    assert_int_equal(uv_check_start(&check, answer_with_huge_file), 0);
    assert_err(node_read(&ctl, AT_PATH("/f", 2), &data, &version), ERR_MALFORMED);
    assert_null(data.data);
    uv_close((uv_handle_t *)&check, NULL);
    fake_stop(&fake);
    ctl_close(&ctl);
    temp_dir_remove_with("");
}
