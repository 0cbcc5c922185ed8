/* SPDX-License-Identifier: Apache-2.0
 *
 * See backup_name.h. Endings such as .example, .dist and .default are no backups: those files are meant to be read.
 */
#include "fs/ctl/copy/put/backup_name.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "common/base/limits.h"

/* Patterns of fnmatch, whose first character stands for itself. */
static const char *const endings[] = {
    "~",            /* Emacs, vim, nano and most others */
    ".~[0-9]*~",    /* the numbered backups of Emacs and of cp */
    "#",            /* Emacs's #NAME# */
    ".save",        /* nano, after a signal */
    ".save.[0-9]*", /* the same, if that name is taken */
    ".un~",         /* vim's undo file .NAME.un~ */
    ".sw[a-px]",    /* vim's swap file .NAME.swp */
    ".kate-swp",    /* Kate's .NAME.kate-swp */
    ".orig",        /* patch and git mergetool */
    ".rej",         /* patch */
    ".bak",         /* sed -i.bak, and copies by hand */
    ".backup",      /* copies by hand */
    ".old",         /* the same */
};

/* Cuts the longest ending off the name. Returns false if it has none. */
static bool cut_ending(char *name)
{
    for (char *end = name; *end != '\0'; end++) {
        for (size_t i = 0; end != name && i < sizeof endings / sizeof endings[0]; i++) {
            if (*end == endings[i][0] && fnmatch(endings[i], end, 0) == 0) {
                *end = '\0';
                return true;
            }
        }
    }
    return false;
}

bool backup_name_is_of(const char *path, bool (*is_wanted)(const void *arg, const char *original),
                       const void *arg)
{
    char original[PATH_BYTES_MAX + 1];
    char unhidden[PATH_BYTES_MAX + 1];

    (void)snprintf(original, sizeof original, "%s", path);
    char *name = strrchr(original, '/') + 1;
    while (cut_ending(name)) {
        if (is_wanted(arg, original)) {
            return true;
        }
        /* Some editors also put a character before the name. */
        if ((name[0] == '.' || name[0] == '#') && name[1] != '\0') {
            (void)snprintf(unhidden, sizeof unhidden, "%.*s%s", (int)(name - original), original,
                           name + 1);
            if (is_wanted(arg, unhidden)) {
                return true;
            }
        }
    }
    return false;
}
