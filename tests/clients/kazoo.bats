# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# kazoo with all its recipes (kazoo_recipes.py). ONLY_RECIPE=Recipes.test_lock for one of them.

load ../lib/ensemble
load ../lib/zookeeper

setup() { ensemble_setup; }

teardown() { ensemble_teardown; }

recipes()
{
    start_servers "$1"
    # shellcheck disable=SC2086 # no word or one
    timeout 200 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/kazoo_recipes.py" "$SERVERS" ${ONLY_RECIPE:-}
}

@test "kazoo: all recipes work on one replica" {
    recipes 1
}

@test "kazoo: all recipes work on three replicas" {
    recipes 3
}
