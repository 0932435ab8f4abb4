# shellcheck shell=bash
# Two sites, A and B, each with a z/VM system of its own. The guest c and the clients are at a third place.

declare -A SITE SMAPI=([A]=44444 [B]=44445)

# site_machines "NODES OF A" "NODES OF B": instead of "machines". The nodes have nothing of a cluster, not even a key.
site_machines() {
	SITE=([A]=$1 [B]=$2)
	export VMLAB_ZVM=$TMP/zvm.yaml
	{
		echo "tls: {names: [zvm], ca_out: $TMP/zvm.pem}"
		echo 'systems:'
		zvm_system ZVMA "${SMAPI[A]}" "$1"
		zvm_system ZVMB "${SMAPI[B]}" "$2"
		zvm_system ZVMC 44446 c
	} >"$VMLAB_ZVM"
	"$LAB" up "$LAB_BUILD" "$1 $2" c || skip "the lab did not come up"
	NODES="$1 $2"
	say "the machines are up"
}

# zvm_system NAME PORT GUESTS
zvm_system() {
	local guest
	printf '  - name: %s\n    listen: "%s"\n    %s\n    %s\n    guests:\n' "$1" "${SMAPI_BY:-tcp}:$NET.1:$2" "${FENCE_USER[@]}"
	for guest in $3; do echo "      - {name: ${guest^^}, on: false}"; done
}

# drop "HOOK MATCH"...: the switch loses those frames, all from the same moment on, until "lab heal".
drop() {
	"$LAB" client nft "add table bridge lab
		add chain bridge lab input { type filter hook input priority 0; }
		add chain bridge lab forward { type filter hook forward priority 0; }
		$(printf 'add rule bridge lab %s drop\n' "$@")" || skip "the switch takes no rules"
}

# ports SITE prints the switch ports of its nodes, as a set for nft.
ports() { echo "{ v${SITE[$1]// /, v} }"; }

# cut_link ["HOOK MATCH"...]: the sites reach neither each other's nodes nor each other's z/VM. Both reach the third place.
cut_link() {
	drop "forward iifname $(ports A) oifname $(ports B)" "input iifname $(ports A) tcp dport ${SMAPI[B]}" \
		"forward iifname $(ports B) oifname $(ports A)" "input iifname $(ports B) tcp dport ${SMAPI[A]}" "$@"
}

# lose_site SITE: its nodes and its z/VM fall silent at once. z/VM sends no event.
lose_site() {
	local n
	cut_link "forward iifname $(ports "$1")" "input iifname $(ports "$1")"
	for n in ${SITE[$1]}; do "$here/../lab/lab" crash "$n"; done
}

# disk_master NODE DEVICE prints the node that is the master of the quorum disk.
disk_master() { on "$1" "haobox quorum disk show $2" | awk '/Master/ && $1 ~ /^[0-9]+$/ {print "n" $1}'; }
