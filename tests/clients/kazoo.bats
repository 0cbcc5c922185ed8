# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# kazoo with all its recipes (kazoo_recipes.py). ONLY_RECIPE=Recipes.test_lock for one of them.

load ../lib/clients

@test "kazoo: all recipes work on one replica" {
    start_servers 1
    py kazoo_recipes "$SERVERS" ${ONLY_RECIPE:+"$ONLY_RECIPE"}
}

@test "kazoo: all recipes work on three replicas" {
    start_servers 3
    py kazoo_recipes "$SERVERS" ${ONLY_RECIPE:+"$ONLY_RECIPE"}
}
