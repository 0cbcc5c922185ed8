/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging.h.
 */
#include "fs/ctl/copy/restore/staging.h"

#include <string.h>
#include <sys/random.h>

#include "fs/ctl/core/node.h"

enum err staging_find_setting(struct ctl *ctl, ProtobufCBinaryData path, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_HISTORY_READ(AT_PATH(path.data, path.len)), &answer);

    *out = answer != NULL && answer->history != NULL ? answer->history->ino : 0;
    return err == ERR_NO_HISTORY ? ERR_OK : err;
}

/* Finds the nearest directory with a quota, starting at `directory` and going upwards. Sets *out to its inode number.
 * If there is no such directory, sets *out to 0, which is the inode number of the root. */
static enum err find_quota(struct ctl *ctl, uint64_t directory, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_STATFS(AT_INO(directory)), &answer);

    *out = err == ERR_OK && answer->quota != NULL ? answer->quota->ino : 0;
    return err;
}

/* A rename cannot enter or leave a directory that has a quota or a history setting. So we choose the nearest such directory
 * above the target, or the root if there is none. If any ZooKeeper quota exists, we choose the target's parent instead,
 * because ZooKeeper quotas count nodes by path. */
enum err staging_choose(struct ctl *ctl, ProtobufCBinaryData path, uint64_t parent, uint64_t *out)
{
    static const char limits[] = "/zookeeper/quota";
    Wire__Attr attr;
    uint64_t setting = 0;
    uint64_t quota_of_setting = 0;

    TRY(find_quota(ctl, parent, out));
    TRY(staging_find_setting(ctl, path, &setting));
    if (setting != 0) {
        TRY(find_quota(ctl, setting, &quota_of_setting));
    }
    if (setting != 0 && quota_of_setting == *out) {
        /* The target falls under the same quota as the directory `setting`. So no directory between the two has a quota
         * of its own, and `setting` is the nearest ancestor that qualifies. */
        *out = setting;
    }
    if (node_stat(ctl, AT_PATH(limits, strlen(limits)), &attr) == ERR_OK && attr.children != 0) {
        *out = parent;
    }
    return ERR_OK;
}

enum err staging_make(struct ctl *ctl, uint64_t place, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    uint64_t random = 0;
    char name[64];

    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
        return ERR_IO;
    }
    (void)snprintf(name, sizeof name, ".quorumctl-restore-%016" PRIx64, random);
    enum err err =
        ctl_fetch(ctl,
                  REQUEST_CREATE(AT_NAME(place, name, strlen(name)), .kind = WIRE__KIND__KIND_DIR,
                                 .mode = 0700, .ephemeral = true, .staging = true),
                  &answer);
    if (err != ERR_OK) {
        return err == ERR_PERM || err == ERR_ACCESS ? ERR_NOT_ADMIN : err;
    }
    *out = answer->attr != NULL ? answer->attr->ino : 0;
    return *out != 0 ? ERR_OK : ERR_MALFORMED;
}
