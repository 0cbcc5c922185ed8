/* SPDX-License-Identifier: Apache-2.0
 *
 * The lock and the identity file of a data directory.
 *
 * The identity file is human-readable text of `key value` lines. The last line is the checksum of the bytes before
 * it:
 *
 *     quorumfs-identity 1
 *     id 2
 *     incarnation 0123456789abcdef
 *     formed 1
 *     ensemble 00112233445566778899aabbccddeeff     (only if formed, like the next two)
 *     founded 1790000000000000000
 *     founders 0103...                              (raft_members_encode, hexadecimal)
 *     checksum 0123456789abcdef
 */
#include "server/host/identity.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/check.h"
#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/host/parse.h"

#define FILE_BYTES     16384u /* more than any identity needs */
#define CHECKSUM_BYTES 26u    /* "checksum " + 16 digits + newline */
#define HEX_BYTES_MAX  8192u

struct data_path data_path(const char *data, const char *name)
{
    struct data_path path;

    (void)snprintf(path.text, sizeof path.text, "%s/%s", data, name);
    return path;
}

bool data_has(const char *data, const char *name)
{
    return access(data_path(data, name).text, F_OK) == 0;
}

static enum err failed(struct buffer *error, const char *what, const char *path, int errno_value)
{
    buffer_printf(error, "cannot %s %s: %s", what, path, strerror(errno_value));
    return errno_value == EWOULDBLOCK ? ERR_BUSY : err_from_errno(errno_value);
}

/* Makes the directory's entries durable. */
static enum err sync_dir(const char *dir, struct buffer *error)
{
    return disk_sync(dir) == 0 ? ERR_OK : failed(error, "sync", dir, errno);
}

/* ---- the lock ---- */

/* Refuses a symbolic link whose target is missing. Its disk is probably not mounted, so the target must not be made. */
static enum err refuse_dead_link(const char *path, struct buffer *error)
{
    char link[DATA_PATH_BYTES];
    char target[PATH_MAX];
    size_t end = strlen(path);

    while (end > 1 && path[end - 1] == '/') { /* A slash would make readlink follow the link. */
        end--;
    }
    (void)snprintf(link, sizeof link, "%.*s", (int)end, path);
    ssize_t len = readlink(link, target, sizeof target);
    if (len < 0 || access(path, F_OK) == 0 || errno != ENOENT) {
        return ERR_OK;
    }
    return EXPLAIN(
        error, ERR_NO_NODE,
        "%s is a link to %.*s, which does not exist: mount its disk, or correct the link", path,
        (int)len, target);
}

static enum err refuse_dead_links(const char *data, struct buffer *error)
{
    enum err err = refuse_dead_link(data, error);

    if (err == ERR_OK) {
        err = refuse_dead_link(data_path(data, "log").text, error);
    }
    if (err != ERR_OK) {
        return err;
    }
    return refuse_dead_link(data_path(data, "store").text, error);
}

static enum err make_dir(const char *path, struct buffer *error)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST ? ERR_OK : failed(error, "make", path, errno);
}

/* Takes the lock. Also writes to the lock file, so that an unwritable directory is detected early. */
static enum err take_lock(int fd, const char *path, struct buffer *error)
{
    char pid[32];
    int len = snprintf(pid, sizeof(pid), "%ld\n", (long)getpid());

    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        return errno != EWOULDBLOCK
                   ? failed(error, "lock", path, errno)
                   : EXPLAIN(error, ERR_BUSY,
                             "the data directory is in use by another replica (%s)", path);
    }
    if (ftruncate(fd, 0) != 0 || pwrite(fd, pid, (size_t)len, 0) != len) {
        return failed(error, "write", path, errno);
    }
    return ERR_OK;
}

enum err identity_lock(const char *data, int *out_lock_fd, struct buffer *error)
{
    const struct data_path path = data_path(data, "lock");
    enum err err = refuse_dead_links(data, error);

    if (err == ERR_OK) {
        err = make_dir(data, error);
    }
    if (err != ERR_OK) {
        return err;
    }
    int fd = open(path.text, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return failed(error, "write", path.text, errno);
    }
    err = take_lock(fd, path.text, error);
    if (err == ERR_OK) {
        err = make_dir(data_path(data, "log").text, error);
    }
    if (err != ERR_OK) {
        (void)close(fd);
        return err;
    }
    *out_lock_fd = fd;
    return ERR_OK;
}

void identity_note_ports(int lock_fd, const uint16_t *ports, size_t count)
{
    char text[LOCK_BYTES];
    int len = snprintf(text, sizeof(text), "%ld\nports ", (long)getpid());

    for (size_t i = 0; i < count; i++) {
        len += snprintf(text + len, sizeof(text) - (size_t)len, "%u ", (unsigned)ports[i]);
    }
    /* If this fails, --check assumes that every port in use belongs to this replica. */
    (void)!pwrite(lock_fd, text, (size_t)len, 0);
}

/* ---- writing ---- */

static void print_hex(struct buffer *out, const char *key, const uint8_t *bytes, size_t len)
{
    buffer_printf(out, "%s ", key);
    for (size_t i = 0; i < len; i++) {
        buffer_printf(out, "%02x", bytes[i]);
    }
    buffer_printf(out, "\n");
}

static void print_identity(const struct replica_identity *identity, struct buffer *out)
{
    AUTO(buffer_done) struct buffer founders = {0};

    buffer_printf(out, "quorumfs-identity 1\nid %" PRIu64 "\nincarnation %016" PRIx64 "\n",
                  identity->id, identity->incarnation);
    buffer_printf(out, "formed %d\n", identity->formed ? 1 : 0);
    if (identity->formed) {
        raft_members_encode(&identity->founders, &founders);
        print_hex(out, "ensemble", identity->ensemble, ENSEMBLE_ID_BYTES);
        buffer_printf(out, "founded %" PRId64 "\n", identity->founded_ns);
        print_hex(out, "founders", founders.data, founders.len);
    }
    buffer_printf(out, "checksum %016" PRIx64 "\n", XXH3_64bits(out->data, out->len));
    CHECK_OP(out->len, <, FILE_BYTES);
}

static enum err write_file(const char *path, const struct buffer *text, struct buffer *error)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (fd < 0 || disk_write_and_close(fd, text->data, text->len) != 0) {
        return failed(error, "write", path, errno);
    }
    return ERR_OK;
}

enum err identity_save(const char *data, const struct replica_identity *identity,
                       struct buffer *error)
{
    const struct data_path path = data_path(data, "identity");
    const struct data_path next = data_path(data, "identity.new");
    AUTO(buffer_done) struct buffer text = {0};

    print_identity(identity, &text);
    if (disk_prepare(AT_FDCWD, next.text, text.data, text.len) != 0) {
        return failed(error, "write", next.text, errno);
    }
    if (disk_switch(AT_FDCWD, next.text, path.text) != 0) {
        return failed(error, "replace", path.text, errno);
    }
    return ERR_OK;
}

/* ---- divergence ---- */

enum err identity_note_diverged(const char *data, uint64_t index, struct buffer *error)
{
    struct buffer text = {0};

    buffer_printf(&text,
                  "The tree differs from that of the majority since entry %" PRIu64 " or before.\n",
                  index);
    enum err written = write_file(data_path(data, "diverged").text, &text, error);
    buffer_done(&text);
    /* On a full disk the file may stay empty. That is harmless, because only its existence matters. */
    enum err err = sync_dir(data, error);
    return written != ERR_OK && written != ERR_NO_SPACE ? written : err;
}

enum err identity_refuse_diverged(const char *data, struct buffer *error)
{
    if (!data_has(data, "diverged")) {
        return ERR_OK;
    }
    return EXPLAIN(
        error, ERR_CORRUPT,
        "%s/diverged exists: the tree of this replica differed from that of the majority; move "
        "the data directory away and start again, and the other replicas rebuild this one",
        data);
}

enum err identity_clear_diverged(const char *data, struct buffer *error)
{
    const struct data_path path = data_path(data, "diverged");

    if (unlink(path.text) != 0 && errno != ENOENT) {
        return failed(error, "remove", path.text, errno);
    }
    return sync_dir(data, error);
}

/* ---- reading ---- */

/* Decodes hexadecimal digits. Returns false if they are missing or invalid, or if there are too many. */
static bool parse_hex(const char *digits, uint8_t *to, size_t bytes_max, size_t *out_len)
{
    size_t len = digits != NULL ? strlen(digits) : 0;

    if (digits == NULL || len % 2 != 0 || len / 2 > bytes_max) {
        return false;
    }
    for (size_t i = 0; i < len; i += 2) {
        char pair[3] = {digits[i], digits[i + 1], '\0'};
        char *end = NULL;
        unsigned long value = strtoul(pair, &end, 16);
        if (*end != '\0' || pair[0] == '-' || pair[0] == '+' || pair[0] == ' ') {
            return false;
        }
        to[i / 2] = (uint8_t)value;
    }
    *out_len = len / 2;
    return true;
}

/* Returns the value of the next line, or NULL if that line has another key. Modifies the text in place. */
static char *next_value(char **rest, const char *key)
{
    char *line = strsep(rest, "\n");
    size_t key_len = strlen(key);

    if (line == NULL || strncmp(line, key, key_len) != 0 || line[key_len] != ' ') {
        return NULL;
    }
    return line + key_len + 1;
}

static bool parse_number(const char *text, int base, uint64_t *out)
{
    char *end = NULL;

    if (text == NULL || *text == '\0') {
        return false;
    }
    errno = 0;
    *out = strtoull(text, &end, base);
    return errno == 0 && *end == '\0';
}

static bool parse_formed(char **rest, struct replica_identity *out)
{
    uint8_t founders[HEX_BYTES_MAX];
    uint64_t founded_ns = 0;
    size_t len = 0;

    if (!parse_hex(next_value(rest, "ensemble"), out->ensemble, ENSEMBLE_ID_BYTES, &len) ||
        len != ENSEMBLE_ID_BYTES || !parse_number(next_value(rest, "founded"), 10, &founded_ns) ||
        !parse_hex(next_value(rest, "founders"), founders, sizeof founders, &len)) {
        return false;
    }
    out->founded_ns = (int64_t)founded_ns;
    return raft_members_decode(founders, len, &out->founders) == ERR_OK;
}

/* `text` is the file's content, NUL-terminated. */
static bool parse_identity(char *text, size_t len, struct replica_identity *out)
{
    char checksum[CHECKSUM_BYTES + 1];
    char *rest = text;
    uint64_t formed = 0;

    if (len <= CHECKSUM_BYTES || strlen(text) != len) {
        return false;
    }
    (void)snprintf(checksum, sizeof(checksum), "checksum %016" PRIx64 "\n",
                   XXH3_64bits(text, len - CHECKSUM_BYTES));
    if (strcmp(text + len - CHECKSUM_BYTES, checksum) != 0) {
        return false;
    }
    *out = (struct replica_identity){.formed = false};
    const char *version = next_value(&rest, "quorumfs-identity");
    if (version == NULL || strcmp(version, "1") != 0 ||
        !parse_number(next_value(&rest, "id"), 10, &out->id) ||
        !parse_number(next_value(&rest, "incarnation"), 16, &out->incarnation) ||
        !parse_number(next_value(&rest, "formed"), 10, &formed) || formed > 1) {
        return false;
    }
    out->formed = formed == 1;
    return (!out->formed || parse_formed(&rest, out)) && next_value(&rest, "checksum") != NULL;
}

static enum err read_identity(int fd, const char *path, struct replica_identity *out,
                              struct buffer *error)
{
    char text[FILE_BYTES + 1] = "";
    ssize_t len = disk_pread(fd, text, FILE_BYTES, 0);

    if (len < 0 && errno != EIO) {
        return failed(error, "read", path, errno);
    }
    if (len < 0 || !parse_identity(text, (size_t)len, out)) {
        return EXPLAIN(
            error, ERR_CORRUPT,
            "%s is damaged: this replica may have forgotten a vote, so it must not "
            "start; move the data directory away and start again, and the other replicas "
            "rebuild this one",
            path);
    }
    return ERR_OK;
}

/* Fails if the subdirectory contains files or cannot be read. A missing subdirectory is accepted. */
static enum err refuse_files(const char *data, const char *name, struct buffer *error)
{
    const struct data_path path = data_path(data, name);
    const struct dirent *entry = NULL;
    bool any = false;
    DIR *dir = opendir(path.text);

    if (dir == NULL) {
        return errno == ENOENT ? ERR_OK : failed(error, "read", path.text, errno);
    }
    while (!any && (entry = readdir(dir)) != NULL) {
        any = strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
    }
    (void)closedir(dir);
    if (any) {
        buffer_printf(error,
                      "%s holds files, but %s has no identity file: this replica may have "
                      "forgotten a vote, so it must not start",
                      path.text, data);
    }
    return any ? ERR_CORRUPT : ERR_OK;
}

/* Splits the path `data` into parent directory and last component. For example, "a/b" becomes "a/." and "b". */
static void split(const char *data, char parent[DATA_PATH_BYTES], char name[DATA_PATH_BYTES])
{
    size_t end = strlen(data);
    size_t begin = 0;

    while (end > 1 && data[end - 1] == '/') {
        end--;
    }
    for (begin = end; begin > 0 && data[begin - 1] != '/';) {
        begin--;
    }
    (void)snprintf(parent, DATA_PATH_BYTES, "%.*s.", (int)begin, data);
    (void)snprintf(name, DATA_PATH_BYTES, "%.*s", (int)(end - begin), data + begin);
}

/* True if `entry` is `name` plus a comment, like "q # tree" for "q". */
static bool has_comment(const char *entry, const char *name)
{
    size_t len = strlen(name);
    size_t blanks = strncmp(entry, name, len) == 0 ? strspn(entry + len, " \t") : 0;

    return blanks > 0 && entry[len + blanks] == '#';
}

/* Refuses to start with an empty directory "q" if a sibling directory such as "q # tree" holds a replica. Older releases
 * created such directories: they treated a comment after `data = q` as part of the name. Without this check, removing the
 * comment would start the replica without its data. */
static enum err refuse_commented_name(const char *data, struct buffer *error)
{
    char dir[DATA_PATH_BYTES];
    char name[DATA_PATH_BYTES];
    char path[DATA_PATH_BYTES + NAME_MAX + 16];
    const struct dirent *entry = NULL;
    enum err err = ERR_OK;

    split(data, dir, name);
    DIR *parent = opendir(dir);
    while (err == ERR_OK && parent != NULL && (entry = readdir(parent)) != NULL) {
        (void)snprintf(path, sizeof(path), "%s/%s/identity", dir, entry->d_name);
        if (has_comment(entry->d_name, name) && access(path, F_OK) == 0) {
            err = EXPLAIN(error, ERR_CONFIG,
                          "%s holds no replica, but \"%s\" beside it does: an older release "
                          "read a comment as part of the name; rename that directory",
                          data, entry->d_name);
        }
    }
    if (parent != NULL) {
        (void)closedir(parent);
    }
    return err;
}

/* Checks that a directory without an identity is safe to use for a new replica. */
static enum err check_unused(const char *data, struct buffer *error)
{
    enum err err = refuse_files(data, "log", error);

    if (err != ERR_OK) {
        return err;
    }
    err = refuse_files(data, "store", error);
    if (err != ERR_OK) {
        return err;
    }
    return refuse_commented_name(data, error);
}

/* Reads DATA/identity and checks its id. Fails with ERR_NO_NODE if the file does not exist. */
static enum err read_own(const char *data, uint64_t id, struct replica_identity *out,
                         struct buffer *error)
{
    const struct data_path path = data_path(data, "identity");
    int fd = open(path.text, O_RDONLY | O_CLOEXEC);

    if (fd < 0) {
        return errno == ENOENT ? ERR_NO_NODE : failed(error, "read", path.text, errno);
    }
    enum err err = read_identity(fd, path.text, out, error);
    (void)close(fd);
    if (err == ERR_OK && out->id != id) {
        return EXPLAIN(error, ERR_CONFIG, "%s belongs to replica %" PRIu64 ", not to %" PRIu64,
                       path.text, out->id, id);
    }
    return err;
}

bool identity_is_damaged(const char *data, uint64_t id)
{
    struct replica_identity identity = {0};
    struct buffer error = {0};
    enum err err = read_own(data, id, &identity, &error);

    buffer_done(&error);
    return err == ERR_CORRUPT || err == ERR_NO_NODE ||
           disk_differs_from_cache(data_path(data, "identity").text);
}

enum err identity_open(const char *data, uint64_t id, uint64_t incarnation,
                       struct replica_identity *out, struct buffer *error)
{
    enum err err = read_own(data, id, out, error);

    if (err != ERR_NO_NODE) {
        return err;
    }
    err = check_unused(data, error);
    if (err != ERR_OK) {
        return err;
    }
    if (disk_sync_parent(data) != 0) {
        return failed(error, "sync the directory above", data, errno);
    }
    *out = (struct replica_identity){.id = id, .incarnation = incarnation};
    return identity_save(data, out, error);
}

/* ---- read-only checks ---- */

/* Checks that `path` is writable. If `path` is missing, checks that it could be created in `dir`. */
static enum err try_writing(const char *path, const char *dir, const char *what,
                            struct buffer *error)
{
    bool may = faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) == 0 ||
               (errno == ENOENT && faccessat(AT_FDCWD, dir, W_OK | X_OK, AT_EACCESS) == 0);

    return may ? ERR_OK : failed(error, what, path, errno);
}

/* Checks that a start could write each file and directory that it must write. The log checks its own files. */
static enum err try_contents(const char *data, struct buffer *error)
{
    const struct data_path lock = data_path(data, "lock");
    const struct data_path store_lock = data_path(data, "store/LOCK");
    struct stat attr;
    enum err err = try_writing(lock.text, data, "write", error);

    if (err == ERR_OK && stat(lock.text, &attr) == 0 && S_ISDIR(attr.st_mode)) {
        err = failed(error, "write", lock.text, EISDIR);
    }
    if (err == ERR_OK) {
        err = try_writing(data_path(data, "log").text, data, "make", error);
    }
    if (err == ERR_OK) {
        err = try_writing(data_path(data, "store").text, data, "write", error);
    }
    if (err == ERR_OK && data_has(data, "store")) {
        err = try_writing(store_lock.text, data_path(data, "store").text, "write", error);
    }
    if (err == ERR_OK && !data_has(data, "identity")) {
        err = try_writing(data_path(data, "identity.new").text, data, "write", error);
    }
    return err;
}

/* Finds out whether the lock is held, and reads the pid and the ports from the lock file. */
static void inspect_lock(const char *data, struct identity_found *out)
{
    char text[LOCK_BYTES + 1] = "";
    int fd = open(data_path(data, "lock").text, O_RDONLY | O_CLOEXEC);

    if (fd < 0) {
        return;
    }
    out->is_used = flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    if (out->is_used && read(fd, text, LOCK_BYTES) > 0) {
        const char *ports = strstr(text, "ports ");
        (void)snprintf(out->ports, sizeof(out->ports), "%s",
                       ports != NULL ? ports + strlen("ports") : "");
        text[strcspn(text, "\n")] = '\0';
        (void)parse_u64(text, 1, INT32_MAX, &out->pid);
    }
    (void)close(fd);
}

enum err identity_inspect(const char *data, uint64_t id, struct identity_found *out,
                          struct buffer *error)
{
    struct stat attr;

    *out = (struct identity_found){.is_used = false};
    enum err err = refuse_dead_links(data, error);
    if (err != ERR_OK) {
        return err;
    }
    if (stat(data, &attr) != 0) {
        char parent[DATA_PATH_BYTES];
        char name[DATA_PATH_BYTES];
        split(data, parent, name);
        err = try_writing(data, parent, "make", error);
        if (err != ERR_OK) {
            return err;
        }
        return refuse_commented_name(data, error);
    }
    err = try_contents(data, error);
    if (err != ERR_OK) {
        return err;
    }
    inspect_lock(data, out);
    err = read_own(data, id, &out->identity, error);
    out->has_identity = err == ERR_OK;
    return err == ERR_NO_NODE ? check_unused(data, error) : err;
}
