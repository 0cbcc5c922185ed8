#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   applications.sh [spark|flink|kafka|solr|hbase]...
#
# Moves these applications from ZooKeeper to quorumfs, and gives them troubles there (tests/applications). Needs root.
# Debian lacks the applications.
#
#   APPLICATIONS   a directory that has pyspark/jars and pyflink/lib somewhere below it. If it is missing, micromamba
#                  installs them there from conda-forge
#   APPLICATION_JARS   a directory into which Maven copies the jars of Kafka, Solr and HBase, once
#   QUORUMFS_BIN   the programs to test, with QUORUMFS_TESTS; by default the script builds them
set -euo pipefail
cd "$(dirname "$0")/.."

export APPLICATIONS=${APPLICATIONS:-/usr/local/lib/quorumfs-tests/applications}
export APPLICATION_JARS=${APPLICATION_JARS:-/usr/local/lib/quorumfs-tests/application-jars}

skip()
{
    echo "applications.sh: SKIPPED, because $1 (see the head of tests/applications.sh)"
    exit 77
}

install_from_conda()
{
    [ ! -d "$APPLICATIONS" ] || return 0
    command -v micromamba >/dev/null || skip "neither $APPLICATIONS nor micromamba is installed"
    rm -rf "$APPLICATIONS.new"
    micromamba create --quiet --yes --prefix "$APPLICATIONS.new" --override-channels --channel conda-forge --no-deps \
        pyspark=4.1.2 apache-flink-libraries=2.1.0
    mv "$APPLICATIONS.new" "$APPLICATIONS"
}

# install_from_maven NAME: the copy of pom.xml says that the jars are complete, and of which versions.
install_from_maven()
{
    local home=$APPLICATION_JARS/$1 pom=tests/applications/pom.xml
    ! cmp -s "$pom" "$home/pom.xml" || return 0
    command -v mvn >/dev/null || skip "neither $home nor Debian's package maven is installed"
    rm -rf "${home:?}/lib" "$home/pom.xml"
    mvn --quiet --batch-mode --file "$pom" --activate-profiles "$1" dependency:copy-dependencies \
        "-DoutputDirectory=$(realpath -m "$home/lib")"
    cp "$pom" "$home/pom.xml"
}

[ "$UID" -eq 0 ] || skip "network namespaces need root"
[ $# -gt 0 ] || set -- spark flink kafka solr hbase
for name; do
    case $name in
    spark | flink) install_from_conda ;;
    kafka | solr | hbase) install_from_maven "$name" ;;
    *) echo "applications.sh: no application '$name': name spark, flink, kafka, solr or hbase" >&2 && exit 2 ;;
    esac
done
if [ -z "${QUORUMFS_BIN:-}" ]; then
    packaging/deps.sh test
    make --no-print-directory -j"$(nproc)" all build/release/tests/cluster/free_ports
    export QUORUMFS_BIN=$PWD/build/release/bin QUORUMFS_TESTS=$PWD/build/release/tests
fi

status=0
for name; do
    # An application's children, such as Spark's executors, end with the namespace.
    unshare --mount --uts --pid --fork --mount-proc --kill-child catatonit -- \
        sh -c 'hostname localhost && exec "$@"' - tests/bats.bash "tests/applications/$name.bats" || status=1
done
exit "$status"
