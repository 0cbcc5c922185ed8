/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves or makes the key of this host, and tries it on each server. No message shows a secret.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/host/key_file.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/join/join.h"
#include "fs/ctl/admin/key.h"
#include "fs/ctl/core/local/files.h"

#define PENDING_KEY     JOIN_DIR "/.host.key"     /* the ensemble might not have it yet */
#define PREVIOUS_KEY    JOIN_DIR "/.previous.key" /* until the ensemble has accepted its successor */
#define INPUT_BYTES_MAX 65536u                    /* far more than a key file with comments */
#define SERVER_MS       4000u /* for each server, once the ensemble has answered */
/* The client can need this long to tell a refused key from one that is just being added. */
#define ENSEMBLE_MS_MIN 7000u

/* ---- getting the key ---- */

static bool has_key(void)
{
    return lstat(JOIN_KEY, &(struct stat){0}) == 0;
}

static void wipe(struct buffer *text)
{
    if (text->data != NULL) {
        explicit_bzero(text->data, text->len);
    }
    buffer_done(text);
}

static bool fail_with(struct buffer *error)
{
    (void)join_fail(ERR_CONFIG, "%s", (const char *)error->data);
    buffer_done(error);
    return false;
}

static bool compare_with_saved(const struct tls_psk *key, bool *out_is_same)
{
    struct tls_psk saved;
    struct buffer error = {0};

    if (key_file_read(JOIN_KEY, saved.name, saved.secret, &error) != ERR_OK) {
        return fail_with(&error);
    }
    *out_is_same = strcmp(saved.name, key->name) == 0 &&
                   memcmp(saved.secret, key->secret, KEY_SECRET_BYTES) == 0;
    explicit_bzero(&saved, sizeof saved);
    return true;
}

static bool keep_previous(const struct join *join)
{
    if (!join->replaces) {
        return join_fail(ERR_EXISTS, JOIN_KEY " has another key, so nothing was changed. Leave out "
                                              "--key to use that one, or remove the file");
    }
    return link(JOIN_KEY, PREVIOUS_KEY) == 0 || errno == EEXIST ||
           join_fail(err_from_errno(errno), PREVIOUS_KEY ": %s", strerror(errno));
}

static bool save(struct join *join, const struct tls_psk *key)
{
    struct buffer text = {0};
    bool is_same = false;

    if (has_key() && !compare_with_saved(key, &is_same)) {
        return false;
    }
    if (is_same) {
        return true;
    }
    if (has_key() && !keep_previous(join)) {
        return false;
    }
    key_file_write(key->name, key->secret, &text);
    join->is_key_new = disk_replace(JOIN_KEY, text.data, text.len) == 0;
    int error = errno;
    wipe(&text);
    if (!join->is_key_new) {
        return join_fail(err_from_errno(error), JOIN_KEY ": %s", strerror(error));
    }
    (void)printf("Wrote " JOIN_KEY ".\n");
    return true;
}

/* When the whole pipe is repeated, `key add` fails and prints nothing. */
static bool take_input(struct join *join, const char *origin, struct buffer *input)
{
    struct tls_psk key;
    struct buffer error = {0};

    buffer_printf(input, "%s", "");
    if (strspn((const char *)input->data, " \t\r\n") == input->len) {
        return has_key() ||
               join_fail(ERR_KEY_NONE,
                         "%s is empty, and this host has no saved key. If an earlier try has lost "
                         "the key, remove it with 'quorumctl key rm', and add it again",
                         origin);
    }
    if (key_file_parse(origin, input, key.name, key.secret, &error) != ERR_OK) {
        return fail_with(&error);
    }
    bool is_saved = save(join, &key);
    explicit_bzero(&key, sizeof key);
    return is_saved;
}

bool join_save_key(struct join *join)
{
    const char *file = join->ctl->key_file;
    struct buffer input = {0};

    if (!join->ctl->key_given) {
        return true;
    }
    bool is_stdin = strcmp(file, "-") == 0;
    const char *origin = is_stdin ? "standard input" : file;
    if (!is_stdin && freopen(file, "r", stdin) == NULL) {
        return join_fail(err_from_errno(errno), "%s: %s", file, strerror(errno));
    }
    bool is_done =
        (ctl_data("-", INPUT_BYTES_MAX, &input) == ERR_OK ||
         join_fail(ERR_CONFIG, "%s: this is not a key file: create one with quorumctl key add",
                   origin)) &&
        take_input(join, origin, &input);
    wipe(&input);
    return is_done;
}

/* An existing host.key is never added to the ensemble, because an admin may have removed it there. */
bool join_ensure_key(struct join *join)
{
    struct utsname system = {0};

    if (has_key()) {
        return true;
    }
    (void)uname(&system);
    const char *name = join->name != NULL ? join->name : system.nodename;
    if (!join->has_replica) {
        return join_fail(ERR_KEY_NONE,
                         "this host has no key. On the host of a replica, run: quorumctl key add "
                         "%s | ssh %s quorumctl join --key - %s %s",
                         name, system.nodename, join->servers, join->mountpoint);
    }
    if (!parse_is_key_name(name, strlen(name))) {
        return join_fail(ERR_BAD_NAME, "the host name '%s' cannot name a key; give --name", name);
    }
    if (!key_add_here(join->ctl, name, PENDING_KEY)) {
        return false;
    }
    if (rename(PENDING_KEY, JOIN_KEY) != 0 || disk_sync(JOIN_DIR) != 0) {
        return join_fail(err_from_errno(errno), JOIN_KEY ": %s", strerror(errno));
    }
    join->is_key_new = true;
    (void)printf("Wrote " JOIN_KEY ".\n");
    return true;
}

/* ---- trying it ---- */

enum reply {
    REPLY_ACCEPTED,
    REPLY_REFUSED,
    REPLY_NONE,
    REPLY_NOT_ASKED, /* the error was printed */
    REPLIES,
};

static void note_key(struct join *join, const struct client *client)
{
    struct client_status status;

    client_status(client, &status);
    join->limits = (struct key_limits){.read_only = status.read_only, .no_root = status.no_root};
    (void)snprintf(join->limits.root, sizeof join->limits.root, "%s", status.root);
    join->fingerprint = key_file_fingerprint(status.key->secret);
}

static void print_limits(const struct key_limits *limits)
{
    bool is_whole = strcmp(limits->root, "/") == 0;

    (void)printf("The ensemble accepts the key. It is for %s%s, %s%s.\n",
                 is_whole ? "the whole tree" : ctl_quote(limits->root), is_whole ? "" : " only",
                 limits->read_only ? "read-only" : "to read and write",
                 limits->no_root ? ", and root counts as nobody (--no-root)" : "");
}

/* Unless the key is accepted, prints the reason of each server: as a failure if `is_needed`, otherwise as a warning. */
static enum reply ask(struct join *join, const char *servers, uint32_t timeout_ms, bool is_needed)
{
    struct ctl probe = {.command = join->ctl->command,
                        .servers = servers,
                        .key_file = JOIN_KEY,
                        .timeout_ms = timeout_ms};
    enum reply reply = REPLY_ACCEPTED;

    if (!ctl_connect(&probe, /* session */ false)) {
        reply = REPLY_NOT_ASKED;
    } else if (ctl_ask(&probe, REQUEST_STATUS(), NULL) != ERR_OK) {
        struct client_status status;
        struct buffer reasons = {0};
        client_status(probe.client, &status);
        client_explain(probe.client, &reasons);
        const char *why = reasons.len != 0 ? (const char *)reasons.data : servers;
        if (is_needed) {
            (void)join_fail(status.is_key_refused ? ERR_ACCESS : ERR_TIMEOUT,
                            "no replica accepts this host: %s", why);
        } else {
            (void)fflush(stdout);
            message_warn("%s", ctl_quote(why));
        }
        buffer_done(&reasons);
        reply = status.is_key_refused ? REPLY_REFUSED : REPLY_NONE;
    } else {
        note_key(join, probe.client);
    }
    ctl_close(&probe);
    return reply;
}

static bool fail_as_refused(const struct join *join)
{
    if (join->replaces && rename(PREVIOUS_KEY, JOIN_KEY) == 0) {
        return join_fail(ERR_ACCESS, "the ensemble refuses the key, so " JOIN_KEY
                                     " has the previous one again. Check the servers");
    }
    if (join->is_key_new && join->ctl->key_given && unlink(JOIN_KEY) == 0) {
        return join_fail(ERR_ACCESS,
                         "the ensemble refuses the key, so " JOIN_KEY
                         " was removed again. Check the servers, and make a key on one of them");
    }
    return join_fail(ERR_ACCESS,
                     "the servers refuse the key in " JOIN_KEY
                     ". Check their names, or remove that file and join with a new key");
}

bool join_try_key(struct join *join)
{
    size_t counts[REPLIES] = {0};
    enum reply reply = ask(join, join->servers, MAX(join->ctl->timeout_ms, ENSEMBLE_MS_MIN),
                           /* is_needed */ true);

    if (reply == REPLY_REFUSED) {
        return fail_as_refused(join);
    }
    if (reply != REPLY_ACCEPTED) {
        return false;
    }
    for (size_t i = 0; i < join->named.count; i++) {
        counts[ask(join, join->named.list[i].address, SERVER_MS, /* is_needed */ false)]++;
    }
    if (counts[REPLY_ACCEPTED] == 0 && counts[REPLY_REFUSED] != 0) {
        return join_fail(ERR_STRANGER, "these servers refuse the key, so this host's replica is "
                                       "not of their ensemble; check their names");
    }
    (void)unlink(PREVIOUS_KEY);
    print_limits(&join->limits);
    return true;
}
