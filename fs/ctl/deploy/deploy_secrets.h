/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of a deploy's private keys and .qsecrets (docs/using/templates.md, "Secrets"). Each function prints an error if it
 * returns false. No message has a value.
 *
 * These secrets are refused too: a value with "ENC[AES256_GCM,", which sops has not decrypted, and outside JSON one in
 * triple quotes, or between backticks without quotes, as sops writes them into INI files. Backticks pass if the tree has
 * that value under that name already. An online agent that cannot read the file fails the deploy, and an offline one gets a
 * warning.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Reads the file of --secrets, if there is one, into deploy->secrets, and checks it. */
bool deploy_read_secrets(struct deploy *deploy);

/* Checks that the plan of a local directory publishes no private key (put_secrets.h). Checks each .qsecrets there: that
 * it lies where agents read it, and that the online ones can handle it. Warns of offline ones. */
bool deploy_check_secrets(const struct deploy *deploy, const struct plan *plan);
