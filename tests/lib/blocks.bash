# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Reads the code blocks of the manual by their names: `load ../lib/blocks`. A comment names the next indented block, on any page:
#
#     <!-- block: history-log -->
#
#         host1# quorumctl log /shared
#         ZXID  TIME (UTC) ...
#
# A block with prompts has commands and their output. A command continues on the next line after \, && or |.

# read_block NAME commands|output: fails if there is no such part.
read_block()
{
    awk -v marker="<!-- block: $1 -->" -v wanted="$2" '
        $0 == marker { is_named = 1; next }
        !is_named || (/^$/ && !is_inside) { next }
        !sub(/^    /, "") { exit }
        {
            has_prompt = sub(/^[a-z][a-z0-9]*[#$] /, "")
            has_prompts = has_prompts || has_prompt
            is_command = has_prompt || continues || !has_prompts
            if (wanted == (is_command ? "commands" : "output")) print
            continues = is_command && /(\\|&&|\|)$/
            is_inside = 1
        }' "$BATS_TEST_DIRNAME"/../../docs/{using,reference}/*.md | grep . || { echo "the manual has no $2 in a block $1" >&2 && false; }
}

# block_text NAME: prints the block without prompts and output.
block_text() { read_block "$1" commands; }

# block_output NAME: prints the output as a pattern for `prints`, in which `...` stands for any text.
block_output()
{
    local text
    text=$(read_block "$1" output) || return
    text=${text//$'...\n'/*}
    echo "${text//$'\n...'/*}"
}
