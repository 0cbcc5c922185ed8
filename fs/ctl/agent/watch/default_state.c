/* SPDX-License-Identifier: Apache-2.0
 *
 * See default_state.h.
 */
#include "fs/ctl/agent/watch/default_state.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "fs/ctl/core/local/files.h"

/* As in quorumfs-watch@.service. */
#define UNIT_FILES  "/etc/quorumfs/watches"
#define ROOT_STATES "/var/lib"
#define STATES_NAME "quorumfs-watch"

bool default_state_of_unit(const char *file, char out[static PATH_MAX])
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
bool default_state_of_user(const char *path, const char *place, char out[static PATH_MAX])
{
    char states[PATH_MAX];
    uint64_t hash = XXH3_64bits_withSeed(path, strlen(path), XXH3_64bits(place, strlen(place)));

    return find_states(states) && files_format(out, "%s/" STATES_NAME "/%.64s-%016" PRIx64, states,
                                               files_name(place), hash);
}
