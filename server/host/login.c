/* SPDX-License-Identifier: Apache-2.0
 *
 * Authenticates ZooKeeper clients with libsasl2.
 *
 * The service name and, for DIGEST-MD5, the host name are the ones that ZooKeeper's clients use. For Kerberos the
 * host name comes from the keytab, so it need not be configured twice and no name server is asked.
 */
#include "server/host/login.h"

#include <krb5.h>
#include <sasl/sasl.h>
#include <sasl/saslplug.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/host/ini.h"

#define SERVICE     "zookeeper"
#define DIGEST_HOST "zk-sasl-md5" /* the host name that clients use for every server */
#define LOOKUP      "quorumfs"    /* name of our user lookup plugin in libsasl2 */
#define USERS_MAX   10000u
#define HOST_BYTES  256u

struct user {
    char *name;
    char *password;
};

struct login {
    sasl_conn_t *sasl;
    bool is_kerberos;
};

static struct {
    const struct config *config;
    struct user *users;
    size_t user_count;
    char host[HOST_BYTES];  /* from the keytab's principal */
    char realm[HOST_BYTES]; /* the default Kerberos realm */
} service;

/* ---- users ---- */

static const struct user *find_user(const char *name, size_t len)
{
    for (size_t i = 0; i < service.user_count; i++) {
        if (strlen(service.users[i].name) == len && memcmp(service.users[i].name, name, len) == 0) {
            return &service.users[i];
        }
    }
    return NULL;
}

static enum err add_user(const struct ini_line *line, struct buffer *error)
{
    if (line->section != NULL) {
        return EXPLAIN(error, ERR_CONFIG, "this file cannot have sections");
    }
    if (service.user_count == USERS_MAX) {
        return EXPLAIN(error, ERR_CONFIG, "too many users: the limit is %u", USERS_MAX);
    }
    if (find_user(line->key, strlen(line->key)) != NULL) {
        return EXPLAIN(error, ERR_CONFIG, "this user is given twice");
    }
    service.users = xreallocarray(service.users, service.user_count + 1, sizeof(service.users[0]));
    service.users[service.user_count++] =
        (struct user){.name = xstrdup(line->key), .password = xstrdup(line->value)};
    return ERR_OK;
}

/* Returns why the user of this line can never log in, or NULL. */
static const char *why_unusable(const struct ini_line *line)
{
    if (strchr(line->key, '@') != NULL) {
        return "the name has an @, which begins a realm";
    }
    if (line->key[0] == '\0' || strlen(line->key) >= sizeof((struct login_answer){0}.user)) {
        return "the name must have 1 to 255 bytes";
    }
    if (line->value[0] == '\0') {
        return "the password is empty; one that begins with # or ; needs quotes";
    }
    return NULL;
}

/* Messages name a line only by its number. After a typing error, even its key may be a part of the password. */
static enum err read_users(const char *path, struct buffer *error)
{
    struct ini text = {0};
    struct ini_line line;
    struct buffer why = {0};
    enum err err = ini_read(path, /* is_secret */ true, &text, &why);

    while (err == ERR_OK && ini_next(&text, &line, &why)) {
        err = add_user(&line, &why);
        const char *reason = err == ERR_OK ? why_unusable(&line) : NULL;
        if (reason != NULL) {
            log_warn("config", "user_cannot_log_in",
                     "path=\"%s\" line=%d reason=\"%s\" action=\"correct this line\"", path,
                     line.number, reason);
        }
    }
    if (err == ERR_OK && why.len != 0) {
        err = ERR_CONFIG; /* a syntax error */
    }
    if (err != ERR_OK) {
        buffer_printf(error, "%s:%d: %.*s", path, text.line, (int)why.len,
                      why.len != 0 ? (const char *)why.data : "");
    }
    ini_done(&text);
    buffer_done(&why);
    return err;
}

/* Gives libsasl2 the password of a user. libsasl2 may have appended the realm to the name. */
static int on_lookup(void *context, sasl_server_params_t *params, unsigned flags, const char *name,
                     unsigned len)
{
    const char *at = memchr(name, '@', len);
    const struct user *user = find_user(name, at != NULL ? (size_t)(at - name) : len);
    const struct propval *wanted = params->utils->prop_get(params->propctx);

    (void)context;
    (void)flags;
    for (; user != NULL && wanted != NULL && wanted->name != NULL; wanted++) {
        if (strcmp(wanted->name, SASL_AUX_PASSWORD) == 0) {
            (void)params->utils->prop_set(params->propctx, wanted->name, user->password, -1);
        }
    }
    return user != NULL ? SASL_OK : SASL_NOUSER;
}

static int on_lookup_begin(const sasl_utils_t *utils, int version_max, int *out_version,
                           sasl_auxprop_plug_t **out, const char *name)
{
    static char plug_name[] = LOOKUP;
    static sasl_auxprop_plug_t plug = {.auxprop_lookup = on_lookup, .name = plug_name};

    (void)utils;
    (void)version_max;
    (void)name;
    *out_version = SASL_AUXPROP_PLUG_VERSION;
    *out = &plug;
    return SASL_OK;
}

/* ---- Kerberos ---- */

/* Sets service.host from the keytab's first key for our service. */
static bool find_host(krb5_context krb5, krb5_keytab keytab)
{
    krb5_kt_cursor cursor;
    krb5_keytab_entry entry;
    bool is_found = false;

    if (krb5_kt_start_seq_get(krb5, keytab, &cursor) != 0) {
        return false;
    }
    while (!is_found && krb5_kt_next_entry(krb5, keytab, &entry, &cursor) == 0) {
        krb5_const_principal name = entry.principal;

        if (name->length == 2 && name->data[0].length == strlen(SERVICE) &&
            memcmp(name->data[0].data, SERVICE, strlen(SERVICE)) == 0 &&
            name->data[1].length < HOST_BYTES) {
            memcpy(service.host, name->data[1].data, name->data[1].length);
            service.host[name->data[1].length] = '\0';
            is_found = true;
        }
        (void)krb5_free_keytab_entry_contents(krb5, &entry);
    }
    (void)krb5_kt_end_seq_get(krb5, keytab, &cursor);
    return is_found;
}

static enum err read_keytab(const char *path, struct buffer *error)
{
    krb5_context krb5 = NULL;
    krb5_keytab keytab = NULL;
    char *realm = NULL;
    enum err err = ERR_OK;

    if (access(path, R_OK) != 0) {
        return EXPLAIN(error, ERR_CONFIG, "%s: cannot be read", path);
    }
    if (krb5_init_context(&krb5) != 0) {
        return EXPLAIN(error, ERR_CONFIG, "Kerberos is not set up: see /etc/krb5.conf");
    }
    if (krb5_get_default_realm(krb5, &realm) == 0) {
        (void)snprintf(service.realm, sizeof(service.realm), "%s", realm);
        krb5_free_default_realm(krb5, realm);
    }
    if (krb5_kt_resolve(krb5, path, &keytab) != 0 || !find_host(krb5, keytab)) {
        err = EXPLAIN(error, ERR_CONFIG, "%s: it has no key for " SERVICE "/HOST@REALM", path);
    }
    if (keytab != NULL) {
        (void)krb5_kt_close(krb5, keytab);
    }
    krb5_free_context(krb5);
    return err;
}

/* Removes HOST and REALM from PRIMARY/HOST@REALM, as the options demand. */
static void strip_principal(char *name)
{
    char *realm = strrchr(name, '@');
    char *host = strchr(name, '/');

    if (service.config->sasl_remove_realm && realm != NULL) {
        *realm = '\0';
        realm = NULL;
    }
    if (service.config->sasl_remove_host && host != NULL && (realm == NULL || host < realm)) {
        const char *rest = realm != NULL ? realm : "";
        memmove(host, rest, strlen(rest) + 1);
    }
}

/* ---- the exchange ---- */

/* Gets the name of the authenticated user, in the form that ACLs use. For Kerberos, libsasl2 omits the default realm.
 * This function adds that realm and then calls strip_principal. For DIGEST-MD5, libsasl2 might append a realm. This
 * function removes that realm. */
static bool name_of(const struct login *login, char *to, size_t to_bytes)
{
    const void *found = NULL;
    int len = 0;

    if (sasl_getprop(login->sasl, SASL_USERNAME, &found) != SASL_OK || found == NULL) {
        return false;
    }
    const char *name = found;
    bool has_realm = strchr(name, '@') != NULL;
    if (login->is_kerberos) {
        len = snprintf(to, to_bytes, "%s%s%s", name, has_realm ? "" : "@",
                       has_realm ? "" : service.realm);
        strip_principal(to);
    } else {
        len = snprintf(to, to_bytes, "%.*s", (int)strcspn(name, "@"), name);
    }
    return len > 0 && (size_t)len < to_bytes;
}

/* Returns NULL if libsasl2 fails. */
static struct login *login_new(bool is_kerberos)
{
    const sasl_security_properties_t no_layer = {.maxbufsize = 0,
                                                 .security_flags = SASL_SEC_NOANONYMOUS};
    struct login *login = xcalloc(1, sizeof(*login));

    login->is_kerberos = is_kerberos;
    if (sasl_server_new(SERVICE, is_kerberos ? service.host : DIGEST_HOST,
                        is_kerberos ? NULL : DIGEST_HOST, NULL, NULL, NULL, SASL_SUCCESS_DATA,
                        &login->sasl) != SASL_OK ||
        sasl_setprop(login->sasl, SASL_SEC_PROPS, &no_layer) != SASL_OK) {
        login_free(NULL, login);
        return NULL;
    }
    return login;
}

enum err login_step(void *context, struct login **login, const void *token, size_t len,
                    struct login_answer *out)
{
    unsigned int answer_len = 0;
    int status = SASL_OK;
    bool is_first = *login == NULL;
    bool is_kerberos = len != 0; /* A DIGEST-MD5 client begins with an empty token. */

    (void)context;
    *out = (struct login_answer){.len = 0};
    if (is_first &&
        (is_kerberos ? service.config->sasl_keytab : service.config->sasl_users)[0] == '\0') {
        (void)snprintf(out->reason, sizeof(out->reason), "%s is not set",
                       is_kerberos ? "zk_sasl_keytab" : "zk_sasl_users");
        return ERR_ACCESS;
    }
    if (is_first) {
        *login = login_new(is_kerberos);
        if (*login == NULL) {
            (void)snprintf(out->reason, sizeof(out->reason), "libsasl2 cannot begin a login");
            return ERR_ACCESS;
        }
        status =
            sasl_server_start((*login)->sasl, is_kerberos ? "GSSAPI" : "DIGEST-MD5",
                              is_kerberos ? token : NULL, (unsigned)len, &out->token, &answer_len);
    } else {
        status = sasl_server_step((*login)->sasl, token, (unsigned)len, &out->token, &answer_len);
    }
    out->len = answer_len;
    if (status == SASL_CONTINUE ||
        (status == SASL_OK && name_of(*login, out->user, sizeof(out->user)))) {
        return ERR_OK;
    }
    (void)snprintf(out->reason, sizeof(out->reason), "%s", sasl_errdetail((*login)->sasl));
    return ERR_ACCESS;
}

void login_free(void *context, struct login *login)
{
    (void)context;
    if (login != NULL) {
        sasl_dispose(&login->sasl);
        free(login);
    }
}

/* ---- global setup ---- */

static int on_option(void *context, const char *plugin, const char *name, const char **out,
                     unsigned *out_len)
{
    const struct {
        const char *name;
        const char *value;
    } options[] = {
        {"auxprop_plugin", LOOKUP},
        {"mech_list", "DIGEST-MD5 GSSAPI"},
        {"keytab", service.config->sasl_keytab},
    };

    (void)context;
    (void)plugin;
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (strcmp(name, options[i].name) == 0) {
            *out = options[i].value;
            if (out_len != NULL) {
                *out_len = (unsigned)strlen(*out);
            }
            return SASL_OK;
        }
    }
    return SASL_FAIL;
}

static bool is_own_realm(const char *text, size_t len)
{
    size_t realm_len = strlen(service.realm);

    return len == realm_len + 1 && text[0] == '@' &&
           memcmp(text + 1, service.realm, realm_len) == 0;
}

/* Allows a client to act only as its authenticated user: `wanted` must equal `proved`. `wanted` may also end in an
 * extra @REALM, because the Java client appends the realm while libsasl2 omits it from `proved`. */
/* NOLINTNEXTLINE(readability-function-size): libsasl2 wants these parameters */
static int on_authorize(sasl_conn_t *sasl, void *context, const char *wanted, unsigned wanted_len,
                        const char *proved, unsigned proved_len, const char *realm,
                        unsigned realm_len, struct propctx *properties)
{
    bool is_same =
        wanted_len >= proved_len && memcmp(wanted, proved, proved_len) == 0 &&
        (wanted_len == proved_len || is_own_realm(wanted + proved_len, wanted_len - proved_len));

    (void)sasl;
    (void)context;
    (void)realm;
    (void)realm_len;
    (void)properties;
    return is_same ? SASL_OK : SASL_BADAUTH;
}

static int on_log(void *context, int level, const char *text)
{
    (void)context;
    if (level <= SASL_LOG_WARN) {
        log_debug("zk", "sasl", "text=\"%s\"", text);
    }
    return SASL_OK;
}

enum err login_begin(const struct config *config, struct buffer *error)
{
    static const sasl_callback_t callbacks[] = {
        {SASL_CB_GETOPT, (int (*)(void))(void (*)(void))on_option, NULL},
        {SASL_CB_LOG, (int (*)(void))(void (*)(void))on_log, NULL},
        {SASL_CB_PROXY_POLICY, (int (*)(void))(void (*)(void))on_authorize, NULL},
        {SASL_CB_LIST_END, NULL, NULL},
    };
    enum err err = ERR_OK;

    if (config->sasl_users[0] == '\0' && config->sasl_keytab[0] == '\0') {
        return EXPLAIN(error, ERR_CONFIG,
                       "plain = login: nobody could log in; set zk_sasl_users or zk_sasl_keytab");
    }
    service.config = config;
    if (config->sasl_users[0] != '\0') {
        err = read_users(config->sasl_users, error);
    }
    if (err == ERR_OK && config->sasl_keytab[0] != '\0') {
        err = read_keytab(config->sasl_keytab, error);
    }
    if (err == ERR_OK && (sasl_server_init(callbacks, LOOKUP) != SASL_OK ||
                          sasl_auxprop_add_plugin(LOOKUP, on_lookup_begin) != SASL_OK)) {
        err = EXPLAIN(error, ERR_CONFIG, "cannot initialize libsasl2");
    }
    return err;
}

static void free_users(struct user *users, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(users[i].name);
        free(users[i].password);
    }
    free(users);
}

void login_reload(void)
{
    struct user *old = service.users;
    size_t old_count = service.user_count;
    struct buffer error = {0};

    if (service.config == NULL || service.config->sasl_users[0] == '\0') {
        return;
    }
    service.users = NULL;
    service.user_count = 0;
    if (read_users(service.config->sasl_users, &error) == ERR_OK) {
        free_users(old, old_count);
    } else {
        log_error("config", "users_refused", "reason=\"%s\" action=\"the old users stay in use\"",
                  explanation(&error, ERR_CONFIG));
        free_users(service.users, service.user_count);
        service.users = old;
        service.user_count = old_count;
    }
    buffer_done(&error);
}
