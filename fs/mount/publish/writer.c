/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies version conditions (condition.c) to the changes of a file, and takes changes from O_TRUNC and from mappings.
 */
#include "fs/mount/publish/writer.h"

#include "fs/mount/files/mapped.h"
#include "fs/mount/publish/condition.h"
#include "fs/mount/publish/publish.h"
#include "fs/mount/publish/reader.h"

/* Fails a conditional change, because the data will never have the expected version. The failure is permanent: later
 * writes through this handle belong to the same change. */
static enum err fail_conditional(struct handle *handle)
{
    if (handle != NULL) {
        /* If other writers have pending changes too, only mark this handle as having no changes. Its changes cannot be
         * taken out of the shared patch, so its truncation is still published with the other writers' changes. */
        bool has_other_writers = publish_has_other_writers(handle->inode, handle);
        handle_block(handle, ERR_BAD_VERSION);
        handle->is_conditional = false;
        handle->unsent = has_other_writers ? UNSENT_NOTHING : handle->unsent;
    }
    return ERR_BAD_VERSION;
}

enum err writer_begin(struct mount *mount, struct inode *inode, struct handle *handle, pid_t tid)
{
    uint32_t version = handle != NULL ? handle->version_wanted : 0;
    bool is_conditional = handle != NULL && handle->is_conditional;
    if (handle != NULL && handle_blocking_error(handle) != ERR_OK) {
        (void)condition_take(mount, inode, handle, tid, true /* only_own */, &version);
        return handle_blocking_error(handle);
    }
    switch (condition_take(mount, inode, handle, tid, is_conditional, &version)) {
    case CONDITION_UNKNOWN: /* The change may have had no condition, so this is a loss and no conflict. */
        if (handle != NULL) {
            publish_note_refusal(mount, handle, ERR_TIMEOUT);
        }
        return fail_conditional(handle);
    case CONDITION_REPLACED:
        return fail_conditional(handle);
    case CONDITION_VERSION:
        is_conditional = true;
        break;
    case CONDITION_NONE:
        break;
    }
    if (!is_conditional) {
        publish_overtake(inode, handle);
        return ERR_OK;
    }
    if (publish_has_other_writers(inode, handle)) {
        return fail_conditional(handle);
    }
    if (handle != NULL) {
        /* Store the condition in the handle, so that the next change is conditional too if this one fails. */
        handle->is_conditional = true;
        handle->version_wanted = version;
    }
    publish_require_version(mount, inode, handle, version);
    return ERR_OK;
}

enum err writer_truncate_at_open(struct mount *mount, struct handle *handle)
{
    if (writer_begin(mount, handle->inode, handle, handle->opener_tid) != ERR_OK) {
        return ERR_OK;
    }
    readers_keep(mount, handle->inode);
    enum err err = publish_truncate_at_open(mount, handle->inode);
    handle->unsent = err == ERR_OK ? UNSENT_TRUNCATION : UNSENT_NOTHING;
    return err;
}

struct target {
    struct mount *mount;
    struct inode *inode;
};

static enum err write_changed(void *arg, uint64_t offset, const void *bytes, size_t len)
{
    const struct target *target = arg;
    return publish_write(target->mount, target->inode, offset, bytes, len);
}

/* A writeback names no writer, or only the thread that has caused it. So each process that may have mapped the file counts. */
static void note_mappers(struct inode *inode)
{
    for (const struct handle *handle = inode->handles; handle != NULL; handle = handle->next) {
        if ((handle->flags & O_ACCMODE) == O_RDWR) {
            publish_note_writer(inode, handle->opener.tgid);
        }
    }
}

enum err writer_write_page(struct mount *mount, struct inode *inode, uint64_t offset,
                           const void *bytes, size_t len)
{
    struct pages *pages = mapped_note_writeback(inode);
    struct target target = {.mount = mount, .inode = inode};
    enum err err = pages == NULL
                       ? publish_write(mount, inode, offset, bytes, len)
                       : pages_write_back(pages, offset, bytes, len, write_changed, &target);
    note_mappers(inode);
    return err;
}

void writer_undo_truncation(struct inode *inode, pid_t tid)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->opener_tid == tid && handle->unsent == UNSENT_TRUNCATION) {
            publish_abandon(handle);
            (void)fail_conditional(handle);
        }
    }
}

void writer_before_publish(struct mount *mount, struct handle *handle, pid_t tid)
{
    uint32_t version = 0;
    bool has_changes = handle_has_changes(handle) && publish_is_pending(handle->inode);
    bool only_own = handle->is_conditional || !has_changes;
    if (!has_changes && handle_blocking_error(handle) == ERR_OK) {
        return;
    }
    switch (condition_take(mount, handle->inode, handle, tid, only_own, &version)) {
    case CONDITION_NONE:
    case CONDITION_REPLACED:
        return;
    case CONDITION_UNKNOWN:
        version = handle->inode->attr.version - 1; /* That one is past, so the publish fails. */
        if (has_changes) {
            publish_note_loss(mount, handle->inode, ERR_TIMEOUT, false /* is_reported */);
        }
        break;
    case CONDITION_VERSION:
        break;
    }
    if (has_changes) {
        publish_require_version(mount, handle->inode, handle, version);
    }
}
