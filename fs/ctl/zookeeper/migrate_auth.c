/* SPDX-License-Identifier: Apache-2.0
 *
 * See migrate_auth.h.
 */
#include "fs/ctl/zookeeper/migrate_auth.h"

#include <string.h>
#include <sys/prctl.h>

/* The program works with a copy of its arguments (uv_setup_args), so the title can replace all of them. */
static void hide_arguments(const struct ctl *ctl)
{
    char title[32];

    (void)snprintf(title, sizeof title, "quorumctl %s", ctl->command->name);
    (void)uv_set_process_title(title);
    (void)prctl(PR_SET_NAME, "quorumctl"); /* libuv has changed that name too. */
}

/* Each line counts as it is, because a password may have blanks, quotes and the signs of comments. */
static enum err take_file(const char *file, struct migrate_auths *out, struct buffer *error)
{
    size_t count_before = out->count;

    TRY(ini_read(file, /* is_secret */ true, &out->file, error));
    for (char *rest = out->file.rest; rest != NULL;) {
        const char *line = strsep(&rest, "\r\n");
        if (line[0] == '\0') {
            continue;
        }
        if (out->count == CTL_LIST_MAX) {
            buffer_printf(error, "more than %u credentials", CTL_LIST_MAX);
            return ERR_CONFIG;
        }
        out->items[out->count++] = line;
    }
    if (out->count == count_before) {
        buffer_printf(error, "the file needs a line such as digest:USER:PASSWORD");
        return ERR_CONFIG;
    }
    return ERR_OK;
}

bool migrate_auths_take(struct ctl *ctl, const char *file, struct migrate_auths *out)
{
    AUTO(buffer_done) struct buffer error = {0};

    while (out->items[out->count] != NULL) {
        out->count++;
    }
    if (out->count != 0) {
        hide_arguments(ctl);
    }
    enum err err = file != NULL ? take_file(file, out, &error) : ERR_OK;
    if (err != ERR_OK) {
        (void)ctl_fail_because(ctl, file, err, "%s",
                               error.len != 0 ? (const char *)error.data : err_text(err));
    }
    return err == ERR_OK;
}

void migrate_auths_done(struct migrate_auths *auths)
{
    ini_done(&auths->file);
}
