/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of configuration keys. A new key needs a row here, a field in struct config and a paragraph in
 * quorumd(8).
 */
#include "server/host/config_keys.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>

#include "common/acl.h"
#include "common/check.h"
#include "common/limits.h"
#include "common/parse.h"
#include "common/version.h"

#define PEER_PORT        2888u
#define ID_MAX           65535u
#define TIMER_MS_MAX     60000u
#define DAY_MS           86400000u
#define LOG_KEEP_MIB_MIN 16u /* four segments that hold more than one group each */
#define LOG_KEEP_MIB_MAX 1048576u
#define HOST_BYTES_MAX   240u /* so that [HOST]:PORT fits into ADDRESS_BYTES_MAX */
#define SOCKET_BYTES_MAX (sizeof(((struct sockaddr_un *)0)->sun_path) - 1)

/* ---- generic parsers ---- */

/* Reports a bad value; returns false. */
static bool bad(struct buffer *error, const char *name, const char *value, const char *why)
{
    (void)buffer_printf(error, "%s = %s: %s", name, value, why);
    return false;
}

static void *field_of(const struct config_key *key, struct config *config)
{
    return (uint8_t *)config + key->at;
}

static bool take_text(const struct config_key *key, const char *value, struct config *config,
                      struct buffer *error)
{
    if (strlen(value) >= key->bytes) {
        return bad(error, key->name, value, "is too long");
    }
    memcpy(field_of(key, config), value, strlen(value) + 1);
    return true;
}

static bool take_path(const struct config_key *key, const char *value, struct config *config,
                      struct buffer *error)
{
    if (value[0] == '\0') {
        return bad(error, key->name, value, "a path is needed");
    }
    if (strlen(value) >= key->bytes) {
        return bad(error, key->name, value, "too long");
    }
    memcpy(field_of(key, config), value, strlen(value) + 1);
    return true;
}

static bool take_number(const struct config_key *key, const char *value, struct config *config,
                        struct buffer *error)
{
    uint64_t number = 0;
    char why[80];

    if (parse_u64(value, key->min, key->max, &number) != ERR_OK) {
        (void)snprintf(why, sizeof(why), "must be a number from %" PRIu64 " to %" PRIu64, key->min,
                       key->max);
        return bad(error, key->name, value, why);
    }
    if (key->bytes == sizeof(uint64_t)) {
        *(uint64_t *)field_of(key, config) = number;
    } else {
        CHECK(key->bytes == sizeof(uint32_t) && number <= UINT32_MAX);
        *(uint32_t *)field_of(key, config) = (uint32_t)number;
    }
    return true;
}

static bool take_bool(const struct config_key *key, const char *value, struct config *config,
                      struct buffer *error)
{
    bool *field = field_of(key, config);

    *field = strcasecmp(value, "true") == 0;
    return *field || strcasecmp(value, "false") == 0 ||
           bad(error, key->name, value, "must be true or false");
}

static bool parse_host_port(const char *name, const char *value, uint16_t default_port,
                            struct config_address *to, struct buffer *error)
{
    struct config_address address = {.port = 0};

    /* Refuse the host name "unix": with its port it would look like the address of a unix socket. */
    if (parse_address(value, default_port, address.host, HOST_BYTES_MAX + 1, &address.port) !=
            ERR_OK ||
        address.host[0] == '/' || strcmp(address.host, "unix") == 0) {
        return bad(error, name, value, "must be HOST, HOST:PORT or [IPV6]:PORT");
    }
    *to = address;
    return true;
}

/* ---- parsers for single keys ---- */

/* The kernel limits the path of a unix socket to SOCKET_BYTES_MAX. */
static bool take_socket(const struct config_key *key, const char *value, struct config *config,
                        struct buffer *error)
{
    if (strcasecmp(value, "none") == 0) {
        config->socket[0] = '\0';
        return true;
    }
    if (strlen(value) > SOCKET_BYTES_MAX) {
        return bad(error, key->name, value, "too long for a unix socket");
    }
    return take_path(key, value, config, error);
}

static bool take_peer_listen(const struct config_key *key, const char *value, struct config *config,
                             struct buffer *error)
{
    return parse_host_port(key->name, value, PEER_PORT, &config->peer_listen, error);
}

static bool take_http(const struct config_key *key, const char *value, struct config *config,
                      struct buffer *error)
{
    config->http_is_default = false;
    config->http.host[0] = '\0';
    return strcasecmp(value, "none") == 0 ||
           parse_host_port(key->name, value, CONFIG_HTTP_PORT, &config->http, error);
}

static bool take_listen(const struct config_key *key, const char *value, struct config *config,
                        struct buffer *error)
{
    struct config_address *address = &config->listen[config->listen_count];

    if (strcasecmp(value, "none") == 0) {
        return true;
    }
    if (config->listen_count == LISTEN_MAX) {
        return bad(error, key->name, value, "too many addresses");
    }
    if (!parse_host_port(key->name, value, CONFIG_PORT, address, error)) {
        return false;
    }
    for (size_t i = 0; i < config->listen_count; i++) {
        if (config_is_same_address(&config->listen[i], address)) {
            return bad(error, key->name, value, "this address is given twice");
        }
    }
    config->listen_count++;
    return true;
}

/* Without a port, the port of `listen` applies. */
static bool take_advertise(const struct config_key *key, const char *value, struct config *config,
                           struct buffer *error)
{
    return parse_host_port(key->name, value, /* default_port */ 0, &config->advertise, error) &&
           (!config_is_any_host(config->advertise.host) ||
            bad(error, key->name, value, "must be an address that clients can connect to"));
}

static bool take_plain(const struct config_key *key, const char *value, struct config *config,
                       struct buffer *error)
{
    config->plain_everywhere = strcasecmp(value, "everywhere") == 0;
    return config->plain_everywhere || strcasecmp(value, "loopback") == 0 ||
           bad(error, key->name, value, "must be loopback or everywhere");
}

static bool take_log_level(const struct config_key *key, const char *value, struct config *config,
                           struct buffer *error)
{
    static const char *const levels[] = {"error", "warn", "info", "debug"};

    for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        if (strcasecmp(value, levels[i]) == 0) {
            config->log_level = (enum log_level)i;
            return true;
        }
    }
    return bad(error, key->name, value, "must be error, warn, info or debug");
}

static bool take_log_keep(const struct config_key *key, const char *value, struct config *config,
                          struct buffer *error)
{
    bool is_good = take_number(key, value, config, error);

    config->log_keep_bytes *= is_good ? MIB : 1;
    return is_good;
}

static bool take_file_bytes(const struct config_key *key, const char *value, struct config *config,
                            struct buffer *error)
{
    return parse_bytes(value, key->min, key->max, &config->file_bytes_max) == ERR_OK ||
           bad(error, key->name, value, "must be a size from 1M to 64M");
}

static bool take_cache_bytes(const struct config_key *key, const char *value, struct config *config,
                             struct buffer *error)
{
    return parse_bytes(value, key->min, key->max, &config->cache_bytes_max) == ERR_OK ||
           bad(error, key->name, value, "must be a size from 1M to 64G");
}

static bool take_packet_bytes(const struct config_key *key, const char *value,
                              struct config *config, struct buffer *error)
{
    uint64_t bytes = 0;

    if (parse_bytes(value, key->min, key->max, &bytes) != ERR_OK) {
        return bad(error, key->name, value, "must be a size from 1M to 64M");
    }
    config->zookeeper.packet_bytes_max = (uint32_t)bytes;
    return true;
}

/* Accepts a comma-separated list of four-letter lowercase words, or a star. */
static bool take_words(const struct config_key *key, const char *value, struct config *config,
                       struct buffer *error)
{
    const char *at = value;

    while (*at != '\0') {
        size_t len = strcspn(at, ", ");
        if (!(len == 1 && *at == '*') &&
            !(len == 4 && strspn(at, "abcdefghijklmnopqrstuvwxyz") >= 4)) {
            return bad(error, key->name, value,
                       "must be four-letter words separated by commas, or *");
        }
        at += len;
        at += strspn(at, ", ");
    }
    return take_text(key, value, config, error);
}

static bool take_super_user(const struct config_key *key, const char *value, struct config *config,
                            struct buffer *error)
{
    bool is_sasl = strncmp(value, "sasl:", 5) == 0;

    if ((!is_sasl && strncmp(value, "x509:", 5) != 0) || value[5] == '\0') {
        return bad(error, key->name, value, "must be sasl:USER or x509:NAME");
    }
    return take_text(key, value, config, error);
}

/* Validates the ACL but stores it as text: a replica without ZooKeeper clients never uses it. */
static bool take_default_acl(const struct config_key *key, const char *value, struct config *config,
                             struct buffer *error)
{
    struct buffer list = {0};
    enum err err = acl_parse(value, strlen(value), &list);

    buffer_done(&list);
    if (err != ERR_OK || strlen(value) >= key->bytes) {
        return bad(error, key->name, value,
                   "must be SCHEME:ID:PERMISSIONS of world, digest, ip, sasl or x509, "
                   "separated by commas");
    }
    return take_text(key, value, config, error);
}

/* ---- the keys ---- */

#define FIELD(name) .at = offsetof(struct config, name), .bytes = sizeof(((struct config *)0)->name)

const struct config_key config_keys[CONFIG_KEYS] = {
    {"id", take_number, FIELD(id), .min = 1, .max = ID_MAX},
    {"data", take_path, FIELD(data), .is_literal = true},
    {"listen", take_listen, FIELD(listen), .is_repeated = true},
    {"advertise", take_advertise, FIELD(advertise)},
    {"plain", take_plain, FIELD(plain_everywhere)},
    {"socket", take_socket, FIELD(socket)},
    {"peer_listen", take_peer_listen, FIELD(peer_listen)},
    {"http", take_http, FIELD(http)},
    {"key_file", take_path, FIELD(key_file), .is_literal = true},
    {"old_key_file", take_path, FIELD(old_key_file), .is_literal = true},
    {"log_level", take_log_level, FIELD(log_level)},
    {"heartbeat_ms", take_number, FIELD(heartbeat_ms), .min = 1, .max = TIMER_MS_MAX},
    {"election_min_ms", take_number, FIELD(election_min_ms), .min = 1, .max = TIMER_MS_MAX},
    {"election_max_ms", take_number, FIELD(election_max_ms), .min = 1, .max = TIMER_MS_MAX},
    {"log_keep_mib", take_log_keep, FIELD(log_keep_bytes), .min = LOG_KEEP_MIB_MIN,
     .max = LOG_KEEP_MIB_MAX},
    {"feature_level", take_number, FIELD(feature_level), .min = FEATURE_BASE,
     .max = FEATURE_LEVEL_MAX},
    {"file_bytes_max", take_file_bytes, FIELD(file_bytes_max), .min = FILE_BYTES_MAX,
     .max = FILE_BYTES_LIMIT},
    {"cache_bytes_max", take_cache_bytes, FIELD(cache_bytes_max), .min = MIB,
     .max = 64 * (uint64_t)KIB * MIB},
    {"container_check_ms", take_number, FIELD(container_check_ms), .min = 1, .max = DAY_MS},
    {"tls_cert", take_path, FIELD(tls_cert)},
    {"tls_key", take_path, FIELD(tls_key)},
    {"tls_ca", take_path, FIELD(tls_ca)},
    {"zk_words", take_words, FIELD(zookeeper.words)},
    {"zk_connections_max", take_number, FIELD(zookeeper.connections_max), .min = 0,
     .max = CONNECTIONS_MAX},
    {"jute_maxbuffer", take_packet_bytes, FIELD(zookeeper.packet_bytes_max), .min = FILE_BYTES_MAX,
     .max = FILE_BYTES_LIMIT},
    {"zk_timeout_ms_min", take_number, FIELD(zookeeper.timeout_ms_min),
     .min = SESSION_TIMEOUT_MS_MIN, .max = SESSION_TIMEOUT_MS_MAX},
    {"zk_timeout_ms_max", take_number, FIELD(zookeeper.timeout_ms_max),
     .min = SESSION_TIMEOUT_MS_MIN, .max = SESSION_TIMEOUT_MS_MAX},
    {"zk_super_digest", take_text, FIELD(zookeeper.super_digest)},
    {"zk_super_user", take_super_user, FIELD(zookeeper.super_user)},
    {"zk_read_only", take_bool, FIELD(zookeeper.read_only)},
    {"zk_reconfig_enabled", take_bool, FIELD(zookeeper.reconfig_enabled)},
    {"zk_default_acl", take_default_acl, FIELD(zookeeper.default_acl)},
    {"zk_enforce_quota", take_bool, FIELD(zookeeper.enforce_quota)},
    {"zk_sasl_users", take_path, FIELD(sasl_users)},
    {"zk_sasl_keytab", take_path, FIELD(sasl_keytab)},
    {"zk_sasl_remove_host", take_bool, FIELD(sasl_remove_host)},
    {"zk_sasl_remove_realm", take_bool, FIELD(sasl_remove_realm)},
};

/* ---- addresses of members ---- */

bool config_is_any_host(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

bool config_is_same_address(const struct config_address *a, const struct config_address *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

bool config_take_member(const char *name, const char *value, struct config *config,
                        struct buffer *error)
{
    struct raft_members *members = &config->members;
    struct config_address address = {.port = 0};
    uint64_t id = 0;
    size_t at = 0;

    if (parse_u64(name, 1, ID_MAX, &id) != ERR_OK) {
        return bad(error, name, value, "a member's id must be a number from 1 to 65535");
    }
    if (members->count == MEMBERS_MAX) {
        return bad(error, name, value, "too many members");
    }
    if (!parse_host_port(name, value, PEER_PORT, &address, error)) {
        return false;
    }
    while (at < members->count && members->member[at].id < id) {
        at++;
    }
    if (at < members->count && members->member[at].id == id) {
        return bad(error, name, value, "this member is given twice");
    }
    memmove(&members->member[at + 1], &members->member[at],
            (members->count - at) * sizeof(members->member[0]));
    members->member[at] = (struct raft_member){.id = id, .voter = true};
    (void)snprintf(members->member[at].address, sizeof(members->member[at].address),
                   strchr(address.host, ':') != NULL ? "[%.240s]:%u" : "%.240s:%u", address.host,
                   (unsigned)address.port);
    members->count++;
    return true;
}

void config_listen_as(const struct raft_member *member, struct config *config)
{
    struct config_address *to = &config->peer_listen;
    enum err err = parse_address(member->address, PEER_PORT, to->host, sizeof(to->host), &to->port);

    CHECK_OP(err, ==, ERR_OK); /* config_take_member made this text */
}
