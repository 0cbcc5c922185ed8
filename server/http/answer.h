/* SPDX-License-Identifier: Apache-2.0
 *
 * The handlers of the HTTP pages, one function each. Requests are anonymous, so a reply must reveal only nodes that an
 * unauthenticated client can reach, and none at all with replica->options.hides_tree. Event loop thread only; a handler
 * blocks the replica, so it must be quick.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "common/base/buffer.h"

struct time_series;
struct replica;
struct rollout_survey;
struct tree_identity;

struct question {
    struct replica *replica;
    const struct time_series *series;
    const struct rollout_survey *survey;
    const char *rest; /* the path after the name of the page */
    bool is_local;    /* the request has come through the loopback interface */
    /* Returns a query parameter of the URL, or NULL if it is absent. */
    const char *(*argument)(const struct question *question, const char *name);
    void *connection;
};

struct answer {
    unsigned status;  /* HTTP status; preset to 200 */
    const char *type; /* Content-Type */
    struct buffer body;
};

typedef enum err answer_fn(const struct question *question, struct answer *answer);

answer_fn answer_health;    /* status.c: checks that this replica answers reads */
answer_fn answer_ready;     /* status.c: checks that this replica also accepts changes */
answer_fn answer_metrics;   /* metrics.c: for Prometheus */
answer_fn answer_commands;  /* commands.c: the commands of ZooKeeper's AdminServer */
answer_fn answer_status;    /* status.c: the data of the status page */
answer_fn answer_tree;      /* browse.c: a node, its children, its data */
answer_fn answer_histories; /* histories.c: the last changes of directories */
answer_fn answer_hosts;     /* hosts.c: the hosts and the unused keys */
answer_fn answer_page;      /* page.c: the status page */
answer_fn answer_script;    /* page.c: its script */

/* True if answer_commands would list the connections, which takes long if there are thousands. */
bool commands_is_slow(const struct question *question);

/* Makes `json` the body of the answer, and releases `json`. Fails with ERR_INVALID if `json` is NULL, as json_pack
 * returns for a text that is not UTF-8. */
enum err answer_json(struct answer *answer, json_t *json);
/* Answers with the text of `err`, and a status that fits it. */
enum err answer_failure(struct answer *answer, enum err err);
/* Returns a name or path as a JSON string, with \xNN for bytes that are not text (common/base/text.h). */
json_t *json_of_name(const void *bytes, size_t len);

/* The identity of an HTTP request: an unauthenticated client. */
struct tree_identity anonymous(void);
/* Returns the path of a node, or json_null if the node no longer exists or an anonymous client cannot reach it. */
json_t *json_of_path(struct replica *replica, uint64_t ino);
/* Appends one value of a metric. The value gets the label `path`, and also the label `state` if `state` is not NULL. If
 * `path` is not a JSON string, the label shows "(other)" in place of the hidden path. */
void metric_of_path(struct buffer *out, const char *name, const json_t *path, const char *state,
                    uint64_t value);

/* Appends the metrics of the directories that have a history (histories.c). */
void histories_metrics(struct replica *replica, struct buffer *out);
