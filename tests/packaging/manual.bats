#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Properties of the manual as a whole.

load ../lib/cluster

@test "each link of the installed manual leads to a file, and the index has each page" {
    DESTDIR=$T "$BATS_TEST_DIRNAME/../../packaging/install.sh" install
    cd "$T/usr/local/share/doc/quorumfs" || return 1
    grep -rEo --include='*.md' '\]\([^)#:]+[)#]' . | sed -E 's|[^/]*:\]\((.*).$|\1|' | sort -u >"$T/targets"
    has_lines "$T/targets" 50
    xargs ls -d <"$T/targets" >/dev/null
    for page in docs/*/*.md; do
        grep -qF "(${page#docs/})" docs/README.md || { echo "the index lacks $page" && false; }
    done
}

@test "each known fault names its test" {
    # shellcheck disable=SC2016 # Markdown
    local row pattern='`(tests/[^`]+)`: "([^"]+)" \|$'
    cd "$BATS_TEST_DIRNAME/../.." || return 1
    while read -r row; do
        [[ $row =~ $pattern ]]
        grep -F "known fault: ${BASH_REMATCH[2]}" "${BASH_REMATCH[1]}"
    done < <(grep '^| \*\*' docs/known-faults.md)
}

@test "no guide names a release" {
    run -1 grep -E '(^|[^0-9.])0\.[1-9][0-9]*\.[0-9]+($|[^0-9.]|\.$|\. )' "$BATS_TEST_DIRNAME"/../../docs/using/*.md
}

@test "each name of a code block is used once" {
    grep -rh '^<!-- block: ' "$BATS_TEST_DIRNAME/../../docs" | sort >"$T/names"
    has_lines "$T/names" 50
    prints '' uniq -d "$T/names"
}

# Copies the sources of the site, so that a test can break them.
copy_manual()
{
    (cd "$BATS_TEST_DIRNAME/../.." && cp -R --parents README.md LICENSE docs packaging tests/clients/*.txt "$T")
    cd "$T" || return 1
}

@test "the Markdown of each man page is up to date, and a change of either is noticed" {
    copy_manual
    prints '' packaging/site/man_pages.sh --check
    echo .PP >>packaging/man/quorumd.8
    echo text >>docs/man/quorumfs.8.md
    prints '*quorumd.8.md: *make man-pages*quorumfs.8.md: *' packaging/site/man_pages.sh --check
}

# bats test_tags=large
@test "the site has each page in its navigation and its search, and a broken anchor or a foreign image fails its build" {
    copy_manual
    packaging/site/build.sh site
    for page in docs/*.md docs/*/*.md; do
        grep -q " $page$" packaging/site/mkdocs.yml || { echo "the navigation lacks $page" && false; }
    done
    is_true 'any(.docs[]; .location == "docs/concepts.html#sessions")' site/search/search_index.json
    printf '\n%s\n' '[a](concepts.md#nothing) ![b](https://example.org/b.png)' >>docs/glossary.md
    fails 1 '*concepts.html#nothing leads to no section*b.png is loaded from another site*' packaging/site/build.sh site
}
