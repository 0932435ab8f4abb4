# shellcheck shell=bash
# What the cases share. They source this file, call "machines" and "cluster", do what the user or the fault does, and end
# with right TEXT, wrong TEXT or skip TEXT: the last line, and the exit status 0, 1 or 77. The files in parts/ have
# what the cases of one subject share.
#
# VMLAB_DEB names the package; without it, a case makes that of the checkout. VMLAB_BEFORE names a file of commands
# for both nodes. VMLAB_KEEP=1 leaves the lab as it is at the end. LAB_SLACK (1) multiplies the limits of "on" and "within".
here=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
LAB=$here/vmlab
CASE=$(basename "$0")
TMP=$(mktemp -d)
VIP=10.88.0.100
DISK=/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_ # and a, b or c
STAYS_OFF='<device name="zvm" port="@" action="off"/>' # as METHOD, it spares the boot of a victim
slack=${LAB_SLACK:-1}
mine=

say() { echo "$(date +%T) $*"; }

clean() {
	local job
	trap - EXIT
	touch "$TMP/enough"
	for job in $(jobs -p); do kill "$job" 2>/dev/null; done
	if [ -n "$mine" ] && [ -z "${VMLAB_KEEP:-}" ]; then "$LAB" down; fi
	sleep 0.3
	rm -rf "$TMP"
}
trap clean EXIT
trap 'exit 1' INT TERM

verdict() {
	echo "$CASE ($SECONDS s, load $(cut -d ' ' -f 1 /proc/loadavg)): $2"
	exit "$1"
}
right() {
	if [ -e "$TMP/missing" ]; then wrong "the case calls $(head -n 1 "$TMP/missing"), which does not exist"; fi
	verdict 0 "right: $*"
}
wrong() { verdict 1 "wrong: $*"; }
skip() { verdict 77 "skipped: $*"; }

# A misspelt command must not look like a condition that does not hold.
command_not_found_handle() {
	echo "$1: command not found" >&2
	echo "$1" >>"$TMP/missing"
	return 127
}

# on GUEST TEXT: for at most T seconds (180). must: the case cannot go on without it.
on() { timeout "$((${T:-180} * slack))" "$LAB" exec "$@"; }
must() { on "$@" >"$TMP/out.$1" 2>&1 || skip "on $1, \"${*:2}\" failed: $(tail -n 3 "$TMP/out.$1")"; }

both() {
	on n1 "$@" >"$TMP/out.n1" 2>&1 &
	must n2 "$@"
	wait $! || skip "on n1, \"$*\" failed: $(tail -n 3 "$TMP/out.n1")"
}

# within SECONDS COMMAND...: repeat the command until it succeeds.
within() {
	local end=$((SECONDS + $1 * slack))
	shift
	until "$@" >/dev/null 2>&1; do
		[ "$SECONDS" -lt "$end" ] || return 1
		sleep 2
	done
}

# ---- the cluster ---------------------------------------------------------------

# conf SERVICES: writes $TMP/cluster.conf. Variables: CMAN, FENCED, JOIN (post_join_delay), DEVICES, METHOD, UNFENCE, and NAME for the
# node's names. In the last three, @ stands for the guest, and % for its number.
conf() {
	local n method=${METHOD:-'<device name="zvm" port="@"/>'} name=${NAME:-@} unfence=${UNFENCE:-}
	{
		echo "<cluster name=\"vmlab\" config_version=\"1\">"
		echo "${CMAN:-<cman two_node=\"1\" expected_votes=\"1\"/>}"
		echo "<totem token=\"10000\"/><fence_daemon post_join_delay=\"${JOIN:-120}\" ${FENCED:-}/><clusternodes>"
		for n in n1 n2; do
			echo "<clusternode name=\"${name//@/$n}\" nodeid=\"${n#n}\"><fence><method name=\"1\">${method//@/$n}</method></fence>${unfence//@/$n}</clusternode>" |
				sed "s/%/${n#n}/g"
		done
		echo '</clusternodes><fencedevices>'
		echo "<fencedevice name=\"zvm\" agent=\"fence_zvmip\" ipaddr=\"zvm\" disable_ssl=\"1\" login=\"CMANAGER\" passwd=\"SECRET\"/>${DEVICES:-}"
		echo "</fencedevices><rm>$1</rm></cluster>"
	} >"$TMP/cluster.conf"
}

# machines [c]: n1 and n2 with haobox, a key, empty shared disks and no cluster.
machines() {
	if [ -z "${VMLAB_DEB:-}" ]; then VMLAB_DEB=$("$LAB" package) || skip "the package could not be made"; fi
	mine=yes
	"$LAB" up "$VMLAB_DEB" n1 n2 "$@" || skip "the lab did not come up"
	both 'mkdir -p /etc/cluster /srv/data; printf %0256d 7 >/etc/corosync/authkey; chmod 400 /etc/corosync/authkey'
	say "the machines are up"
	if [ -n "${VMLAB_BEFORE:-}" ]; then both "$(cat "$VMLAB_BEFORE")"; fi
}

# cluster SERVICES: starts the cluster on both nodes, for good. Give the services autostart="0".
cluster() {
	local n
	conf "$1"
	for n in n1 n2; do "$LAB" put $n "$TMP/cluster.conf" /etc/cluster/cluster.conf; done
	both 'chmod 600 /etc/cluster/cluster.conf
		systemctl enable haobox-cluster.target; sync; systemctl start haobox-cluster.target'
	within 120 whole || skip "the cluster did not start"
	say "the cluster is up"
}

whole() { [ "$(T=30 on n1 clustat | grep -c 'Online.*rgmanager')" = 2 ]; }

# state NODE SERVICE prints owner and state, as "n1 started".
state() { T=30 on "$1" clustat | awk -v s="service:$2" '$1 == s {print $2, $3}'; }
runs() { [ "$(state "$2" "$1")" = "$2 started" ]; } # SERVICE NODE

# back NODE: after it has lost its power.
back() {
	"$LAB" boot "$1" 2>/dev/null
	"$LAB" wait "$1"
	within 180 whole || wrong "expected $1 back in the cluster after its boot, seen: $(on "$1" 'clustat; systemctl --failed')"
}

journal() { on "$1" "journalctl -b -q --no-hostname -o short-precise -t rgmanager -t fenced -t qdiskd | grep -E '${2:-.}' | tail -n ${3:-12}"; }

# life NODE changes with each boot.
life() { T=10 on "$1" cat /proc/sys/kernel/random/boot_id 2>/dev/null; }

for part in "$here"/parts/*.sh; do . "$part"; done
