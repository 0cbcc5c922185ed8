/* SPDX-License-Identifier: Apache-2.0
 *
 * See watch_options.h. The keys of a watch file are the long options in the command's table, and `other_keys`.
 */
#include "fs/ctl/agent/watch/watch_options.h"

#include <ctype.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/nearest.h"
#include "common/host/parse.h"
#include "common/node/path.h"
#include "fs/ctl/agent/template/template.h"
#include "fs/ctl/agent/watch/default_state.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/local/health.h"

#define DEBOUNCE_MS_DEFAULT 100u
#define DEBOUNCE_MS_MAX     3600000u
#define OPTION_MS_MAX       86400000u              /* for all other times */
#define STATE_VARIABLE      "QUORUMFS_WATCH_STATE" /* the unit's default for --state */

enum {
    KEY_PATH = WATCH_STATE + 1,
    KEY_SERVER,
    KEY_MOUNT,
    KEY_KEY,
    KEY_TIMEOUT,
};

static const struct ctl_option other_keys[] = {
    {KEY_PATH, "path", true}, {KEY_SERVER, "server", true},   {KEY_MOUNT, "mount", true},
    {KEY_KEY, "key", true},   {KEY_TIMEOUT, "timeout", true}, {0},
};

static const char *const command_keys[] = {"check", "exec", "health", NULL};

#define REFUSE(...) ((void)ctl_usage(__VA_ARGS__), false)

/* ---- values ---- */

/* Returns NULL if the user has chosen no name. */
static const char *chosen_name(const struct ctl *ctl)
{
    if (ctl->given[WATCH_NAME]) {
        return ctl->value[WATCH_NAME];
    }
    return ctl->host_conf.problem[0] == '\0' ? ctl->host_conf.name : NULL;
}

/* Gets the host name for reports. This is the chosen name, or by default the system's host name. Invalid characters
 * in the system's name become '_'. Returns false if --name is invalid. */
static bool take_host(const struct ctl *ctl, char host[static HOST_NAME_BYTES_MAX + 1])
{
    const char *name = chosen_name(ctl);

    if (name != NULL) {
        (void)snprintf(host, HOST_NAME_BYTES_MAX + 1, "%s", name);
    } else if (gethostname(host, HOST_NAME_BYTES_MAX + 1) != 0 || host[0] == '\0') {
        (void)snprintf(host, HOST_NAME_BYTES_MAX + 1, "localhost");
    }
    for (char *letter = host; *letter != '\0'; letter++) {
        if (!host_conf_is_name_letter(*letter)) {
            *letter = '_';
        }
    }
    return name == NULL || (name[0] != '\0' && strcmp(name, host) == 0);
}

/* Makes the path of --install absolute. */
static bool take_place(const char *given, char out[static PATH_MAX])
{
    char cwd[PATH_MAX] = "";
    size_t len = strlen(given);

    while (len > 0 && given[len - 1] == '/') {
        len--;
    }
    bool is_absolute = given[0] == '/';
    return len != 0 && (is_absolute || getcwd(cwd, sizeof cwd) != NULL) &&
           files_format(out, "%s%s%.*s", cwd, is_absolute ? "" : "/", (int)len, given);
}

/* `known` is the id that the host has for this name, or NULL. As for chown(1), a name comes before a number. */
static bool take_id(const char *name, const uint32_t *known, uint32_t *out)
{
    uint64_t number = 0;

    if (known == NULL && parse_u64(name, 0, PERMISSIONS_NO_ID - 1, &number) != ERR_OK) {
        return false;
    }
    *out = known != NULL ? *known : (uint32_t)number;
    return true;
}

static bool take_owner(const struct ctl *ctl, const char *given, struct owner *out)
{
    char name[LOGIN_NAME_MAX];
    const char *colon = strchr(given, ':');

    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(given, ":"), given);
    const struct passwd *user = getpwnam(name);
    if (!take_id(name, user != NULL ? &user->pw_uid : NULL, &out->uid)) {
        return REFUSE(ctl, "--owner takes USER[:GROUP], and this host has no user '%s'", name);
    }
    const struct group *group = colon != NULL ? getgrnam(colon + 1) : NULL;
    out->gid = PERMISSIONS_NO_ID;
    if (colon != NULL && !take_id(colon + 1, group != NULL ? &group->gr_gid : NULL, &out->gid)) {
        return REFUSE(ctl, "--owner takes USER[:GROUP], and this host has no group '%s'",
                      colon + 1);
    }
    return geteuid() == 0 || out->uid == geteuid() ||
           REFUSE(ctl, "--owner: only root can give files to '%s'", name);
}

static bool take_rules(const struct ctl *ctl, struct host_rules *out)
{
    const char *permissions = ctl->value[WATCH_PERMISSIONS];
    const char *owner = ctl->value[WATCH_OWNER];

    out->deletes = ctl->given[WATCH_DELETE];
    out->has_owner = owner != NULL;
    out->keeps_permissions = permissions == NULL || strcasecmp(permissions, "host") == 0;
    if (permissions != NULL && !out->keeps_permissions && strcasecmp(permissions, "tree") != 0) {
        return REFUSE(ctl, "--permissions takes 'host' or 'tree'");
    }
    if (out->has_owner && !out->keeps_permissions) {
        return REFUSE(ctl, "--owner and --permissions tree exclude each other");
    }
    for (size_t i = ctl_values(ctl, WATCH_EXCLUDE, out->excludes); i-- > 0;) {
        const char *pattern = out->excludes[i];
        const char *comma = strchr(pattern, ',');
        if (pattern[0] == '!' || (comma != NULL && (comma == pattern || comma[-1] != '\\'))) {
            return REFUSE(ctl, "--exclude takes one pattern, without '!'; repeat it for more, and "
                               "write '\\,' for a comma in a name");
        }
    }
    return owner == NULL || take_owner(ctl, owner, &out->owner);
}

/* The host's full path would match nothing, and so protect nothing. */
static bool excludes_full_path(const struct watch_options *options)
{
    size_t len = strlen(options->place);

    for (const char *const *pattern = options->rules.excludes; *pattern != NULL; pattern++) {
        if (strncmp(*pattern, options->place, len) == 0 && (*pattern)[len] == '/') {
            return true;
        }
    }
    return false;
}

/* Resolves the links in the part of the path that exists. Takes the first `len` bytes as that part, or fewer. */
static void resolve_from(const char *path, size_t len, char out[static PATH_MAX])
{
    char head[PATH_MAX];
    char real[PATH_MAX] = "";

    (void)files_format(head, "%.*s", (int)len, path);
    while (head[0] != '\0' && realpath(head, real) == NULL) {
        head[files_parent_len(head)] = '\0';
    }
    (void)files_format(out, "%s%s", head[0] != '\0' ? real : "", path + strlen(head));
}

/* A version could replace or remove such a file, or a link on the way to it. */
static bool is_inside_place(const struct watch_options *options, const char *given)
{
    char file[PATH_MAX];
    char place[PATH_MAX];
    char real[PATH_MAX];

    if (!take_place(given, file)) {
        return false;
    }
    resolve_from(options->place, strlen(options->place), place);
    for (size_t len = 1; len <= strlen(file); len++) {
        if (file[len] != '/' && file[len] != '\0') {
            continue;
        }
        resolve_from(file, len, real);
        if (strstr(real, "/../") == NULL &&
            path_is_within(real, strlen(real), place, strlen(place))) {
            return true;
        }
    }
    return false;
}

/* Checks each value by itself. */
static bool take_values(const struct ctl *ctl, struct watch_options *out)
{
    const char *const *value = ctl->value;
    const char *service = value[WATCH_SERVICE];

    if (!take_host(ctl, out->host)) {
        return REFUSE(ctl,
                      "--name takes 1 to %u bytes without blanks, commas or control characters",
                      HOST_NAME_BYTES_MAX);
    }
    if (value[WATCH_INSTALL] != NULL && !take_place(value[WATCH_INSTALL], out->place)) {
        return REFUSE(ctl, "--install takes a directory or a file, such as /etc/nginx");
    }
    if (service != NULL && (service[0] == '\0' || strpbrk(service, " \t,*?[") != NULL)) {
        return REFUSE(ctl, "--service takes the name of one systemd unit");
    }
    return take_rules(ctl, &out->rules) &&
           ctl_number(ctl, 's', 0, UINT64_MAX - 1, &out->since_zxid, "a zxid") &&
           ctl_duration(ctl, value['d'], 1, 0, DEBOUNCE_MS_MAX, &out->debounce_ms) &&
           ctl_duration(ctl, value[WATCH_SPLAY], SECOND_MS, 0, OPTION_MS_MAX, &out->splay_ms) &&
           ctl_duration(ctl, value[WATCH_COMMAND_TIMEOUT], SECOND_MS, 1, OPTION_MS_MAX,
                        &out->timeout_ms) &&
           ctl_duration(ctl, value[WATCH_RETRY], SECOND_MS, 0, OPTION_MS_MAX, &out->retry_ms) &&
           ctl_duration(ctl, value[WATCH_HEALTH_INTERVAL], SECOND_MS, HEALTH_INTERVAL_MS_MIN,
                        OPTION_MS_MAX, &out->health_interval_ms);
}

/* Returns why the options do not fit together, or NULL. */
static const char *find_conflict(const struct ctl *ctl, const struct watch_options *options)
{
    const bool *given = ctl->given;

    if (options->path == NULL) {
        return given[WATCH_FILE] ? "the file ends without a line such as 'path = /config/app'"
                                 : "PATH needed";
    }
    if (given[WATCH_DELETE] && !given[WATCH_INSTALL]) {
        return "--delete requires --install";
    }
    if ((given[WATCH_OWNER] || given[WATCH_EXCLUDE] || given[WATCH_DRY_RUN]) &&
        !given[WATCH_INSTALL]) {
        return "--owner, --exclude and --dry-run require --install";
    }
    if (given[WATCH_VALUES] && !given[WATCH_INSTALL]) {
        return "--values requires --install";
    }
    if (given[WATCH_VALUES] && is_inside_place(options, options->rules.values_file)) {
        return "the file of --values is inside --install, where a deploy could replace it; move it "
               "out of that directory";
    }
    if (given[WATCH_INSTALL] && template_result_len(options->path) != 0) {
        return "give a template with its directory, such as /config/app/app.conf.qtmpl";
    }
    if (excludes_full_path(options)) {
        return "--exclude patterns are relative to the --install directory; remove that prefix";
    }
    if (given[WATCH_NO_COPY] && given[WATCH_INSTALL]) {
        return "--install needs the copy that --no-copy leaves out";
    }
    if (options->restarts && options->service == NULL) {
        return "--restart requires --service";
    }
    if (options->restarts && options->exec != NULL) {
        return "--restart and --exec both replace the reload; give only one";
    }
    if (options->reloads) {
        return NULL;
    }
    if (given[WATCH_FILE]) {
        return "the file ends with nothing to do: add 'install', 'service' or 'exec'";
    }
    if (given['c'] || given['d']) {
        return "--check and --debounce require --exec, --install or --service";
    }
    if (given[WATCH_BACK] || given[WATCH_SPLAY] || given[WATCH_NAME] || given[WATCH_NO_COPY]) {
        return "--back, --splay, --name and --no-copy require --exec, --install or --service";
    }
    if (given[WATCH_HEALTH] || given[WATCH_HEALTH_INTERVAL] || given[WATCH_STATE] ||
        given[WATCH_COMMAND_TIMEOUT] || given[WATCH_RETRY]) {
        return "--health, --health-interval, --state, --command-timeout and --retry require "
               "--exec, --install or --service";
    }
    return NULL;
}

/* A template needs the values beside it, so the agent watches its directory. */
static void take_template(struct watch_options *out)
{
    const char *slash = out->path != NULL ? strrchr(out->path, '/') : NULL;

    if (slash != NULL && slash != out->path && template_result_len(out->path) != 0 &&
        files_format(out->template_dir, "%.*s", (int)(slash - out->path), out->path)) {
        out->rules.template_name = slash + 1;
        out->path = out->template_dir;
    }
}

/* Only root can write the state of a unit. */
static bool take_default_state(const struct ctl *ctl, struct watch_options *out)
{
    const char *file = ctl->value[WATCH_FILE];
    bool is_dry = ctl->given[WATCH_DRY_RUN];
    bool may_be_unit = file != NULL && (geteuid() == 0 || is_dry);

    if (out->install == NULL || out->state != NULL) {
        return true;
    }
    if ((may_be_unit && default_state_of_unit(file, out->default_state)) ||
        default_state_of_user(out->path, out->install, out->default_state)) {
        out->state = out->default_state;
        return true;
    }
    return is_dry || REFUSE(ctl, "--install saves the files that it replaces, but this user has no "
                                 "home directory: name a lasting directory with --state");
}

static bool combine(struct ctl *ctl, struct watch_options *out)
{
    bool installs = ctl->given[WATCH_INSTALL];

    ctl->given['r'] = ctl->given['r'] || installs;
    ctl->host = chosen_name(ctl);
    out->path = ctl->argc != 0 ? ctl->argv[0] : ctl->value[KEY_PATH];
    if (installs) {
        take_template(out);
    }
    out->exec = ctl->value['e'];
    out->check = ctl->value['c'];
    out->health = ctl->value[WATCH_HEALTH];
    out->service = ctl->value[WATCH_SERVICE];
    out->state = ctl->given[WATCH_STATE] ? ctl->value[WATCH_STATE] : getenv(STATE_VARIABLE);
    out->rules.host = out->host;
    out->rules.values_file = ctl->value[WATCH_VALUES];
    out->install = installs ? out->place : NULL;
    out->reloads = installs || out->exec != NULL || out->service != NULL;
    out->may_roll_back = ctl->given[WATCH_NO_COPY];
    out->copies = ctl->given['r'] && !out->may_roll_back;
    out->has_retry = ctl->given[WATCH_RETRY];
    out->restarts = ctl->given[WATCH_RESTART];
    out->goes_back = ctl->given[WATCH_BACK] || installs;
    out->is_daemon = ctl->given[WATCH_FILE] || out->state != NULL;
    (void)unsetenv(STATE_VARIABLE); /* A command may start another watch. */

    const char *conflict = find_conflict(ctl, out);
    if (conflict != NULL) {
        return REFUSE(ctl, "%s", conflict);
    }
    return take_default_state(ctl, out);
}

/* ---- the file ---- */

/* The keys of quorumd.conf have underscores where options have hyphens. */
static bool is_key_of(const char *key, const char *option)
{
    while (*key != '\0' && (*key == '_' ? '-' : tolower((unsigned char)*key)) == *option) {
        key++;
        option++;
    }
    return *key == '\0' && *option == '\0';
}

static const struct ctl_option *find_in(const struct ctl_option *options, struct nearest *key)
{
    for (; options->letter != 0; options++) {
        if (options->letter == WATCH_FILE || options->letter == WATCH_DRY_RUN) {
            continue;
        }
        if (is_key_of(key->word, options->long_name)) {
            return options;
        }
        nearest_offer(key, options->long_name);
    }
    return NULL;
}

static bool take_connection(struct ctl *ctl, int key, const char *value)
{
    if (key == KEY_SERVER || key == KEY_MOUNT) {
        if (ctl->given[KEY_SERVER] && ctl->given[KEY_MOUNT]) {
            return REFUSE(ctl, "give either 'server' or 'mount'");
        }
        if (ctl->is_ensemble_chosen) {
            return true;
        }
        ctl->mount = key == KEY_MOUNT ? value : NULL;
        return key == KEY_MOUNT || ctl_take_servers(ctl, value);
    }
    if (key == KEY_KEY && !ctl->key_given) {
        ctl->key_file = value;
        ctl->key_given = true;
    }
    return key != KEY_TIMEOUT || ctl->timeout_given || ctl_take_timeout(ctl, value);
}

static bool add_exclude(struct ctl *ctl, const char *pattern)
{
    if (ctl->list_count == CTL_LIST_MAX) {
        return REFUSE(ctl, "'exclude' is given more than %u times; use wildcards", CTL_LIST_MAX);
    }
    ctl->list_letters[ctl->list_count] = WATCH_EXCLUDE;
    ctl->list[ctl->list_count++] = pattern;
    return true;
}

/* `seen` is indexed like ctl->given. */
static bool take_line(struct ctl *ctl, const struct ini_line *line, bool *seen)
{
    if (line->section != NULL) {
        return REFUSE(ctl, "a watch file has no sections");
    }
    struct nearest key = {.word = line->key};
    const struct ctl_option *option = find_in(ctl->command->options, &key);
    if (option == NULL && (option = find_in(other_keys, &key)) == NULL) {
        return REFUSE(ctl, "unknown key '%s'%s", line->key, nearest_hint(&key).text);
    }
    int id = (unsigned char)option->letter;
    bool is_true = strcasecmp(line->value, "true") == 0;
    if (seen[id] && id != WATCH_EXCLUDE) {
        return REFUSE(ctl, "'%s' is given twice", line->key);
    }
    seen[id] = true;
    if (line->value[0] == '\0') {
        return REFUSE(ctl, "'%s' has no value", line->key);
    }
    if (!option->has_value && !is_true && strcasecmp(line->value, "false") != 0) {
        return REFUSE(ctl, "'%s' must be true or false", line->key);
    }
    /* A relative path would depend on where the watch was started. */
    if ((id == KEY_PATH || id == WATCH_INSTALL || id == WATCH_STATE || id == WATCH_VALUES) &&
        line->value[0] != '/') {
        return REFUSE(ctl, "'%s' must begin with /", line->key);
    }
    if (!ctl->given[id]) {
        ctl->given[id] = option->has_value || is_true;
        ctl->value[id] = line->value;
    }
    return id == WATCH_EXCLUDE ? add_exclude(ctl, line->value)
                               : take_connection(ctl, id, line->value);
}

static bool take_file(struct ctl *ctl, struct watch_options *out)
{
    struct ini *file = &out->file;
    struct ini_line line;
    struct buffer error = {0};
    bool seen[sizeof ctl->given] = {false};
    enum err err = ini_read(ctl->value[WATCH_FILE], /* is_secret */ false, file, &error);
    bool is_valid = err == ERR_OK;

    file->verbatim_keys = command_keys;
    ctl->options_file = ctl->value[WATCH_FILE];
    ctl->options_line = &file->line;
    while (is_valid && ini_next(file, &line, &error)) {
        is_valid = take_line(ctl, &line, seen) && take_values(ctl, out);
    }
    if (err != ERR_OK || error.len != 0) {
        is_valid = REFUSE(ctl, "%s", error.len != 0 ? (const char *)error.data : err_text(err));
    }
    buffer_done(&error);
    return is_valid;
}

/* An agent must not guess its name, and its unit must fail at the start if it cannot know its servers. */
static bool check_host_conf(const struct ctl *ctl, const struct watch_options *options)
{
    bool has_servers = ctl->is_ensemble_chosen || ctl->mount != NULL;
    bool needs_file = options->reloads && !(has_servers && ctl->given[WATCH_NAME]);

    return !needs_file || ctl->host_conf.problem[0] == '\0' ||
           REFUSE(ctl, "%s", ctl->host_conf.problem);
}

bool watch_options_take(struct ctl *ctl, struct watch_options *out)
{
    *out = (struct watch_options){.debounce_ms = DEBOUNCE_MS_DEFAULT,
                                  .health_interval_ms = HEALTH_INTERVAL_MS_DEFAULT};
    bool is_valid = take_values(ctl, out) && (!ctl->given[WATCH_FILE] || take_file(ctl, out)) &&
                    combine(ctl, out);

    ctl->options_file = NULL;
    return is_valid && check_host_conf(ctl, out);
}

void watch_options_done(struct watch_options *options)
{
    ini_done(&options->file);
}
