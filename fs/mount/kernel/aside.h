/* SPDX-License-Identifier: Apache-2.0
 *
 * A program that takes over a mount must not touch that mount before it serves it, or it would wait for itself. But any
 * file can be a link into the mount, such as /etc/localtime or /etc/ssl.
 */
#pragma once

/* Calls run() and waits for it. Meanwhile the mount on `mountpoint` and its bind mounts are invisible to run(), so that
 * their files are missing. Without the right to mount they stay visible. */
void aside_run(const char *mountpoint, void (*run)(void));
