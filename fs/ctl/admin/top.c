/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl top: shows which clients cause the load. Polls the sessions and prints the rates of their counters.
 *
 * The replica hides a session's most changed directory from users who cannot reach it, and from keys for one directory.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/admin/session.h"

#define DELAY_MS_DEFAULT 2000u
#define DELAY_MS_MIN     100u
#define DELAY_MS_MAX     3600000u
#define BYTES_PER_NODE   4096 /* this many bytes cause about as much work as one node */
#define DIRECTORY_WIDTH  20
#define HEAD_LINES       2u
#define LINE_WIDTH       132u /* enough for the head, and for a session with usual names */

/* A session and its rates. */
struct load {
    Wire__Session *session; /* points into one of the pages */
    double changes;         /* per second */
    double nodes;
    double bytes;
    double reads;
};

/* All sessions at one moment. */
struct sample {
    struct answers pages;
    struct load *loads;
    size_t count;
};

enum order {
    BY_TOTAL,
    BY_CHANGES,
    BY_NODES,
    BY_BYTES,
    BY_READS,
    BY_LOCKS,
    BY_EPHEMERALS,
    ORDERS
};

/* The sort orders. In a terminal, the user selects one by pressing its first letter. */
static const char *const order_names[ORDERS] = {"total", "changes", "nodes",     "bytes",
                                                "reads", "locks",   "ephemerals"};

struct top {
    struct ctl *ctl;
    uint64_t delay_ms;
    uint64_t rounds; /* number of rounds to show; 0 means no limit */
    enum order order;
    struct sample previous; /* the previous sample, sorted by session id */
    uint64_t previous_ms;
    bool is_terminal;
    struct termios terminal; /* original settings */
};

#define OPTIONS struct top

/* ---- orders ---- */

static double value_of(const struct load *load, enum order order)
{
    /* A change such as a lock has no nodes. */
    double total = MAX(load->changes, load->nodes) + load->bytes / BYTES_PER_NODE + load->reads;
    const double values[ORDERS] = {total,
                                   load->changes,
                                   load->nodes,
                                   load->bytes,
                                   load->reads,
                                   (double)load->session->locks,
                                   (double)load->session->ephemerals};

    return values[order];
}

/* Sorts the highest value first. */
static int compare_values(const void *a, const void *b, void *arg)
{
    const struct top *top = arg;
    double left = value_of(a, top->order);
    double right = value_of(b, top->order);

    return (left < right) - (left > right);
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t left = ((const struct load *)a)->session->id;
    uint64_t right = ((const struct load *)b)->session->id;

    return (left > right) - (left < right);
}

/* ---- samples ---- */

static void sample_done(struct sample *sample)
{
    answers_done(&sample->pages);
    free(sample->loads);
}

static enum err take_sample(struct ctl *ctl, struct sample *sample)
{
    for (Wire__Answer *page = NULL; page == NULL || !page->end;) {
        uint64_t after = sample->count != 0 ? sample->loads[sample->count - 1].session->id : 0;
        TRY(session_page(ctl, after, &sample->pages, &page));
        sample->loads =
            xreallocarray(sample->loads, sample->count + page->n_sessions, sizeof *sample->loads);
        for (size_t i = 0; i < page->n_sessions; i++) {
            sample->loads[sample->count++] = (struct load){.session = page->sessions[i]};
        }
    }
    return ERR_OK;
}

/* Returns a counter's increase per second. If the counter has dropped, the replica has restarted and counted from 0
 * again. */
static double rate(uint64_t now, uint64_t before, double seconds)
{
    return (double)(now >= before ? now - before : now) / seconds;
}

/* Computes the rates since the previous sample. A new session counts from 0. */
static void set_rates(const struct top *top, const struct sample *sample, uint64_t now_ms)
{
    static const Wire__Session none = WIRE__SESSION__INIT;
    double seconds = now_ms > top->previous_ms ? (double)(now_ms - top->previous_ms) / 1000 : 1;

    for (size_t i = 0; i < sample->count; i++) {
        struct load *load = &sample->loads[i];
        const struct load *old =
            bsearch(load, top->previous.loads, top->previous.count, sizeof *load, compare_ids);
        const Wire__Session *before = old != NULL ? old->session : &none;
        load->changes = rate(load->session->changes, before->changes, seconds);
        load->nodes = rate(load->session->nodes, before->nodes, seconds);
        load->bytes = rate(load->session->bytes, before->bytes, seconds);
        load->reads = rate(load->session->reads, before->reads, seconds);
    }
}

/* ---- showing ---- */

static bool has_directory(const struct load *load)
{
    return load->nodes > 0 && load->session->directory.len != 0;
}

static void print_json(const struct sample *sample)
{
    json_t *list = json_array();

    for (size_t i = 0; i < sample->count; i++) {
        const struct load *load = &sample->loads[i];
        const Wire__Session *session = load->session;
        (void)json_array_append_new(
            list,
            OBJECT(FIELD("session", session->id), FIELD("host", session->host),
                   FIELD("program", session->program), FLAG("is_here", session->is_here),
                   FIELD("changes_per_second", load->changes),
                   FIELD("nodes_per_second", load->nodes), FIELD("bytes_per_second", load->bytes),
                   FIELD_OR_NULL(has_directory(load), "directory", session->directory),
                   FIELD("reads_per_second", load->reads), FIELD("locks", session->locks),
                   FIELD("ephemerals", session->ephemerals)));
    }
    ctl_json_print(list);
}

/* The number of sessions to show: as many as fit in a terminal, else all. Lines wrap in a narrow terminal, and the cursor
 * needs the last row. */
static size_t line_count(const struct top *top, const struct sample *sample)
{
    struct winsize size = {.ws_row = 0};

    if (!top->is_terminal || ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 ||
        size.ws_col == 0) {
        return sample->count;
    }
    size_t lines = (size.ws_row - 1u) / howmany(LINE_WIDTH, size.ws_col);
    return MIN(sample->count, MAX(lines, HEAD_LINES + 1) - HEAD_LINES);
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
                     sample->count, changes, reads, order_names[top->order]);
        for (size_t i = 0; i < ORDERS; i++) {
            (void)printf(" %c=%s", order_names[i][0], order_names[i]);
        }
        (void)printf(" q=end\n");
    }
    (void)printf("%10s %10s %6s %10s %10s %10s  %-*s  %s\n", "CHANGES/S", "READS/S", "LOCKS",
                 "EPHEMERALS", "NODES/S", "BYTES/S", DIRECTORY_WIDTH, "DIRECTORY", "CLIENT");
    for (size_t i = 0, count = line_count(top, sample); i < count; i++) {
        const struct load *load = &sample->loads[i];
        (void)printf("%10.1f ", load->changes);
        if (load->session->is_here) {
            (void)printf("%10.1f", load->reads);
        } else {
            /* A session's reads are counted only by the replica to which the session is connected. */
            (void)printf("%10s", "-");
        }
        (void)printf(" %6" PRIu64 " %10" PRIu64 " %10.1f %10.0f  %-*s  ", load->session->locks,
                     load->session->ephemerals, load->nodes, load->bytes, DIRECTORY_WIDTH,
                     has_directory(load) ? ESCAPED(load->session->directory) : "-");
        session_print_client(load->session);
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
        if (order_names[i][0] == key) {
            top->order = (enum order)i;
            return true;
        }
    }
    return false;
}

static void wait_for_time(struct top *top)
{
    uint64_t until_ms = clock_monotonic_ms() + top->delay_ms;

    while (!top->ctl->interrupted && clock_monotonic_ms() < until_ms && !take_key(top)) {
        ctl_pause(top->ctl);
    }
}

/* ---- the command ---- */

/* The first round prints nothing, because a rate needs two samples. */
static enum err show_round(struct top *top, bool is_first)
{
    struct sample sample = {0};
    enum err err = take_sample(top->ctl, &sample);
    uint64_t now_ms = clock_monotonic_ms();

    if (err == ERR_OK && !is_first) {
        set_rates(top, &sample, now_ms);
        qsort_r(sample.loads, sample.count, sizeof *sample.loads, compare_values, top);
        if (top->ctl->json) {
            print_json(&sample);
        } else {
            print_text(top, &sample);
        }
        qsort(sample.loads, sample.count, sizeof *sample.loads, compare_ids);
    }
    sample_done(&top->previous);
    top->previous = sample;
    top->previous_ms = now_ms;
    return err;
}

static bool take_order(const struct ctl *ctl, struct option_use use, void *field)
{
    for (enum order order = 0; order < ORDERS; order++) {
        if (strcmp(order_names[order], use.text) == 0) {
            *(enum order *)field = order;
            return true;
        }
    }
    return BAD_USAGE(
        ctl, "cannot sort by '%s': use total, changes, nodes, bytes, reads, locks or ephemerals",
        use.text);
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct top top = {.ctl = ctl, .delay_ms = DELAY_MS_DEFAULT};

    if (!OPTIONS_TAKE(ctl, &top)) {
        return CTL_USAGE;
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
    sample_done(&top.previous);
    return ctl->interrupted ? CTL_OK : ctl_end(ctl, NULL, err);
}

static const struct option_row rows[] = {
    {"delay", 'd', "TIME", "the time between updates (default 2s)",
     AS_DURATION(delay_ms, DELAY_MS_MIN, DELAY_MS_MAX)},
    {"times", 'n', "N", "exit after N updates; 1 for scripts",
     AS_NUMBER(rounds, 1, UINT32_MAX, "a number of updates")},
    {"sort", 's', "COLUMN", "total (default), changes, nodes, bytes, reads, locks or ephemerals",
     AS(take_order, enum order, order)},
    {0},
};

const struct command command_top = {
    .name = "top",
    .arguments = "",
    .summary = "show which clients cause the load",
    .help = "Show for each session its changes and reads per second, its locks and ephemeral\n"
            "nodes, the nodes and bytes that it changes per second, and the directory that\n"
            "it changes most. In a terminal, press the first letter of a column to sort by\n"
            "it, or q to quit. Reads are counted only for clients of the replica that answers\n"
            "(see --server).\n",
    .options = rows,
    .run = run,
};
