/* SPDX-License-Identifier: Apache-2.0
 *
 * See watch_options.h. The keys of a watch file are the long options of `watch_option_rows`, and `other_keys`.
 */
#include "fs/ctl/agent/watch/watch_options.h"

#include <ctype.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/nearest.h"
#include "common/host/parse.h"
#include "common/node/path.h"
#include "fs/ctl/agent/template/template.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/local/health.h"

#define DEBOUNCE_MS_DEFAULT 100u
#define DEBOUNCE_MS_MAX     3600000u
#define OPTION_MS_MAX       86400000u              /* for all other times */
#define STATE_VARIABLE      "QUORUMFS_WATCH_STATE" /* the unit's default for --state */

/* As in quorumfs-watch@.service. */
#define UNIT_FILES  "/etc/quorumfs/watches"
#define ROOT_STATES "/var/lib"
#define STATES_NAME "quorumfs-watch"

#define OPTIONS struct watch_options

static const struct option_row other_keys[] = {
    {"path", 0, "PATH", "", NO_FIELD},    {"server", 0, "ADDR", "", NO_FIELD},
    {"mount", 0, "PATH", "", NO_FIELD},   {"key", 0, "FILE", "", NO_FIELD},
    {"timeout", 0, "TIME", "", NO_FIELD}, {0},
};

/* A relative path would depend on where the watch was started. */
static const char *const absolute_keys[] = {"path", "install", "state", "values", NULL};

static const char *const command_keys[] = {"check", "exec", "health", NULL};

/* ---- values ---- */

/* Returns NULL if the user has chosen no name. */
static const char *chosen_name(const struct ctl *ctl, const struct watch_options *options)
{
    if (options->name != NULL) {
        return options->name;
    }
    return ctl->host_conf.problem[0] == '\0' ? ctl->host_conf.name : NULL;
}

/* Gets the host name for reports. This is the chosen name, or by default the system's host name. Invalid characters
 * in the system's name become '_'. Returns false if --name is invalid. */
static bool take_host(const char *name, char host[static HOST_NAME_BYTES_MAX + 1])
{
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

static bool take_install(const struct ctl *ctl, struct option_use use, void *field)
{
    return take_place(use.text, field) ||
           BAD_USAGE(ctl, "--install takes a directory or a file, such as /etc/nginx");
}

static bool take_service(const struct ctl *ctl, struct option_use use, void *field)
{
    if (use.text[0] == '\0' || strpbrk(use.text, " \t,*?[") != NULL) {
        return BAD_USAGE(ctl, "--service takes the name of one systemd unit");
    }
    return option_take_text(ctl, use, field);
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

static bool take_owner(const struct ctl *ctl, struct option_use use, void *field)
{
    struct owner *out = field;
    const char *given = use.text;
    char name[LOGIN_NAME_MAX];
    const char *colon = strchr(given, ':');

    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(given, ":"), given);
    const struct passwd *user = getpwnam(name);
    if (!take_id(name, user != NULL ? &user->pw_uid : NULL, &out->uid)) {
        return BAD_USAGE(ctl, "--owner takes USER[:GROUP], and this host has no user '%s'", name);
    }
    const struct group *group = colon != NULL ? getgrnam(colon + 1) : NULL;
    out->gid = PERMISSIONS_NO_ID;
    if (colon != NULL && !take_id(colon + 1, group != NULL ? &group->gr_gid : NULL, &out->gid)) {
        return BAD_USAGE(ctl, "--owner takes USER[:GROUP], and this host has no group '%s'",
                         colon + 1);
    }
    return geteuid() == 0 || out->uid == geteuid() ||
           BAD_USAGE(ctl, "--owner: only root can give files to '%s'", name);
}

static bool take_permissions(const struct ctl *ctl, struct option_use use, void *field)
{
    bool *keeps_permissions = field;

    *keeps_permissions = strcasecmp(use.text, "host") == 0;
    return *keeps_permissions || strcasecmp(use.text, "tree") == 0 ||
           BAD_USAGE(ctl, "--permissions takes 'host' or 'tree'");
}

static bool take_exclude(const struct ctl *ctl, struct option_use use, void *field)
{
    const char *pattern = use.text;
    const char *comma = strchr(pattern, ',');

    if (pattern[0] == '!' || (comma != NULL && (comma == pattern || comma[-1] != '\\'))) {
        return BAD_USAGE(ctl, "--exclude takes one pattern, without '!'; repeat it for more, and "
                              "write '\\,' for a comma in a name");
    }
    return option_take_list(ctl, use, field);
}

const struct option_row watch_option_rows[] = {
    {"recursive", 'r', NULL, "include everything below PATH", AS_FLAG(is_recursive)},
    {"since", 's', "ZXID", "start after this entry instead of now",
     AS_NUMBER(since_zxid, 0, UINT64_MAX - 1, "a zxid")},
    {"once", 'o', NULL, "exit after the first change", AS_FLAG(once)},
    {"exec", 'e', "CMD",
     "instead of printing, run CMD with /bin/sh at the start (not with --once) and after each "
     "change; it never runs twice at the same time",
     AS_TEXT(exec)},
    {"install", 0, "DIR",
     "instead of printing, put the files into DIR; implies -r and --back. If PATH is a file, name "
     "a file",
     AS(take_install, char[PATH_MAX], place)},
    {"delete", 0, NULL, "also remove the files in DIR that were never installed",
     AS_FLAG(rules.deletes)},
    {"permissions", 0, "WHO",
     "'host' (the default) keeps the owners and modes in DIR; 'tree' installs those of the tree",
     AS(take_permissions, bool, rules.keeps_permissions)},
    {"owner", 0, "USER[:GROUP]", "give the installed files this local owner",
     AS(take_owner, struct owner, rules.owner)},
    {"exclude", 0, "PATTERN", "leave these names to the host; may be repeated",
     AS(take_exclude, const char * [CTL_LIST_MAX + 1], rules.excludes), .repeats = true},
    {"values", 0, "FILE",
     "this host's own values for the templates; --install renders each X.qtmpl into X",
     AS_TEXT(rules.values_file)},
    {"dry-run", 0, NULL, "only list what --install would do to each file", AS_FLAG(is_dry_run)},
    {"service", 0, "UNIT",
     "reload this systemd unit, or start it if it has failed; with --exec, that command reloads it",
     AS(take_service, const char *, service)},
    {"restart", 0, NULL, "restart that unit instead, if its files have changed", AS_FLAG(restarts)},
    {"health", 0, "CMD", "CMD must pass after each change, within --retry or 10 s",
     AS_TEXT(health)},
    {"health-interval", 0, "TIME", "repeat CMD and look for edits this often (default 5s)",
     AS_DURATION(health_interval_ms, HEALTH_INTERVAL_MS_MIN, OPTION_MS_MAX)},
    {"state", 0, "DIR",
     "keep the rollback copy and the host's originals in DIR (default with --install: in "
     "/var/lib/quorumfs-watch, or for a user in ~/.local/state/quorumfs-watch)",
     AS_TEXT(state)},
    {"file", 0, "FILE",
     "read PATH and long options from lines such as 'path = /config/app' and 'install = /etc/app'",
     AS_TEXT(watch_file)},
    {"debounce", 'd', "MS",
     "wait until nothing has changed for this many milliseconds, or for a TIME with a unit "
     "(default 100); if changes keep coming, wait at most ten times as long",
     AS_DURATION_MS(debounce_ms, 0, DEBOUNCE_MS_MAX)},
    {"check", 'c', "CMD",
     "run CMD first; if it does not exit with 0, this version of the data is skipped",
     AS_TEXT(check)},
    {"back", 0, NULL, "if the command fails, run it again with the last state that worked",
     AS_FLAG(goes_back)},
    {"retry", 0, "TIME",
     "repeat a failed command for this long, with growing pauses, before it counts as failed",
     AS_DURATION(retry_ms, 0, OPTION_MS_MAX)},
    {"command-timeout", 0, "TIME",
     "kill a check or command that runs longer; it then fails with status 124",
     AS_DURATION(timeout_ms, 1, OPTION_MS_MAX)},
    {"splay", 0, "TIME", "after a change, wait a random time of up to TIME",
     AS_DURATION(splay_ms, 0, OPTION_MS_MAX)},
    {"name", 0, "NAME", "report under this name (default: the host name)", AS_TEXT(name)},
    {"no-copy", 0, NULL, "with -r, make no copy for QUORUMFS_DIR", AS_FLAG(may_roll_back)},
    {0},
};

/* ---- the default of --state ----
 *
 * It must last, because it has the only copy of each file of the host that the agent has replaced. */

/* Returns false unless the watch file is that of a unit. A run by hand must find the unit's originals. */
static bool default_state_of_unit(const char *file, char out[static PATH_MAX])
{
    char of_unit[PATH_MAX];
    struct stat given;
    struct stat found;
    const char *name = basename(file);
    const char *suffix = strrchr(name, '.');

    return suffix != NULL && files_format(of_unit, UNIT_FILES "/%s", name) &&
           stat(file, &given) == 0 && stat(of_unit, &found) == 0 && given.st_dev == found.st_dev &&
           given.st_ino == found.st_ino &&
           files_format(out, ROOT_STATES "/" STATES_NAME "/%.*s", (int)(suffix - name), name);
}

static bool is_absolute(const char *path)
{
    return path != NULL && path[0] == '/';
}

/* Follows the XDG Base Directory Specification, except that root's default is that of a service. */
static bool find_states(char out[static PATH_MAX])
{
    const char *chosen = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");

    if (is_absolute(chosen)) {
        return files_format(out, "%s", chosen);
    }
    if (geteuid() == 0) {
        return files_format(out, ROOT_STATES);
    }
    if (!is_absolute(home)) {
        const struct passwd *user = getpwuid(geteuid());
        home = user != NULL ? user->pw_dir : NULL;
    }
    return is_absolute(home) && files_format(out, "%s/.local/state", home);
}

/* Two agents may install different files into one directory, so the name depends on both paths. Later releases must find
 * the same name. */
static bool default_state_of_user(const char *path, const char *place, char out[static PATH_MAX])
{
    char states[PATH_MAX];
    uint64_t hash = XXH3_64bits_withSeed(path, strlen(path), XXH3_64bits(place, strlen(place)));

    return find_states(states) && files_format(out, "%s/" STATES_NAME "/%.64s-%016" PRIx64, states,
                                               files_name(place), hash);
}

/* ---- the options together ---- */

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
    while (head[0] != '\0' && !files_resolve(head, real)) {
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

/* Called after each line of a file too, so that an error names its line. */
static bool check_values(const struct ctl *ctl, struct watch_options *out)
{
    if (!take_host(chosen_name(ctl, out), out->host)) {
        return BAD_USAGE(ctl,
                         "--name takes 1 to %u bytes without blanks, commas or control characters",
                         HOST_NAME_BYTES_MAX);
    }
    out->rules.has_owner = option_is_given(ctl, "owner");
    if (out->rules.has_owner && !out->rules.keeps_permissions) {
        return BAD_USAGE(ctl, "--owner and --permissions tree exclude each other");
    }
    return true;
}

/* Returns why the options do not fit together, or NULL. */
static const char *find_conflict(const struct ctl *ctl, const struct watch_options *options)
{
    const struct host_rules *rules = &options->rules;
    bool installs = options->install != NULL;

    if (options->path == NULL) {
        return options->watch_file != NULL
                   ? "the file ends without a line such as 'path = /config/app'"
                   : "PATH needed";
    }
    if (rules->deletes && !installs) {
        return "--delete requires --install";
    }
    if ((rules->has_owner || rules->excludes[0] != NULL || options->is_dry_run) && !installs) {
        return "--owner, --exclude and --dry-run require --install";
    }
    if (rules->values_file != NULL && !installs) {
        return "--values requires --install";
    }
    if (rules->values_file != NULL && is_inside_place(options, rules->values_file)) {
        return "the file of --values is inside --install, where a deploy could replace it; move it "
               "out of that directory";
    }
    if (installs && template_result_len(options->path) != 0) {
        return "give a template with its directory, such as /config/app/app.conf.qtmpl";
    }
    if (excludes_full_path(options)) {
        return "--exclude patterns are relative to the --install directory; remove that prefix";
    }
    if (options->may_roll_back && installs) {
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
    if (options->watch_file != NULL) {
        return "the file ends with nothing to do: add 'install', 'service' or 'exec'";
    }
    if (option_is_any_given(ctl, OPTION_NAMES("check", "debounce"))) {
        return "--check and --debounce require --exec, --install or --service";
    }
    if (option_is_any_given(ctl, OPTION_NAMES("back", "splay", "name", "no-copy"))) {
        return "--back, --splay, --name and --no-copy require --exec, --install or --service";
    }
    if (option_is_any_given(
            ctl, OPTION_NAMES("health", "health-interval", "state", "command-timeout", "retry"))) {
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
    const char *file = out->watch_file;
    bool is_dry = out->is_dry_run;
    bool may_be_unit = file != NULL && (geteuid() == 0 || is_dry);

    if (out->install == NULL || out->state != NULL) {
        return true;
    }
    if ((may_be_unit && default_state_of_unit(file, out->default_state)) ||
        default_state_of_user(out->path, out->install, out->default_state)) {
        out->state = out->default_state;
        return true;
    }
    return is_dry ||
           BAD_USAGE(ctl, "--install saves the files that it replaces, but this user has no "
                          "home directory: name a lasting directory with --state");
}

static bool combine(struct ctl *ctl, struct watch_options *out)
{
    bool installs = option_is_given(ctl, "install");

    ctl->host = chosen_name(ctl, out);
    if (ctl->argc != 0) {
        out->path = ctl->argv[0];
    }
    if (installs) {
        out->install = out->place;
        out->is_recursive = true;
        out->goes_back = true;
        take_template(out);
    }
    if (out->state == NULL) {
        out->state = getenv(STATE_VARIABLE);
    }
    out->rules.host = out->host;
    out->reloads = installs || out->exec != NULL || out->service != NULL;
    out->copies = out->is_recursive && !out->may_roll_back;
    out->has_retry = option_is_given(ctl, "retry");
    out->is_daemon = out->watch_file != NULL || out->state != NULL;
    (void)unsetenv(STATE_VARIABLE); /* A command may start another watch. */

    const char *conflict = find_conflict(ctl, out);
    if (conflict != NULL) {
        return BAD_USAGE(ctl, "%s", conflict);
    }
    return take_default_state(ctl, out);
}

/* ---- the file ---- */

static bool is_among(const char *name, const char *const *names)
{
    while (*names != NULL && strcmp(*names, name) != 0) {
        names++;
    }
    return *names != NULL;
}

/* The keys of quorumd.conf have underscores where options have hyphens. */
static bool is_key_of(const char *key, const char *option)
{
    while (*key != '\0' && (*key == '_' ? '-' : tolower((unsigned char)*key)) == *option) {
        key++;
        option++;
    }
    return *key == '\0' && *option == '\0';
}

static const struct option_row *find_in(const struct option_row *row, struct nearest *key)
{
    for (; row->help != NULL; row++) {
        if (is_among(row->name, OPTION_NAMES("file", "dry-run"))) {
            continue;
        }
        if (is_key_of(key->word, row->name)) {
            return row;
        }
        nearest_offer(key, row->name);
    }
    return NULL;
}

/* The names of the keys that the file has had so far, and then NULL. */
struct seen_keys {
    const char *names[CTL_OPTIONS_MAX + sizeof other_keys / sizeof other_keys[0]];
    size_t count;
};

static bool take_other_key(struct ctl *ctl, const char *key, const char *value,
                           const struct seen_keys *seen, struct watch_options *out)
{
    if (strcmp(key, "path") == 0) {
        out->path = value;
        return true;
    }
    if (strcmp(key, "timeout") == 0) {
        return ctl->timeout_given || ctl_take_timeout(ctl, value);
    }
    if (strcmp(key, "key") == 0) {
        if (!ctl->key_given) {
            ctl->key_file = value;
            ctl->key_given = true;
        }
        return true;
    }
    if (is_among("server", seen->names) && is_among("mount", seen->names)) {
        return BAD_USAGE(ctl, "give either 'server' or 'mount'");
    }
    if (ctl->is_ensemble_chosen) {
        return true;
    }
    ctl->mount = strcmp(key, "mount") == 0 ? value : NULL;
    return ctl->mount != NULL || ctl_take_servers(ctl, value);
}

/* The command line wins, but its patterns and those of the file add up. */
static bool take_option(struct ctl *ctl, struct option_use use, struct watch_options *out)
{
    const char *values[CTL_LIST_MAX];
    size_t count = option_values(ctl, use.row, values);

    if (count != 0 && !use.row->repeats) {
        return true;
    }
    if (count == CTL_LIST_MAX) {
        return BAD_USAGE(ctl, "'%s' is given more than %u times; use wildcards", use.row->name,
                         CTL_LIST_MAX);
    }
    ARRAY_APPEND(&ctl->given, use);
    return option_take(ctl, use, out) && check_values(ctl, out);
}

static bool take_line(struct ctl *ctl, const struct ini_line *line, struct seen_keys *seen,
                      struct watch_options *out)
{
    if (line->section != NULL) {
        return BAD_USAGE(ctl, "a watch file has no sections");
    }
    struct nearest key = {.word = line->key};
    const struct option_row *row = find_in(watch_option_rows, &key);
    bool is_option = row != NULL;
    if (!is_option && (row = find_in(other_keys, &key)) == NULL) {
        return BAD_USAGE(ctl, "unknown key '%s'%s", line->key, nearest_hint(&key).text);
    }
    if (!is_among(row->name, seen->names)) {
        seen->names[seen->count++] = row->name;
    } else if (!row->repeats) {
        return BAD_USAGE(ctl, "'%s' is given twice", line->key);
    }
    if (line->value[0] == '\0') {
        return BAD_USAGE(ctl, "'%s' has no value", line->key);
    }
    if (row->value_name == NULL && strcasecmp(line->value, "true") != 0) {
        return strcasecmp(line->value, "false") == 0 ||
               BAD_USAGE(ctl, "'%s' must be true or false", line->key);
    }
    if (is_among(row->name, absolute_keys) && line->value[0] != '/') {
        return BAD_USAGE(ctl, "'%s' must begin with /", line->key);
    }
    if (is_option) {
        return take_option(ctl, (struct option_use){row, line->value}, out);
    }
    return take_other_key(ctl, row->name, line->value, seen, out);
}

static bool take_file(struct ctl *ctl, struct watch_options *out)
{
    struct ini *file = &out->file;
    struct ini_line line;
    AUTO(buffer_done) struct buffer error = {0};
    struct seen_keys seen = {.count = 0};

    ctl->options_file = out->watch_file;
    ctl->options_line = &file->line;
    if (ini_read(out->watch_file, /* is_secret */ false, file, &error) != ERR_OK) {
        return BAD_USAGE(ctl, "%s", (const char *)error.data);
    }
    file->verbatim_keys = command_keys;
    while (ini_next(file, &line, &error)) {
        if (!take_line(ctl, &line, &seen, out)) {
            return false;
        }
    }
    return error.len == 0 || BAD_USAGE(ctl, "%s", (const char *)error.data);
}

/* An agent must not guess its name, and its unit must fail at the start if it cannot know its servers. */
static bool check_host_conf(const struct ctl *ctl, const struct watch_options *options)
{
    bool has_servers = ctl->is_ensemble_chosen || ctl->mount != NULL;
    bool needs_file = options->reloads && !(has_servers && options->name != NULL);

    return !needs_file || ctl->host_conf.problem[0] == '\0' ||
           BAD_USAGE(ctl, "%s", ctl->host_conf.problem);
}

bool watch_options_take(struct ctl *ctl, struct watch_options *out)
{
    *out = (struct watch_options){.debounce_ms = DEBOUNCE_MS_DEFAULT,
                                  .health_interval_ms = HEALTH_INTERVAL_MS_DEFAULT,
                                  .rules.keeps_permissions = true};
    bool is_valid = OPTIONS_TAKE(ctl, out) && check_values(ctl, out) &&
                    (out->watch_file == NULL || take_file(ctl, out)) && combine(ctl, out);

    ctl->options_file = NULL;
    return is_valid && check_host_conf(ctl, out);
}

void watch_options_done(struct watch_options *options)
{
    ini_done(&options->file);
}
