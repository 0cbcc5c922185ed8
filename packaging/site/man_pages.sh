#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   man_pages.sh           implements `make man-pages`: converts packaging/man into Markdown in docs/man
#   man_pages.sh --check   names each page that is stale, or that somebody has edited
#
# Each version of pandoc writes other Markdown. So the check converts nothing, and compares a checksum in the first line.
set -eu
cd "$(dirname "$0")/../.."

# first_line SOURCE: takes the Markdown from standard input.
first_line() { echo "<!-- Made from $1 by \`make man-pages\`. Checksum: $(cat "$1" - | cksum) -->"; }

convert()
{
    name=${1##*/}
    printf '\n# %s(%s)\n\n' "${name%.*}" "${name##*.}"
    # MkDocs knows only the escapes of the original Markdown, which GitHub reads too.
    pandoc --from man --to markdown_strict+pipe_tables --shift-heading-level-by 1 --columns 120 "$1"
}

for source in packaging/man/*; do
    page=docs/man/${source##*/}.md
    if [ "${1:-}" != --check ]; then
        markdown=$(convert "$source")
        { printf '%s\n' "$markdown" | first_line "$source" && printf '%s\n' "$markdown"; } >"$page"
    elif [ "$(head -n 1 "$page")" != "$(tail -n +2 "$page" | first_line "$source")" ]; then
        echo "$page: does not match $source; run make man-pages"
    fi
done
for page in docs/man/*.md; do
    [ -e "packaging/man/$(basename "$page" .md)" ] || echo "$page: its man page is gone; remove it"
done
