/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl top: shows which clients cause the load. Polls the sessions and prints the rates of their counters.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/parse.h"
#include "fs/ctl/session.h"

#define DELAY_S_DEFAULT 2u
#define DELAY_S_MAX     3600u
#define HEAD_LINES      3 /* lines that show no session */

/* A session and its rates. */
struct load {
    Wire__Session *session; /* points into one of the pages */
    double changes;         /* per second */
    double reads;
};

/* All sessions at one moment, ascending by id until they are sorted. */
struct sample {
    Wire__Answer **pages;
    size_t page_count;
    struct load *loads;
    size_t count;
};

/* A session's counters at the previous poll. */
struct past {
    uint64_t id;
    uint64_t changes;
    uint64_t reads;
};

/* A sort order. */
struct order {
    char key; /* the key that selects this order in the terminal */
    const char *name;
    double (*value)(const struct load *load);
};

struct top {
    struct ctl *ctl;
    uint64_t delay_s;
    uint64_t rounds; /* rounds to show; 0: no limit */
    const struct order *order;
    uint64_t past_ms;
    struct past *past; /* ascending by id */
    size_t past_count;
    bool is_terminal;
    struct termios terminal; /* original settings */
};

/* ---- orders ---- */

static double by_load(const struct load *load)
{
    return load->changes + load->reads;
}

static double by_changes(const struct load *load)
{
    return load->changes;
}

static double by_reads(const struct load *load)
{
    return load->reads;
}

static double by_locks(const struct load *load)
{
    return (double)load->session->locks;
}

static double by_ephemerals(const struct load *load)
{
    return (double)load->session->ephemerals;
}

static const struct order orders[] = {
    {'t', "total", by_load},  {'c', "changes", by_changes},       {'r', "reads", by_reads},
    {'l', "locks", by_locks}, {'e', "ephemerals", by_ephemerals},
};
#define ORDERS (sizeof orders / sizeof orders[0])

static int compare(const void *a, const void *b, void *arg)
{
    const struct order *order = arg;
    double left = order->value(a);
    double right = order->value(b);

    return left < right ? 1 : left > right ? -1 : 0;
}

/* ---- looking ---- */

static void sample_done(struct sample *sample)
{
    for (size_t i = 0; i < sample->page_count; i++) {
        ctl_free(sample->pages[i]);
    }
    free(sample->pages);
    free(sample->loads);
    *sample = (struct sample){.count = 0};
}

/* Takes ownership of the page. */
static enum err add_page(struct sample *sample, Wire__Answer *page)
{
    Wire__Answer **pages = realloc(sample->pages, (sample->page_count + 1) * sizeof *pages);

    if (pages == NULL) {
        ctl_free(page);
        return ERR_MEMORY;
    }
    sample->pages = pages;
    sample->pages[sample->page_count++] = page;
    struct load *loads =
        realloc(sample->loads, (sample->count + page->n_sessions + 1) * sizeof *loads);
    if (loads == NULL) {
        return ERR_MEMORY;
    }
    sample->loads = loads;
    for (size_t i = 0; i < page->n_sessions; i++) {
        sample->loads[sample->count++] = (struct load){.session = page->sessions[i]};
    }
    return ERR_OK;
}

static enum err take_sample(struct ctl *ctl, struct sample *sample)
{
    enum err err = ERR_OK;
    bool end = false;

    *sample = (struct sample){.count = 0};
    while (err == ERR_OK && !end) {
        Wire__Answer *page = NULL;
        uint64_t after = sample->count != 0 ? sample->loads[sample->count - 1].session->id : 0;
        err = session_page(ctl, after, &page);
        if (err == ERR_OK) {
            end = page->end;
            err = add_page(sample, page);
        }
    }
    return err;
}

/* A restarted replica counts from 0. */
static double rate(uint64_t now, uint64_t before, double seconds)
{
    return (double)(now >= before ? now - before : now) / seconds;
}

/* Computes the rates since the previous poll and saves the new counters. */
static enum err set_rates(struct top *top, const struct sample *sample)
{
    uint64_t now_ms = clock_monotonic_ms();
    double seconds = now_ms > top->past_ms ? (double)(now_ms - top->past_ms) / 1000 : 1;
    struct past *past = calloc(sample->count + 1, sizeof *past);
    size_t at = 0;

    if (past == NULL) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < sample->count; i++) {
        struct load *load = &sample->loads[i];
        const Wire__Session *session = load->session;
        const struct past *before = &(struct past){.id = 0}; /* a new session */
        while (at < top->past_count && top->past[at].id < session->id) {
            at++;
        }
        if (at < top->past_count && top->past[at].id == session->id) {
            before = &top->past[at];
        }
        load->changes = rate(session->changes, before->changes, seconds);
        load->reads = rate(session->reads, before->reads, seconds);
        past[i] =
            (struct past){.id = session->id, .changes = session->changes, .reads = session->reads};
    }
    free(top->past);
    top->past = past;
    top->past_count = sample->count;
    top->past_ms = now_ms;
    return ERR_OK;
}

/* ---- showing ---- */

static void print_json(const struct sample *sample)
{
    json_t *list = json_array();

    for (size_t i = 0; i < sample->count; i++) {
        const struct load *load = &sample->loads[i];
        json_t *object = json_object();
        ctl_json_number(object, "session", load->session->id);
        ctl_json_bytes(object, "host", load->session->host.data, load->session->host.len);
        ctl_json_bytes(object, "program", load->session->program.data, load->session->program.len);
        (void)json_object_set_new(object, "is_here", json_boolean(load->session->is_here));
        (void)json_object_set_new(object, "changes_per_second", json_real(load->changes));
        (void)json_object_set_new(object, "reads_per_second", json_real(load->reads));
        ctl_json_number(object, "locks", load->session->locks);
        ctl_json_number(object, "ephemerals", load->session->ephemerals);
        (void)json_array_append_new(list, object);
    }
    ctl_json_print(list);
}

/* The number of sessions to show: as many as fit in a terminal, else all. */
static size_t line_count(const struct top *top, const struct sample *sample)
{
    struct winsize size = {.ws_row = 0};

    if (top->is_terminal && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 &&
        size.ws_row > HEAD_LINES && sample->count > (size_t)size.ws_row - HEAD_LINES) {
        return (size_t)size.ws_row - HEAD_LINES;
    }
    return sample->count;
}

static void print_text(const struct top *top, const struct sample *sample)
{
    double changes = 0;
    double reads = 0;

    for (size_t i = 0; i < sample->count; i++) {
        changes += sample->loads[i].changes;
        reads += sample->loads[i].reads;
    }
    if (top->is_terminal) {
        (void)printf("\033[H\033[J%zu sessions, %.0f changes/s, %.0f reads/s. By %s; keys:",
                     sample->count, changes, reads, top->order->name);
        for (size_t i = 0; i < ORDERS; i++) {
            (void)printf(" %c=%s", orders[i].key, orders[i].name);
        }
        (void)printf(" q=end\n");
    }
    (void)printf("%10s %10s %6s %10s  %s\n", "CHANGES/S", "READS/S", "LOCKS", "EPHEMERALS",
                 "CLIENT");
    for (size_t i = 0; i < line_count(top, sample); i++) {
        const struct load *load = &sample->loads[i];
        (void)printf("%10.1f ", load->changes);
        if (load->session->is_here) {
            (void)printf("%10.1f", load->reads);
        } else {
            (void)printf("%10s", "-"); /* only the session's own replica counts its reads */
        }
        (void)printf(" %6llu %10llu  ", (unsigned long long)load->session->locks,
                     (unsigned long long)load->session->ephemerals);
        session_print_client(load->session);
        (void)putchar('\n');
    }
    (void)fflush(stdout);
}

/* ---- the terminal ---- */

static void take_terminal(struct top *top)
{
    top->is_terminal = !top->ctl->json && isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0 &&
                       tcgetattr(STDIN_FILENO, &top->terminal) == 0;
    if (top->is_terminal) {
        struct termios keys = top->terminal;
        keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
    }
}

/* Handles a key press. True if it selects a sort order. */
static bool take_key(struct top *top)
{
    struct pollfd keys = {.fd = STDIN_FILENO, .events = POLLIN};
    char key = '\0';

    if (!top->is_terminal || poll(&keys, 1, 0) <= 0 || read(STDIN_FILENO, &key, 1) != 1) {
        return false;
    }
    top->ctl->interrupted = top->ctl->interrupted || key == 'q';
    for (size_t i = 0; i < ORDERS; i++) {
        if (orders[i].key == key) {
            top->order = &orders[i];
            return true;
        }
    }
    return false;
}

static void wait_for_time(struct top *top)
{
    uint64_t until_ms = clock_monotonic_ms() + top->delay_s * 1000;

    while (!top->ctl->interrupted && clock_monotonic_ms() < until_ms && !take_key(top)) {
        ctl_pause(top->ctl);
    }
}

/* ---- the command ---- */

/* The first round only counts: rates are known from the second one on. */
static enum err show_round(struct top *top, bool is_first)
{
    struct sample sample;
    enum err err = take_sample(top->ctl, &sample);

    if (err == ERR_OK) {
        err = set_rates(top, &sample);
    }
    if (err == ERR_OK && !is_first) {
        qsort_r(sample.loads, sample.count, sizeof *sample.loads, compare,
                (void *)(uintptr_t)top->order);
        if (top->ctl->json) {
            print_json(&sample);
        } else {
            print_text(top, &sample);
        }
    }
    sample_done(&sample);
    return err;
}

static enum ctl_exit take_options(struct top *top)
{
    const struct ctl *ctl = top->ctl;

    if (ctl->given['d'] && parse_u64(ctl->value['d'], 1, DELAY_S_MAX, &top->delay_s) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of seconds from 1 to %u", ctl->value['d'],
                         DELAY_S_MAX);
    }
    if (ctl->given['n'] && parse_u64(ctl->value['n'], 1, UINT32_MAX, &top->rounds) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of updates", ctl->value['n']);
    }
    for (size_t i = 0; ctl->given['s'] && i < ORDERS; i++) {
        if (strcmp(orders[i].name, ctl->value['s']) == 0) {
            top->order = &orders[i];
            return CTL_OK;
        }
    }
    return ctl->given['s']
               ? ctl_usage(ctl,
                           "cannot sort by '%s': use total, changes, reads, locks or ephemerals",
                           ctl->value['s'])
               : CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct top top = {.ctl = ctl, .delay_s = DELAY_S_DEFAULT, .order = &orders[0]};
    enum ctl_exit code = take_options(&top);
    (void)argc;
    (void)argv;

    if (code != CTL_OK) {
        return code;
    }
    if (!ctl_connect(ctl, /* session */ false)) {
        return ctl_failed(ctl);
    }
    ctl_catch_signals(ctl);
    take_terminal(&top);
    enum err err = show_round(&top, /* is_first */ true);
    for (uint64_t round = 0; err == ERR_OK && (top.rounds == 0 || round < top.rounds); round++) {
        wait_for_time(&top);
        err = ctl->interrupted ? ERR_CANCELED : show_round(&top, /* is_first */ false);
    }
    if (top.is_terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &top.terminal);
    }
    free(top.past);
    return ctl->interrupted ? CTL_OK : ctl_end(ctl, NULL, err);
}

const struct command command_top = {
    .name = "top",
    .arguments = "",
    .summary = "show which clients cause the load",
    .help = "Show for each session the changes and reads per second, and its locks and\n"
            "ephemeral nodes. In a terminal the first letter of a column sorts by it, and q\n"
            "ends the command. Reads are counted only for clients of the replica that answers\n"
            "(see --server).\n"
            "\n"
            "  -d, --delay S          update every S seconds (default 2)\n"
            "  -n, --times N          end after N updates; 1 for scripts\n"
            "  -s, --sort COLUMN      total (default), changes, reads, locks or ephemerals\n",
    .options = {{'d', "delay", true}, {'n', "times", true}, {'s', "sort", true}},
    .run = run,
};
