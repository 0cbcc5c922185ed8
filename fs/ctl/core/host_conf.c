/* SPDX-License-Identifier: Apache-2.0
 *
 * See host_conf.h. A valid file is also a valid part of a watch file.
 */
#include "fs/ctl/core/host_conf.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "common/base/nearest.h"
#include "fs/client/servers.h"

#define REFUSE(error, ...) (buffer_printf(error, __VA_ARGS__), false)

static bool check_server(const char *value, struct buffer *error)
{
    AUTO(servers_done) struct servers servers = {0};

    return servers_parse(value, &servers, error) == ERR_OK;
}

/* A relative path would depend on where a command is started. */
static bool check_key(const char *value, struct buffer *error)
{
    return value[0] == '/' || REFUSE(error, "'key' must begin with /");
}

static bool check_name(const char *value, struct buffer *error)
{
    size_t len = 0;

    while (host_conf_is_name_letter(value[len])) {
        len++;
    }
    return (value[len] == '\0' && len <= HOST_NAME_BYTES_MAX) ||
           REFUSE(error, "'name' takes 1 to %u bytes without blanks, commas or control characters",
                  HOST_NAME_BYTES_MAX);
}

static bool take_line(struct host_conf *conf, const struct ini_line *line, struct buffer *error)
{
    const struct {
        const char *name;
        const char **value;
        bool (*check)(const char *value, struct buffer *error);
    } keys[] = {
        {"server", &conf->server, check_server},
        {"key", &conf->key, check_key},
        {"name", &conf->name, check_name},
    };

    if (line->section != NULL) {
        return REFUSE(error, "this file has no sections");
    }
    struct nearest nearest = {.word = line->key};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (strcasecmp(line->key, keys[i].name) != 0) {
            nearest_offer(&nearest, keys[i].name);
            continue;
        }
        if (*keys[i].value != NULL) {
            return REFUSE(error, "'%s' is given twice", line->key);
        }
        if (line->value[0] == '\0') {
            return REFUSE(error, "'%s' has no value", line->key);
        }
        *keys[i].value = line->value;
        return keys[i].check(line->value, error);
    }
    return REFUSE(error, "unknown key '%s'%s", line->key, nearest_hint(&nearest).text);
}

static void note_problem(struct host_conf *conf, const char *path, const struct buffer *error)
{
    const char *why = (const char *)error->data;

    if (conf->text.line > 0) {
        (void)snprintf(conf->problem, sizeof conf->problem, "%s:%d: %s", path, conf->text.line,
                       why);
    } else {
        (void)snprintf(conf->problem, sizeof conf->problem, "%s: %s", path, why);
    }
}

const char *host_conf_path(void)
{
    const char *path = getenv("QUORUMFS_HOST_CONF");

    return path != NULL && path[0] != '\0' ? path : HOST_CONF;
}

void host_conf_read(const char *path, struct host_conf *out)
{
    struct ini_line line;
    AUTO(buffer_done) struct buffer error = {0};

    *out = (struct host_conf){.exists = lstat(path, &(struct stat){0}) == 0};
    if (!out->exists) {
        return;
    }
    bool is_valid = ini_read(path, /* is_secret */ false, &out->text, &error) == ERR_OK;
    while (is_valid && ini_next(&out->text, &line, &error)) {
        is_valid = take_line(out, &line, &error);
    }
    if (error.len != 0) {
        note_problem(out, path, &error);
    }
}

void host_conf_done(struct host_conf *conf)
{
    ini_done(&conf->text);
}

bool host_conf_is_name_letter(char letter)
{
    return (unsigned char)letter > ' ' && letter != ',' && letter != '\x7f';
}
