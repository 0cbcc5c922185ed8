/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/client/upload_window: hosts upload through one simulated link, which has a rate and a delay.
 */
#include "fs/client/upload_window.h"

#include <sys/param.h>

#include "tests/lib/test.h"

#define HOSTS_MAX   8u
#define FLIGHTS_MAX 1024u
#define FAST        100000u /* bytes per ms */
#define SLOW        125u    /* 2 Mbit/s, shared by two followers */

struct flight {
    struct upload_window *window;
    size_t bytes;
    uint64_t sent_ms;
    uint64_t answer_ms;
};

struct link {
    uint64_t bytes_per_ms;
    uint64_t delay_ms;
    uint64_t now_ms;
    uint64_t free_ms; /* when its queue is empty */
    struct upload_window windows[HOSTS_MAX];
    struct flight flights[FLIGHTS_MAX];
    size_t sent;
    size_t answered;
};

struct result {
    size_t parts;
    uint64_t ms;
    uint64_t mean_wait_ms; /* of a small write behind the queue */
};

static void send_part(struct link *link, struct upload_window *window, size_t bytes)
{
    assert_true(link->sent - link->answered < FLIGHTS_MAX);
    link->free_ms = MAX(link->free_ms, link->now_ms) + bytes / link->bytes_per_ms;
    link->flights[link->sent++ % FLIGHTS_MAX] =
        (struct flight){window, bytes, link->now_ms, link->free_ms + link->delay_ms};
    upload_window_sent(window, bytes);
}

/* The hosts send `bytes` in all. Each begins a second after the one before. */
static struct result upload(struct link *link, size_t hosts, uint64_t bytes)
{
    size_t first = link->sent;
    uint64_t begin_ms = link->now_ms;
    uint64_t waits_ms = 0;
    for (; bytes > 0 || link->answered < link->sent; link->now_ms++) {
        assert_true(link->now_ms - begin_ms < 3600000);
        for (; link->answered < link->sent; link->answered++) {
            const struct flight *flight = &link->flights[link->answered % FLIGHTS_MAX];
            if (flight->answer_ms > link->now_ms) {
                break;
            }
            upload_window_answered(flight->window, flight->bytes, flight->sent_ms, link->now_ms);
        }
        for (size_t i = 0; i < hosts && i * 1000 <= link->now_ms - begin_ms; i++) {
            struct upload_window *window = &link->windows[i];
            while (bytes > 0 && window->bytes_in_flight < upload_window_bytes(window)) {
                size_t part_bytes = MIN(bytes, upload_window_part_bytes(window));
                send_part(link, window, part_bytes);
                bytes -= part_bytes;
            }
        }
        waits_ms += MAX(link->free_ms, link->now_ms) - link->now_ms;
    }
    uint64_t ms = link->now_ms - begin_ms;
    return (struct result){link->sent - first, ms, waits_ms / MAX(ms, 1)};
}

TEST(a_long_link_gets_large_parts)
{
    struct link link = {.bytes_per_ms = FAST, .delay_ms = 300};
    assert_in_range(upload(&link, 1, 50 * MIB).parts, 50, 80);
}

TEST(parts_become_large_again_after_the_answers_have_become_slower)
{
    static const uint64_t delays_ms[][2] = {{1, 120}, {1, 200}, {1, 2000}, {300, 450}};
    for (size_t i = 0; i < sizeof delays_ms / sizeof delays_ms[0]; i++) {
        struct link link = {.bytes_per_ms = FAST, .delay_ms = delays_ms[i][0]};
        (void)upload(&link, 1, 100 * KIB);
        link.delay_ms = delays_ms[i][1];
        assert_in_range(upload(&link, 1, 4 * MIB).parts, 4, 50);
    }
}

TEST(a_slow_link_stays_busy_and_its_queue_short)
{
    struct link link = {.bytes_per_ms = FAST, .delay_ms = 1};
    (void)upload(&link, 1, 40 * KIB);
    link.bytes_per_ms = SLOW;
    struct result result = upload(&link, 1, 20 * MIB);
    assert_in_range(result.ms, 0, 20 * MIB / SLOW * 11 / 10);
    assert_in_range(result.mean_wait_ms, 0, UPLOAD_BYTES_MIN / SLOW);
}

TEST(hosts_on_one_link_do_not_outbid_each_other)
{
    for (uint64_t rate = SLOW; rate <= 100 * SLOW; rate *= 10) {
        for (size_t hosts = 2; hosts <= HOSTS_MAX; hosts *= 2) {
            struct link link = {.bytes_per_ms = rate, .delay_ms = 5};
            uint64_t wait_ms = upload(&link, hosts, 600000 * rate).mean_wait_ms;
            uint64_t smallest_windows_ms = hosts * UPLOAD_BYTES_MIN / rate;
            assert_in_range(wait_ms, 0, smallest_windows_ms * 5 / 4 + 150);
        }
    }
}
