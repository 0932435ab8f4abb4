# shellcheck shell=bash
# For the benches that compare with commits from before 0.3.0, whose commands had no noun.

# spelled NOUN VERB prints the command as the build in LAB_BUILD knows it, such as "config apply" or "apply".
spelled() { if grep -q 'security key' "$LAB_BUILD"/usr/share/man/man8/haobox*.8; then echo "$1 $2"; else echo "$2"; fi; }
