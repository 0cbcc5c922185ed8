/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl acl: shows or sets the ZooKeeper ACL of a node.
 */
#include <string.h>
#include <unistd.h>

#include "common/node/acl.h"
#include "fs/ctl/core/ctl.h"

struct options {
    struct buffer acl;
};

#define OPTIONS struct options

static enum err show(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    AUTO(buffer_done) struct buffer text = {0};

    TRY(ctl_fetch(ctl, REQUEST_XATTRS(AT_TARGET(ctl)), &answer));
    if (answer->attr == NULL) {
        return ERR_MALFORMED;
    }
    const ProtobufCBinaryData acl = answer->effective_acl;
    acl_print(acl.data, acl.len, &text);
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("acl", text),
                              FIELD("aversion", answer->attr->aversion),
                              FLAG("of_mode", answer->acl_of_mode)));
    } else {
        (void)puts(ESCAPED(text));
    }
    if (answer->acl_of_mode && !ctl->json && isatty(STDOUT_FILENO) == 1) {
        (void)printf("No ACL is set: the mode of the node, %03o, applies to ZooKeeper clients.\n",
                     answer->attr->mode & 0777u);
    }
    return ERR_OK;
}

/* Warns if clients get less than the ACL that was just set. */
static void warn_if_narrower(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    AUTO(buffer_done) struct buffer text = {0};

    if (ctl_fetch(ctl, REQUEST_XATTRS(AT_TARGET(ctl)), &answer) != ERR_OK) {
        return;
    }
    const ProtobufCBinaryData acl = answer->effective_acl;
    if (!ctl_is_equal(acl, answer->acl)) {
        acl_print(acl.data, acl.len, &text);
        message_print(
            LOG_LEVEL_WARN, ctl->argv[0],
            "warning: clients get only %s, because the node or a directory above it is closed "
            "to others: open it with chmod",
            ESCAPED(text));
    }
}

static enum err change(struct ctl *ctl, const struct buffer *acl)
{
    TRY(ctl_ask(
        ctl,
        REQUEST_SETATTR(AT_TARGET(ctl), .set_acl = true, .acl = wire_bytes(acl->data, acl->len)),
        NULL));
    if (option_is_given(ctl, "set")) {
        warn_if_narrower(ctl);
    }
    return ERR_OK;
}

static bool take_acl(const struct ctl *ctl, struct option_use use, void *field)
{
    return acl_parse(use.text, strlen(use.text), field) == ERR_OK ||
           BAD_USAGE(ctl,
                     "'%s' is not an ACL: use SCHEME:ID:PERMISSIONS, separated by commas; "
                     "SCHEME is world, digest, ip, sasl or x509",
                     use.text);
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct options options = {.acl = {0}};
    bool changes = option_is_given(ctl, "set") || option_is_given(ctl, "default");
    enum ctl_exit code = CTL_FAILED;

    if (option_is_given(ctl, "set") && option_is_given(ctl, "default")) {
        return ctl_usage(ctl, "--set and --default cannot be used together");
    }
    if (!OPTIONS_TAKE(ctl, &options)) {
        code = CTL_USAGE;
    } else if (ctl_open(ctl, ctl->argv[0], /* session */ changes)) {
        code = ctl_end(ctl, ctl->argv[0], changes ? change(ctl, &options.acl) : show(ctl));
    }
    buffer_done(&options.acl);
    return code;
}

static const struct option_row rows[] = {
    {"set", 's', "ACL", "set the ACL; only the node's owner and root may do so",
     AS(take_acl, struct buffer, acl)},
    {"default", 'd', NULL, "remove the ACL, or reset it to zk_default_acl", NO_FIELD},
    {0},
};

const struct command command_acl = {
    .name = "acl",
    .arguments = "PATH",
    .summary = "show or set what ZooKeeper clients may do with a node",
    .help = "Show what ZooKeeper clients may do with a node, as SCHEME:ID:PERMISSIONS,\n"
            "separated by commas. Schemes are world, digest, ip, sasl and x509; permissions\n"
            "are some of cdrwa (create, delete, read, write, admin). The result follows from\n"
            "the node's ACL, its mode and the directories above it.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
