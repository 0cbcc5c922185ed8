/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/logging and common/check. The tests read stderr through a pipe.
 */
#include "common/logging.h"

#include <errno.h>
#include <fcntl.h>
#include <regex.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/check.h"
#include "common/clock.h"
#include "common/refusal.h"
#include "tests/lib/test.h"

/* stderr, led into a pipe while a test looks at it. */
struct capture {
    int stderr_before;
    int pipe_read;
};

static void capture_open(struct capture *capture)
{
    int ends[2] = {-1, -1};

    assert_int_equal(pipe2(ends, O_CLOEXEC | O_NONBLOCK), 0);
    capture->stderr_before = dup(STDERR_FILENO);
    capture->pipe_read = ends[0];
    assert_true(capture->stderr_before >= 0);
    assert_int_equal(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    close(ends[1]);
}

/* Restores stderr. `text` has the captured output. */
static void capture_close(struct capture *capture, char *text, size_t text_bytes)
{
    ssize_t len = read(capture->pipe_read, text, text_bytes - 1);

    dup2(capture->stderr_before, STDERR_FILENO);
    close(capture->stderr_before);
    close(capture->pipe_read);
    text[len > 0 ? len : 0] = '\0';
}

static void assert_matches(const char *text, const char *pattern)
{
    regex_t regex;

    assert_int_equal(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
    if (regexec(&regex, text, 0, NULL, 0) != 0) {
        fail_msg("\"%s\" does not match %s", text, pattern);
    }
    regfree(&regex);
}

TEST(line_has_time_level_module_event_and_pairs)
{
    struct capture capture;
    char text[4096];

    capture_open(&capture);
    log_info("replica", "leader_change", "term=%d leader=%d", 7, 2);
    capture_close(&capture, text, sizeof(text));
    assert_matches(text, "^ts=20[0-9]{2}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\\.[0-9]{3}Z "
                         "level=info at=replica event=leader_change term=7 leader=2\n$");
}

TEST(a_line_without_pairs_ends_after_the_event)
{
    struct capture capture;
    char text[4096];

    capture_open(&capture);
    log_error("log", "torn", "");
    capture_close(&capture, text, sizeof(text));
    assert_matches(text, " level=error at=log event=torn\n$");
}

TEST(less_important_levels_are_off_until_asked_for)
{
    struct capture capture;
    char text[4096];

    capture_open(&capture);
    log_debug("test", "hidden", "a=%d", 1);
    logging_set_level(LOG_LEVEL_DEBUG);
    log_debug("test", "shown", "a=%d", 1);
    logging_set_level(LOG_LEVEL_ERROR);
    log_warn("test", "hidden", "a=%d", 1);
    logging_set_level(LOG_LEVEL_INFO);
    capture_close(&capture, text, sizeof(text));
    assert_matches(text, "^ts=[^ ]* level=debug at=test event=shown a=1\n$");
}

TEST(control_characters_in_values_cannot_forge_a_line)
{
    struct capture capture;
    char text[4096];

    capture_open(&capture);
    log_info("test", "value", "name=\"%s\"", "a\nts=now level=error\x1b[2J\x7f\r\xc3\xa4");
    capture_close(&capture, text, sizeof(text));
    assert_matches(text, "name=\"a\\?ts=now level=error\\?\\[2J\\?\\?\xc3\xa4\"\n$");
    assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
}

TEST(overlong_line_is_cut_and_still_one_line)
{
    struct capture capture;
    char text[8192];
    char value[5000];

    memset(value, 'v', sizeof(value) - 1);
    value[sizeof(value) - 1] = '\0';
    capture_open(&capture);
    log_info("test", "long", "value=%s", value);
    capture_close(&capture, text, sizeof(text));
    assert_int_equal(strlen(text), 2048);
    assert_string_equal(text + strlen(text) - 5, "v...\n");
}

TEST(logging_keeps_errno)
{
    struct capture capture;
    char text[4096];

    capture_open(&capture);
    errno = ENOENT;
    log_info("test", "errno", "a=%d", 1);
    assert_int_equal(errno, ENOENT);
    capture_close(&capture, text, sizeof(text));
}

TEST(failed_check_shows_place_and_values_and_aborts)
{
    struct capture capture;
    char text[4096];
    int status = 0;
    pid_t child = 0;

    capture_open(&capture);
    child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        int64_t applied = 5;

        signal(SIGABRT, SIG_DFL); /* not the handler of the test library */
        CHECK_OP(applied, >=, 7);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    capture_close(&capture, text, sizeof(text));
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), SIGABRT);
    assert_matches(text, "place=tests/unit/test_common_logging.c:[0-9]+ check=\"applied >= 7\" "
                         "a=5 b=7\n(qemu: .*)?$");
}

TEST(clocks_do_not_run_backwards)
{
    uint64_t monotonic_ms = clock_monotonic_ms();
    uint64_t boottime_ms = clock_boottime_ms();

    for (int i = 0; i < 1000; i++) {
        uint64_t monotonic_now_ms = clock_monotonic_ms();
        uint64_t boottime_now_ms = clock_boottime_ms();

        assert_true(monotonic_now_ms >= monotonic_ms);
        assert_true(boottime_now_ms >= boottime_ms);
        monotonic_ms = monotonic_now_ms;
        boottime_ms = boottime_now_ms;
    }
    /* The time is after 2020 only if its unit is nanoseconds. */
    assert_true(clock_realtime_ns() > 1577836800LL * 1000000000);
}

static size_t lines_of(const char *text)
{
    size_t count = 0;

    for (; *text != '\0'; text++) {
        count += *text == '\n' ? 1 : 0;
    }
    return count;
}

TEST(repeated_refusals_of_one_client_make_one_line)
{
    struct capture capture;
    char text[65536];
    char reason[32];

    capture_open(&capture);
    for (int port = 1000; port < 2000; port++) {
        char address[32];
        (void)snprintf(address, sizeof(address), "192.0.2.1:%d", port);
        refusal_log("net", "client_refused", "client", address, "a wrong key", "action=%s",
                    "closed");
    }
    refusal_log("net", "client_refused", "client", "192.0.2.2:1", "a wrong key", "action=%s",
                "closed");
    refusal_log("net", "client_refused", "client", "192.0.2.1:1", "no key", "action=%s", "closed");
    capture_close(&capture, text, sizeof(text));
    assert_int_equal(lines_of(text), 3);
    assert_matches(text, "client=192.0.2.1:1000 reason=\"a wrong key\" action=closed\n");

    /* The limit holds however many different reasons a stranger provokes. */
    capture_open(&capture);
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(reason, sizeof(reason), "unknown key 'x%d'", i);
        refusal_log("net", "client_refused", "client", "192.0.2.3:1", reason, "action=%s",
                    "closed");
    }
    capture_close(&capture, text, sizeof(text));
    assert_int_equal(lines_of(text), 61);
}
