#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# Templates and the host's own values (docs/using/templates.md). Each host installs at $T/NAME.

load ../lib/deploy
load ../lib/templates

@test "each host checks and installs its own results, and a rollback to before the template works" {
    first=$(newest)
    settle web1 'check = ! grep -r "{{" "$QUORUMFS_DIR"'
    settle db1 'exclude = web'
    version conf.qtmpl '{{ host }} {{size}}' web/site.qtmpl '{{ port }}' .qvalues 'size = 1\n[web*]\nsize = 2\nport = 80'
    chmod 555 new/conf.qtmpl
    send
    prints $'web1 2\n80\ndb1 1' cat web1/conf web1/web/site db1/conf
    prints 'conf, web' ls -Am web1
    prints conf ls -A db1
    prints 555 stat -c %a web1/conf
    q deploy -w 20 --at "$first" /config/app
    prints $'v1\nv1' cat web1/conf db1/conf
}

@test "a mistake fails the version with its place, and changes no file" {
    settle web1 "values = $T/values"
    version conf.qtmpl '{{ host }}'
    fails 3 "*$T/values: No such file*" send
    mkfifo values
    fails 3 "*$T/values: must be a regular file*" send
    own_values 'a = 1'
    version d/conf.qtmpl '\n{{ b }}'
    fails 3 "*d/conf.qtmpl:2: 'b' has no value*" send
    version conf.qtmpl '' .qvalues '[db1]\nb = 1'
    fails 3 "*failed*.qvalues:2: no template*'b'*" send
    version conf.qtmpl '' conf ''
    fails 3 '*failed*conf.qtmpl: the same name*' send
    for name in conf.qtmpl .qvalues; do
        version other ''
        ln -s "$T/values" "new/$name"
        fails 3 "*failed*$name: must be a regular file*" send
    done
    prints v1 cat web1/conf
    prints conf ls -A web1
}

@test "a change of templates or values runs exec only where a file changes, but a reload of the agent always does" {
    version conf.qtmpl '{{ a }}' .qvalues 'a = 1'
    send --no-hosts
    settle db1 'exec = cat db1/conf >>db1.runs'
    settle web1 'exec = cat web1/conf >>web1.runs' 'exclude = own'
    version conf.qtmpl '{{a}}' .qvalues 'a = 1\n[db1]\na = 2'
    send
    installed db1.runs 1 2
    installed web1.runs 1
    chmod 600 new/.qvalues new/conf.qtmpl
    send
    chmod 400 new/.qvalues
    send
    installed web1.runs 1 1
    kill -HUP "$AGENT"
    wait_for 20 installed web1.runs 1 1 1
    touch new/own
    send
    installed web1.runs 1 1 1
}

@test "a secret closes its result to others, and a private template stays private" {
    chmod 755 "$T"
    mkdir -m 700 "$T/closed"
    echo 'password = hunter2' >"$T/closed/values"
    version own.qtmpl '{{ password }}' key.qtmpl '{{ password }}' shared.qtmpl '{{ token }}' open.qtmpl '{{ host }}' \
        .qvalues 'token = x'
    send --no-hosts --private key.qtmpl --private .qvalues
    settle web1 "values = $T/closed/values" 'permissions = tree'
    settle web2 "values = $T/closed/values"
    prints '640 600 640 644 640 600 640 644 ' stat --printf '%a ' web{1,2}/{own,key,shared,open}
}

# bats test_tags=large
@test "an agent that is not root renders a read-only template" {
    needs_root
    chmod 777 "$T"
    own_values 'password = hunter2'
    chown 1000 "$T/values"
    version conf.qtmpl '{{ password }}'
    chmod 444 "$T/new/conf.qtmpl"
    send --no-hosts
    AS='setpriv --reuid 1000 --regid 1000 --clear-groups' start web1 "values = $T/values"
    wait_for 20 prints hunter2 cat web1/conf
    prints 440 stat -c %a web1/conf
}

# bats test_tags=large
@test "a secret closes another user's template and keeps its ACL, also for root without CAP_FOWNER" {
    needs_root
    own_values 'password = hunter2'
    version conf.qtmpl '{{ password }}'
    chown 12:34 "$T/new/conf.qtmpl"
    setfacl -m u:56:rw "$T/new/conf.qtmpl"
    q put -r --delete "$T/new" /config/app
    settle web1 "values = $T/values" 'permissions = tree'
    AS='setpriv --bounding-set -fowner' settle web2 "values = $T/values" 'permissions = tree'
    for host in web1 web2; do
        prints hunter2 cat "$host/conf"
        prints '660 12:34' stat -c '%a %u:%g' "$host/conf"
        prints $'user::rw-\nuser:56:rw-\ngroup::r--\nmask::rw-\nother::---' getfacl -cn "$host/conf"
    done
}

@test "a reload rotates a secret, a bad one is rolled back with its table, and no report or log has either" {
    own_values 'password = first-secret'
    version conf.qtmpl 'pass {{ password }}'
    send --no-hosts
    settle web1 "values = $T/values" 'check = tee table <"$QUORUMFS_DIR/conf"' \
        'exec = cat web1/conf; ! grep deadly web1/conf || { cat runs; false; } && cat web1/conf >runs'
    own_values 'password = second-secret'
    kill -HUP "$AGENT"
    wait_for 20 prints 'pass second-secret' cat runs
    own_values 'password = deadly-secret'
    kill -HUP "$AGENT"
    reports web1 '.state == "refused" and .output == "pass ***\npass ***\npass ***"'
    prints $'pass second-secret\npass second-secret' cat web1/conf table
    grep -F 'pass ***' web1.log
    run -1 grep -r -e -secret web1.log 1
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the values of a private .qvalues are masked, also without a file of values" {
    settle web1 'check = cat "$QUORUMFS_DIR/conf"; ! grep -q bad "$QUORUMFS_DIR/conf"'
    version conf.qtmpl 'bad {{ token }}' .qvalues 'token = shown'
    fails 3 '*bad shown*' send
    version conf.qtmpl 'bad {{ token }}' .qvalues 'token = top-secret'
    run -3 send --private .qvalues
    [[ $output == *'bad ***'* && $output != *top-secret* ]]
    run -1 grep top-secret web1.log
}

@test "an agent masks the installed secret, although the file of values has changed before its start" {
    own_values 'password = first-secret'
    version conf.qtmpl 'pass "{{ password }}"'
    send --no-hosts
    settle web1 "values = $T/values"
    end_process "$AGENT"
    own_values 'password = second-secret'
    start web1 "values = $T/values" 'check = false' 'health = cat web1/conf; false'
    reports web1 '.state == "refused"'
    wait_for 20 grep -F 'pass "***"' web1.log
    run -1 grep -r -e -secret web1.log 1
}

@test "an agent that starts with a broken file of values shows no installed secret" {
    own_values 'password = first-secret'
    version conf.qtmpl 'pass "{{ password }}"'
    send --no-hosts
    settle web1 "values = $T/values"
    end_process "$AGENT"
    own_values 'pasword = second-secret'
    start web1 "values = $T/values" 'health = cat web1/conf; false'
    reports web1 '.state == "refused"'
    wait_for 20 grep 'the service is unhealthy' web1.log
    run -1 grep -r -e -secret web1.log 1
}

# run_harmful LINE...: web1 runs a good version, which is $GOOD, and then a harmful one.
run_harmful()
{
    own_values 'password = first-secret'
    version conf.qtmpl 'good {{ password }}'
    send --no-hosts
    GOOD=$(newest)
    settle web1 "values = $T/values" "$@"
    version conf.qtmpl 'harmful {{ password }}'
    send
}

@test "a rollback takes the values that the host runs if its file is wrong, missing or refused by the check" {
    run_harmful 'check = ! grep short "$QUORUMFS_DIR/conf"'
    own_values 'password = second-secret'
    kill -HUP "$AGENT"
    wait_for 20 prints 'harmful second-secret' cat web1/conf
    for mistake in 'pasword = third-secret' 'password = short-secret' 'password' ''; do
        own_values "$mistake"
        [ -n "$mistake" ] || rm values
        q deploy -w 20 --at "$GOOD" /config/app
        prints 'good second-secret' cat web1/conf
        prints 640 stat -c %a web1/conf
        fails 3 '*' send
        own_values 'password = second-secret'
        send
    done
    prints 4 grep -c "takes values that this host has run before; correct" web1.log
    run -1 grep -r -e -secret web1.log 1
    prints $'600\n600' stat -c %a web1.state/watch/values/*
}

@test "a canary rolls back with its earlier values after a restart of its agent, and an open result stays open" {
    chmod 755 "$T"
    echo 'colour = red' >"$T/open"
    version conf.qtmpl 'good {{ colour }}'
    send --no-hosts
    settle web1 "values = $T/open"
    mode=$(stat -c %a web1/conf)
    version conf.qtmpl 'harmful {{ colour }}'
    start_ctl 1 deploy --canary web1 --bake 10m "$T/new" /config/app >deploy.log 2>&1
    DEPLOY=$!
    wait_for 20 grep bakes deploy.log
    kill -STOP "$DEPLOY"
    end_process "$AGENT"
    rm open
    start web1 "values = $T/open"
    reports web1 '.state == "refused"'
    q deploy --abort -w 20 /config/app
    kill -KILL "$DEPLOY"
    prints 'good red' cat web1/conf
    prints "$mode" stat -c %a web1/conf
}

@test "a rollback takes the values of its own version if later ones lack a name" {
    run_harmful
    second=$(newest)
    own_values 'token = second-secret'
    version conf.qtmpl 'renamed {{ token }}'
    send
    own_values 'tokn = second-secret'
    q deploy -w 20 --at "$second" /config/app
    prints 'harmful first-secret' cat web1/conf
}

@test "a rollback drops new values that fail the service, without loading the harmful version again" {
    run_harmful 'exec = cat web1/conf >>runs; ! grep deadly web1/conf'
    own_values 'password = deadly'
    q deploy -w 20 --at "$GOOD" /config/app
    installed runs good first-secret harmful first-secret good deadly good first-secret
}

@test "a rotation removes the old secret from the agent's state, so no rollback brings it back" {
    own_values 'password = first-secret' 'legacy = 1'
    version conf.qtmpl 'good {{ password }} {{ legacy }}'
    send --no-hosts
    first=$(newest)
    settle web1 "values = $T/values"
    version conf.qtmpl 'next {{ password }}'
    send
    own_values 'password = second-secret'
    kill -HUP "$AGENT"
    wait_for 20 prints 3 grep -c 'installed zxid' web1.log
    fails 3 "*'legacy'*" q deploy -w 20 --at "$first" /config/app
    prints 'next second-secret' cat web1/conf
    run -1 grep -r first-secret web1.state
}

@test "a failed check of a rollback does not take a rotated secret back" {
    run_harmful 'check = ! rm outage'
    second=$(newest)
    own_values 'password = second-secret'
    version conf.qtmpl 'next {{ password }}'
    send
    touch outage
    run q deploy -w 20 --at "$second" /config/app
    prints '* second-secret' cat web1/conf
}

@test "an agent without a file of values removes those that it has saved" {
    run_harmful
    end_process "$AGENT"
    version conf plain
    send --no-hosts
    settle web1
    wait_for 20 prints plain cat web1/conf
    [ ! -e web1.state/watch/values ]
}

@test "an outage during a rollback does not take a rotated secret back" {
    run_harmful 'health = test ! -e outage' 'retry = 1s'
    own_values 'password = second-secret'
    kill -HUP "$AGENT"
    wait_for 20 prints 3 grep -c 'installed zxid' web1.log
    touch outage
    q restore --at "$GOOD" /config/app
    wait_for 20 grep 'the files of a rollback stay' web1.log
    prints 'good second-secret' cat web1/conf
}

@test "a rollback after a rotation gives the host its own file back, with the new secret" {
    own_values 'password = first'
    version conf.qtmpl '{{ password }}'
    send --no-hosts
    first=$(newest)
    echo mine | install -D /dev/stdin "$T/web1/users"
    settle web1 "values = $T/values"
    echo shared >new/users
    send
    own_values 'password = second'
    kill -HUP "$AGENT"
    wait_for 20 prints second cat web1/conf
    q deploy -w 20 --at "$first" /config/app
    prints $'second\nmine' cat web1/conf web1/users
}

@test "an agent refuses values that a deploy could replace, and the path of a single template" {
    mkdir "$T/web1" "$T/safe"
    ln -s web1 "$T/into"
    ln -s ../safe "$T/web1/out"
    for file in web1/values into/missing/values web1/out/values safe/../web1/values; do
        configure web1 "values = $T/$file"
        fails 2 '*is inside --install*' quorumctl watch --file web1.conf
    done
    configure web1 "values = $T/web1.values"
    quorumctl watch --file web1.conf --dry-run
    fails 2 '*requires --install*' q watch /config/app --exec true --values "$T/values"
    fails 2 '*with its directory*' q watch /conf.qtmpl --install "$T/conf"
}

@test "the agent's dry run lists the results, or the mistake" {
    version conf.qtmpl '{{ a }}'
    send --no-hosts
    configure web1
    fails 1 "*conf.qtmpl:1: 'a' has no value*" quorumctl watch --file web1.conf --dry-run
    own_values 'a = 1'
    matches "$(quorumctl watch --file web1.conf --values values --dry-run)" "*create  $T/web1/conf; mode 640*"
}

@test "an exclude that is a list fails the version, but a name with a space and a set of letters work" {
    version conf v2 a.key v2 'old conf' v2
    send --no-hosts
    echo mine | install -D /dev/stdin "$T/web1/own"
    for pattern in 'a.key b.key' 'none own' '["a.key"]' '[*.key]' 'none "a.key"' '“a.key”'; do
        configure web1 "exclude = $pattern" 'delete = true'
        fails 1 "*matches nothing; did you mean*one unquoted pattern on each*" quorumctl watch --file web1.conf --dry-run
    done
    start web1 'exclude = a.key b.key'
    reports web1 '.state == "refused" and (.output | test("matches nothing"))'
    prints own ls web1
    settle web2 'exclude = old conf' 'exclude = b[0-9]*' 'exclude = backup *' 'exclude = new\ conf' 'exclude = x y'
    prints 'a.key, conf' ls -m web2
}

@test "a deploy warns of what fails on every host, for each .qvalues by its own directory" {
    version a/conf.qtmpl '{{ size }} {{ of_host }}' a/.qvalues 'size = 1' b/conf.qtmpl '{{ port }}' .qvalues 'port = 1'
    run -0 send --no-hosts
    [[ $output != *warning* ]]
    version a/conf.qtmpl '{{ port }}' a/.qvalues 'port = 1\n[db1]\nsize = 1' b/conf.qtmpl '{{ size }}\n{{ a | b }}' b/conf '' \
        c/.qvalues 'a =' d.qtmpl/file ''
    expected="*a/.qvalues:3: no template*'size'*b/conf.qtmpl: the same name*b/conf.qtmpl:2: expected*c/.qvalues:1: 'a' has*"
    expected+='d.qtmpl: must be a regular file*'
    run -0 send --no-hosts --dry-run
    matches "$output" "$expected"
    send --no-hosts
    run -0 q deploy --no-hosts --dry-run --at "$(newest)" /config/app
    matches "$output" "$expected"
}

@test "a deploy warns of a section that matches no known host" {
    version conf.qtmpl '{{ a }}' .qvalues 'a = 1\n[WEB1, wbe2]\na = 2\n[db*]\na = 3'
    run -0 send --no-hosts --dry-run
    [[ $output != *warning* ]]
    settle db1
    end_process "$AGENT"
    settle web1
    for option in --dry-run --modes; do
        run -0 send "$option"
        prints "*warning: .qvalues:2: 'wbe2' matches no known host*" grep warning <<<"$output"
        [ ${#lines[@]} -eq 1 ]
    done
}

@test "an agent logs a mistyped name of its values, and only its dry run names those of other agents" {
    own_values 'password = first-secret' 'passwords = x' 'token = y'
    version conf.qtmpl 'good {{ password }}' .qvalues 'password = default'
    send --no-hosts
    first=$(newest)
    settle web1 "values = $T/values"
    version conf.qtmpl 'harmful {{ password }}' .qvalues 'password = default'
    send
    run -1 grep warning web1.log
    own_values 'token = y' 'pasword = second-secret'
    run -0 quorumctl watch --file web1.conf --dry-run
    matches "$output" "*values:1: no template uses 'token'*values:2: no template uses 'pasword', and 'password' has its default*"
    q deploy -w 20 --at "$first" /config/app
    prints 'good first-secret' cat web1/conf
    grep "values:2: no template uses 'pasword'" web1.log
    run -1 grep -e token -e -secret web1.log
}

@test "a deploy calls no name unused if it leaves out templates" {
    version conf.qtmpl '{{ size }}' .qvalues 'size = 1'
    send --no-hosts
    run -0 send --no-hosts --dry-run --exclude conf.qtmpl
    [[ $output != *warning* ]]
}

@test "--at keeps a private file closed on the hosts, unless it has --modes" {
    first=$(newest)
    version conf secret
    send --no-hosts --private conf
    settle web1
    run -0 q deploy --dry-run --at "$first" /config/app
    matches "$output" '*warning: conf: it stays closed*--modes*'
    fails 1 '*empty pattern*' q deploy --at "$first" --private '' /config/app
    run -0 q deploy -w 20 --at "$first" --private conf /config/app
    [[ $output != *warning* ]]
    prints v1 cat web1/conf
    prints 600 stat -c %a web1/conf
    run -0 q deploy -w 20 --at "$first" --private typo /config/app
    matches "$output" "*conf: it stays closed*'typo' matches no file*"
    prints 600 stat -c %a web1/conf
    q deploy -w 20 --at "$first" --modes /config/app
    prints 644 stat -c %a web1/conf
}

# one_file NAME TEMPLATE OPTION...: starts an agent that installs this template as $T/etc/NAME, and logs it at each reload.
one_file()
{
    start_ctl 1 watch -d 0 --name "$1" --state "$T/$1.state" --install "$T/etc/$1" --exec "cat $T/etc/$1 >>$T/$1.runs" "${@:3}" \
        "/config/app/$2" >>"$T/$1.log" 2>&1
    reports "$1" '.state == "applied"'
}

# bats test_tags=large
@test "a template as the path is installed as one file, in place of a link or an edit, and is rolled back" {
    cd "$T"
    mkdir etc
    echo mine | tee etc/other >target
    ln -s ../target etc/app
    plain=$(newest)
    version conf.qtmpl '{{ a }} {{ b }} {{ c }}' .qvalues 'a = 1' .qsecrets 'b = sesame'
    send --no-hosts
    own_values 'c = own'
    prints "*replace $T/etc/app*" q watch --dry-run --install "$T/etc/app" --values "$T/values" /config/app/conf.qtmpl
    one_file app conf.qtmpl --values "$T/values" --check '! grep bad "$QUORUMFS_FILE"'
    prints 'regular file 640' stat -c '%F %a' etc/app
    sed -i s/1/7/ etc/app
    echo 'a = 2' >new/.qvalues
    send
    echo 'a = bad' >new/.qvalues
    run -3 send
    [[ $output == *'bad *** ***'* ]]
    version other 1
    fails 3 '*has no regular file conf.qtmpl*' send
    prints '2 sesame own' cat etc/app
    q deploy -w 20 --at "$plain" /config/app
    prints $'v1\nmine\nmine' cat etc/app etc/other target
    prints $'app\nother' ls -A etc
}

# bats test_tags=large
@test "two templates of a directory share its values, and the change of one reloads only its own service" {
    version one.qtmpl '{{ a }}' two.qtmpl '{{ b }}' .qvalues 'a = 1\nb = 2'
    send --no-hosts
    one_file first one.qtmpl
    one_file second two.qtmpl
    version one.qtmpl '{{ a }}' two.qtmpl 'new {{ b }}' .qvalues 'a = 1\nb = 2'
    send
    install -D /dev/null "$T/new/docs/README"
    send
    installed first.runs 1
    installed second.runs 2 new 2
    echo 'typo = 1' >>"$T/new/.qvalues"
    fails 3 "*no template*'typo'*" send
}
