/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl acl: shows or sets the ZooKeeper ACL of a node.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/acl.h"
#include "fs/ctl/ctl.h"

static void print(const struct ctl *ctl, const Wire__Answer *answer)
{
    struct buffer text = {0};

    (void)acl_print(answer->acl.data, answer->acl.len, &text);
    if (ctl->json) {
        json_t *object = json_object();
        ctl_json_bytes(object, "path", ctl->path.data, ctl->path.len);
        ctl_json_bytes(object, "acl", text.data, text.len);
        ctl_json_number(object, "aversion", answer->attr->aversion);
        (void)json_object_set_new(object, "of_mode", json_boolean(answer->acl_of_mode));
        ctl_json_print(object);
    } else {
        ctl_print_name(text.data, text.len);
        (void)putchar('\n');
    }
    if (answer->acl_of_mode && !ctl->json && isatty(STDOUT_FILENO) == 1) {
        (void)printf("No ACL is set: the mode of the node, %03o, applies to ZooKeeper clients.\n",
                     answer->attr->mode & 0777u);
    }
    buffer_done(&text);
}

static enum err show(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_ask(ctl, REQUEST_XATTRS(AT_PATH(ctl->path.data, ctl->path.len)), &answer);

    if (err == ERR_OK && answer->attr == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK) {
        print(ctl, answer);
    }
    ctl_free(answer);
    return err;
}

static enum err change(struct ctl *ctl, const struct buffer *acl)
{
    return ctl_ask(ctl,
                   REQUEST_SETATTR(AT_PATH(ctl->path.data, ctl->path.len), .set_acl = true,
                                   .acl = wire_bytes(acl->data, acl->len)),
                   NULL);
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    const char *text = ctl->value['s'];
    struct buffer acl = {0};
    bool changes = ctl->given['s'] || ctl->given['d'];
    enum ctl_exit code = CTL_FAILED;
    (void)argc;

    if (ctl->given['s'] && ctl->given['d']) {
        return ctl_usage(ctl, "--set and --default cannot be used together");
    }
    if (ctl->given['s'] && acl_parse(text, strlen(text), &acl) != ERR_OK) {
        code = ctl_usage(ctl,
                         "'%s' is not an ACL: use SCHEME:ID:PERMISSIONS, separated by commas; "
                         "SCHEME is world, digest, ip, sasl or x509",
                         text);
    } else if (ctl_open(ctl, argv[0], /* session */ changes)) {
        code = ctl_end(ctl, argv[0], changes ? change(ctl, &acl) : show(ctl));
    }
    buffer_done(&acl);
    return code;
}

const struct command command_acl = {
    .name = "acl",
    .arguments = "PATH",
    .summary = "show or set what ZooKeeper clients may do with a node",
    .help = "Show the ACL of a node as SCHEME:ID:PERMISSIONS, separated by commas. Schemes\n"
            "are world, digest, ip, sasl and x509; permissions are some of cdrwa (create,\n"
            "delete, read, write, admin). An ACL applies to ZooKeeper clients. The mode of\n"
            "the node applies to all other clients.\n"
            "\n"
            "  -s, --set ACL          set the ACL; only the node's owner and root may do so\n"
            "  -d, --default          reset the ACL to that of a new node\n",
    .options = {{'s', "set", true}, {'d', "default", false}},
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
