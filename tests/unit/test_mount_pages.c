/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/pages: only the bytes that a program has changed are taken from a page that is written back.
 */
#include "fs/mount/files/pages.h"
#include "tests/lib/test.h"

#define PAGE 4096u

/* The file as another host has left it meanwhile, and the runs that were taken. */
static uint8_t file[4 * PAGE];
static size_t runs;
static enum err answer;

static enum err take(void *arg, uint64_t offset, const void *bytes, size_t len)
{
    (void)arg;
    if (answer == ERR_OK) {
        assert_true(len > 0);
        memcpy(file + offset, bytes, len);
        runs++;
    }
    return answer;
}

static void come_back(struct pages *pages, uint64_t offset, const uint8_t *bytes, size_t len)
{
    runs = 0;
    assert_int_equal(pages_write_back(pages, offset, bytes, len, take, NULL), answer);
}

static int setup(void **state)
{
    (void)state;
    memset(file, 'f', sizeof file);
    answer = ERR_OK;
    return 0;
}

FIXTURE(void, setup, NULL);

TEST_F(bytes_that_no_program_has_changed_are_not_taken)
{
    struct pages pages = {0};
    uint8_t page[2 * PAGE];
    memset(page, 'a', sizeof page);
    pages_note_read(&pages, PAGE, page, sizeof page, sizeof page);
    come_back(&pages, PAGE, page, sizeof page);
    assert_int_equal(runs, 0);
    page[0] = 'b';
    page[2] = 'b';
    page[PAGE + 7] = 'b';
    come_back(&pages, PAGE, page, sizeof page);
    assert_int_equal(runs, 3);
    assert_memory_equal(file + PAGE, "bfbf", 4);
    assert_int_equal(file[2 * PAGE + 7], 'b');
    /* The kernel's page now equals the one that it wrote back. */
    come_back(&pages, PAGE, page, sizeof page);
    assert_int_equal(runs, 0);
    pages_done(&pages);
}

TEST_F(an_unknown_page_is_taken_whole)
{
    struct pages pages = {0};
    uint8_t page[PAGE];
    memset(page, 'a', sizeof page);
    come_back(&pages, PAGE, page, sizeof page);
    assert_int_equal(runs, 1);
    assert_int_equal(file[PAGE], 'a');
    assert_int_equal(file[2 * PAGE - 1], 'a');
    assert_int_equal(file[2 * PAGE], 'f');
    come_back(&pages, PAGE, page, sizeof page);
    assert_int_equal(runs, 0);
    pages_done(&pages);
}

TEST_F(the_kernel_has_zeros_after_the_end_of_the_file)
{
    struct pages pages = {0};
    uint8_t page[PAGE] = "abc";
    pages_note_read(&pages, 0, page, 3, 2 * PAGE);
    page[5] = 'x'; /* The file has become longer. */
    come_back(&pages, 0, page, 6);
    assert_int_equal(runs, 1);
    assert_memory_equal(file, "fffffx", 6);
    memset(page, 0, sizeof page);
    page[1] = 'y';
    come_back(&pages, PAGE, page, 2);
    assert_int_equal(runs, 1);
    pages_done(&pages);
}

TEST_F(a_page_that_was_changed_nearly_everywhere_is_one_run)
{
    struct pages pages = {0};
    uint8_t page[PAGE];
    memset(page, 'a', sizeof page);
    pages_note_read(&pages, 0, page, sizeof page, sizeof page);
    for (size_t i = 1; i < PAGE; i++) {
        page[i] = i % 20 == 0 ? 'a' : 'b';
    }
    come_back(&pages, 0, page, sizeof page);
    assert_int_equal(runs, 1);
    assert_int_equal(file[0], 'f');
    assert_memory_equal(file + 1, page + 1, PAGE - 1);
    pages_done(&pages);
}

TEST_F(bytes_that_could_not_be_taken_come_again)
{
    struct pages pages = {0};
    uint8_t page[PAGE] = "abc";
    pages_note_read(&pages, 0, page, sizeof page, sizeof page);
    page[1] = 'x';
    answer = ERR_MEMORY;
    come_back(&pages, 0, page, sizeof page);
    page[5] = 'y';
    answer = ERR_OK;
    come_back(&pages, 0, page, sizeof page);
    assert_int_equal(runs, 2);
    assert_memory_equal(file, "fxfffy", 6);
    pages_done(&pages);
}

/* The kernel keeps the bytes of write(2) in its pages, so a mapping that restores the earlier bytes makes a change. */
TEST_F(bytes_written_by_write_are_known)
{
    struct pages pages = {0};
    uint8_t page[PAGE];
    memset(page, 'a', sizeof page);
    pages_note_read(&pages, 0, page, sizeof page, sizeof page);
    pages_note_write(&pages, 10, "bbb", 3);
    memset(file, 'a', PAGE);
    memset(file + 10, 'b', 3);
    come_back(&pages, 0, page, sizeof page);
    assert_int_equal(runs, 1);
    assert_memory_equal(file + 9, "aaaaa", 5);
    /* A page that the kernel was not given is there only if all of it was written. */
    pages_note_write(&pages, 2 * PAGE - 1, page, PAGE);
    come_back(&pages, PAGE, page, PAGE);
    assert_int_equal(runs, 1);
    pages_note_write(&pages, 2 * PAGE, page, PAGE);
    come_back(&pages, 2 * PAGE, page, PAGE);
    assert_int_equal(runs, 0);
    pages_done(&pages);
}
