/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of hosts and unused keys, for `quorumctl hosts` and the status page. Event loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Makes one page of the list (wire.proto, Hosts). Checks no permission. The caller frees *out with free(), before the
 * replica's next iteration. Fails with ERR_INVALID if the name in `read` is too long. */
enum err hosts_page(struct replica *replica, const Wire__HostsRead *read, Wire__Hosts **out);
