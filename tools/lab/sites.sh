# shellcheck shell=bash
# A cluster that is stretched over two sites, A and B. Each has a z/VM system of its own. The client, and the third vote, are at a
# third place. Cases source this after case.sh.
. "$here/postgres.sh"
. "$here/watchdog.sh"
export LAB_PACKAGES=postgresql,corosync-qdevice,corosync-qnetd

nodes_of() { if [ "$1" = A ]; then echo "$SITE_A"; else echo "$SITE_B"; fi; }
number_of() { if [ "$1" = A ]; then echo 1; else echo 2; fi; }
in_site() { [[ " $(nodes_of "$1") " == *" $2 "* ]]; }

# two_sites "NODES OF A" "NODES OF B" VOTE writes $TMP/cluster.conf, with the default token timeout. Each node has the attribute "site".
# VOTE is "qdevice" or "none", and the second fence method asks the HMC. Or it is "disk", and that method is fence_qdisk.
two_sites() {
	local site n k a=${1^^} b=${2^^} second
	SITE_A=$1 SITE_B=$2 VOTE=$3 COUNT=$(wc -w <<<"$1 $2")
	export LAB_ZVM=$TMP/zvm.yaml
	cat >"$LAB_ZVM" <<END
systems:
  - {name: ZVM1, listen: "tcp:$NET.1:44444", ${FENCE_USER[0]}, ${FENCE_USER[1]}, guests: [${a// /, }]}
  - {name: ZVM2, listen: "tcp:$NET.1:44445", ${FENCE_USER[0]}, ${FENCE_USER[1]}, guests: [${b// /, }]}
tls: {names: [zvm], ca_out: $LAB_DIR/shared/hmc.pem}
hmc:
  listen: "tls:$NET.1:6794"
  users: [{name: watcher, password: LOOK}]
  cpcs:
    - {name: CPC1, lpars: [{name: ZVM1, member: ZVM1}]}
    - {name: CPC2, lpars: [{name: ZVM2, member: ZVM2}]}
END
	QDISK=$([ "$VOTE" = disk ] && echo 1) TOKEN=${TOKEN-} JOIN=120 "$LAB" conf "$COUNT" >"$TMP/cluster.conf"
	for site in A B; do
		k=$(number_of $site)
		second="<device name=\"HMC\" port=\"CPC$k/ZVM$k\"/>"
		if [ "$VOTE" = disk ]; then second='<device name="QD"/>'; fi
		for n in $(nodes_of $site); do
			edit_conf "s|port=\"${n^^}\"/></method></fence>|port=\"${n^^}\" ipport=\"$((44443 + k))\"/></method>\
<method name=\"second\">$second</method></fence><attribute name=\"site\" value=\"$site\"/>|"
		done
	done
	second='name="HMC" agent="fence_ibmz_host" ipaddr="zvm" login="watcher" passwd="LOOK" ssl_ca="/lab/hmc.pem"'
	if [ "$VOTE" = disk ]; then second='name="QD" agent="fence_qdisk"'; fi
	edit_conf "s|<fencedevices>|&<fencedevice $second/>|"
	if [ "$VOTE" = qdevice ]; then edit_conf "s|<cman .*|<qdevice host=\"$NET.200\" tls=\"off\"/>|"; fi
}
edit_conf() { sed -i "$1" "$TMP/cluster.conf"; }

start_sites() {
	watchdogs
	LAB_PATHS=1 machines "$COUNT" "$TMP/cluster.conf"
	if [ "$VOTE" = qdevice ]; then start_arbiter; fi
	within 90 together && within 60 all_up || wrong "the cluster did not start"
	mark
}

start_arbiter() {
	"$LAB" client "$("$LAB" base)/usr/bin/corosync-qnetd" -f -s off -S "lock_file=$TMP/qnetd.pid,local_socket_file=$TMP/qnetd.sock" &
	ARBITER=$!
}

# add_database: the database of n1 is replicated to all nodes, and a client writes to it.
add_database() {
	local n
	for n in $NODES; do admit_client "$n"; done
	for n in ${NODES#* n1}; do on "$n" sh -c 'systemctl stop "postgresql*"; rm -r /var/lib/postgresql/*/main'; done
	within 60 on n1 haobox service list >/dev/null
	must n1 "systemctl restart postgresql; haobox security key; haobox service add db --yes --postgres /var/lib/postgresql/*/main --ip $NET.120/24 $*"
	start_writer
}

# settled NODE: the cluster can lose each node. $TMP/status has the page.
settled() { on "$1" haobox status >"$TMP/status" 2>&1; grep -q 'Can lose' "$TMP/status" && ! grep -q 'Cannot lose n[1-9]\|not proven' "$TMP/status"; }

# hide NODE PORT: what the node sends to that port of z/VM or the HMC is lost, until "lab heal".
hide() {
	nsenter --net="/run/netns/$LAB_NAME" nft "add table bridge lab; add chain bridge lab hosts { type filter hook input priority 0; };
		add rule bridge lab hosts iifname v$1 tcp dport $2 drop"
}

# cut_link: the sites reach neither each other's nodes nor each other's z/VM. Both reach the third place and the HMC.
cut_link() {
	local n a b
	a=v${SITE_A// /, v} b=v${SITE_B// /, v}
	for n in $SITE_A; do hide "$n" 44445; done
	for n in $SITE_B; do hide "$n" 44444; done
	for n in $NODES; do "$LAB" expect "$n"; done
	nsenter --net="/run/netns/$LAB_NAME" nft "add chain bridge lab sites { type filter hook forward priority 0; };
		add rule bridge lab sites iifname { $a } oifname { $b } drop; add rule bridge lab sites iifname { $b } oifname { $a } drop"
}

# lose_site A|B: its nodes and its z/VM fall silent at once. The HMC has no news of that machine.
lose_site() {
	local n
	cut_link
	for n in $(nodes_of "$1"); do "$LAB" crash "$n"; done
}

# disk_path fail|hang|late|ok NODE...: see "lab path".
disk_path() {
	local n
	for n in "${@:2}"; do "$LAB" path "$n" "$1"; done
}
