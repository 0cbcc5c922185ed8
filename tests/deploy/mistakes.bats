#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Templates and values that are certainly wrong fail a deploy (docs/using/templates.md, "Mistakes").

load ../lib/deploy
load ../lib/templates

# is_refused PATTERN [OPTION...]
is_refused()
{
    local before
    before=$(newest)
    fails 1 "$1" send --no-hosts --dry-run "${@:2}" && fails 1 "$1*nothing was changed*" send --no-hosts "${@:2}" &&
        prints "$before" newest
}

@test "values, secrets and templates above their size limits fail a deploy" {
    values_of() { printf 'a = %0*d\n' $(($1 - 5)) 0; }
    version conf.qtmpl '{{ a }}'
    values_of $((1 << 20)) >"$T/new/.qvalues"
    send --no-hosts
    values_of $(((1 << 20) + 1)) | tee "$T/large" >"$T/new/.qvalues"
    is_refused '*.qvalues: agents refuse this file*1 MiB*move long values*'
    fails 1 '*1 MiB*nothing was changed*' q deploy --no-hosts "$T/large" /config/app/.qvalues
    mv "$T/new/.qvalues" "$T/new/.qsecrets"
    is_refused '*.qsecrets*1 MiB*'
    rm "$T/new/.qsecrets"
    is_refused '*large*1 MiB*' --secrets "$T/large"
    truncate -s $(((64 << 20) + 1)) "$T/new/conf.qtmpl"
    fails 1 '*conf.qtmpl*larger than file_bytes_max*' send --no-hosts
}

@test "a tag of Jinja fails a deploy, unless the template chooses its delimiters or is stored already" {
    version sub/conf.qtmpl '{{ host }}\n# {%- if debug %}\nallow all\n# {% endif %}'
    is_refused '*sub/conf.qtmpl:2: this is a tag of Jinja*qtmpl: [[ ]]*'
    fails 1 '*tag of Jinja*' q deploy --no-hosts "$T/new/sub/conf.qtmpl" /config/conf.qtmpl
    q put -r "$T/new" /config/app
    stored=$(newest)
    version conf.qtmpl '# qtmpl: {{ }}\n{{ host }} {% if a %}' plain '{% if a %}'
    send --no-hosts
    settle web1
    prints 'web1 {% if a %}' cat web1/conf
    q deploy -w 20 --at "$stored" /config/app
    prints 'web1*allow all*' cat web1/sub/conf
}

# bats file_tags=large

@test "a template fails a deploy that would store it under a plain name" {
    version conf.qtmpl '{{ host }}'
    fails 1 '*conf.qtmpl: hosts would install this template unrendered*' q deploy --no-hosts "$T/new/conf.qtmpl" /config/conf
    fails 1 '*NO_NODE*' q stat /config/conf
    q deploy --no-hosts "$T/new/conf.qtmpl" /config/conf.qtmpl
}

@test "a secret named host fails a deploy once a template uses it" {
    version login.qtmpl '{{ password }}'
    send --no-hosts --secrets - <<<'{"password": "sesame", "host": "db.example.org"}'
    version login.qtmpl '{{ password }} {{ host }}'
    is_refused "*.qsecrets: the secret 'host' would replace*db_host*"
    [[ $output != *example* ]]
    send --no-hosts --secrets - <<<'{"password": "sesame"}'
}

@test "a section for one host that a later pattern overrides fails a deploy, in values and in secrets" {
    version conf.qtmpl '{{ role }}' .qvalues '[db1]\nrole = primary\n[db*]\nrole = replica'
    is_refused "*.qvalues: db1 never gets the value of 'role'*put [db*] before [db1]*"
    version conf.qtmpl '{{ role }}' .qvalues '[db*]\nrole = replica\n[db1]\nrole = primary'
    echo '{"db1": {"key": "sesame-1"}, "*": {"key": "sesame-2"}}' >"$T/secrets"
    is_refused "*.qsecrets: db1 never gets the value of 'key'*" --secrets "$T/secrets"
    [[ $output != *sesame* ]]
    send --no-hosts
}

@test "a secret that would replace a value of .qvalues fails a deploy, whichever of them is new" {
    version conf.qtmpl '{{ port }} {{ password }}' .qvalues 'port = 80\n[dev*]\npassword = test'
    echo '{"port": "5432", "prod*": {"password": "sesame"}}' >"$T/secrets"
    is_refused "*.qsecrets: the secret 'port' would replace the value in line 1 of .qvalues; remove*" --secrets "$T/secrets"
    [[ $output != *5432* ]]
    version conf.qtmpl '{{ port }} {{ password }}' .qvalues '[dev*]\npassword = test'
    send --no-hosts --secrets "$T/secrets"
    version conf.qtmpl '{{ port }} {{ password }}' .qvalues '[dev*]\npassword = test\nport = 80'
    is_refused "*the secret 'port' would replace the value in line 3*"
    q put -r "$T/new" /config/app
    settle dev1
    prints '5432 test' cat dev1/conf
}

@test "a secret that would replace a value also fails the deploy of a single file" {
    cd "$T"
    version sub/conf.qtmpl '{{ port }} {{ password }}' .qvalues 'port = 80\nuser = www'
    send --no-hosts
    before=$(newest)
    printf 'port = 5432\npassword = sesame\n' | install -m 600 /dev/stdin .qsecrets
    fails 1 "*the secret 'port' would replace the value in line 1*" q deploy --no-hosts --dry-run .qsecrets /config/app/.qsecrets
    fails 1 "*the secret 'port' would replace*nothing was changed*" q deploy --no-hosts .qsecrets /config/app/.qsecrets
    prints "$before" newest
    printf 'user = postgres\npassword = sesame\n' >.qsecrets
    q deploy --no-hosts .qsecrets /config/app/.qsecrets
    printf 'port = 80\npassword = test\n' >values
    fails 1 "*the secret 'password' would replace the value in line 2*" q deploy --no-hosts values /config/app/.qvalues
    echo '{{ user }}' >user.qtmpl
    fails 1 "*the secret 'user' would replace the value in line 2*" q deploy --no-hosts user.qtmpl /config/app/user.qtmpl
    echo 'port = 81' >values
    run -0 q deploy --no-hosts values /config/app/.qvalues
    [[ $output != *'not checked'* ]]
    q deploy --no-hosts user.qtmpl /config/app/user.qtmpl
}

@test "a deployer that cannot read the stored secrets is warned that they were not checked" {
    version conf.qtmpl '{{ port }}'
    send --no-hosts --secrets - <<<'{"port": "5432"}'
    q key add reader --path /config/app --read-only --no-root --output "$T/reader.key"
    dry_run() { remote --key "$T/reader.key" deploy --no-hosts --dry-run "$@"; }
    run -0 dry_run "$T/new" /config/app
    [[ $output != *'not checked'* ]] # No value could be replaced.
    version conf.qtmpl '{{ port }}' .qvalues 'port = 80'
    run -0 dry_run "$T/new" /config/app
    matches "$output" '*cannot read /config/app/.qsecrets, so this deploy has not checked whether a secret replaces*'
    run -0 dry_run "$T/new/.qvalues" /config/app/.qvalues
    matches "$output" '*cannot read /config/app/.qsecrets, so this deploy has not checked*'
}

@test "a pattern that a wider or equal one overrides fails a deploy" {
    version conf.qtmpl '{{ backup }}' .qvalues '[db-eu-*]\nbackup = eu\n[db*]\nbackup = us'
    is_refused "*put [db*] before [db-eu-*]*"
    version conf.qtmpl '{{ backup }}' .qvalues '[db*]\nbackup = eu\n[db*]\nbackup = us'
    is_refused "*.qvalues:2: no host gets this value of 'backup', because line 4 overrides it*"
}
