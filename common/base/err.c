/* SPDX-License-Identifier: Apache-2.0
 *
 * The error table of err.h as functions.
 *
 * Invariant: each number stands in one row only (tests/unit/common/test_common_err.c).
 */
#include "common/base/err.h"

#include <errno.h>
#include <stddef.h>

struct row {
    int number;
    int errno_value;
    const char *name;
    const char *text;
};

static const struct row rows[] = {
#define ERR_ROW(name, number, errno_value, text) {number, errno_value, #name, text},
    ERR_TABLE(ERR_ROW)
#undef ERR_ROW
};

const uint8_t err_numbers[] = {
#define ERR_NUMBER(name, number, errno_value, text) number,
    ERR_TABLE(ERR_NUMBER)
#undef ERR_NUMBER
};
const size_t err_count = sizeof(err_numbers);

static const struct row unknown = {ERR_INTERNAL, EIO, "UNKNOWN", "UNKNOWN"};

static const struct row *find(int number)
{
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].number == number) {
            return &rows[i];
        }
    }
    return &unknown;
}

int err_errno(enum err err)
{
    return find((int)err)->errno_value;
}

const char *err_name(enum err err)
{
    return find((int)err)->name;
}

const char *err_text(enum err err)
{
    return find((int)err)->text;
}

bool err_is_limit(enum err err)
{
    return err == ERR_LIMIT || (err >= ERR_QUOTAS_FULL && err <= ERR_PROCESSES_FULL);
}

enum err err_from_number(int number)
{
    return (enum err)find(number)->number;
}

/* This is not the inverse of ERR_TABLE, because several errors share an errno. For example, ERR_NO_LEADER maps to
 * EROFS, but EROFS from a disk does not mean that the ensemble has no leader. */
enum err err_from_errno(int errno_value)
{
    static const struct {
        int errno_value;
        enum err err;
    } pairs[] = {
        {0, ERR_OK},
        {ENOMEM, ERR_MEMORY},
        {ENOSPC, ERR_NO_SPACE},
        {EDQUOT, ERR_NO_SPACE},
        {EMFILE, ERR_DESCRIPTORS_FULL},
        {ENFILE, ERR_DESCRIPTORS_FULL},
        {EAGAIN, ERR_PROCESSES_FULL}, /* from fork(2); callers handle that of sockets and pipes */
        {EBUSY, ERR_BUSY},
        {EINVAL, ERR_INVALID},
        {ENOTSUP, ERR_UNSUPPORTED},
        {ENOSYS, ERR_UNSUPPORTED},
        {EMSGSIZE, ERR_TOO_BIG},
        {ENOTCONN, ERR_CLOSED},
        {EPIPE, ERR_CLOSED},
        {ECONNRESET, ERR_CLOSED},
        {ECONNREFUSED, ERR_CLOSED},
        {ECONNABORTED, ERR_CLOSED},
        {ETIMEDOUT, ERR_TIMEOUT},
        {EINTR, ERR_CANCELED},
        {ECANCELED, ERR_CANCELED},
        {ENOENT, ERR_NO_NODE},
        {EEXIST, ERR_EXISTS},
        {ENOTDIR, ERR_NOT_DIR},
        {EISDIR, ERR_IS_DIR},
        {ENOTEMPTY, ERR_NOT_EMPTY},
        {EACCES, ERR_ACCESS},
        {EPERM, ERR_PERM},
        {ENAMETOOLONG, ERR_NAME_TOO_LONG},
        {EFBIG, ERR_FILE_TOO_BIG},
    };

    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        if (pairs[i].errno_value == errno_value) {
            return pairs[i].err;
        }
    }
    return ERR_IO;
}
