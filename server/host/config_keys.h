/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys of the configuration file, and how each value is parsed. Thread: any.
 */
#pragma once

#include "server/host/config.h"

struct config_key {
    const char *name;
    /* Parses the value into its field. False: the value is invalid, and `error` says why. */
    bool (*take)(const struct config_key *key, const char *value, struct config *config,
                 struct buffer *error);
    size_t at; /* offset of the field in struct config */
    size_t bytes;
    uint64_t min; /* range of a numeric value */
    uint64_t max;
    bool is_repeated; /* the key may appear more than once */
    /* Older releases took quotes, and a # after a space, as part of this path. */
    bool is_literal;
};

#define CONFIG_KEYS 37u
extern const struct config_key config_keys[CONFIG_KEYS];

/* Parses a line of the section [members], whose key is the id. False: it is invalid, and `error` says why. */
bool config_take_member(const char *name, const char *value, struct config *config,
                        struct buffer *error);

/* Sets peer_listen to the member's address; the port defaults to the peer port. */
void config_listen_as(const struct raft_member *member, struct config *config);

/* True if the host is a wildcard address. */
bool config_is_any_host(const char *host);

bool config_is_same_address(const struct config_address *a, const struct config_address *b);
