/* SPDX-License-Identifier: Apache-2.0
 *
 * The tables of request types and answer codes.
 */
#include "server/zk/zk_numbers.h"

#include <stddef.h>

struct request_type {
    const char *name; /* as in ZooKeeper's FinalRequestProcessor */
    enum zk_category category;
};

#define INDEX(type) ((type)-ZK_CLOSE_SESSION) /* ZK_CLOSE_SESSION is the lowest type */

static const struct request_type types[] = {
    [INDEX(ZK_CREATE)] = {"CREA", ZK_IS_WRITE},
    [INDEX(ZK_CREATE2)] = {"CREA", ZK_IS_WRITE},
    [INDEX(ZK_CREATE_CONTAINER)] = {"CREA", ZK_IS_WRITE},
    [INDEX(ZK_CREATE_TTL)] = {"CREA", ZK_IS_WRITE},
    [INDEX(ZK_DELETE)] = {"DELE", ZK_IS_WRITE},
    [INDEX(ZK_SET_DATA)] = {"SETD", ZK_IS_WRITE},
    [INDEX(ZK_SET_ACL)] = {"SETA", ZK_IS_WRITE},
    [INDEX(ZK_CHECK)] = {"CHEC", ZK_IS_WRITE},
    [INDEX(ZK_MULTI)] = {"MULT", ZK_IS_WRITE},
    [INDEX(ZK_RECONFIG)] = {"RECO", ZK_IS_WRITE},
    [INDEX(ZK_EXISTS)] = {"EXIS", ZK_IS_READ},
    [INDEX(ZK_GET_DATA)] = {"GETD", ZK_IS_READ},
    [INDEX(ZK_GET_ACL)] = {"GETA", ZK_IS_READ},
    [INDEX(ZK_GET_CHILDREN)] = {"GETC", ZK_IS_READ},
    [INDEX(ZK_GET_CHILDREN2)] = {"GETC", ZK_IS_READ},
    [INDEX(ZK_PING)] = {"PING", ZK_IS_READ},
    [INDEX(ZK_CHECK_WATCHES)] = {"CHKW", ZK_IS_READ},
    [INDEX(ZK_REMOVE_WATCHES)] = {"REMW", ZK_IS_READ},
    [INDEX(ZK_MULTI_READ)] = {"MLTR", ZK_IS_READ},
    [INDEX(ZK_SET_WATCHES)] = {"SETW", ZK_IS_READ},
    [INDEX(ZK_SET_WATCHES2)] = {"STW2", ZK_IS_READ},
    [INDEX(ZK_GET_EPHEMERALS)] = {"GETE", ZK_IS_READ},
    [INDEX(ZK_GET_ALL_CHILDREN_NUMBER)] = {"GETACN", ZK_IS_READ},
    [INDEX(ZK_ADD_WATCH)] = {"ADDW", ZK_IS_READ},
    [INDEX(ZK_WHO_AM_I)] = {"HOMI", ZK_IS_READ},
    [INDEX(ZK_SYNC)] = {"SYNC", ZK_IS_CONTROL},
    [INDEX(ZK_AUTH)] = {NULL, ZK_IS_CONTROL},
    [INDEX(ZK_SASL)] = {NULL, ZK_IS_CONTROL},
    [INDEX(ZK_CLOSE_SESSION)] = {"CLOS", ZK_IS_CONTROL},
    [INDEX(ZK_CREATE_SESSION)] = {"SESS", ZK_IS_UNKNOWN}, /* valid only as the first packet */
};

static struct request_type type_of(int32_t type)
{
    uint64_t index = (uint64_t)INDEX((int64_t)type);

    return index < sizeof types / sizeof types[0] ? types[index] : (struct request_type){0};
}

enum zk_category zk_category_of(int32_t type)
{
    return type_of(type).category;
}

const char *zk_type_name(int32_t type)
{
    return type_of(type).name != NULL ? type_of(type).name : "NA";
}

int32_t zk_code_of(enum err err)
{
    static const struct {
        enum err err;
        enum zk_code code;
    } codes[] = {
        {ERR_OK, ZK_OK},
        {ERR_NO_NODE, ZK_NO_NODE},
        {ERR_STALE, ZK_NO_NODE},
        {ERR_EXISTS, ZK_NODE_EXISTS},
        {ERR_BAD_VERSION, ZK_BAD_VERSION},
        {ERR_NOT_EMPTY, ZK_NOT_EMPTY},
        {ERR_HAS_HISTORY, ZK_NO_AUTH}, /* A recursive delete would retry ZK_NOT_EMPTY forever. */
        {ERR_ACCESS, ZK_NO_AUTH},
        {ERR_PERM, ZK_NO_AUTH},
        {ERR_BUSY, ZK_NO_AUTH},
        {ERR_EPHEMERAL_CHILDREN, ZK_NO_CHILDREN_FOR_EPHEMERALS},
        {ERR_INVALID, ZK_BAD_ARGUMENTS},
        {ERR_BAD_NAME, ZK_BAD_ARGUMENTS},
        {ERR_NAME_TOO_LONG, ZK_BAD_ARGUMENTS},
        {ERR_FILE_TOO_BIG, ZK_BAD_ARGUMENTS},
        {ERR_ACL_INVALID, ZK_INVALID_ACL},
        {ERR_MALFORMED, ZK_MARSHALLING_ERROR},
        {ERR_UNSUPPORTED, ZK_UNIMPLEMENTED},
        {ERR_SESSION_EXPIRED, ZK_SESSION_EXPIRED},
        {ERR_SESSION_MOVED, ZK_SESSION_MOVED},
        {ERR_QUOTA, ZK_QUOTA_EXCEEDED},
        {ERR_NO_WATCHER, ZK_NO_WATCHER},
        {ERR_RECONFIG_DISABLED, ZK_RECONFIG_DISABLED},
        {ERR_MEMBERS_BUSY, ZK_RECONFIG_IN_PROGRESS},
        {ERR_NO_QUORUM, ZK_NEW_CONFIG_NO_QUORUM},
        {ERR_MEMBER_NONE, ZK_BAD_ARGUMENTS},
        {ERR_MEMBER_USED, ZK_BAD_ARGUMENTS},
        {ERR_LAST_VOTER, ZK_BAD_ARGUMENTS},
        {ERR_TIMEOUT, ZK_OPERATION_TIMEOUT},
        {ERR_ROLLED_BACK, ZK_OK},
        {ERR_NOT_TRIED, ZK_RUNTIME_INCONSISTENCY},
    };

    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        if (codes[i].err == err) {
            return codes[i].code;
        }
    }
    return ZK_SYSTEM_ERROR;
}
