/* SPDX-License-Identifier: Apache-2.0
 *
 * `quorumctl deploy` gives a path a new version, lets the hosts take it stage by stage, and rolls back if they fail.
 *
 * Each agent applies a change as soon as it sees one, so a plain write takes a bad version to all hosts at once. The
 * obvious fix is a script that updates a few hosts at a time, and writes the old version back after a failure. But that
 * script can die halfway, and then nobody rolls back. So a deploy first sets a "pin" on the path, which names the last
 * good version. An agent reads that version from the history, unless the pin "admits" its host to the newest one. The
 * pin belongs to the deploy's session, and is also the lock that keeps other deploys out.
 *
 * A deploy with the canary web1, whose service fails during the bake:
 *
 *     zxid   the entry                            tree   pin                            web1       other hosts
 *     100    the deploy takes the lock            old    100, admits nobody             old        old
 *     120    it writes the new version            new    100, admits nobody             old        old
 *     121    it begins stage 1                    new    100, admits web1               new        old
 *     125    web1 reports "unhealthy"             new    100, admits web1               new        old
 *     130    the deploy restores the files        old    100, admits web1               fetches    old
 *     131    it moves and marks the pin           old    130, "a rollback to 100"       old        old
 *     140    it removes the pin, once all hosts have reported
 *
 * So the rollback is a new transaction with the old content, and the history keeps the bad version. The mark tells web1
 * to keep the old files even if its service is still unhealthy with them (fs/ctl/agent/machine/agent.h). A host on which the
 * check, the reload or the probe after it fails does not wait for all this: it keeps or restores its files by itself,
 * and reports "refused". If each stage passes instead, the last one admits all hosts, and the removal of the pin
 * commits the deploy. After a failure in a later stage, the hosts go back in steps first (rollback_steps.h).
 *
 * If the deploy dies, the entry that ends its session makes the pin admit nobody (server/tree/rollout/pin.c). The hosts
 * then return to zxid 100 by themselves. The tree keeps the new version, and the pin stays, until the next deploy or
 * --abort takes the lock over and restores the files. If somebody else changes the path during a deploy, that deploy
 * fails and restores nothing, because that would remove the other change.
 *
 * That return restarts all those hosts together. So with --batch, the pin also "holds" each healthy host that it does not
 * admit at the version that this host runs. A closed pin then moves only unhealthy hosts. The next deploy, or --abort,
 * leaves the pin at zxid 100, and admits the hosts to its own version a batch at a time.
 *
 * Each module of the driver includes only those in the rows below its own:
 *
 *     deploy_command                                 the options and the help
 *     deploy                                         connects, and carries out the machine's actions
 *     deploy_lock, deploy_write                      take the lock; send the change and the rollbacks
 *     deploy_rotation                                refuses to bring old secrets back
 *     deploy_print, deploy_earlier                   tell the user; find the entries of a dead deploy
 *     deploy_bystanders                              names the agents that fail, but do not count
 *     deploy_stop                                    tells how to go on after a stop with batches
 *     deploy_hosts, deploy_changes                   name the hosts; read the history
 *     deploy_checks, deploy_diff                     examine a version
 *     deploy_templates                               finds the mistakes in its templates
 *     deploy_secrets, deploy_values                  check .qsecrets; work out what each host gets
 *     deploy_sources                                 reads the templates and values of one watched path
 *     deploy_context                                 struct deploy
 *
 * Below the driver, machine.h, bake.h, rollback_steps.h, policy.h, fleet.h and share.h make the decisions, in that order.
 * They are in fs/ctl/deploy/machine, and do no I/O.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Connects and deploys, and prints the progress and the errors. Call deploy_done in any case. */
enum deploy_result deploy_run(struct deploy *deploy);

/* Frees all that the struct owns, including `json`. */
void deploy_done(struct deploy *deploy);
