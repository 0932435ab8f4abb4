# shellcheck shell=bash
# What the comparisons with Pacemaker share.

# primitive ID AGENT NAME=VALUE...: with a check every "interval" seconds (30).
primitive() {
	local id=$1 class='class="ocf" provider="heartbeat"' pair
	[[ $2 != fence_* ]] || class='class="stonith"'
	[[ $2 != *.service ]] || class='class="systemd"'
	[[ $2 != lsb:* ]] || class='class="lsb"'
	echo "<primitive id=\"$id\" $class type=\"${2#lsb:}\"><instance_attributes id=\"$id-a\">"
	for pair in "${@:3}"; do echo "<nvpair id=\"$id-${pair%%=*}\" name=\"${pair%%=*}\" value=\"${pair#*=}\"/>"; done
	echo "</instance_attributes><operations><op id=\"$id-m\" name=\"monitor\" interval=\"${interval:-30}s\"/></operations></primitive>"
}
