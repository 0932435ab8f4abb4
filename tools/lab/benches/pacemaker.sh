# shellcheck shell=bash
# What the comparisons with Pacemaker on guests share.

# primitive ID AGENT NAME=VALUE...: with the limits and the check that pcs would add.
primitive() {
	local id=$1 class='class="ocf" provider="heartbeat"' pair
	[[ $2 != fence_* ]] || class='class="stonith"'
	[[ $2 != *.service ]] || class='class="systemd"'
	echo "<primitive id=\"$id\" $class type=\"$2\"><instance_attributes id=\"$id-a\">"
	for pair in "${@:3}"; do echo "<nvpair id=\"$id-${pair%%=*}\" name=\"${pair%%=*}\" value=\"${pair#*=}\"/>"; done
	echo "</instance_attributes><operations><op id=\"$id-m\" name=\"monitor\" interval=\"30s\"/></operations></primitive>"
}
