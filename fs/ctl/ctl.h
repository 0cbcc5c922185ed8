/* SPDX-License-Identifier: Apache-2.0
 *
 * State and helpers that the commands of quorumctl share. One process runs one command, once.
 */
#pragma once

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include <uv.h>

#include "fs/client/client.h"
#include "fs/ctl/print.h"

/* Exit codes. */
enum ctl_exit {
    CTL_OK = 0,
    CTL_FAILED = 1, /* reported on stderr */
    CTL_USAGE = 2,
    CTL_REFUSED = 3,    /* rollout: a host has refused the change */
    CTL_INCOMPLETE = 4, /* rollout: too few hosts have the change */
    /* For commands that run a program. They pass the program's own exit code on unchanged. */
    CTL_NOT_ACQUIRED = 122, /* the lock was not acquired in time */
    CTL_LOST = 123,         /* the lock was lost, and the program was terminated */
    CTL_BROKEN = 125,       /* quorumctl failed before the program ran, or while supervising it */
    CTL_NOT_RUN = 126,      /* the program exists but cannot be run */
    CTL_NOT_FOUND = 127,    /* there is no such program */
    CTL_SIGNAL = 128,       /* plus the number of the signal that ended the program or the wait */
};

#define CTL_OPTIONS_MAX   12u
#define CTL_ARGUMENTS_MAX INT_MAX /* arguments of a program; the kernel's limit is lower */
#define CTL_LIST_MAX      64u     /* values of an option that may be given more than once */
#define CTL_SIGNALS       3u

/* An option of one command. */
struct ctl_option {
    /* Index into `given` and `value`; 0 ends the list. Below ' ': the option has only a long name. */
    char letter;
    const char *long_name; /* NULL: none */
    bool has_value;
};

/* Answers that are freed together. Starts zeroed. */
struct answers {
    Wire__Answer **items;
    size_t count;
};

struct ctl {
    const struct command *command;
    int argc; /* the arguments of the command, without its name and options */
    char **argv;
    const char *servers;  /* "" until it is known */
    const char *key_file; /* this host's key; NULL: none */
    bool key_given;       /* --key was given; it overrides a mount's key */
    bool json;
    uint32_t timeout_ms;
    bool given[128];        /* options of the command, by letter */
    const char *value[128]; /* the last value of each option */
    /* all values of the command's option `many`, NULL-terminated */
    const char *list[CTL_LIST_MAX + 1];
    size_t list_count;
    bool dashes;       /* -- preceded the remaining arguments */
    const char *mount; /* the value of --mount */
    /* Ends all waits: ctl_ask then returns ERR_CANCELED, unless the answer came first. */
    bool interrupted;
    struct buffer servers_found; /* servers of the mount that was named */
    struct buffer key_found;     /* key file of that mount */
    struct buffer mountpoint;    /* paths below it are paths of the tree; empty: none */
    struct buffer subtree;       /* the directory of the tree that is mounted there */
    struct buffer path;          /* the path in the tree that the command works on */
    bool is_ensemble_chosen;     /* --server or --mount has chosen the ensemble */
    uv_loop_t loop;
    bool loop_open;
    uv_timer_t timer; /* ends a ctl_wait */
    uv_signal_t signals[CTL_SIGNALS];
    size_t signal_count;
    struct client *client;
    struct answers answers; /* of ctl_fetch */
    /* for `status`: the health report of a replica that is not serving; NULL: none */
    Wire__Answer *last_health;
};

/* The address of the node that the command works on. */
#define AT_TARGET(ctl) AT_PATH((ctl)->path.data, (ctl)->path.len)

/* A command. Each is defined at the end of its file. */
struct command {
    const char *name;
    const char *arguments; /* for the usage line */
    const char *summary;   /* one line for the list of commands */
    const char *help;      /* a description, then the options; 80 columns */
    struct ctl_option options[CTL_OPTIONS_MAX];
    char many; /* the option that may be given more than once: all its values are in `list` */
    int arguments_min;
    int arguments_max;
    enum ctl_exit failed; /* exit code of a failure; 0: CTL_FAILED */
    enum ctl_exit (*run)(struct ctl *ctl);
};

extern const struct command command_status;
extern const struct command command_members;
extern const struct command command_ls;
extern const struct command command_stat;
extern const struct command command_get;
extern const struct command command_set;
extern const struct command command_create;
extern const struct command command_rm;
extern const struct command command_mv;
extern const struct command command_sync;
extern const struct command command_watch;
extern const struct command command_rollout;
extern const struct command command_lock;
extern const struct command command_run;
extern const struct command command_elect;
extern const struct command command_session;
extern const struct command command_snapshot;
extern const struct command command_restore;
extern const struct command command_history;
extern const struct command command_log;
extern const struct command command_diff;
extern const struct command command_quota;
extern const struct command command_acl;
extern const struct command command_key;
extern const struct command command_ca;
extern const struct command command_import;
extern const struct command command_export;
extern const struct command command_setup;
extern const struct command command_locks;
extern const struct command command_top;
extern const struct command command_slow;

/* ---- ctl.c ---- */

/* The main function of quorumctl. */
int ctl_main(int argc, char **argv);

/* Prints one line on stderr, followed by "Try ... --help". Returns CTL_USAGE. */
enum ctl_exit ctl_usage(const struct ctl *ctl, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints an error such as "quorumctl: create /a: the node exists (EXISTS)" on stderr. With --json it also prints an
 * object on stdout. `path` may be NULL. Returns the command's exit code for it. */
enum ctl_exit ctl_fail(const struct ctl *ctl, const char *path, enum err err);

/* Like ctl_fail, but with --json adds the error to `object`, which is freed. NULL: a new object. */
enum ctl_exit ctl_fail_with(const struct ctl *ctl, const char *path, enum err err, json_t *object);

/* Like ctl_fail, with a text that says more than the error's own. */
enum ctl_exit ctl_fail_because(const struct ctl *ctl, const char *path, enum err err,
                               const char *format, ...) __attribute__((format(printf, 4, 5)));

/* The command's exit code for a failure. */
enum ctl_exit ctl_failed(const struct ctl *ctl);

/* CTL_OK if `err` is ERR_OK, else ctl_fail. */
enum ctl_exit ctl_end(const struct ctl *ctl, const char *path, enum err err);

/* Parses the value of an option, if it was given. False: "'VALUE' is not `what`" was reported; exit with CTL_USAGE. */
bool ctl_number(const struct ctl *ctl, int option, uint64_t min, uint64_t max, uint64_t *out,
                const char *what, ...) __attribute__((format(printf, 6, 7)));

/* Parses -v VERSION into the fields of an operation. False: reported on stderr; exit with CTL_USAGE. */
bool ctl_version(const struct ctl *ctl, protobuf_c_boolean *out_given, uint32_t *out_version);

/* ---- ask.c ---- */

/* Connects, with a session if the command writes. Call once. False: reported on stderr. */
bool ctl_connect(struct ctl *ctl, bool session);

/* Like ctl_connect, with full client options; servers and program are filled in here. */
bool ctl_connect_as(struct ctl *ctl, const struct client_options *options);

/* Makes a further client after ctl_connect, as ctl_connect_as does. The caller closes it. */
bool ctl_client_new(struct ctl *ctl, const struct client_options *options, struct client **out);

/* Starts a command on a node: resolves `argument` into ctl->path and connects. False: reported on stderr. */
bool ctl_open(struct ctl *ctl, const char *argument, bool session);

/* From now on the signal sets ctl->interrupted instead of ending the program. Call after ctl_connect. */
void ctl_catch_signal(struct ctl *ctl, int number);
void ctl_catch_signals(struct ctl *ctl); /* INT, TERM and HUP */

/* Runs the loop until something happens, or until `until_ms` of the loop's clock. UINT64_MAX: no limit. */
void ctl_wait(struct ctl *ctl, uint64_t until_ms);

/* Runs the loop for a moment; the pause between two polls. */
void ctl_pause(struct ctl *ctl);

/* Sends a request and waits. With ERR_OK *out is a copy of the answer, for ctl_free; else NULL. `out` may be NULL. */
enum err ctl_ask(struct ctl *ctl, Wire__Request *request, Wire__Answer **out);

/* Like ctl_ask, but *out also gets the answer that came with an error, if any. */
enum err ctl_ask_details(struct ctl *ctl, Wire__Request *request, Wire__Answer **out);

/* Like ctl_ask_details, but the answer lives until the command ends, and the caller does not free it. Not for polls. */
enum err ctl_fetch(struct ctl *ctl, Wire__Request *request, Wire__Answer **out);

/* Like ctl_fetch, but the answer lives until answers_done. */
enum err answers_fetch(struct answers *answers, struct ctl *ctl, Wire__Request *request,
                       Wire__Answer **out);
void answers_done(struct answers *answers);

/* ERR_OLD_REPLICAS if the ensemble is below this feature level; otherwise as ctl_ask. */
enum err ctl_require_level(struct ctl *ctl, uint32_t level);

/* Copies an answer into *out, for ctl_free. ERR_MEMORY: *out is NULL. */
enum err ctl_copy(const Wire__Answer *answer, Wire__Answer **out);
void ctl_free(Wire__Answer *answer); /* NULL is fine */

/* These compare two fields of answers bytewise. */
int ctl_compare(ProtobufCBinaryData a, ProtobufCBinaryData b);
bool ctl_is_equal(ProtobufCBinaryData a, ProtobufCBinaryData b);

/* Reads standard input if `text` is "-", else takes the text itself. ERR_FILE_TOO_BIG above bytes_max. */
enum err ctl_data(const char *text, size_t bytes_max, struct buffer *out);

/* Ends the session and the loop. */
void ctl_close(struct ctl *ctl);

/* Changes that are in flight together, so that they do not each wait for a disk flush. The ensemble applies them in the
 * order in which they were sent. */
struct pipeline {
    struct ctl *ctl;
    enum err harmless; /* error to ignore: another client has already made the change */
    size_t count;      /* changes not answered yet */
    uint64_t done;     /* changes that have succeeded */
    enum err err;      /* the first error; ERR_TIMEOUT (unknown outcome) overrides any other */
};

/* Sends a change, waiting first if too many are in flight. If this returns an error, the change was not sent. */
enum err pipeline_send(struct pipeline *pipeline, Wire__Request *request);

/* Waits for all answers. Returns pipeline->err. */
enum err pipeline_wait(struct pipeline *pipeline);

/* ---- place.c ---- */

/* Handles --mount PATH: selects the ensemble that is mounted there. False: reported on stderr. */
bool ctl_use_mount(struct ctl *ctl, const char *path);

/* Converts an argument to a path in the tree, as a C string in `out`. ERR_BAD_NAME,
 * ERR_NAME_TOO_LONG. Without --server and --mount, a path inside a quorumfs mount also selects that
 * mount's ensemble. Call before ctl_connect. */
enum err ctl_path(struct ctl *ctl, const char *argument, struct buffer *out);

/* Returns $TMPDIR, or `fallback` if that is unset or empty. */
const char *ctl_temporary_folder(const char *fallback);
