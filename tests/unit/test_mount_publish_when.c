/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish_when: which FLUSH publishes.
 */
#include "fs/mount/files/handle.h"
#include "tests/lib/test.h"

#define SHELL 10
#define CAT   20

TEST(the_opener_publishes_its_writes)
{
    const struct flush_facts facts = {
        .written = true, .flusher = CAT, .opener = CAT, .flusher_wrote = true};
    assert_true(publish_at_flush(&facts));
}

TEST(a_flush_before_the_first_write_publishes_nothing)
{
    /* A shell opens the file, duplicates it to descriptor 1 and closes the original. Only O_TRUNC has happened. */
    const struct flush_facts facts = {.written = false, .flusher = SHELL, .opener = SHELL};
    assert_false(publish_at_flush(&facts));
}

TEST(the_last_close_publishes_a_file_that_was_only_emptied)
{
    const struct flush_facts facts = {.closed = true, .flusher = SHELL, .opener = SHELL};
    assert_true(publish_at_flush(&facts));
}

TEST(closing_the_last_copy_publishes_although_the_opener_lives)
{
    struct flush_facts facts = {.written = true, .closed = true, .flusher = CAT, .opener = SHELL};
    assert_true(publish_at_flush(&facts));
    facts.writers_alive = 1;
    assert_false(publish_at_flush(&facts));
}

TEST(a_writer_that_did_not_open_the_file_does_not_publish)
{
    /* { cat a; cat b; } > f, after the first cat. */
    const struct flush_facts facts = {
        .written = true, .flusher = CAT, .opener = SHELL, .flusher_wrote = true};
    assert_false(publish_at_flush(&facts));
}

TEST(the_opener_waits_for_writers_that_still_run)
{
    struct flush_facts facts = {
        .written = true, .flusher = SHELL, .opener = SHELL, .writers_alive = 1};
    assert_false(publish_at_flush(&facts));
    facts.writers_alive = 0;
    assert_true(publish_at_flush(&facts));
}

TEST(any_writer_stands_in_for_an_opener_that_is_gone)
{
    struct flush_facts facts = {.written = true,
                                .flusher = CAT,
                                .opener = SHELL,
                                .opener_gone = true,
                                .flusher_wrote = true};
    assert_true(publish_at_flush(&facts));
    facts.writers_alive = 1;
    assert_false(publish_at_flush(&facts));
    facts.writers_alive = 0;
    facts.flusher_wrote = false;
    assert_false(publish_at_flush(&facts));
}

TEST(an_unknown_process_never_publishes_at_flush)
{
    /* In a foreign pid namespace flusher and opener are both 0, but may differ. */
    struct flush_facts facts = {.written = true, .flusher = 0, .opener = 0};
    assert_false(publish_at_flush(&facts));
    facts.opener_gone = true;
    facts.flusher_wrote = true;
    assert_false(publish_at_flush(&facts));
}

TEST(an_unknown_opener_leaves_the_publish_to_the_release)
{
    const struct flush_facts facts = {
        .written = true, .flusher = CAT, .opener = 0, .flusher_wrote = true};
    assert_false(publish_at_flush(&facts));
}
