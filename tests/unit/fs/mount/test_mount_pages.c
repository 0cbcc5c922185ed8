/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/files/pages: only the bytes that a program has changed are taken from a page that is written back.
 */
#include "fs/mount/files/pages.h"
#include "tests/lib/test.h"

#define PAGE 4096u

static struct pages pages;
static uint8_t page[2 * PAGE]; /* the bytes in the kernel */
static uint8_t file[4 * PAGE]; /* the file's content, which another host has changed meanwhile */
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

/* Lets the kernel write the beginning of `page` back. Returns the number of runs that were taken. */
static size_t write_back(uint64_t offset, size_t len)
{
    runs = 0;
    assert_int_equal(pages_write_back(&pages, offset, page, len, take, NULL), answer);
    return runs;
}

static int setup(void **state)
{
    (void)state;
    pages = (struct pages){0};
    memset(file, 'f', sizeof file);
    memset(page, 'a', sizeof page);
    answer = ERR_OK;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    pages_done(&pages);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(bytes_that_no_program_has_changed_are_not_taken)
{
    pages_note_read(&pages, PAGE, page, sizeof page, sizeof page);
    assert_int_equal(write_back(PAGE, sizeof page), 0);
    page[0] = 'b';
    page[2] = 'b';
    page[PAGE + 7] = 'b';
    assert_int_equal(write_back(PAGE, sizeof page), 3);
    assert_memory_equal(file + PAGE, "bfbf", 4);
    assert_int_equal(file[2 * PAGE + 7], 'b');
    /* A second write-back of the same bytes contains no change. */
    assert_int_equal(write_back(PAGE, sizeof page), 0);
}

TEST_F(an_unknown_page_is_taken_whole)
{
    assert_int_equal(write_back(PAGE, PAGE), 1);
    assert_int_equal(file[PAGE], 'a');
    assert_int_equal(file[2 * PAGE - 1], 'a');
    assert_int_equal(file[2 * PAGE], 'f');
    assert_int_equal(write_back(PAGE, PAGE), 0);
}

TEST_F(the_kernel_has_zeros_after_the_end_of_the_file)
{
    memcpy(page, "abc\0\0", 6);
    pages_note_read(&pages, 0, page, 3, 2 * PAGE);
    page[5] = 'x'; /* The file has become longer. */
    assert_int_equal(write_back(0, 6), 1);
    assert_memory_equal(file, "fffffx", 6);
    memset(page, 0, PAGE);
    page[1] = 'y';
    assert_int_equal(write_back(PAGE, 2), 1);
}

TEST_F(a_page_that_was_changed_nearly_everywhere_is_one_run)
{
    pages_note_read(&pages, 0, page, PAGE, PAGE);
    for (size_t i = 1; i < PAGE; i++) {
        page[i] = i % 20 == 0 ? 'a' : 'b';
    }
    assert_int_equal(write_back(0, PAGE), 1);
    assert_int_equal(file[0], 'f');
    assert_memory_equal(file + 1, page + 1, PAGE - 1);
}

TEST_F(bytes_that_could_not_be_taken_come_again)
{
    pages_note_read(&pages, 0, page, PAGE, PAGE);
    page[1] = 'x';
    answer = ERR_MEMORY;
    (void)write_back(0, PAGE);
    page[5] = 'y';
    answer = ERR_OK;
    assert_int_equal(write_back(0, PAGE), 2);
    assert_memory_equal(file, "fxfffy", 6);
}

/* write(2) also changes the kernel's page. If a program then restores the earlier bytes through a mapping, the
 * write-back must count as a change. */
TEST_F(bytes_written_by_write_are_known)
{
    pages_note_read(&pages, 0, page, PAGE, PAGE);
    pages_note_write(&pages, 10, "bbb", 3);
    memset(file, 'a', PAGE);
    memset(file + 10, 'b', 3);
    assert_int_equal(write_back(0, PAGE), 1);
    assert_memory_equal(file + 9, "aaaaa", 5);
    /* If the kernel has not read a page, the mount knows the page's content only after a write that covers the whole
     * page. */
    pages_note_write(&pages, 2 * PAGE - 1, page, PAGE);
    assert_int_equal(write_back(PAGE, PAGE), 1);
    pages_note_write(&pages, 2 * PAGE, page, PAGE);
    assert_int_equal(write_back(2 * PAGE, PAGE), 0);
}
