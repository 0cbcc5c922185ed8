/* SPDX-License-Identifier: Apache-2.0
 *
 * See connect.h.
 */
#include "tests/lib/connect.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/base/check.h"
#include "common/host/parse.h"

int connect_to(const char *address)
{
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    struct sockaddr_in remote = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    char host[sizeof local.sun_path];
    uint16_t port = 0;
    int fd = -1;
    int status = 0;

    CHECK(parse_address(address, 0, host, sizeof host, &port) == ERR_OK);
    fd = socket(port == 0 ? AF_UNIX : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CHECK(fd >= 0);
    if (port == 0) {
        memcpy(local.sun_path, host, sizeof host);
        status = connect(fd, (const struct sockaddr *)&local, sizeof local);
    } else {
        remote.sin_port = htons(port);
        status = connect(fd, (const struct sockaddr *)&remote, sizeof remote);
    }
    if (status != 0) {
        perror(address);
        exit(1);
    }
    return fd;
}
