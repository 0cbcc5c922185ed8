/* SPDX-License-Identifier: Apache-2.0
 *
 * See running.h. A mount answers its status also in an outage.
 */
#include "fs/mount/life/running.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "common/host/mounted.h"
#include "fs/mount/kernel/mountpoint.h"
#include "fs/mount/nodes/inode.h"

bool running_status(const char *mountpoint, const char *key, struct buffer *out)
{
    AUTO_FREE char *path = xprintf("%s/" OWN_NAME "/status", mountpoint);
    FILE *status = fopen(path, "re");
    if (status == NULL) {
        return false;
    }
    const size_t key_len = strlen(key);
    const char *value = "";
    AUTO_FREE char *line = NULL;
    size_t bytes = 0;
    while (value[0] == '\0' && getline(&line, &bytes, status) > 0) {
        if (strncmp(line, key, key_len) == 0 && line[key_len] == ' ') {
            value = line + key_len + 1;
        }
    }
    if (value[0] == '\0' && !feof(status) && errno == ENOMEM) {
        memory_exhausted();
    }
    buffer_clear(out);
    buffer_printf(out, "%.*s", (int)strcspn(value, "\n"), value);
    (void)fclose(status);
    return true;
}

/* The source in mountinfo differs from that of the command line if fsname= has set it, or a key has added its directory. */
static bool reports_source(const char *mountpoint, const char *source)
{
    struct buffer escaped = {0};
    struct buffer reported = {0};
    bool is_same = running_status(mountpoint, "source", &escaped) &&
                   text_unescape(&reported, (const char *)escaped.data, escaped.len) == ERR_OK &&
                   reported.len == strlen(source) &&
                   memcmp(reported.data, source, reported.len) == 0;
    buffer_done(&escaped);
    buffer_done(&reported);
    return is_same;
}

bool running_has_source(const struct mount_options *options)
{
    char *mountpoint = mountpoint_find(options->mountpoint);
    struct mounted mounted = {0};
    bool is_same = mountpoint != NULL && mounted_find(mountpoint, &mounted) &&
                   strcmp(mounted.root, "/") == 0 && !mountpoint_is_dead(mountpoint) &&
                   (strcmp(mounted.source, options->source) == 0 ||
                    reports_source(mountpoint, options->source));
    mounted_done(&mounted);
    free(mountpoint);
    return is_same;
}
