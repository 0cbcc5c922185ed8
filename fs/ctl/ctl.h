/* SPDX-License-Identifier: Apache-2.0
 *
 * What the commands of quorumctl share: one process runs one command, once.
 */
#ifndef QUORUMFS_CTL_H
#define QUORUMFS_CTL_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <jansson.h>
#include <uv.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/wire.h"
#include "fs/client/client.h"

/* Exit codes. */
enum ctl_exit {
    CTL_OK = 0,
    CTL_FAILED = 1, /* said on stderr */
    CTL_USAGE = 2,
    /* Of the commands that run a program. They return the exit code of the program as it is. */
    CTL_NOT_GOT = 122,   /* the lock, in the time given */
    CTL_LOST = 123,      /* the lock, and the program was ended */
    CTL_BROKEN = 125,    /* it failed before the program ran, or could not watch it to its end */
    CTL_NOT_RUN = 126,   /* the program is there and cannot be run */
    CTL_NOT_FOUND = 127, /* there is no such program */
    CTL_SIGNAL = 128,    /* and the number of the signal that ended the program, or the wait */
};

#define CTL_OPTIONS_MAX   12u
#define CTL_ARGUMENTS_MAX INT_MAX /* of a program: the kernel's limit is lower */
#define CTL_LIST_MAX      64u     /* values of an option that may be given more than once */
#define CTL_SIGNALS       3u

/* An option of one command. */
struct ctl_option {
    char letter; /* 0 ends the list; how `given` and `value` find it. Below ' ': not a letter of the
                    command line, the option has its long name only */
    const char *long_name; /* NULL: none */
    bool has_value;
};

struct ctl {
    const struct command *command;
    const char *servers;  /* "" until it is known */
    const char *key_file; /* with the key of this host; NULL: it has none */
    bool key_given;       /* by --key, which that of a mount does not replace */
    bool json;
    uint32_t timeout_ms;
    bool given[128];                    /* options of the command, by letter */
    const char *value[128];             /* and their values, the last ones */
    const char *list[CTL_LIST_MAX + 1]; /* all values of the option `many` of the command, ended
                                           by a NULL */
    size_t list_count;
    bool dashes;       /* -- stood before what is left */
    const char *mount; /* of --mount */
    bool hurry;        /* ctl_ask gives up: ERR_CANCELED, or ERR_OK if the answer came first */
    uv_signal_t signals[CTL_SIGNALS]; /* of ctl_catch_signals */
    struct buffer servers_found;      /* of the mount that was named */
    struct buffer key_found;          /* the same: its key file */
    struct buffer mountpoint;         /* paths below it are paths of the tree; empty: none */
    struct buffer subtree;            /* which directory of the tree it shows */
    struct buffer path;               /* of ctl_open */
    bool places_known;                /* --server or --mount says which ensemble to ask */
    uv_loop_t loop;
    bool loop_open;
    struct client *client;
    Wire__Answer
        *waiting; /* of `status`: the health of a replica that does not serve; NULL: none */
};

/* A command. Its file ends with this struct. */
struct command {
    const char *name;
    const char *arguments; /* for the usage line */
    const char *summary;   /* one line for the list of commands */
    const char *help;      /* what it does, then its options; 80 columns */
    struct ctl_option options[CTL_OPTIONS_MAX];
    char many; /* the option that may be given more than once: all its values are in `list` */
    int arguments_min;
    int arguments_max;
    enum ctl_exit failed; /* exit code of a failure; 0: CTL_FAILED */
    enum ctl_exit (*run)(struct ctl *ctl, int argc, char **argv); /* the arguments only */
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
extern const struct command command_lock;
extern const struct command command_run;
extern const struct command command_elect;
extern const struct command command_session;
extern const struct command command_snapshot;
extern const struct command command_restore;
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

/* The whole program. */
int ctl_main(int argc, char **argv);

/* One line on stderr and "Try ... --help". Returns CTL_USAGE. */
enum ctl_exit ctl_usage(const struct ctl *ctl, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* "quorumctl: create /a: the node exists (EXISTS)", with --json also as an object on stdout.
 * `path` may be NULL. Returns the command's exit code for it. */
enum ctl_exit ctl_fail(const struct ctl *ctl, const char *path, enum err err);

/* The same; with --json the error is added to `object`, which is freed. NULL: a new one. */
enum ctl_exit ctl_fail_with(const struct ctl *ctl, const char *path, enum err err, json_t *object);

/* That exit code. */
enum ctl_exit ctl_failed(const struct ctl *ctl);

/* The same at the end of a command: CTL_OK without an error. */
enum ctl_exit ctl_end(const struct ctl *ctl, const char *path, enum err err);

/* The value of -v VERSION, for the fields of an operation. False: said on stderr, CTL_USAGE. */
bool ctl_version(const struct ctl *ctl, protobuf_c_boolean *out_given, uint32_t *out_version);

/* ---- ask.c ---- */

/* Connects; `session`: for writes. False: said on stderr. Once. */
bool ctl_connect(struct ctl *ctl, bool session);

/* The same with more of the options of a client; servers and program are filled in here. */
bool ctl_connect_as(struct ctl *ctl, const struct client_options *options);

/* Begins a command about a node: puts its path of the tree into ctl->path and connects. False:
 * said on stderr. */
bool ctl_open(struct ctl *ctl, const char *argument, bool session);

/* From now on INT, TERM and HUP set ctl->hurry instead of ending the program. After ctl_connect. */
void ctl_catch_signals(struct ctl *ctl);

/* Waits a moment: between two looks whether something has ended. */
void ctl_pause(struct ctl *ctl);

/* Asks and waits. With ERR_OK *out is a copy of the answer, for ctl_free; NULL else. `out` may be NULL. */
enum err ctl_ask(struct ctl *ctl, Wire__Request *request, Wire__Answer **out);

/* *out is for ctl_free. ERR_MEMORY: it is NULL. */
enum err ctl_copy(const Wire__Answer *answer, Wire__Answer **out);
void ctl_free(Wire__Answer *answer); /* NULL is fine */

/* All of standard input, or the text itself if it is not "-". ERR_FILE_TOO_BIG above bytes_max. */
enum err ctl_data(const char *text, size_t bytes_max, struct buffer *out);

/* The whole data of one version of a node, in `data`. *out: an answer with its attr, for ctl_free;
 * NULL or set also with an error. (get.c) */
enum err ctl_read_data(struct ctl *ctl, const struct buffer *path, struct buffer *data,
                       Wire__Answer **out);

/* Ends the session and the loop. */
void ctl_close(struct ctl *ctl);

/* ---- place.c ---- */

/* --mount PATH: which ensemble that mount shows. False: said on stderr. */
bool ctl_use_mount(struct ctl *ctl, const char *path);

/* From an argument to a path of the tree, in `out` (a C string). ERR_BAD_NAME, ERR_NAME_TOO_LONG.
 * Without --server and --mount, a path in a mount of ours means that ensemble. Before
 * ctl_connect. */
enum err ctl_path(struct ctl *ctl, const char *argument, struct buffer *out);

/* ---- print.c ---- */

/* Unprintable bytes and backslashes as \xNN, so that a name is one line; UTF-8 stays. */
void ctl_print_name(const void *bytes, size_t len);

/* Puts the bytes under `key` as text if they are UTF-8, else under `key`_hex. */
void ctl_json_bytes(json_t *object, const char *key, const void *bytes, size_t len);
json_t *ctl_json_attr(const Wire__Attr *attr);
void ctl_json_number(json_t *object, const char *key, uint64_t value);

/* Prints and frees. */
void ctl_json_print(json_t *value);

/* "drwxr-xr-x" into 11 bytes. */
void ctl_mode_text(const Wire__Attr *attr, char out[11]);

/* "2026-01-31 12:00:00.123456789 UTC" into 40 bytes. */
void ctl_time_text(int64_t time_ns, char out[40]);

#endif
