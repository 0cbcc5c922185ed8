/* SPDX-License-Identifier: Apache-2.0
 *
 * Random scripts of the wrappers that real jobs use, started by cron or at a prompt.
 */
#include "tests/jobs/world.h"

#include <string.h>

#include "common/base/check.h"

#define WRAPPERS_MAX 3u
#define LONG_US      (20000 * MS) /* more than a session outlasts its lease */

#define DO(name)           ((struct step){.op = OP_##name})
#define FOR(name, time_us) ((struct step){.op = OP_##name, .us = (time_us)})
#define FORK(program)      ((struct step){.op = OP_FORK, .child = (program)})
#define PROGRAM(name, ...) program_new(name, (struct step[]){__VA_ARGS__, DO(EXIT)})

static void append(struct program *program, struct step step)
{
    CHECK(program->count + 1 < STEPS_MAX);
    program->steps[program->count++] = step;
}

static struct program *program_new(const char *name, const struct step *steps)
{
    CHECK(world.program_count < PROCS_MAX);
    struct program *program = &world.programs[world.program_count++];
    program->name = name;
    for (; steps->op != OP_EXIT; steps++) {
        append(program, *steps);
    }
    return program;
}

/* Makes the program begin with `op`. */
static struct program *after(enum op op, struct program *program)
{
    append(program, DO(EXIT));
    memmove(program->steps + 1, program->steps, (program->count - 1) * sizeof *program->steps);
    program->steps[0] = (struct step){.op = op};
    return program;
}

static uint64_t duration_us(void)
{
    static const uint64_t limits_ms[] = {30, 800, 4000};
    return draw(limits_ms[draw(3)] * MS);
}

static struct program *wrap(struct program *inner)
{
    if (world.is_family && draw(6) == 0) {
        return PROGRAM("python", DO(EXEC), FORK(after(OP_CLOSE, inner)), DO(WAIT));
    }
    switch (draw(7)) {
    case 0:
        return PROGRAM("su", DO(EXEC), DO(PASS_TERM), FORK(after(OP_SETSID, inner)), DO(WAIT));
    case 1:
        return PROGRAM("setsid -w", DO(EXEC), FORK(after(OP_SETSID, inner)), DO(WAIT));
    case 2:
        return PROGRAM("sh", DO(EXEC), FORK(inner), DO(WAIT));
    case 3:
        return PROGRAM("sh &", DO(EXEC), FORK(inner), FOR(PAUSE, duration_us()));
    case 4: /* The pauses make sure that the group exists when the second command joins it. */
        return PROGRAM("set -m; a | b", DO(EXEC),
                       FORK(PROGRAM("echo", DO(SETPGID), FOR(PAUSE, 400 * MS))),
                       FOR(PAUSE, 201 * MS), FORK(after(OP_JOIN, inner)), DO(WAIT));
    default:
        return PROGRAM("timeout", DO(EXEC), DO(SETPGID), DO(PASS_TERM), FORK(inner), DO(WAIT));
    }
}

static struct program *make_command(void)
{
    bool outlasts_session = world.end == END_CUT && draw(3) == 0;
    struct program *command =
        PROGRAM("work", DO(EXEC), FOR(WORK, outlasts_session ? LONG_US : duration_us()));
    for (unsigned i = 0; i < WRAPPERS_MAX && draw(9) >= 2; i++) {
        command = wrap(command);
    }
    return command;
}

static struct program *make_daemon(void)
{
    struct program *child =
        PROGRAM("server", DO(EXEC), FOR(WORK, world.is_family ? LONG_US : FOREVER_US));
    if (draw(2) == 0) {
        child = PROGRAM("first child", FORK(child));
    }
    return PROGRAM("starter", DO(EXEC), DO(DETACH), FORK(after(OP_SETSID, child)));
}

static struct program *make_script(void)
{
    struct program *script = PROGRAM("script", DO(EXEC), DO(LOCK));
    for (uint64_t left = 1 + draw(3); left > 0; left--) {
        bool is_daemon = draw(10) == 0;
        append(script, FORK(is_daemon ? make_daemon() : make_command()));
        if (is_daemon || draw(3) != 0) {
            append(script, DO(WAIT));
        }
    }
    return script;
}

/* A server starts the job in its own process group. So it does a sibling, an orphan, and a second job that waits for the lock. */
static struct program *make_server(struct program *job)
{
    const struct program *sibling = PROGRAM("sibling", FOR(PAUSE, FOREVER_US));
    struct program *waiter = PROGRAM("waiter", DO(OPEN), FORK(sibling), FOR(PAUSE, FOREVER_US));
    if (draw(2) == 0) {
        waiter = after(OP_SETSID, waiter);
    }
    return PROGRAM("server", FORK(job), FORK(sibling), FOR(PAUSE, duration_us()),
                   FORK(PROGRAM("subshell", FORK(sibling), FORK(waiter))), FOR(PAUSE, FOREVER_US));
}

const struct program *scripts_make(void)
{
    struct program *job = make_script();
    if (draw(4) == 0) {
        job = PROGRAM("timeout", DO(EXEC), DO(PASS_TERM), FORK(job), DO(WAIT));
    }
    if (world.is_family && draw(2) == 0) {
        return after(OP_SETSID, make_server(job));
    }
    if (draw(2) == 0) {
        return after(OP_SETSID, job);
    }
    /* The session also has an earlier command, an orphan, and a later command. */
    const struct program *stranger = PROGRAM("stranger", DO(SETPGID), FOR(PAUSE, FOREVER_US));
    return PROGRAM("shell", DO(SETSID), FORK(stranger), FORK(PROGRAM("subshell", FORK(stranger))),
                   FOR(PAUSE, 2000 * MS), FORK(after(OP_SETPGID, job)), DO(WAIT), FORK(stranger),
                   FOR(PAUSE, FOREVER_US));
}
