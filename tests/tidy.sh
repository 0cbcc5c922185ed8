#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# The project's static checks: format, heads, layers, circles of directories, sizes, calls, symbols, banned functions,
# scripts, cited documentation, lint. Writes TAP, one test per check. A check that looked at no file fails, because it could
# never find anything.
#
# make starts this script and exports BUILD, whose objects and compiler flags the checks use. The analyzer takes
# seconds for each file, so only `make tidy` runs it. Clean results of format, scripts, lint and analyzer are cached for
# all clones of this user ($cache), until the file, its includes, the configuration or the linter's release changes. So a
# run that was stopped continues where it ended.
#
#   tests/tidy.sh                 all checks but the analyzer
#   tests/tidy.sh all             all checks
#   tests/tidy.sh check...        only these checks; `analyzer` is lint and the analyzer
set -u
cd "$(dirname "$0")/.." || exit 1

: "${BUILD:=build/release}"
# The compiler flags that select the C standard, macros and include directories.
flags=$(grep -oE -e '-(std=|D_GNU|I|isystem )[^ ]+' "$BUILD/flags" | tr '\n' ' ')
cache=${XDG_CACHE_HOME:-~/.cache}/quorumfs-tidy

LLVM_RELEASE=14
LINES_MAX=800
FOLDER_FILES_MAX=45
NESTING_MAX=4 # blocks within a function body

# Lists the C sources, without generated files.
sources()
{
    find common fs server tests -name '*.[ch]' | sort
}

# Prints all C sources without comments, as `file:line: text`. The result is cached in $work/code.
without_comments()
{
    if [ ! -e "$work/code" ]; then
        sources | python3 -c '
import re, sys
# Remove comments but keep their newlines. String and character literals stay, whatever they contain.
PATTERN = re.compile(r"/\*.*?\*/|//[^\n]*|\"(?:\\.|[^\"\\])*\"|\x27(?:\\.|[^\x27\\])*\x27", re.DOTALL)
def keep(match):
    text = match.group()
    return "\n" * text.count("\n") if text[0] == "/" else text
for name in sys.stdin.read().split():
    with open(name, encoding="utf-8") as file:
        lines = PATTERN.sub(keep, file.read()).split("\n")
    print("\n".join(f"{name}:{i}: {line}" for i, line in enumerate(lines, 1) if line.strip()))
' >"$work/code"
    fi
    cat "$work/code"
}

# clang-format changes nothing.
check_format()
{
    sources >"$files"
    # Without its configuration file, clang-format would silently use its default style.
    if [ ! -f .clang-format ]; then
        echo ".clang-format is missing"
    fi
    without_result .clang-format -- format "$(clang-format --version)" <"$files" >"$work/new"
    if cut -d : -f 2 "$work/new" | xargs -r clang-format --dry-run -Werror 2>"$work/format"; then
        remember_results
    elif [ ! -s "$work/format" ]; then
        echo "clang-format failed"
    fi
    # Any other output means that clang-format did not finish.
    awk -F : '
        /^[^ ]+[.][ch]:[0-9]+:[0-9]+: error: code should be clang-formatted/ {
            if (!seen[$1]++) {
                print $1 ":" $2 ": not formatted; run make format"
            }
            after = 2 # the line and a mark below it
            next
        }
        after-- > 0 { next }
        { print }' "$work/format"
}

# Every file starts with its licence line, and a C file then says what it is for.
check_heads()
{
    { sources; scripts; } >"$files"
    # shellcheck disable=SC2016 # the dollars are awk's
    xargs -r awk '
        FNR == 1 { is_c = FILENAME ~ /[.][ch]$/ }
        FNR == 1 && is_c && $0 != "/* SPDX-License-Identifier: Apache-2.0" ||
        FNR == 2 && !is_c && $0 != "# SPDX-License-Identifier: Apache-2.0" {
            print FILENAME ":" FNR ": no SPDX line"
        }
        FNR == 3 && is_c && $0 !~ /^ [*] [A-Za-z"`]/ { print FILENAME ":3: no head comment" }
        FNR == 3 { nextfile }' <"$files"
}

# All includes obey tests/layers.txt.
check_layers()
{
    sources >"$files"
    # shellcheck disable=SC2016 # the dollars are awk's
    xargs -r awk '
    function pattern_of(text) {
        gsub(/[.]/, "[.]", text)
        gsub(/[*]/, "[^/]*", text)
        return text
    }
    function folder_of(file) {
        sub(/\/[^\/]*$/, "", file)
        return file
    }
    # True if one word on the right side of a row allows the header.
    function allows(word, header) {
        if (word ~ /\/>$/) {
            return index(header, substr(word, 1, length(word) - 1)) == 1
        }
        if (word ~ /\/$/) {
            return index(header, word) == 1
        }
        return word == header || (header !~ /^</ && word !~ /^</ && folder_of(header) == word)
    }
    # Returns the words of the rows for the directory of a file and for the file itself.
    function words_for(file,    i, folder, found, words) {
        folder = file ~ /^tests\// ? "tests" : folder_of(file)
        for (i = 1; i <= rows; i++) {
            if (left[i] == folder) {
                found = 1
                words = words " " right[i]
            } else if (left[i] ~ /[.]/ && file ~ ("^" pattern_of(left[i]) "$")) {
                words = words " " right[i]
            }
        }
        if (folder !~ /^common\/(base|wire|node|host)$/) {
            words = words " common/base common/wire common/node common/host"
        }
        return found ? words : "none"
    }
    FILENAME == "tests/layers.txt" {
        sub(/^#.*/, "")
        if (split($0, halves, / +: */) < 2) {
            next
        }
        if (halves[1] == "libraries") {
            libraries = libraries " " halves[2]
        } else if (halves[1] !~ /^(pure|symbols|calls)$/) {
            rows++
            left[rows] = halves[1]
            right[rows] = halves[2]
        }
        next
    }
    FNR == 1 {
        own = folder_of(FILENAME)
        allowed = words_for(FILENAME)
        if (allowed == "none") {
            print FILENAME ": its folder has no row in tests/layers.txt"
        }
    }
    /^[ \t]*#[ \t]*include/ {
        header = $0
        sub(/^[ \t]*#[ \t]*include[ \t]*/, "", header)
        sub(/[ \t]*(\/[*].*)?$/, "", header)
        is_ours = header ~ /^"/
        if (is_ours) {
            gsub(/"/, "", header)
        }
        verdict = 0
        if (is_ours && header != "common/wire/wire.pb-c.h" && folder_of(header) == own) {
            verdict = 1
        }
        if (!is_ours) {
            verdict = 1
            count = split(libraries, words, " ")
            for (i = 1; i <= count; i++) {
                if (allows(words[i], header)) {
                    verdict = 0
                }
            }
        }
        count = split(allowed, words, " ")
        for (i = 1; i <= count && !verdict; i++) {
            # The generated header lies in no directory of ours: only its full name allows it.
            verdict = words[i] == header
            if (header != "common/wire/wire.pb-c.h" && allows(words[i], header)) {
                verdict = 1
            }
        }
        if (!verdict) {
            print FILENAME ":" FNR ": may not include " header " (tests/layers.txt)"
        }
    }' tests/layers.txt <"$files"
}

# Checks that the dependencies between directories in tests/layers.txt have no cycle.
check_circles()
{
    echo tests/layers.txt >"$files"
    # shellcheck disable=SC2016 # the dollars are awk's
    awk '
    function folder_of(word) {
        if (word ~ /[.][*a-z]+$/) {
            sub(/\/[^\/]*$/, "", word)
        }
        return word
    }
    /^[a-z][^ ]* *:/ && $1 !~ /^(tests|libraries|pure|symbols|calls)/ {
        from = folder_of($1)
        for (i = 2; i <= NF; i++) {
            to = folder_of($i)
            if ($i != ":" && $i !~ /^</ && to != from && !((from, to) in known)) {
                known[from, to]
                above[++edges] = from
                below[edges] = to
                needs[from]++
                needed[to]++
            }
        }
    }
    # Repeatedly drop the directories that need no other or that no other needs. Only circles remain.
    END {
        do {
            gone = 0
            for (i = 1; i <= edges; i++) {
                if (!done[i] && (!needs[below[i]] || !needed[above[i]])) {
                    done[i] = gone = 1
                    needs[above[i]]--
                    needed[below[i]]--
                }
            }
        } while (gone)
        for (i = 1; i <= edges; i++) {
            if (!done[i]) {
                next_below[above[i]] = below[i]
                at = above[i]
            }
        }
        for (path = at; at != "" && !seen[at]++; path = path " > " at) {
            at = next_below[at]
        }
        if (at != "") {
            print "a circle of folders: " path
        }
    }' tests/layers.txt
}

# Checks the sizes of directories and files, and the nesting of blocks. clang-tidy checks the lengths of functions.
check_sizes()
{
    sources >"$files"
    # A line that begins with a brace in column 1 ends all blocks, even if #if has unbalanced the braces.
    without_comments | sed 's/"[^"]*"//g' | awk -v max="$NESTING_MAX" '
        $2 == "}" { depth = 0; next }
        {
            text = $0
            depth += gsub(/{/, "{", text) - gsub(/}/, "}", text)
            if (depth > max + 1 && text ~ /{ *$/) {
                print $1 " more than " max " blocks deep"
            }
        }'
    xargs -r wc -l <"$files" | awk -v max="$LINES_MAX" '$2 ~ /[.][ch]$/ && $1 > max { print $2 ": " $1 " lines" }'
    find fs server -type f -printf '%h\n' | sort | uniq -c |
        awk -v max="$FOLDER_FILES_MAX" '$1 > max { print $2 ": " $1 " files; split the folder" }'
}

# Lists the objects of a directory and its subdirectories. It starts from the sources, because the build directory may still hold
# the object of a removed file.
objects_of() { find "$1" -name '*.c' | sed "s|^|$BUILD/obj/|; s/c\$/o/"; }

# Checks that no directory of the tree calls one that follows it in layers.txt.
check_calls()
{
    objects_of server/tree >"$files"
    # shellcheck disable=SC2016 # the dollars are awk's
    xargs -r nm -A -g -P <"$files" | sed "s|^$BUILD/obj/||" | awk -v order="$(sed -n 's/^calls *: *//p' tests/layers.txt)" '
        BEGIN {
            for (i = split(order, folders, " "); i > 0; i--) {
                rank[folders[i]] = i
            }
        }
        {
            sub(/o:$/, "c", $1)
            folder = $1
            sub(/\/[^\/]*$/, "", folder)
            rank_of[$1] = rank[folder]
            if (!rank[folder] && !said[folder]++) {
                print folder ": missing in the row `calls` of tests/layers.txt"
            }
        }
        $3 == "U" { user[NR] = $1; used[NR] = $2; next }
        { home[$2] = $1 }
        END {
            for (i in used) {
                if (rank_of[home[used[i]]] > rank_of[user[i]]) {
                    print user[i] ": may not use " used[i] " of " home[used[i]] " (tests/layers.txt)"
                }
            }
        }'
}

# Checks that the pure directories use only the external symbols that layers.txt allows.
check_symbols()
{
    allowed=$(sed -n 's/^symbols *: *//p' tests/layers.txt | tr -s ' \n' '|')
    read -r -a folders < <(sed -n 's/^pure *: *//p' tests/layers.txt)
    for folder in "${folders[@]}"; do
        objects=$(objects_of "$folder")
        echo "$objects" >>"$files"
        # Symbols that another object of the same directory defines are allowed.
        echo "$objects" | xargs nm --defined-only -A | awk '{ print $NF }' | sort -u >"$work/own"
        echo "$objects" | xargs nm --undefined-only -A | sed 's/^\([^:]*\):.* \([^ ]*\)$/\2 \1/' |
            sort -u | awk 'NR == FNR { own[$1]; next } !($1 in own)' "$work/own" - |
            grep -v -E "^(${allowed%|}) " | sed 's/^\(.*\) \(.*\)$/\2: may not use \1/'
    done
}

# Banned functions and words.
check_banned()
{
    sources >"$files"
    functions='strcpy|strcat|strncpy|strncat|stpcpy|sprintf|vsprintf|gets|atoi|atol|atoll|atof'
    functions="$functions|strtok|strtok_r|strtol|strtoll|alloca|system|popen|tmpnam|mktemp|gmtime"
    functions="$functions|localtime|ctime|asctime|rand|srand|usleep"
    without_comments | sed -E 's/"([^"\\]|\\.)*"/""/g' |
        grep -o -E "^[^ ]+ .*\b($functions)[[:space:]]*\(" |
        sed -E "s/^([^ ]+) .*\b($functions)[[:space:]]*\($/\1 banned function \2/"
    # A typedef of a function type is allowed. A typedef that hides a struct or a number is not.
    without_comments | grep -E '^[^ ]+ +typedef [^(]*$' | sed -E 's/^([^ ]+) .*/\1 typedef/'
    # A message that bypasses that module has no JSON, and no priority in the journal.
    without_comments | grep -E '^fs/ctl/.*"quorumctl:' | grep -v '^fs/ctl/core/message[.]c:' |
        sed -E 's|^([^ ]+) .*|\1 the prefix of a message; use fs/ctl/core/message.h|'
    # The word is cut in two so that this file does not contain it.
    xargs -r grep -n -w -E "TO""DO|FIX""ME|X""XX|HA""CK" <"$files" | sed 's/$/ (unfinished)/'
}

# Prints the paths of the project's shell scripts.
scripts()
{
    {
        find tests packaging -name '*.sh'
        find .ci tests packaging -type f ! -name '*.*' -print0 |
            xargs -0 -r grep -l -E '^#!/bin/(ba)?sh'
    } | sort -u
}

# Copies the paths on standard input, except those in tests/unlinted.txt.
without_unlinted() { grep -v -x -F -f tests/unlinted.txt; }

# Prints the findings of pyflakes in the Python files.
lint_python()
{
    {
        find .ci tests packaging -name '*.py'
        find .ci tests packaging -type f ! -name '*.*' -print0 | xargs -0 -r grep -l '^#!.*python'
    } | without_unlinted | xargs -r pyflakes3
}

check_scripts()
{
    { scripts; find tests packaging -name '*.bats' -o -name '*.bash' | without_unlinted; } >"$files"
    # A new file could take the name of a removed one, and escape the lint.
    grep -v '^#' tests/unlinted.txt | while read -r file; do
        [ -e "$file" ] || echo "tests/unlinted.txt: $file does not exist; remove its line"
    done
    lint_python
    # bats ignores the status of a negated command, unless it is the last one of its function.
    # shellcheck disable=SC2016 # the dollars are awk's
    find tests -name '*.bats' -print0 | xargs -0 awk '
        negated && $0 != "}" { print FILENAME ":" FNR - 1 ": this check cannot fail: append || false" }
        { negated = /^ *! / && !/\|\| |[\\|&]$/ && previous !~ /[\\|&]$/; previous = $0 }'
    # jq 1.6 succeeds without any input, unless it slurps (-s) or calls `input` (-n).
    grep -rnE --include='*.bats' --include='*.bash' 'jq -e [^-]' tests | sed 's/$/: passes on empty input: use is_true/'
    if ! command -v shellcheck >/dev/null; then
        echo "shellcheck is missing"
        return
    fi
    without_result tests/lib/*.bash packaging/*/*.*sh -- scripts "$(shellcheck --version)" <"$files" >"$work/new"
    cut -d : -f 2 "$work/new" | xargs -r shellcheck --severity=style --external-sources && remember_results
    while read -r file; do
        if [[ ! -x $file && $file != *.bats ]] && head -n 1 "$file" | grep -q '^#!'; then
            echo "$file: starts with #! but is not executable"
        fi
    done <"$files"
}

# Checks that the pages and sections cited in comments exist. A citation has the form docs/FOLDER/PAGE.md,
# "SECTION" and "SECTION". Also checks the links of the pages, and the source files that they name.
check_docs()
{
    find common fs server tests packaging docs Makefile ./*.md -type f >"$files"
    python3 - "$files" <<'PYTHON'
import glob, os, re, sys

def read(name):
    with open(name, encoding='utf-8', errors='replace') as file:
        return file.read()

def headings(page):
    return re.findall(r'^#+ (.*)$', read(page), re.M)

# Returns the link anchors of the page's headings: lower case, with - for spaces, and without punctuation.
def anchors(page):
    return [re.sub(r'[^a-z0-9_-]', '', name.lower().replace(' ', '-')) for name in headings(page)]

for name in read(sys.argv[1]).split('\n')[:-1]:
    text = read(name)
    if 'docs/' not in text:
        continue
    # A citation may span lines, so join all lines and remove the comment markers at their starts.
    text = re.sub(r'\n *([*#]|//)? *', ' ', text)
    for cited in sorted(set(re.findall(r'docs/[a-z/-]+[.]md(?:(?:,| and) "[^"]+")*', text))):
        page, _, sections = cited.partition('.md')
        page += '.md'
        if not os.path.exists(page):
            print(f'{name}: there is no {page}')
            continue
        for section in re.findall('"([^"]+)"', sections):
            if section not in headings(page):
                print(f'{name}: {page} has no section "{section}"')

for page in glob.glob('*.md') + glob.glob('docs/**/*.md', recursive=True):
    for source in re.findall(r'`((?:common|fs|server|tests)/[\w/]+[.][ch])`', read(page)):
        if not os.path.exists(source):
            print(f'{page}: there is no {source}')
    for link in re.findall(r'\]\(([^)]+)\)', read(page)):
        if link.startswith('http'):
            continue
        file, _, anchor = link.partition('#')
        target = os.path.join(os.path.dirname(page), file) if file else page
        if not os.path.exists(target):
            print(f'{page}: {link} leads nowhere')
        elif anchor and anchor not in anchors(target):
            print(f'{page}: {link} leads to no section')
PYTHON
}

# lint OPTION-OR-KEY:FILE...: prints the findings of clang-tidy, or caches the keys if there are none. To see the path
# to a finding, run clang-tidy FILE -- FLAGS.
lint()
{
    local options=() keys=() names=() word
    for word; do
        case $word in
        --*) options+=("$word") ;;
        *)
            keys+=("$cache/${word%%:*}")
            names+=("${word#*:}")
            ;;
        esac
    done
    # $flags must be split into words.
    # shellcheck disable=SC2086
    output=$(clang-tidy --quiet "${options[@]}" "${names[@]}" -- $flags 2>&1) && touch "${keys[@]}" && return
    findings=$(printf '%s\n' "$output" | grep -E '(error|warning): ' |
        sed "s|^$PWD/||; s|^[.]/||" | sort -u)
    echo "${findings:-clang-tidy ${names[*]}: $(printf '%s\n' "$output" | tail -n 1)}"
}

# without_result FILE... -- CHECK...: prints KEY:FILE for each file on standard input that has no cached clean result.
# The key covers the check, the file, the FILE arguments and the headers that the compiler read.
without_result()
{
    mkdir -p "$cache"
    python3 -c '
import functools, hashlib, os, sys
build, cache, *words = sys.argv[1:]
beside, check = words[:words.index("--")], words[words.index("--") + 1:]
@functools.cache
def digest(name):
    with open(name, "rb") as file:
        return hashlib.sha256(file.read()).digest()
common = repr(check).encode() + b"".join(map(digest, beside))
for name in sys.stdin.read().split():
    key = hashlib.sha256(common + digest(name))
    try:
        if name.endswith(".c"):
            with open(f"{build}/obj/{name[:-1]}d", encoding="utf-8") as rules:
                words = rules.read().replace("\\", "").split()
            key.update(b"".join(digest(word) for word in words if word[-1] != ":"))
    except FileNotFoundError:
        key.update(os.urandom(8))
    if not os.path.exists(f"{cache}/{key.hexdigest()}"):
        print(f"{key.hexdigest()}:{name}")' "$BUILD" "$cache" "$@"
}

# Records in the cache that the files in $work/new passed the check.
remember_results() { sed "s|:.*||; s|^|$cache/|" "$work/new" | xargs -r touch; }

# Lists the C files for clang-tidy in $files.
list_for_lint()
{
    sources | grep '\.c$' >"$files"
    if [ ! -e "$BUILD/gen/common/wire/wire.pb-c.h" ]; then
        echo "$BUILD/gen/common/wire/wire.pb-c.h is missing; run make tidy"
    fi
}

# Runs all checks of clang-tidy except the analyzer. Files are passed in batches, because starting clang-tidy takes
# longer than checking a file.
check_lint()
{
    local option='--checks=-clang-analyzer-*'
    list_for_lint
    without_result .clang-tidy "$BUILD/flags" -- "$option" "$(clang-tidy --version)" <"$files" |
        xargs -r -n 24 -P "$(nproc)" "$0" --lint "$option"
}

# analyze RELEASE FILE: runs all checks of clang-tidy, unless the file has a clean result. The key covers the
# preprocessed text instead of the headers, so a new comment or constant in a header repeats no analysis.
analyze()
{
    local key
    # $flags must be split into words.
    # shellcheck disable=SC2086
    key=$({ echo "$1"; cat .clang-tidy "$2"; cpp -P $flags "$2" 2>&1; } | sha256sum | cut -d ' ' -f 1)
    if [ -e "$cache/$key" ]; then
        touch "$cache/$key"
    else
        echo "# analyzing $2" >&3
        lint "$key:$2"
    fi
}

check_analyzer()
{
    list_for_lint
    mkdir -p "$cache"
    xargs -r -n 1 -P "$(nproc)" "$0" --analyze "$(clang-tidy --version | grep version)" <"$files"
}

case ${1:-} in
--lint)
    lint "${@:2}"
    exit 0
    ;;
--analyze)
    analyze "${@:2}"
    exit 0
    ;;
esac

exec 3>&1 # for progress, because the output of a check counts as its findings
find "$cache" -type f -mtime +14 -delete 2>/dev/null # stale cache entries
work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-tidy.XXXXXX") || exit 1
trap 'rm -rf "$work"' EXIT
files=$work/files

quick=(format heads layers circles sizes calls symbols banned scripts docs)
case $* in
'') set -- "${quick[@]}" lint ;;
all) set -- "${quick[@]}" analyzer ;;
esac
status=0
number=0
echo "1..$#"
for check in "$@"; do
    number=$((number + 1))
    : >"$files"
    # Skip on other LLVM releases. They format a few lines differently and have more checks, so the code cannot satisfy
    # two releases.
    if [[ $check =~ ^(format|lint|analyzer)$ && $(clang-format --version) =~ version\ ([0-9]+) &&
        ${BASH_REMATCH[1]} -ne $LLVM_RELEASE ]]; then
        echo "ok $number - tidy: $check # skip needs LLVM $LLVM_RELEASE of Debian 12, not ${BASH_REMATCH[1]}"
        continue
    fi
    case $check in
    format) check_format ;;
    heads) check_heads ;;
    layers) check_layers ;;
    circles) check_circles ;;
    sizes) check_sizes ;;
    calls) check_calls ;;
    symbols) check_symbols ;;
    banned) check_banned ;;
    scripts) check_scripts ;;
    docs) check_docs ;;
    lint) check_lint ;;
    analyzer) check_analyzer ;;
    *) echo "no such check: $check" ;;
    esac >"$work/findings" 2>&1
    looked_at=$(wc -l <"$files")
    if [ "$looked_at" -eq 0 ]; then
        echo "looked at no file" >>"$work/findings"
    fi
    if [ -s "$work/findings" ]; then
        echo "not ok $number - tidy: $check"
        sed 's/^/# /' "$work/findings"
        status=1
    else
        echo "ok $number - tidy: $check ($looked_at files)"
    fi
done
exit "$status"
