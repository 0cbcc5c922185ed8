#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   build.sh DIRECTORY
#
# Implements `make site`: builds the manual as a web site in DIRECTORY, and fails for a broken link.
set -eu
mkdir -p "$1"
site=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# MkDocs takes one directory. It gets the layout of the repository, so that the pages' links need no change.
mkdir "$work/pages"
cp -R --parents README.md LICENSE docs packaging/container packaging/examples packaging/monitoring packaging/watches \
    packaging/quorumd.conf.example tests/clients/*.txt "$work/pages"
cp packaging/site/mkdocs.yml "$work"
mkdocs build --strict --config-file "$work/mkdocs.yml" --site-dir "$site"
packaging/site/check_links.py "$site"
echo "To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory $1"
