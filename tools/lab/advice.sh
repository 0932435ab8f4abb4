# shellcheck shell=bash
# For the cases about signs of life. Source it after case.sh.

# block NODE MATCH: the node drops the packets that it receives and that match, and no others.
block() { must "$1" "nft 'flush ruleset; add table ip lab; add chain ip lab in { type filter hook input priority 0; }; add rule ip lab in $2 drop'"; }

# names_sign NODE TEXT: its status comes to name a sign, and nothing there advises going on without the other node.
names_sign() {
	within 60 says_safely "$1" 'haobox status' "$2" || wrong "$1 does not say \"$2\": $(cat "$TMP/said")"
	cat "$TMP/said"
	says_safely "$1" 'haobox status --json; haobox why s1; haobox doctor; clustat; journalctl -b' "$2" || wrong "the sign does not last"
}
says_safely() {
	T=60 on "$1" sh -c "$2" >"$TMP/said" 2>&1
	if grep -E '"haobox (cluster start --alone|fence confirm)' "$TMP/said"; then wrong "safety rule: $1 advises going on without a node that is alive"; fi
	grep -q -- "$3" "$TMP/said"
}

# refuses NODE COMMAND TEXT
refuses() {
	if T=100 on "$1" sh -c "$2" </dev/null >"$TMP/said" 2>&1; then wrong "safety rule: \"$2\" is carried out"; fi
	grep -- "$3" "$TMP/said" || wrong "\"$2\" does not say \"$3\": $(cat "$TMP/said")"
}
