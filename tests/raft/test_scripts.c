/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs each script tests/raft/NAME.txt as a test. A script drives an ensemble of cores and holds the expected trace.
 * Each of its blocks has commands, a line `----`, their trace, and an empty line. `#` begins a comment, except in
 * a trace.
 *
 * RAFT_SCRIPTS_RECORD=1 writes the actual traces into the scripts; review them in the diff.
 *
 *     nodes N [LEARNERS]    starts an ensemble with seed 1
 *     crash ID [PIECES]     ends a node; PIECES of its unfinished saves reach the disk
 *     start ID [APPLIED]    starts a node from its disk, with the tree at entry APPLIED (default 1)
 *     disk ID TERM TEXT     adds an entry to the disk of a node that is down
 *     lose ID LAST [1]      such a disk loses the entries after LAST; with 1, the node notices that
 *     timeout ID            moves the clock to the node's deadline and ticks it
 *     wait MS, tick ID      moves the clock; ticks one node
 *     propose ID TEXT, read ID CONTEXT, transfer ID PEER, closed ID PEER, connected ID PEER, stalled ID
 *     sync ID               finishes the oldest save of a node
 *     deliver ID [FROM]     delivers the messages for a node; drop ID [FROM] loses them
 *     settle                delivers and syncs until nothing is left
 *     fetch on|none|hold    fetches of old entries succeed, find nothing, or get no answer
 *     status ID             traces the role, term, indexes and peers of a node
 */
#include <glob.h>
#include <inttypes.h>

#include "tests/lib/asserts.h"
#include "tests/lib/files.h"
#include "tests/lib/raft_ensemble.h"

#define SCRIPTS "tests/raft/*.txt"

static struct ensemble *e;
static char words[4][64]; /* the command and its arguments; missing ones are empty */

static bool is(const char *command)
{
    return strcmp(words[0], command) == 0;
}

static uint64_t number(size_t i, uint64_t otherwise)
{
    uint64_t value = otherwise;

    if (words[i][0] != 0 && parse_u64(words[i], 0, UINT32_MAX, &value) != ERR_OK) {
        fail_msg("%s: `%s` is not a number", words[0], words[i]);
    }
    return value;
}

static void trace_status(uint64_t id)
{
    struct raft_status s = ensemble_status(e, id);

    buffer_printf(&e->trace,
                  "%" PRIu64 ": %s term=%" PRIu64 " vote=%" PRIu64 " leader=%" PRIu64
                  " ready=%d commit=%" PRIu64 " durable=%" PRIu64 " last=%" PRIu64 "\n",
                  id, ensemble_role_name(s.role), s.term, s.vote, s.leader, s.leader_ready,
                  s.commit_index, s.durable_index, s.last_index);
    for (size_t i = 0; i < s.peer_count && s.role == RAFT_LEADER; i++) {
        buffer_printf(&e->trace,
                      "    peer=%" PRIu64 " match=%" PRIu64 " next=%" PRIu64 " active=%d\n",
                      s.peer[i].id, s.peer[i].match_index, s.peer[i].next_index, s.peer[i].active);
    }
}

/* Delivers or drops the messages that are now in the network for a node, but not the messages that they cause. */
static void move_packets(uint64_t to, uint64_t from, bool deliver)
{
    for (size_t left = ensemble_packet_count(e), at = 0; left > 0; left--) {
        struct ensemble_packet *packet = ensemble_packet(e, at);
        if (packet->message.to != to || (from != 0 && packet->message.from != from)) {
            at++;
        } else if (deliver) {
            ensemble_deliver(e, packet);
        } else {
            ensemble_drop(e, packet);
        }
    }
}

/* Runs a command whose first argument is a number. Returns the error of the core. */
static enum err run_command(uint64_t id)
{
    if (is("propose")) {
        return ensemble_propose(e, id, words[2]);
    } else if (is("read")) {
        return ensemble_read(e, id, number(2, 0));
    } else if (is("transfer")) {
        return ensemble_step(e, id, RAFT_EVENT(TRANSFER, .peer = number(2, 0)));
    } else if (is("connected")) {
        return ensemble_step(e, id, RAFT_EVENT(PEER_CONNECTED, .peer = number(2, 0)));
    } else if (is("stalled")) {
        return ensemble_step(e, id, RAFT_EVENT(STALLED));
    } else if (is("closed")) {
        ensemble_closed(e, id, number(2, 0));
    } else if (is("timeout")) {
        ensemble_timeout(e, id);
    } else if (is("tick")) {
        ensemble_tick(e, id);
    } else if (is("crash")) {
        ensemble_crash(e, id, number(2, 0));
    } else if (is("start")) {
        ensemble_start(e, id, number(2, 1));
    } else if (is("disk")) {
        ensemble_disk_add(e, id, number(2, 0), words[3]);
    } else if (is("lose")) {
        ensemble_disk_lose(e, id, number(2, 0), number(3, 0) == 1);
    } else if (is("wait")) {
        ensemble_wait(e, number(1, 0));
    } else if (is("sync")) {
        assert_true(ensemble_sync_one(e, id));
    } else if (is("deliver") || is("drop")) {
        move_packets(id, number(2, 0), is("deliver"));
    } else if (is("status")) {
        trace_status(id);
    } else {
        fail_msg("unknown command `%s`", words[0]);
    }
    return ERR_OK;
}

static void run_line(const char *line)
{
    memset(words, 0, sizeof(words));
    if (line[0] == '#' ||
        sscanf(line, "%63s %63s %63s %63s", words[0], words[1], words[2], words[3]) < 1) {
        return;
    }
    CHECK(is("nodes") == (e == NULL));
    if (is("nodes")) {
        e = ensemble_new(number(1, 0), number(2, 0), /* seed */ 1);
        e->traced = true;
    } else if (is("settle")) {
        ensemble_settle(e);
    } else if (is("fetch")) {
        e->no_fetch = strcmp(words[1], "none") == 0;
        e->ignore_fetch = strcmp(words[1], "hold") == 0;
    } else {
        enum err err = run_command(number(1, 0));
        if (err != ERR_OK) {
            buffer_printf(&e->trace, "%s: error %s\n", words[1], err_name(err));
        }
    }
}

/* Runs the script, and copies it to `out` with the actual traces in place of the expected ones. */
static void run_script(FILE *script, struct buffer *out)
{
    char line[1024];

    while (fgets(line, sizeof(line), script) != NULL) {
        buffer_printf(out, "%s", line);
        if (strcmp(line, "----\n") != 0) {
            run_line(line);
            continue;
        }
        CHECK(e != NULL);
        buffer_append(out, e->trace.data, e->trace.len);
        buffer_printf(out, "\n");
        buffer_clear(&e->trace);
        while (fgets(line, sizeof(line), script) != NULL && line[0] != '\n') {
        }
    }
    CHECK(out->data != NULL);
    assert_contains(out->data, "\n----\n");
}

/* Fails at the first line that differs. */
static void compare(const char *path, FILE *script, const char *actual)
{
    char line[1024];
    size_t number_of_line = 1;

    while (fgets(line, sizeof(line), script) != NULL && strncmp(actual, line, strlen(line)) == 0) {
        actual += strlen(line);
        number_of_line++;
    }
    if (!feof(script) || *actual != 0) {
        fail_msg("%s:%zu differs; the cores did:\n%.800s", path, number_of_line, actual);
    }
}

static void script_has_the_expected_trace(void **state)
{
    const char *path = *state;
    FILE *script = fopen(path, "re");
    struct buffer actual = {0};

    CHECK(script != NULL);
    e = NULL;
    run_script(script, &actual);
    ensemble_free(e);
    if (getenv("RAFT_SCRIPTS_RECORD") != NULL) {
        test_file_write(path, actual.data, actual.len);
    } else {
        rewind(script);
        compare(path, script, (const char *)actual.data);
    }
    assert_int_equal(fclose(script), 0);
    buffer_done(&actual);
}

int main(void)
{
    static glob_t scripts;

    if (glob(SCRIPTS, 0, NULL, &scripts) != 0) {
        (void)fprintf(stderr, "no file matches " SCRIPTS ": run this from the top folder\n");
        return 1;
    }
    for (char **path = scripts.gl_pathv; *path != NULL; path++) {
        test_register((struct CMUnitTest){.name = *path,
                                          .test_func = script_has_the_expected_trace,
                                          .initial_state = *path},
                      __LINE__);
    }
    return test_run_all(NULL, NULL);
}
