/* SPDX-License-Identifier: Apache-2.0
 *
 * See option_table.h.
 *
 * `mount -t quorumfs` and fstab also pass generic options, so the table accepts those that have no effect here.
 */
#include "fs/mount/base/option_table.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mount.h>

#include "common/base/check.h"
#include "common/host/parse.h"

#define DAY_S           86400u
#define CACHE_BYTES_MIN MIB
#define CACHE_BYTES_MAX (1024ull * 1024u * MIB)

/* One option of a command line, on its way into its field. */
struct setting {
    const struct mount_option *option;
    const char *value; /* the text after =, or else the whole word */
    void *field;
    struct mount_options *options;
    struct buffer *error;
};

struct mount_option {
    const char *name;
    enum err (*take)(const struct setting *setting);
    size_t at; /* offset of the field in struct mount_options */
    size_t bytes;
    bool has_value;
    size_t given_at;    /* offset of a bool that a given option sets; 0 if there is none */
    const char *preset; /* the default, as a user would write it; NULL leaves the field zero */
    const char *on;     /* the value that sets a bool; without a value, the name does */
    const char *off;    /* the value or word that clears it, or NULL */
    uint32_t min;       /* range of a number of seconds */
    uint32_t max;
    unsigned long kernel_flag; /* for mount(2) */
    const char *remedy;        /* of an option that is refused */
    /* Appends the option as `quorumctl hosts` shows it. NULL for one that does not change what programs get. */
    void (*show)(const struct mount_option *option, const void *field, struct buffer *out);
    const char *help;
};

/* ---- values ---- */

static enum err refuse_value(const struct setting *setting, const char *expected)
{
    buffer_printf(setting->error, "%s must be %s, not '%s'", setting->option->name, expected,
                  setting->value);
    return ERR_INVALID;
}

static enum err take_flag(const struct setting *setting)
{
    *(bool *)setting->field = strcmp(setting->value, setting->option->name) == 0;
    return ERR_OK;
}

static enum err take_choice(const struct setting *setting)
{
    const struct mount_option *option = setting->option;
    bool is_on = strcmp(setting->value, option->on) == 0;
    char expected[64];

    if (!is_on && strcmp(setting->value, option->off) != 0) {
        (void)snprintf(expected, sizeof expected, "%s or %s", option->off, option->on);
        return refuse_value(setting, expected);
    }
    *(bool *)setting->field = is_on;
    return ERR_OK;
}

static enum err take_text(const struct setting *setting)
{
    char **text = setting->field;

    free(*text);
    *text = xstrdup(setting->value);
    return ERR_OK;
}

static enum err take_seconds(const struct setting *setting)
{
    const struct mount_option *option = setting->option;
    uint64_t seconds = 0;
    char expected[64];

    if (parse_u64(setting->value, option->min, option->max, &seconds) != ERR_OK) {
        (void)snprintf(expected, sizeof expected, "a number of seconds from %u to %u", option->min,
                       option->max);
        return refuse_value(setting, expected);
    }
    *(uint32_t *)setting->field = (uint32_t)(seconds * 1000u);
    return ERR_OK;
}

static enum err take_minutes(const struct setting *setting)
{
    uint64_t minutes = 0;

    if (parse_u64(setting->value, 0, UINT32_MAX, &minutes) != ERR_OK) {
        return refuse_value(setting, "a number of minutes");
    }
    *(uint64_t *)setting->field = minutes * 60000u;
    return ERR_OK;
}

static enum err take_duration(const struct setting *setting)
{
    if (parse_duration(setting->value, 1000, 0, INT64_MAX, setting->field) != ERR_OK) {
        return refuse_value(setting, "a time such as 90s, 30m, 12h or 30d");
    }
    return ERR_OK;
}

static enum err take_cache(const struct setting *setting)
{
    if (parse_bytes(setting->value, CACHE_BYTES_MIN, CACHE_BYTES_MAX, setting->field) != ERR_OK) {
        return refuse_value(setting, "a number of bytes from 1M to 1024G");
    }
    return ERR_OK;
}

static enum err take_id(const struct setting *setting)
{
    uint64_t id = 0;

    /* UINT32_MAX means "unchanged" to chown(2). */
    if (parse_u64(setting->value, 0, UINT32_MAX - 1, &id) != ERR_OK) {
        return refuse_value(setting, "a number");
    }
    *(uint32_t *)setting->field = (uint32_t)id;
    return ERR_OK;
}

static enum err take_umask(const struct setting *setting)
{
    uint32_t mask = 0;

    if (parse_mode(setting->value, &mask) != ERR_OK || mask > 0777u) {
        return refuse_value(setting, "an octal number up to 777");
    }
    *(uint32_t *)setting->field = 0777u & ~mask;
    return ERR_OK;
}

static enum err take_kernel_flag(const struct setting *setting)
{
    const struct mount_option *option = setting->option;

    if (strcmp(setting->value, option->name) == 0) {
        setting->options->kernel_flags |= option->kernel_flag;
    } else {
        setting->options->kernel_flags &= ~option->kernel_flag;
    }
    return ERR_OK;
}

/* Escapes the value, because libfuse also splits its list at commas. */
static enum err take_kernel_value(const struct setting *setting)
{
    struct buffer *list = &setting->options->kernel;
    buffer_printf(list, ",%s=", setting->option->name);
    for (const char *at = setting->value; *at != '\0'; at++) {
        buffer_printf(list, *at == ',' || *at == '\\' ? "\\%c" : "%c", *at);
    }
    return ERR_OK;
}

static enum err ignore(const struct setting *setting)
{
    (void)setting;
    return ERR_OK;
}

static enum err refuse(const struct setting *setting)
{
    if (setting->options->sloppy) {
        return ERR_OK;
    }
    buffer_printf(setting->error, "mount option '%s' is not supported: %s", setting->option->name,
                  setting->option->remedy);
    return ERR_INVALID;
}

/* ---- display ---- */

static void show_flag(const struct mount_option *option, const void *field, struct buffer *out)
{
    buffer_printf(out, "%s", *(const bool *)field ? option->name : option->off);
}

static void show_choice(const struct mount_option *option, const void *field, struct buffer *out)
{
    buffer_printf(out, "%s=%s", option->name, *(const bool *)field ? option->on : option->off);
}

static void show_seconds(const struct mount_option *option, const void *field, struct buffer *out)
{
    buffer_printf(out, "%s=%u", option->name, *(const uint32_t *)field / 1000u);
}

static void show_bytes(const struct mount_option *option, const void *field, struct buffer *out)
{
    buffer_printf(out, "%s=%" PRIu64, option->name, *(const uint64_t *)field);
}

/* The paths of a host stay on it. */
static void show_name(const struct mount_option *option, const void *field, struct buffer *out)
{
    (void)field;
    buffer_printf(out, "%s", option->name);
}

/* ---- the table ---- */

#define FIELD(field) \
    .at = offsetof(struct mount_options, field), .bytes = sizeof((struct mount_options){0}.field)
#define VALUE(field) FIELD(field), .has_value = true
#define GIVEN(field) .given_at = offsetof(struct mount_options, field)

/* --help and `quorumctl hosts` keep this order. */
static const struct mount_option table[] = {
    {"key", take_text, VALUE(key_file),
     .help = "  key=FILE               the key of this host, from 'quorumctl key add'\n"},
    {"ro", take_flag, FIELD(read_only), .off = "rw",
     .help = "  ro, rw                 read only; read and write (default)\n"},
    {"hard", take_flag, FIELD(hard), GIVEN(hard_given), .preset = "hard", .off = "soft",
     .show = show_flag,
     .help = "  hard, soft             hard (default) waits through an outage; soft gives up\n"
             "                         after timeo\n"},
    {"retry", take_minutes, VALUE(retry_ms), GIVEN(retry_given),
     .help = "  retry=MINUTES          how long a start looks for the ensemble (default 10 s;\n"
             "                         under mount(8): 2; with bg, or hard written out: no\n"
             "                         limit)\n"},
    {"bg", take_flag, FIELD(background), .off = "fg",
     .help = "  bg, fg                 bg returns after 10 s and mounts later (default fg)\n"},
    {"protect", take_flag, FIELD(protect), GIVEN(protect_given), .off = "noprotect",
     .help = "  protect, noprotect     make the directory beneath the mount refuse writes\n"
             "                         (default for mount points in /etc/fstab)\n"},
    {"sync", take_flag, FIELD(sync), .off = "async", .show = show_flag,
     .help = "  sync                   publish every write before it returns\n"},
    {"nolock", take_flag, FIELD(nolock), .show = show_flag,
     .help = "  nolock                 flock and fcntl locks fail with ENOLCK; with ro,\n"
             "                         shared locks are granted within this host\n"},
    {"mirror", take_text, VALUE(mirror), .show = show_name,
     .help = "  mirror=DIR             keep the whole tree in memory and save it in DIR, so\n"
             "                         that the host can boot without a replica\n"},
    {"mirror_private", take_flag, FIELD(mirror_private), .show = show_flag,
     .help = "  mirror_private         also save files that not everybody may read\n"},
    {"offline_max", take_duration, VALUE(offline_max_ms), .preset = "offline_max=30d",
     .help = "  offline_max=TIME       do not start from an older copy (default 30d)\n"},
    {"name_cache", take_flag, FIELD(name_cache), .show = show_flag,
     .help = "  name_cache             let the kernel cache names that rarely change, for\n"
             "                         cheaper reads (the default on recent kernels)\n"},
    {"no_name_cache", take_flag, FIELD(no_name_cache), .show = show_flag,
     .help = "  no_name_cache          look up each name in each path\n"},
    {"consistency", take_choice, VALUE(linearizable), .on = "linearizable", .off = "sequential",
     .show = show_choice,
     .help = "  consistency=sequential|linearizable\n"
             "                         linearizable: every open and lookup asks the leader\n"},
    {"inotify", take_choice, VALUE(inotify_off), .on = "off", .off = "full", .show = show_choice,
     .help = "  inotify=full|off       whether inotify reports changes by other hosts\n"
             "                         (default full)\n"},
    {"versions", take_choice, VALUE(versions_off), .on = "off", .off = "on", .show = show_choice,
     .help = "  versions=on|off        whether readers keep the old content of a file that is\n"
             "                         emptied and rewritten (default on)\n"},
    {"session_timeout", take_seconds, VALUE(session_timeout_ms), GIVEN(session_timeout_given),
     .preset = "session_timeout=60", .min = SESSION_TIMEOUT_MS_MIN / 1000u,
     .max = SESSION_TIMEOUT_MS_MAX / 1000u, .show = show_seconds,
     .help = "  session_timeout=S      end the session after S seconds without contact\n"
             "                         (default 60)\n"},
    {"timeo", take_seconds, VALUE(timeo_ms), .preset = "timeo=10", .min = 1, .max = DAY_S,
     .show = show_seconds,
     .help = "  timeo=S                calls that give up do so after S seconds without a\n"
             "                         leader (default 10)\n"},
    {"publish_after", take_seconds, VALUE(publish_after_ms), .min = 1, .max = DAY_S,
     .show = show_seconds,
     .help = "  publish_after=S        publish a file that stays open at most S seconds after\n"
             "                         a write, even if it is half written (default 30)\n"},
    {"cache", take_cache, VALUE(cache_bytes), .preset = "cache=64M", .show = show_bytes,
     .help = "  cache=BYTES            memory for contents of closed files (default 64M)\n"},
    {"uid", take_id, VALUE(uid), GIVEN(show_uid),
     .help = "  uid=N, gid=N, umask=M  show all files with this owner, group, mode\n"},
    {"gid", take_id, VALUE(gid), GIVEN(show_gid)},
    {"umask", take_umask, VALUE(mode), GIVEN(show_mode)},
    {"name", take_text, VALUE(name),
     .help = "  name=NAME              the name under which this host appears as a writer or\n"
             "                         holder (default: the host name)\n"},
    {"subtree", take_text, VALUE(subtree),
     .help = "  subtree=PATH           mount this directory of the tree\n"},
    {"allow_other", take_flag, FIELD(allow_other),
     .help = "  allow_other            allow access for other users (default for root)\n"},
    {"default_permissions", take_flag, FIELD(default_permissions),
     .help = "  default_permissions    the kernel checks modes (default for root)\n"},
    {"fsname", take_text, VALUE(fsname), GIVEN(fsname_given),
     .help = "  fsname=NAME            name of the source in /proc/mounts\n"},
    {"log", take_text, VALUE(log), .help = "  log=FILE               append log lines to FILE\n"},
    {"remount", take_flag, FIELD(remount)},
    {"stop_jobs", .take = ignore}, /* Every mount does that, but mount files may still name it. */

    /* For the kernel. The defaults are those of libfuse. */
    {"nosuid", take_kernel_flag, .kernel_flag = MS_NOSUID, .off = "suid", .preset = "nosuid",
     .help = "  [no]suid [no]dev [no]exec [no]atime\n"
             "                         as for mount(8)\n"},
    {"nodev", take_kernel_flag, .kernel_flag = MS_NODEV, .off = "dev", .preset = "nodev"},
    {"noexec", take_kernel_flag, .kernel_flag = MS_NOEXEC, .off = "exec"},
    {"noatime", take_kernel_flag, .kernel_flag = MS_NOATIME, .off = "atime"},
    {"context", take_kernel_value, .has_value = true},
    {"fscontext", take_kernel_value, .has_value = true},
    {"defcontext", take_kernel_value, .has_value = true},
    {"rootcontext", take_kernel_value, .has_value = true},

    /* For fstab and mount(8) themselves. */
    {"defaults", .take = ignore},
    {"auto", ignore, .off = "noauto"},
    {"user", ignore, .off = "nouser"},
    {"users", .take = ignore},
    {"owner", .take = ignore},
    {"group", .take = ignore},
    {"_netdev", .take = ignore},
    {"nofail", .take = ignore},
    {"silent", ignore, .off = "loud"},
    {"comment", ignore, .has_value = true},
    {"user", ignore, .has_value = true},
    {"users", ignore, .has_value = true},
    {"helper", ignore, .has_value = true},
    {"uhelper", ignore, .has_value = true},
    /* Reads update no timestamp, directory changes are always synchronous, and there are no mandatory locks. */
    {"relatime", ignore, .off = "norelatime"},
    {"lazytime", ignore, .off = "nolazytime"},
    {"strictatime", ignore, .off = "nostrictatime"},
    {"diratime", ignore, .off = "nodiratime"},
    {"iversion", ignore, .off = "noiversion"},
    {"dirsync", .take = ignore},
    {"nomand", .take = ignore},
    /* The kernel lists these among a mount's options, and a remount passes them back. */
    {"user_id", ignore, .has_value = true},
    {"group_id", ignore, .has_value = true},
    {"max_read", ignore, .has_value = true},

    {"mand", refuse,
     .remedy = "Linux has no mandatory locks; flock(1) and fcntl(2) lock for all hosts"},
    {"nosymfollow", refuse,
     .remedy = "set it afterwards: mount -o remount,bind,nosymfollow MOUNTPOINT"},
    {"allow_root", refuse, .remedy = "use allow_other"},
    {"read", refuse, .has_value = true, .remedy = "remove it; readers keep their content anyway"},
};

#define OPTION_COUNT (sizeof table / sizeof table[0])

static const struct mount_option *find(const char *word)
{
    size_t len = strcspn(word, "=");
    bool has_value = word[len] == '=';

    for (const struct mount_option *option = table; option < table + OPTION_COUNT; option++) {
        bool is_name = strncmp(option->name, word, len) == 0 && option->name[len] == '\0';
        bool is_opposite = !has_value && option->off != NULL && strcmp(option->off, word) == 0;
        if (option->has_value == has_value && (is_name || is_opposite)) {
            return option;
        }
    }
    return NULL;
}

static enum err apply(const struct mount_option *option, const char *word,
                      struct mount_options *out, struct buffer *error)
{
    return option->take(
        &(struct setting){.option = option,
                          .value = option->has_value ? word + strlen(option->name) + 1 : word,
                          .field = (char *)out + option->at,
                          .options = out,
                          .error = error});
}

void option_table_preset(struct mount_options *out)
{
    struct buffer error = {0};

    for (const struct mount_option *option = table; option < table + OPTION_COUNT; option++) {
        if (option->preset != NULL) {
            CHECK(apply(option, option->preset, out, &error) == ERR_OK);
        }
    }
}

enum err option_table_take(const char *word, struct mount_options *out, struct buffer *error)
{
    const struct mount_option *option = find(word);

    /* Options that begin with x- are comments of fstab, or settings for systemd and mount(8). */
    if (option == NULL && (out->sloppy || strncasecmp(word, "x-", 2) == 0)) {
        return ERR_OK;
    }
    if (option == NULL) {
        buffer_printf(error, "unknown mount option '%.*s'", (int)strcspn(word, "="), word);
        return ERR_INVALID;
    }
    if (option->given_at != 0) {
        *(bool *)((char *)out + option->given_at) = true;
    }
    return apply(option, word, out, error);
}

void option_table_show(const struct mount_options *options, const struct mount_options *defaults,
                       struct buffer *out)
{
    for (const struct mount_option *option = table; option < table + OPTION_COUNT; option++) {
        const char *field = (const char *)options + option->at;
        if (option->show != NULL &&
            memcmp(field, (const char *)defaults + option->at, option->bytes) != 0) {
            buffer_printf(out, "%s", out->len != 0 ? "," : "");
            option->show(option, field, out);
        }
    }
}

void option_table_help(struct buffer *out)
{
    for (const struct mount_option *option = table; option < table + OPTION_COUNT; option++) {
        if (option->help != NULL) {
            buffer_printf(out, "%s", option->help);
        }
    }
}
