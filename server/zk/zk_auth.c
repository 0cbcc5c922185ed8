/* SPDX-License-Identifier: Apache-2.0
 *
 * Authenticates ZooKeeper clients, and validates the ACLs that they set. The ids of a client are its address and the
 * identities that it has proven. The tree enforces ACLs when it applies a command.
 */
#include <openssl/evp.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/refusal.h"
#include "server/zk/zk_internal.h"

#define SHA1_BYTES      20u
#define BASE64_SIZE     32u  /* base64 of SHA1_BYTES, with its NUL */
#define LOGIN_BYTES_MAX 255u /* of a user in the audit log */
#define AUTH_ZXID       0    /* as in ZooKeeper: auth answers are not ordered with changes */

static bool is_text(const struct jute_bytes *bytes, const char *text)
{
    return !bytes->is_null && bytes->len == strlen(text) &&
           memcmp(bytes->data, text, bytes->len) == 0;
}

/* ---- ids ---- */

static bool is_known(const struct buffer *ids, const struct acl_line *id)
{
    struct acl_line known;
    size_t at = 0;

    while (acl_next(ids->data, ids->len, &at, &known)) {
        if (known.scheme_len == id->scheme_len && known.id_len == id->id_len &&
            memcmp(known.scheme, id->scheme, id->scheme_len) == 0 &&
            memcmp(known.id, id->id, id->id_len) == 0) {
            return true;
        }
    }
    return false;
}

static enum err add_id(struct zk_client *zk, const char *scheme, const void *id, size_t id_len)
{
    struct acl_line line = {
        .scheme = (const uint8_t *)scheme, .scheme_len = (uint8_t)strlen(scheme), .id = id};

    if (id_len > UINT16_MAX) {
        return ERR_TOO_BIG;
    }
    line.id_len = (uint16_t)id_len;
    return is_known(&zk->ids, &line) ? ERR_OK : acl_append(&zk->ids, &line);
}

/* `address` is HOST:PORT, [HOST]:PORT or "unix". A client on a unix socket gets the id 127.0.0.1. */
void zk_auth_begin(struct zk_client *zk, const char *address)
{
    const char *colon = strrchr(address, ':');
    const char *host = colon != NULL ? address : "127.0.0.1";
    size_t len = colon != NULL ? (size_t)(colon - address) : strlen(host);

    if (len > 2 && host[0] == '[') {
        host++;
        len -= 2;
    }
    CHECK(add_id(zk, "ip", host, len) == ERR_OK); /* The first id always fits. */
}

/* Computes USER:BASE64(SHA1(proof)), like ZooKeeper's DigestAuthenticationProvider.generateDigest. */
static enum err digest_of(const struct jute_bytes *proof, struct buffer *out)
{
    const uint8_t *colon = proof->len != 0 ? memchr(proof->data, ':', proof->len) : NULL;
    size_t user_len = colon != NULL ? (size_t)(colon - proof->data) : proof->len;
    uint8_t hash[SHA1_BYTES];
    uint8_t text[BASE64_SIZE];
    unsigned hash_len = 0;

    if (EVP_Digest(proof->data, proof->len, hash, &hash_len, EVP_sha1(), NULL) != 1) {
        return ERR_UNSUPPORTED; /* A host's policy may forbid SHA-1. */
    }
    CHECK_OP(hash_len, ==, SHA1_BYTES);
    int text_len = EVP_EncodeBlock(text, hash, (int)hash_len);
    buffer_append(out, proof->data, user_len);
    buffer_printf(out, ":%.*s", text_len, (const char *)text);
    return out->err;
}

/* Names the client in the audit log. */
static void set_login(struct client *client, const char *scheme, const void *user, size_t len)
{
    struct client_audit *audit = &client->audit;

    buffer_clear(&audit->who);
    buffer_clear(&audit->login);
    buffer_printf(&audit->login, "%s:", scheme);
    buffer_append(&audit->login, user, MIN(len, LOGIN_BYTES_MAX));
}

static enum err add_digest(const struct zk_options *options, struct zk_client *zk,
                           const struct jute_bytes *proof)
{
    size_t super_len = strlen(options->super_digest);
    struct buffer id = {.max = ACL_BYTES_MAX};
    enum err err = digest_of(proof, &id);

    if (err == ERR_OK && super_len != 0 && id.len == super_len &&
        memcmp(id.data, options->super_digest, super_len) == 0) {
        err = add_id(zk, "super", "", 0);
    }
    if (err == ERR_OK) {
        err = add_id(zk, "digest", id.data, id.len);
    }
    /* Anybody can claim any name by a digest, so it replaces no other login. Without a colon it may be only a password. */
    const uint8_t *colon = proof->len != 0 ? memchr(proof->data, ':', proof->len) : NULL;
    if (err == ERR_OK && colon != NULL && zk->client->audit.login.len == 0) {
        set_login(zk->client, "digest", proof->data, (size_t)(colon - proof->data));
    }
    buffer_done(&id);
    return err;
}

void zk_authenticate(struct replica *replica, struct client *client, const struct zk_call *call)
{
    struct jute_in in = jute_in(call->body, call->len);
    enum err err = ERR_ACCESS;

    (void)jute_int(&in);
    struct jute_bytes scheme = jute_bytes(&in);
    struct jute_bytes proof = jute_bytes(&in);
    if (in.bad) {
        err = ERR_MALFORMED;
    } else if (is_text(&scheme, "ip")) {
        err = ERR_OK; /* The client got its "ip" id when it connected. */
    } else if (is_text(&scheme, "digest") && !proof.is_null) {
        err = add_digest(&replica->zk->options, zk_of(client), &proof);
    }
    if (err == ERR_MALFORMED || err == ERR_UNSUPPORTED) {
        refusal_log("zk", "client_refused", "client", client->origin.address, err_text(err),
                    "action=closed");
        zk_client_end(replica, client, err_text(err));
        return;
    }
    zk_answer_code(replica, client, call->xid, AUTH_ZXID, err == ERR_OK ? ZK_OK : ZK_AUTH_FAILED);
    if (err != ERR_OK) {
        audit_refused_login(replica, client, "an unknown scheme, or too many identities");
        replica->zk->auth_failed++;
        zk_client_end(replica, client, "authentication failed");
    }
}

static bool is_super(const struct zk_options *options, const char *scheme, const char *user)
{
    size_t scheme_len = strlen(scheme);

    for (size_t i = 0; i < options->super_users.count; i++) {
        const char *name = options->super_users.name[i];
        if (strncmp(name, scheme, scheme_len) == 0 && name[scheme_len] == ':' &&
            strcmp(name + scheme_len + 1, user) == 0) {
            return true;
        }
    }
    return false;
}

enum err zk_auth_add_user(const struct zk_options *options, struct zk_client *zk,
                          const char *scheme, const char *user)
{
    enum err err = is_super(options, scheme, user) ? add_id(zk, "super", "", 0) : ERR_OK;

    if (err != ERR_OK) {
        return err;
    }
    return add_id(zk, scheme, user, strlen(user));
}

void zk_sasl(struct replica *replica, struct client *client, const struct zk_call *call)
{
    const struct replica_env *env = &replica->env;
    const char *address = client->origin.address;
    struct jute_in in = jute_in(call->body, call->len);
    struct jute_bytes token = jute_bytes(&in);
    struct login_answer step = {.token = NULL};
    enum err err = ERR_OK;

    if (in.bad) {
        zk_client_end(replica, client, err_text(ERR_MALFORMED));
        return;
    }
    if (env->login_step == NULL) {
        /* As in ZooKeeper, answer with a null token. The client then reports the failure to its user. */
        refusal_log("zk", "login_unknown", "client", address, "SASL is not set up",
                    "action=\"see zk_sasl_users\"");
    } else {
        err = env->login_step(env->context, &zk_of(client)->login, token.data, token.len, &step);
    }
    if (err == ERR_OK && step.user[0] != '\0') {
        err = zk_auth_add_user(&replica->zk->options, zk_of(client), "sasl", step.user);
        log_info("zk", "login", "client=%s user=\"%s\"", address, step.user);
        set_login(client, "sasl", step.user, strlen(step.user));
        client->origin.must_log_in &= err != ERR_OK;
    }

    int32_t refusal = client->origin.must_log_in ? ZK_LOGIN_REQUIRED : ZK_AUTH_FAILED;
    struct jute_out out =
        zk_answer_begin(replica->zk, call->xid, AUTH_ZXID, err == ERR_OK ? ZK_OK : refusal);
    if (err == ERR_OK && step.token != NULL) {
        jute_put_bytes(&out, step.token, step.len);
    } else {
        jute_put_null(&out);
    }
    zk_answer_send(replica, client, &out);
    if (err != ERR_OK) {
        const char *reason = err == ERR_ACCESS ? step.reason : err_text(err);
        refusal_log("zk", "login_refused", "client", address, reason, "action=closed");
        audit_refused_login(replica, client, reason);
        replica->zk->auth_failed++;
        zk_client_end(replica, client, "authentication failed");
    }
}

void zk_require_login(struct replica *replica, struct client *client, int32_t xid)
{
    if (!zk_of(client)->is_ending) {
        audit_refused_login(replica, client, "it has sent a request without a login by SASL");
        replica->zk->auth_failed++;
        zk_answer_code(replica, client, xid, AUTH_ZXID, ZK_LOGIN_REQUIRED);
        zk_client_end(replica, client, "a login is required");
    }
}

/* ---- ACLs ---- */

struct line {
    uint32_t perms;
    struct jute_bytes scheme;
    struct jute_bytes id;
};

/* Expands the scheme `auth` to the client's authenticated ids. Skips the ids of the schemes `ip` and `super`. Fails
 * with ERR_ACL_INVALID if no id remains. */
static enum err add_proved(struct buffer *out, uint32_t perms, const struct zk_client *zk)
{
    enum err err = ERR_ACL_INVALID;
    struct acl_line id;
    size_t at = 0;

    while (acl_next(zk->ids.data, zk->ids.len, &at, &id)) {
        if (!acl_is_scheme(&id, "ip") && !acl_is_scheme(&id, "super")) {
            id.perms = perms;
            err = acl_append(out, &id);
            if (err != ERR_OK) {
                return err;
            }
        }
    }
    return err;
}

static enum err take_line(const struct line *line, const struct zk_client *zk, struct buffer *out)
{
    struct acl_line acl = {.perms = line->perms, .scheme = line->scheme.data, .id = line->id.data};

    if (is_text(&line->scheme, "auth")) {
        return add_proved(out, line->perms, zk);
    }
    if (line->id.is_null && !line->scheme.is_null) {
        return ERR_MALFORMED;
    }
    if (line->scheme.is_null || line->scheme.len > UINT8_MAX || line->id.len > UINT16_MAX) {
        return ERR_ACL_INVALID;
    }
    acl.scheme_len = (uint8_t)line->scheme.len;
    acl.id_len = (uint16_t)line->id.len;
    if ((acl_is_scheme(&acl, "sasl") && !zk->knows_sasl) ||
        (acl_is_scheme(&acl, "x509") && !zk->knows_x509)) {
        /* As in ZooKeeper, refuse a scheme that is not set up, because no client could authenticate with it. */
        return ERR_ACL_INVALID;
    }
    return acl_is_allowed(&acl) ? acl_append(out, &acl) : ERR_ACL_INVALID;
}

static bool is_same(const struct line *a, const struct line *b)
{
    return a->perms == b->perms && a->scheme.len == b->scheme.len && a->id.len == b->id.len &&
           a->scheme.is_null == b->scheme.is_null && a->id.is_null == b->id.is_null &&
           (a->scheme.len == 0 || memcmp(a->scheme.data, b->scheme.data, a->scheme.len) == 0) &&
           (a->id.len == 0 || memcmp(a->id.data, b->id.data, a->id.len) == 0);
}

static struct line read_line(struct jute_in *in)
{
    struct line line = {.perms = (uint32_t)jute_int(in)};

    line.scheme = jute_bytes(in);
    line.id = jute_bytes(in);
    return line;
}

/* True if an earlier ACL entry equals `line`. ZooKeeper drops such duplicates. */
static bool is_repeated(struct jute_in first, size_t before, const struct line *line)
{
    for (size_t i = 0; i < before; i++) {
        struct line other = read_line(&first);
        if (is_same(&other, line)) {
            return true;
        }
    }
    return false;
}

enum err zk_acl_take(struct jute_in *in, const struct zk_client *zk, struct buffer *out)
{
    size_t count = jute_count(in, ZK_ACL_BYTES_MIN);
    const struct jute_in first = *in;
    enum err err = count != 0 && count <= ACL_LINES_MAX ? ERR_OK : ERR_ACL_INVALID;

    for (size_t i = 0; i < count; i++) {
        struct line line = read_line(in);
        if (err == ERR_OK && !in->bad && !is_repeated(first, i, &line)) {
            err = take_line(&line, zk, out);
        }
    }
    return err == ERR_TOO_BIG ? ERR_ACL_INVALID : err;
}
