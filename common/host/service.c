/* SPDX-License-Identifier: Apache-2.0
 *
 * Inspects the files of the systemd unit. It does not query systemd, which might not be running.
 */
#include "common/host/service.h"

#include <stddef.h>
#include <unistd.h>

#define UNIT "/systemd/system/quorumd.service"

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

const struct passwd *service_user(void)
{
    return exists("/usr/lib" UNIT ".d/user.conf") ? getpwnam("quorumfs") : NULL;
}

bool service_is_as_shipped(void)
{
    return (exists("/usr/lib" UNIT) || exists("/lib" UNIT) || exists("/usr/local/lib" UNIT)) &&
           !exists("/etc" UNIT) && !exists("/etc" UNIT ".d");
}
