/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for the benchmarks. They end the program with a message on any error: with status 2 for a wrong command line,
 * otherwise with 1.
 */
#pragma once

#include "fs/client/client.h"

/* Exactly one of number, text and flag is set. */
struct load_option {
    const char *name;
    uint64_t *number;
    uint64_t min;
    uint64_t max;
    char **text;
    bool *flag;
};

/* Parses the options, whose table ends with an empty row, and returns the first other argument or "". There must be
 * `operands` of those. --help prints `usage`. */
const char *load_options(int argc, char **argv, const struct load_option *options, int operands,
                         const char *usage);

uint64_t load_number(const char *text, uint64_t min, uint64_t max);

/* Splits a list at its commas, in place, into at most `max` items. Returns their number, 0 for NULL. */
size_t load_split(char *list, char **items, size_t max);

void load_check(enum err err);
void load_raise_file_limit(void);
double load_ms_since(uint64_t begin_ns); /* `begin_ns` is from clock_monotonic_ns */
uint64_t load_resident_bytes(const char *pid);

/* Reads a key file into static memory. Returns NULL if `path` is NULL. */
const struct tls_psk *load_key(const char *path);

/* Returns a client with a session. It tries the `count` servers in turn, starting with number `first` modulo `count`. */
struct client *load_connect(uv_loop_t *loop, struct client_options options, char *const *servers,
                            size_t count, size_t first);

/* Sends a request that may take a minute. */
void load_call(struct client *client, Wire__Request *request, client_answer_fn *done, void *arg);
