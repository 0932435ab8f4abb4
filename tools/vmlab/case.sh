# shellcheck shell=bash
# The case library of tools/lab, for the cases that need the x86 guests: their kernels, SCSI disks or watchdogs.
# These cases bring their own services, so "machines" and "cluster" take other arguments here, and "on" takes shell
# commands, as "must" does. The files in parts/ have what the cases of one subject share.
#
# VMLAB_DEB names the package; without it, a case makes that of the checkout. VMLAB_BEFORE names a file of commands
# for both nodes. VMLAB_KEEP=1 leaves the lab as it is at the end.
case_lab=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/vmlab
export LAB_BACKEND=x86 LAB_NAME=${LAB_NAME:-vmlab}
LAB_BUILD=${VMLAB_DEB:-${LAB_BUILD:-}} LAB_KEEP=${VMLAB_KEEP:-${LAB_KEEP:-}}
. "${case_lab%/*}/../lab/case.sh"
# shellcheck disable=SC2153 # the library sets it
export VMLAB_DEB=$LAB_BUILD VMLAB_DIR=$LAB_DIR
here=${case_lab%/*}
slack=${LAB_SLACK:-1} case_limit=180 # these cases have limits for guests
VIP=10.88.0.100
DISK=/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_ # and a, b or c
STAYS_OFF='<device name="zvm" port="@" action="off"/>' # as METHOD, it spares the boot of a victim

within_once() { "$@" >/dev/null 2>&1; }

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
	"$LAB" up "$LAB_BUILD" n1 n2 "$@" || skip "the lab did not come up"
	NODES='n1 n2'
	both 'mkdir -p /etc/cluster /srv/data; printf %0256d 7 >/etc/corosync/authkey; chmod 400 /etc/corosync/authkey'
	say "the machines are up"
	if [ -n "${VMLAB_BEFORE:-}" ]; then both "$(cat "$VMLAB_BEFORE")"; fi
}

# at_once TEXT: "both" for any number of nodes.
at_once() {
	local n
	local -A job
	for n in $NODES; do
		logged_shell "$n" "$1" &
		job[$n]=$!
	done
	for n in $NODES; do wait "${job[$n]}" || fails "on $n, \"$1\" failed: $(tail -n 3 "$TMP/out.$n")"; done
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
