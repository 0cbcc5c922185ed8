/* SPDX-License-Identifier: Apache-2.0
 *
 * The mirror of a mount (the option mirror=, docs/using/mirrors.md). It keeps a copy of the whole subtree current,
 * shows that copy as mount->copy, and saves it. So a host can read its files in an outage, even after a boot.
 *
 * Applying each event to that copy at once would not be enough, because an event can lack the new data. If the
 * connection broke just then, the host would have neither the old content nor the new one. So there are two copies. For
 * example, one transaction replaces a large file and a small one. The mount goes on showing both old files, while the
 * next copy gets the events and fetches the large file. Then the mount switches to both new files in one step
 * (mirroring.c).
 *
 * All functions accept a mount without a mirror.
 *
 * The open of an empty file still asks the leader, because it may be a lock file. As an outage begins, that takes up to
 * a second. While its path has no directory, a mirror keeps the last state, read-only. It also follows a replica
 * without a leader, unless that is older than the copy. A restart after a crash shows the saved copy too, unless
 * programs have seen a newer state.
 */
#pragma once

#include "fs/mount/base/mount.h"

#define MIRRORING_NEEDS_TRUST \
    "a mirror needs a key without --no-root, or the socket of a replica on this host"

struct mirroring_start {
    const char *key; /* the name of the host's key, or "" */
    /* This process takes over a mount. It shows the saved copy only if no replica answers. */
    bool takes_over;
    void (*may_mount)(void *arg); /* called once, when mirroring_delays_mount becomes false */
    void *arg;
};

/* Opens the directory and loads the saved copy, if the options ask for a mirror. On an error, writes a message to
 * `error`. */
enum err mirroring_open(struct mount *mount, const struct mirroring_start *start,
                        struct buffer *error);

/* Call mirroring_stop before the client is closed. Call mirroring_close afterwards; it saves a last time. */
void mirroring_stop(struct mount *mount);
void mirroring_close(struct mount *mount);

/* True while the start should wait for the mirror to catch up. */
bool mirroring_delays_mount(const struct mount *mount);

/* Replaces the limits of the key in `status` by the saved ones, if no replica has reported them yet. */
void mirroring_saved_limits(const struct mount *mount, struct client_status *status);

/* Call when the session is attached. Returns true if the mirror first catches up, and then reclaims the mount's promises.
 * Otherwise the caller must reclaim them. */
bool mirroring_attached(struct mount *mount);
void mirroring_detached(struct mount *mount);

/* True during that catch-up. An earlier reclaim would make the old copy count as up to date. */
bool mirroring_will_reclaim(const struct mount *mount);

/* The hook client_options.holds. Only for a mount with a mirror. */
bool mirroring_holds(struct mount *mount, Wire__ToClient *message);

/* Applies an event to the mount, in the place of changes_event. */
void mirroring_event(struct mount *mount, const Wire__Event *event);
