/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/files/writer: which FLUSH publishes.
 */
#include "fs/mount/files/handle.h"
#include "tests/lib/test.h"

#define SHELL 10
#define CAT   20

/* True if a FLUSH by `flusher_` publishes a file that `opener_` has opened. Further arguments set other facts. */
#define publishes(opener_, flusher_, ...) \
    publish_at_flush(&(struct flush_facts){.opener = (opener_), .flusher = (flusher_), __VA_ARGS__})
#define OWN_WRITES .written = true, .flusher_wrote = true

TEST(the_opener_publishes_when_something_was_written_and_no_writer_runs)
{
    assert_true(publishes(CAT, CAT, OWN_WRITES));
    assert_true(publishes(SHELL, SHELL, .written = true));
    assert_false(publishes(SHELL, SHELL, .written = true, .writers_alive = 1));
    /* A shell opens the file, duplicates it to descriptor 1 and closes the original. Only O_TRUNC has happened. */
    assert_false(publishes(SHELL, SHELL, .written = false));
}

TEST(the_last_close_publishes_even_if_the_file_was_only_emptied_or_the_opener_lives)
{
    assert_true(publishes(SHELL, SHELL, .closed = true));
    assert_true(publishes(SHELL, CAT, .written = true, .closed = true));
    assert_false(publishes(SHELL, CAT, .written = true, .closed = true, .writers_alive = 1));
}

TEST(another_writer_publishes_only_if_the_opener_is_gone)
{
    assert_false(
        publishes(SHELL, CAT, OWN_WRITES)); /* { cat a; cat b; } > f, after the first cat */
    assert_true(publishes(SHELL, CAT, OWN_WRITES, .opener_gone = true));
    assert_false(publishes(SHELL, CAT, OWN_WRITES, .opener_gone = true, .writers_alive = 1));
    assert_false(publishes(SHELL, CAT, .written = true, .opener_gone = true));
}

/* The kernel reports every process of a foreign pid namespace as pid 0, so two pids of 0 may be different processes. */
TEST(an_unknown_flusher_or_opener_leaves_the_publish_to_the_release)
{
    assert_false(publishes(0, 0, .written = true));
    assert_false(publishes(0, 0, OWN_WRITES, .opener_gone = true));
    assert_false(publishes(0, CAT, OWN_WRITES));
}
