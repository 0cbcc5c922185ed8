/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the key and the settings that a new member inherits from this host's replica. Many settings, such as audit_path
 * and plain, apply only to a replica's own clients. A new replica without them would be a gap that nobody notices.
 *
 * The new member does not inherit the paths of data, socket and key, the addresses for clients and replicas, or
 * cache_bytes_max. It inherits `http` only with a loopback address or one for all interfaces. It listens on all addresses,
 * so it inherits `plain = everywhere` only from a member that does so too; otherwise the command warns. Files that the
 * settings name are not copied. With zk_super_digest or zk_default_acl, its quorumd.conf gets the mode 600, because they can
 * have the hash of a password.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/host/ini.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/members.h"
#include "fs/ctl/admin/nightly.h"

#define KEY_FILE_BYTES_MAX 1024u /* quorumd accepts no more */

/* What this host's replica offers to clients. */
struct clients {
    bool is_small;
    bool listens_on_all; /* on all interfaces, as the new replica will */
    bool admits_all;     /* plain = everywhere */
};

static bool is_any_of(const char *word, const char *const *list)
{
    while (*list != NULL && strcmp(*list, word) != 0) {
        list++;
    }
    return *list != NULL;
}

static bool is_of_all_interfaces(const char *address)
{
    char host[ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;

    return address[0] == '*' || (parse_address(address, 1, host, sizeof host, &port) == ERR_OK &&
                                 is_any_of(host, (const char *[]){"0.0.0.0", "::", NULL}));
}

/* True if the address means the same on each host. */
static bool is_portable(const char *address)
{
    return is_of_all_interfaces(address) || parse_is_loopback_address(address);
}

static bool is_inherited(const struct ini_line *line)
{
    static const char *const of_host[] = {
        "id",       "data",         "socket",   "listen",          "peer_listen", "advertise",
        "key_file", "old_key_file", "priority", "cache_bytes_max", NULL};

    if (strcmp(line->key, "http") == 0) {
        return is_portable(line->value);
    }
    return !is_any_of(line->key, of_host);
}

static bool read_key(const char *path, struct buffer *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (disk_close(fd, disk_read_all(fd, KEY_FILE_BYTES_MAX, out)) != 0) {
        return message_fail(NULL, err_from_errno(errno), "%s: %s%s", ctl_quote(path),
                            strerror(errno), errno == EACCES ? ": run it as root" : "");
    }
    return true;
}

static bool take_line(struct offer *offer, struct ini_line *line, struct clients *clients)
{
    for (char *letter = line->key; *letter != '\0'; letter++) {
        *letter = (char)tolower((unsigned char)*letter);
    }
    if (strcmp(line->key, "key_file") == 0) {
        return read_key(line->value, &offer->key);
    }
    if (strcmp(line->key, "plain") == 0 && strcasecmp(line->value, "everywhere") == 0) {
        clients->admits_all = true;
        return true;
    }
    if (strcmp(line->key, "priority") == 0) {
        (void)parse_u64(line->value, 0, UINT32_MAX, &offer->priority);
    } else if (strcmp(line->key, "listen") == 0) {
        clients->is_small = strcasecmp(line->value, "none") == 0;
        clients->listens_on_all = clients->listens_on_all || is_of_all_interfaces(line->value);
    }
    const char *quote = "";
    if (line->is_quoted) {
        quote = strchr(line->value, '"') != NULL ? "'" : "\"";
    }
    if (is_inherited(line)) {
        buffer_printf(&offer->settings, "%s = %s%s%s\n", line->key, quote, line->value, quote);
    }
    return true;
}

/* A replica that admits everybody may rely on listening only in a private network. The new one listens in all. */
static void offer_open_access(struct offer *offer, const struct clients *clients)
{
    if (!clients->listens_on_all) {
        message_warn("the new host does not get 'plain = everywhere', because it listens on all "
                     "addresses and this host does not; set 'listen' and 'plain' in its "
                     "quorumd.conf, and restart it");
        return;
    }
    buffer_printf(&offer->settings, "plain = everywhere\n");
}

bool offer_read(struct offer *out)
{
    AUTO(ini_done) struct ini text = {.line = 0};
    AUTO(buffer_done) struct buffer error = {0};
    struct ini_line line;
    struct clients clients = {.is_small = false};
    bool is_read = ini_read(SETUP_CONFIGURATION, /* is_secret */ false, &text, &error) == ERR_OK;

    while (is_read && ini_next(&text, &line, &error) && line.section == NULL) {
        if (!take_line(out, &line, &clients)) {
            return false;
        }
    }
    if (error.len != 0) {
        return message_fail(NULL, ERR_CONFIG, SETUP_CONFIGURATION ": %s",
                            ctl_quote((const char *)error.data));
    }
    if (out->key.len == 0) {
        return message_fail(NULL, ERR_CONFIG,
                            SETUP_CONFIGURATION " names no key: set key_file and peer_listen "
                                                "there, and restart the replica");
    }
    if (clients.admits_all) {
        offer_open_access(out, &clients);
    }
    if (nightly_has_keys()) {
        buffer_printf(&out->settings, NIGHTLY_KEYS_COMMENT);
    }
    if (clients.is_small) {
        out->priority = SETUP_PRIORITY;
    }
    return true;
}

void offer_done(struct offer *offer)
{
    if (offer->key.data != NULL) {
        explicit_bzero(offer->key.data, offer->key.len);
    }
    buffer_done(&offer->key);
    buffer_done(&offer->settings);
}
