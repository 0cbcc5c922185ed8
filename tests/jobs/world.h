/* SPDX-License-Identifier: Apache-2.0
 *
 * The job simulator runs the real supervisor (fs/mount/jobs) against a model of Linux's process table, in virtual time. The
 * processes move between any two calls of the supervisor.
 *
 *     scripts.c   makes a random script that takes a lock, and the shell around it
 *     kernel.c    runs its processes
 *     server.c    plays the serving process, and ends the job
 *     tracer.c    plays the process that pauses the job
 *     calls.c     answers the supervisor's system calls and queries
 *     rules.c     judges
 *
 * The model has one lock, and neither threads, reused pids nor a watchdog. tests/locks/job_cases.bats runs such scripts on the
 * real kernel. Times are in microseconds.
 */
#pragma once

#include "fs/mount/jobs/stopper.h"

#define MS         ((uint64_t)1000)
#define START_US   (100000 * MS)
#define FOREVER_US (600000 * MS)
#define NEVER      UINT64_MAX

/* These leave room for the largest script. */
#define PROCS_MAX 64
#define STEPS_MAX 12u
#define PIPES_MAX 256

#define LOCK_ST_INO 2u

#define INIT_PID       1
#define SUPERVISOR_PID 2

enum op {
    OP_EXIT, /* follows the last step of each program */
    OP_EXEC, /* /proc blocks until the next step */
    OP_SETPGID,
    OP_JOIN, /* enters the group of the previous sibling, as in a pipeline */
    OP_SETSID,
    OP_FORK,
    OP_WAIT, /* for the last child */
    OP_PAUSE,
    OP_WORK, /* needs the lock; after SIGTERM it goes on for half a second */
    OP_LOCK,
    OP_OPEN,      /* opens the lock's file once more, as a second job that waits */
    OP_CLOSE,     /* closes the inherited descriptor of the lock */
    OP_PASS_TERM, /* from now on, SIGTERM goes to the last child */
    OP_DETACH,    /* the descendants are meant to outlive the job */
};

struct step {
    enum op op;
    uint64_t us;                 /* of OP_PAUSE and OP_WORK */
    const struct program *child; /* of OP_FORK */
};

struct program {
    const char *name;
    struct step steps[STEPS_MAX];
    size_t count;
};

struct proc {
    enum {
        PROC_GONE,
        PROC_RUNS,
        PROC_ZOMBIE
    } state;
    pid_t pid;
    pid_t parent;
    pid_t group;
    pid_t session;
    pid_t last_child;
    pid_t sibling;
    const struct step *step; /* the next one */
    uint64_t due_us;         /* of that step, or of the collection of a zombie */
    uint64_t exec_until_us;
    uint64_t work_until_us;
    enum {
        TERM_KILLS,
        TERM_IS_PASSED,
        TERM_ENDS_WORK
    } on_term;
    int signal; /* pending, or 0 */
    uint64_t signal_us;
    bool is_halted;
    bool is_paused;
    bool has_inner_signal; /* the tracer lets its signal wait */
    bool has_file;         /* a descriptor of the lock's file */
    bool is_opener;

    /* What only the judge knows. */
    pid_t creator;
    bool is_in_job;
    bool detaches;
    bool is_daemon; /* it has led a session without its parent */
    bool
        is_in_reach; /* it was paused, or living parents tied it to the job when the supervisor ended that */
    uint64_t started_us;
    uint64_t grouped_us; /* when it entered its group, which is the start of a worker */
    uint64_t orphaned_us;
    uint64_t ended_us;
};

enum load {
    LOAD_IDLE,
    LOAD_JOB,        /* the job's processes wait for CPUs */
    LOAD_SUPERVISOR, /* so does the supervisor */
    LOADS,
};

enum end {
    END_NORMAL,
    END_TERM,
    END_KILL,
    END_TERM_GROUP,
    END_KILL_GROUP,
    END_UNIT_STOP, /* SIGTERM for all processes of the job */
    END_CUT,       /* the lease runs out, and the mount returns with a new session */
    END_OUTAGE,    /* the lease runs out, and returns in the same session */
    ENDS,
};

/* From best to worst. A ROW is one of docs/reference/locks.md, "Limits of jobs". */
enum verdict {
    VERDICT_CLEAN,
    ROW_DAEMON,
    ROW_OTHER_SESSION,
    ROW_SHARED_SESSION,
    ROW_SLOW_DAEMON,
    ROW_STALLED,
    ROW_RELEASED,
    ROW_CLOSED_ORPHAN,
    BROKEN_NEEDLESS, /* an outage has ended a job that could be paused */
    BROKEN_STILL_PAUSED, /* 2 s after the lease has returned, or despite a signal from above its script */
    BROKEN_OVERLAP,  /* work has followed the end of the lock */
    BROKEN_LATE,     /* the lock has outlasted the last worker by 2 s */
    BROKEN_STRANGER, /* a process outside the job was paused or has got a signal */
    VERDICTS,
    BROKEN_FIRST = BROKEN_NEEDLESS,
};

struct world {
    uint64_t random;
    bool is_traced;
    enum load load;
    bool forgets_owners;  /* as Linux 5.13 */
    bool is_family;       /* the lock is an flock outside a lock directory */
    bool refuses_tracing; /* as Yama */
    uint64_t now_us;

    struct program programs[PROCS_MAX];
    size_t program_count;
    struct proc procs[PROCS_MAX]; /* by pid */
    pid_t next_pid;
    pid_t owners[PIPES_MAX];
    int pipe_count;

    struct job_table *table;
    bool is_woken; /* table->wake_fd is readable */
    uint64_t serve_us;
    uint64_t trace_us; /* when the tracer answers its round */
    struct {
        bool is_asked;
        pid_t taker;
        enum pause_state state; /* as the supervisor knows it */
        enum pause_state answer;
    } rows[PROCS_MAX];
    struct {
        uint64_t at_us;
        uint64_t us;
    } stalls[64]; /* the supervisor's latest */
    size_t stall_count;

    pid_t script; /* these are 0 until it takes the lock */
    pid_t group;
    pid_t session;
    enum end end;
    uint64_t end_us;
    uint64_t lapsed_us;      /* the end of the lease, or 0 */
    uint64_t returned_us;    /* when there was a lease again, or 0 */
    uint64_t group_ended_us; /* or 0; for a family, when the last descriptor was closed */
    uint64_t free_us;        /* from when another host may have the lock */
    bool is_signalled;
    bool is_overdue; /* a wrapper around the whole script has sent its signal */
    enum verdict verdict;
};

extern struct world world;

#define STALLS_MAX (sizeof world.stalls / sizeof world.stalls[0])

#define FOR_EACH_PROC(each)                                                                    \
    for (struct proc * (each) = &world.procs[INIT_PID]; (each) < world.procs + world.next_pid; \
         (each)++)

/* main.c */
uint64_t draw(uint64_t below);
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Returns the program that init starts. */
const struct program *scripts_make(void);

void kernel_boot(const struct program *program);
/* Lets time pass. With `ends_at_wake`, returns as soon as the supervisor is woken. */
void kernel_advance(uint64_t us, bool ends_at_wake);
/* Returns NULL unless the process runs or is a zombie. */
struct proc *kernel_find(pid_t pid);
bool kernel_has_member(pid_t group, bool must_run);
bool kernel_is_dying(const struct proc *proc);
void kernel_signal(struct proc *proc, int number);

/* Returns false while the process must wait for its lock. */
bool server_lock(const struct proc *proc);
/* Call after each move of a process. */
void server_watch(void);
/* Call at world.serve_us and at world.end_us. */
void server_serve(void);
void server_end_job(void);

/* Call at world.trace_us. */
void tracer_answer(void);

/* Returns false if the process works without the lock. */
bool rules_check_work(const struct proc *proc);
/* Call before the supervisor's signal takes effect. */
void rules_check_signal(const struct proc *proc, int number);
void rules_check_pause(struct proc *proc);
/* Call when the process has begun a session. */
void rules_note_session(struct proc *proc);
/* Call when a wrapper has signalled its paused child. */
void rules_check_expiry(const struct proc *wrapper, bool signal_waits);
/* Returns true once the run is over, and has its verdict. */
bool rules_check_end(void);
