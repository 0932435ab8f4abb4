# shellcheck shell=bash
# What the comparisons with Pacemaker share.

# primitive ID AGENT NAME=VALUE...: with the limits and the check that pcs would add.
primitive() {
	local id=$1 class='class="ocf" provider="heartbeat"' pair
	[[ $2 != fence_* ]] || class='class="stonith"'
	[[ $2 != *.service ]] || class='class="systemd"'
	echo "<primitive id=\"$id\" $class type=\"$2\"><instance_attributes id=\"$id-a\">"
	for pair in "${@:3}"; do echo "<nvpair id=\"$id-${pair%%=*}\" name=\"${pair%%=*}\" value=\"${pair#*=}\"/>"; done
	echo "</instance_attributes><operations><op id=\"$id-m\" name=\"monitor\" interval=\"30s\"/></operations></primitive>"
}

# middle EVENT PRODUCT prints the median of the lines "EVENT PRODUCT SECONDS" in $TMP/values.
middle() { awk -v e="$1" -v w="$2" '$1 == e && $2 == w {print $3}' "$TMP/values" | sort -n | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }
