/* SPDX-License-Identifier: Apache-2.0
 *
 * The read-only commands of ZooKeeper 3.8's AdminServer, with the same names and keys, so that existing dashboards
 * and scripts work. Most convert the output of a four-letter word to JSON.
 *
 * While srvr says that the replica does not serve, so does the `error` of each command except environment and voting_view.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/base/state.h"
#include "server/ensemble/health.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reconfig.h"
#include "server/http/answer.h"
#include "server/zk/zk.h"

/* ---- output of four-letter words ---- */

/* Converts a key: dataDirSize becomes data_dir_size, and zk_uptime becomes uptime. */
static void put_key(char *to, size_t to_bytes, const char *key, size_t len)
{
    size_t at = 0;

    if (len > 3 && strncmp(key, "zk_", 3) == 0) {
        key += 3;
        len -= 3;
    }
    for (size_t i = 0; i < len && at + 2 < to_bytes; i++) {
        if (isupper((unsigned char)key[i])) {
            to[at++] = '_';
        }
        to[at++] = (char)tolower((unsigned char)key[i]);
    }
    to[at] = '\0';
}

static json_t *value_of(const char *text)
{
    json_t *json = json_loads(text, JSON_DECODE_ANY, NULL);

    if (json_is_number(json)) {
        return json;
    }
    json_decref(json);
    return json_of_name(text, strlen(text));
}

/* Returns the output of a four-letter word as a C string that `memory` owns, or "" for an unknown word. */
static char *text_of(struct replica *replica, const char *word, struct buffer *memory)
{
    (void)zk_word_text(replica, word, memory);
    buffer_append_u8(memory, '\0');
    return (char *)memory->data;
}

/* Adds the output of a four-letter word to `to`. Each line is a key, a separator and a value. */
static void add_word(struct replica *replica, json_t *to, const char *word)
{
    struct buffer memory = {0};
    char *text = text_of(replica, word, &memory);
    char *next = NULL;

    for (char *line = text; line != NULL; line = next) {
        size_t len = strcspn(line, "=\t:\n");
        const char *value = line + len + strspn(line + len, "=\t: ");
        char key[64];
        next = strchr(line, '\n');
        if (next != NULL) {
            *next++ = '\0';
        }
        put_key(key, sizeof(key), line, len);
        if (*value != '\0') {
            (void)json_object_set_new(to, key, value_of(value));
        }
    }
    buffer_done(&memory);
}

/* ---- commands ---- */

static void put_read_only(struct replica *replica, json_t *to)
{
    struct health health;

    health_evaluate(replica, &health);
    (void)json_object_set_new(to, "read_only", json_boolean(health.state == HEALTH_NO_CHANGES));
}

static void put_leader(struct replica *replica, json_t *to)
{
    const struct raft_member *leader = raft_members_find(members_now(replica), replica->leader);
    const char *address = leader != NULL ? leader->address : "";
    const char *colon = strrchr(address, ':');

    (void)json_object_set_new(to, "is_leader",
                              json_boolean(replica->leader == replica->identity.id));
    (void)json_object_set_new(to, "leader_id", json_integer((json_int_t)replica->leader));
    (void)json_object_set_new(
        to, "leader_ip",
        json_of_name(address, colon != NULL ? (size_t)(colon - address) : strlen(address)));
}

static json_t *sizes_of(const json_t *monitor)
{
    return json_pack("{s:O?, s:O?, s:O?}", "last_buffer_size",
                     json_object_get(monitor, "last_client_response_size"), "min_buffer_size",
                     json_object_get(monitor, "min_client_response_size"), "max_buffer_size",
                     json_object_get(monitor, "max_client_response_size"));
}

/* Adds the server statistics. They are the figures of the command `monitor`, partly under other names. */
static void put_stats(struct replica *replica, json_t *to)
{
    static const char *const same[] = {
        "packets_sent", "packets_received", "server_state", "outstanding_requests", "avg_latency",
        "max_latency",  "min_latency",      "uptime",       "auth_failed_count"};
    json_t *monitor = json_object();
    json_t *stats = json_object();
    json_t *dirs = json_object();

    add_word(replica, monitor, "mntr");
    add_word(replica, dirs, "dirs");
    for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
        (void)json_object_set(stats, same[i], json_object_get(monitor, same[i]));
    }
    (void)json_object_set(stats, "num_alive_client_connections",
                          json_object_get(monitor, "num_alive_connections"));
    (void)json_object_set(stats, "data_dir_size", json_object_get(dirs, "datadir_size"));
    (void)json_object_set(stats, "log_dir_size", json_object_get(dirs, "logdir_size"));
    (void)json_object_set_new(
        stats, "last_processed_zxid",
        json_integer((json_int_t)tree_zookeeper_zxid(replica->tree, replica->applied_index)));
    (void)json_object_set_new(stats, "client_response_stats", sizes_of(monitor));
    (void)json_object_set(to, "version", json_object_get(monitor, "version"));
    put_read_only(replica, to);
    (void)json_object_set_new(to, "server_stats", stats);
    (void)json_object_set_new(to, "client_response", sizes_of(monitor));
    (void)json_object_set(to, "node_count", json_object_get(monitor, "znode_count"));
    json_decref(monitor);
    json_decref(dirs);
}

/* ---- connections ---- */

struct listing {
    json_t *connections;
    bool has_details;
};

static void add_connection(void *arg, const struct zk_connection *connection)
{
    struct listing *listing = arg;
    json_t *json =
        json_pack("{s:o, s:i, s:I, s:I, s:I}", "remote_socket_address",
                  json_of_name(connection->address, strlen(connection->address)), "interest_ops",
                  connection->is_read ? 1 : 0, "outstanding_requests",
                  (json_int_t)connection->outstanding, "packets_received",
                  (json_int_t)connection->received, "packets_sent", (json_int_t)connection->sent);

    if (listing->has_details && connection->session != 0) {
        (void)json_object_update_new(
            json,
            json_pack("{s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "session_id",
                      (json_int_t)connection->session, "last_operation", connection->last_operation,
                      "established", (json_int_t)connection->established_ms, "session_timeout",
                      (json_int_t)connection->timeout_ms, "last_cxid",
                      (json_int_t)connection->last_xid, "last_zxid",
                      (json_int_t)connection->last_zxid, "last_response_time",
                      (json_int_t)connection->last_answered_ms, "last_latency",
                      (json_int_t)connection->last_latency_ms, "min_latency",
                      (json_int_t)connection->min_latency_ms, "avg_latency",
                      (json_int_t)connection->average_latency_ms, "max_latency",
                      (json_int_t)connection->max_latency_ms));
    }
    (void)json_array_append_new(listing->connections, json);
}

/* ZooKeeper lists the clients of its second, secure port apart. A replica has one port for all. */
static void put_connections(struct replica *replica, json_t *to, bool has_details)
{
    struct listing listing = {.connections = json_array(), .has_details = has_details};

    zk_connections(replica, add_connection, &listing);
    (void)json_object_set_new(to, "connections", listing.connections);
    (void)json_object_set_new(to, "secure_connections", json_array());
}

/* Returns NULL if the client port would give this caller the connections for `word`, or else the reason why not. */
static const char *connections_refusal(const struct question *question, const char *word)
{
    if (!zk_word_is_allowed(question->replica, word)) {
        return "Connections are not listed: add cons to zk_words";
    }
    if (question->replica->options.requires_login && !question->is_local) {
        return "Connections are not listed for other hosts with plain = login: ask on the "
               "replica's host";
    }
    return NULL;
}

/* ---- the ensemble and the watches ---- */

static void put_voters(struct replica *replica, json_t *to)
{
    const struct raft_members *members = members_now(replica);
    struct quorum_servers servers = {.count = 0};
    json_t *config = json_object();

    reconfig_servers(replica, members, &servers);
    for (size_t i = 0; i < members->count; i++) {
        char id[24];
        (void)snprintf(id, sizeof(id), "%" PRIu64, members->member[i].id);
        if (members->member[i].voter) {
            (void)json_object_set_new(config, id,
                                      json_pack("{s:[s], s:[s], s:s, s:s}", "server_addresses",
                                                members->member[i].address, "election_addresses",
                                                members->member[i].address, "client_address",
                                                servers.server[i].clients, "learner_type",
                                                "participant"));
        }
    }
    (void)json_object_set_new(to, "current_config", config);
}

static void put_watches(struct replica *replica, json_t *to)
{
    static const char *const keys[] = {"num_connections", "num_paths", "num_total_watches"};
    struct buffer memory = {0};
    char *text = text_of(replica, "wchs", &memory);

    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        unsigned long number = strtoul(text + strcspn(text, "0123456789"), &text, 10);
        (void)json_object_set_new(to, keys[i], json_integer((json_int_t)number));
    }
    buffer_done(&memory);
}

/* ---- the table ---- */

static const struct command {
    const char *name;
    const char *aliases[2];
    bool always;      /* also answered while this replica does not serve */
    const char *word; /* the four-letter word that supplies the result; NULL: none */
    void (*put)(struct replica *replica, json_t *to); /* NULL: none */
    /* The command lists the connections if this four-letter word is allowed. NULL: it lists none. */
    const char *listing_word;
} commands[] = {
    {"configuration", {"conf", "config"}, .word = "conf"},
    {"connections", {"cons"}, .listing_word = "cons"},
    {"dirs", .word = "dirs"},
    {"environment", {"env", "envi"}, .always = true, .word = "envi"},
    {"is_read_only", {"isro"}, .put = put_read_only},
    {"leader", {"lead"}, .put = put_leader},
    {"monitor", {"mntr"}, .word = "mntr"},
    {.name = "ruok"},
    {"server_stats", {"srvr"}, .put = put_stats},
    {"stats", {"stat"}, .put = put_stats, .listing_word = "stat"},
    {"voting_view", {"voting"}, .always = true, .put = put_voters},
    {"watch_summary", {"wchs"}, .put = put_watches},
};
#define COMMANDS (sizeof(commands) / sizeof(commands[0]))

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < COMMANDS; i++) {
        const struct command *command = &commands[i];
        if (strcmp(command->name, name) == 0 ||
            (command->aliases[0] != NULL && strcmp(command->aliases[0], name) == 0) ||
            (command->aliases[1] != NULL && strcmp(command->aliases[1], name) == 0)) {
            return command;
        }
    }
    return NULL;
}

static void list_commands(struct answer *answer)
{
    answer->type = "text/html";
    for (size_t i = 0; i < COMMANDS; i++) {
        buffer_printf(&answer->body, "<a href=\"/commands/%s\">%s</a>\n<br/>\n", commands[i].name,
                      commands[i].name);
    }
}

/* Adds the result to `to`. Returns NULL, or the error. */
static const char *run(const struct question *question, const struct command *command, json_t *to)
{
    if (!command->always && !zk_is_serving(question->replica)) {
        return "This ZooKeeper instance is not currently serving requests";
    }
    if (command->word != NULL) {
        add_word(question->replica, to, command->word);
    } else if (command->put != NULL) {
        command->put(question->replica, to);
    }
    if (command->listing_word == NULL) {
        return NULL;
    }
    bool only_lists = command->put == NULL;
    const char *refusal = connections_refusal(question, command->listing_word);
    if (refusal == NULL) {
        put_connections(question->replica, to, /* has_details */ only_lists);
    }
    return only_lists ? refusal : NULL;
}

static const char *name_of_command(const struct question *question)
{
    return question->rest + strspn(question->rest, "/");
}

bool commands_is_slow(const struct question *question)
{
    const struct command *command = find_command(name_of_command(question));

    return command != NULL && command->listing_word != NULL &&
           connections_refusal(question, command->listing_word) == NULL;
}

enum err answer_commands(const struct question *question, struct answer *answer)
{
    const char *name = name_of_command(question);
    const struct command *command = find_command(name);
    json_t *error = NULL;

    if (*name == '\0') {
        list_commands(answer);
        return ERR_OK;
    }
    json_t *json = json_object();
    if (command == NULL) {
        error = json_sprintf("Unknown command: %s", name);
    } else {
        const char *text = run(question, command, json);
        error = text != NULL ? json_string(text) : json_null();
    }
    (void)json_object_set_new(json, "command", json_string(command != NULL ? command->name : name));
    (void)json_object_set_new(json, "error", error);
    return answer_json(answer, json);
}
