/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the threads that read rows for the loop, on a disk that ends a read only when the test allows it.
 *
 * link: -Wl,--wrap=database_get
 */
#include <semaphore.h>

#include "server/store/fetch.h"
#include "tests/lib/asserts.h"

bool __wrap_database_get(struct database *database, const void *key, size_t key_len,
                         struct buffer *out);

static sem_t begun; /* posted when a read begins */
static sem_t may_end;
static sem_t woken;
static char last; /* the row whose read has begun last */

bool __wrap_database_get(UNUSED struct database *database, const void *key, size_t key_len,
                         UNUSED struct buffer *out)
{
    assert_int_equal(key_len, 1);
    last = *(const char *)key;
    assert_int_equal(sem_post(&begun), 0);
    assert_int_equal(sem_wait(&may_end), 0);
    return true;
}

static void wake(UNUSED void *arg)
{
    assert_int_equal(sem_post(&woken), 0);
}

static bool is_fetched(struct fetch *fetch, char row)
{
    return fetch_row(fetch, &row, 1, /* prefix_len */ 0);
}

/* Ends one read, so that another begins. Returns the row of the new read. */
static char next(void)
{
    assert_int_equal(sem_post(&may_end), 0);
    assert_int_equal(sem_wait(&woken), 0);
    assert_int_equal(sem_wait(&begun), 0);
    return last;
}

/* Otherwise clients that keep asking would starve the others. */
TEST(rows_are_read_in_the_order_of_their_requests)
{
    static const char busy[] = "abcd"; /* a row for each thread */
    struct fetch *fetch = fetch_new(/* database */ NULL, wake, NULL);
    const char *row = busy;

    CHECK(sem_init(&begun, 0, 0) == 0 && sem_init(&may_end, 0, 0) == 0);
    CHECK(sem_init(&woken, 0, 0) == 0);
    for (; *row != '\0'; row++) {
        assert_false(is_fetched(fetch, *row));
        assert_int_equal(sem_wait(&begun), 0);
    }
    assert_false(is_fetched(fetch, 'e'));
    assert_false(is_fetched(fetch, 'f'));
    assert_int_equal(next(), 'e');
    for (row = busy; !is_fetched(fetch, *row); row++) {
        assert_int_not_equal(*row, '\0');
    }
    assert_false(is_fetched(fetch, 'g')); /* This takes the slot of the finished read. */
    assert_int_equal(next(), 'f');
    assert_int_equal(next(), 'g');
    for (row = busy; *row != '\0'; row++) {
        assert_int_equal(sem_post(&may_end), 0);
    }
    fetch_free(fetch);
}
