# shellcheck shell=bash
# A Pacemaker cluster that fences with sbd.

# sbd_cluster TYPE PARAMETER: the address runs on n1. Disk c belongs to sbd, with a watchdog of 15 s and a msgwait of 30 s.
sbd_cluster() {
	local n
	conf ''
	for n in n1 n2; do "$LAB" put $n "$TMP/cluster.conf" /root/cluster.conf; done
	must n1 "sbd -d ${DISK}c -1 15 -4 30 create"
	both "echo SBD_DEVICE=${DISK}c >>/etc/default/sbd; mkdir -p /var/log/cluster
		haobox config corosync --config /root/cluster.conf | grep -v '^#' >/etc/corosync/corosync.conf
		systemctl -q enable sbd corosync pacemaker; sync; systemctl start pacemaker"
	within 240 pacemaker_whole || skip "Pacemaker did not start: $(on n1 'journalctl -u sbd -u pacemaker | tail')"
	must n1 "crm_attribute -n load-threshold -v 10000%; cibadmin --modify --allow-create -o configuration -X '<configuration><resources>
		<primitive id=\"pill\" class=\"stonith\" type=\"$1\"><instance_attributes id=\"p\">
			<nvpair id=\"p1\" name=\"$2\" value=\"${DISK}c\"/></instance_attributes></primitive>
		<primitive id=\"address\" class=\"ocf\" provider=\"heartbeat\" type=\"IPaddr2\"><instance_attributes id=\"a\">
			<nvpair id=\"a1\" name=\"ip\" value=\"$VIP\"/></instance_attributes></primitive></resources>
		<constraints><rsc_location id=\"l\" rsc=\"address\" node=\"n1\" score=\"50\"/></constraints>
		<op_defaults><meta_attributes id=\"d\"><nvpair id=\"d1\" name=\"timeout\" value=\"120s\"/></meta_attributes></op_defaults></configuration>'"
	within 240 has_address n1 || skip "Pacemaker did not start the address"
	T=400 must n1 crm_resource --wait
	say "$(on n1 'pacemakerd --version | head -n 1; dpkg-query -W sbd' | xargs) run the cluster"
}

pacemaker_whole() { on n1 crm_mon -1 | grep -q 'Online: . n1 n2 '; }
has_address() { T=20 on "$1" ip address | grep -qF "$VIP/"; }

# import_on_both OPTION: the servers and sbd must stay the same processes.
import_on_both() {
	local before
	before=$(sbd_lives)
	T=600 on n1 "haobox config import $1" >"$TMP/import.n1" 2>&1 &
	T=600 on n2 "haobox config import $1" >"$TMP/import.n2" 2>&1 || wrong "expected $1 to work, seen: $(tail -n 5 "$TMP"/import.*)"
	wait $! || wrong "expected $1 to work, seen: $(tail -n 5 "$TMP"/import.*)"
	[ "$(sbd_lives)" = "$before" ] || wrong "expected $1 to leave sbd and its watchdog alone: $before, seen $(sbd_lives)"
	has_address n1 || wrong "expected the address on n1 after $1"
	say "haobox config import $1 is done"
}
sbd_lives() { for n in n1 n2; do life $n; on $n cat /run/sbd.pid; watchdog $n; done | xargs; }

status_says() { on n1 haobox status | tee "$TMP/status" | grep -qF "$1"; }
can_lose_both() { within 120 status_says 'Can lose n1 or n2.' || wrong "expected a healthy cluster, seen: $(cat "$TMP/status")"; }
