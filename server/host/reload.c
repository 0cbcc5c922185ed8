/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a reread configuration with the one in use, and copies the settings that can change at run time.
 */
#include "server/host/reload.h"

#include <stdlib.h>
#include <string.h>

#include "common/logging.h"
#include "server/host/config_keys.h"

/* The keys that can change at run time. All others need a restart. */
static const char *const live[] = {"log_level", "key_file", "old_key_file",
                                   "tls_cert",  "tls_key",  "tls_ca"};

static bool is_live(const struct config_key *key)
{
    for (size_t i = 0; i < sizeof(live) / sizeof(live[0]); i++) {
        if (strcmp(live[i], key->name) == 0) {
            return true;
        }
    }
    return false;
}

/* True if the new configuration turns certificates on or off, which needs a restart. */
static bool switches_tls(const struct config *config, const struct config *fresh)
{
    return (config->tls_cert[0] == '\0') != (fresh->tls_cert[0] == '\0');
}

static void take_keys(struct config *config, const struct config *fresh)
{
    memcpy(config->key, fresh->key, sizeof(config->key));
    memcpy(config->old_key, fresh->old_key, sizeof(config->old_key));
    config->key_len = fresh->key_len;
    config->old_key_len = fresh->old_key_len;
}

static void take(struct config *config, const struct config *fresh)
{
    struct buffer names = {0};

    for (size_t i = 0; i < CONFIG_KEYS; i++) {
        const struct config_key *key = &config_keys[i];
        void *field = (uint8_t *)config + key->at;
        const void *wanted = (const uint8_t *)fresh + key->at;
        bool is_tls = strncmp(key->name, "tls_", 4) == 0;
        if (memcmp(field, wanted, key->bytes) == 0) {
            continue;
        }
        if (is_live(key) && !(is_tls && switches_tls(config, fresh))) {
            memcpy(field, wanted, key->bytes);
        } else {
            (void)buffer_printf(&names, "%s%s", names.len != 0 ? " " : "", key->name);
        }
    }
    take_keys(config, fresh);
    if (names.len != 0) {
        log_warn("config", "restart_needed", "keys=\"%s\"", (const char *)names.data);
    }
    buffer_done(&names);
}

bool reload_config(const char *path, struct config *config)
{
    struct config *fresh = calloc(1, sizeof(*fresh));
    struct buffer error = {0};
    bool is_good = fresh != NULL && config_read(path, fresh, &error) == ERR_OK;

    if (is_good) {
        take(config, fresh);
        log_info("config", "reloaded", "path=\"%s\"", path);
    } else {
        log_error("config", "refused",
                  "reason=\"%s\" action=\"the old configuration stays in use\"",
                  error.data != NULL ? (const char *)error.data : err_text(ERR_MEMORY));
    }
    buffer_done(&error);
    free(fresh);
    return is_good;
}
