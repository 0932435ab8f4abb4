# shellcheck shell=bash
# For the benches in which each peer has a cluster of its own with the services of "lab conf", and all run side by side.
# All have the same server, z/VM, fence agent and corosync.conf: a token
# timeout of 10 s, and a consensus timeout of 2 s on two nodes and 12 s on three. All start at boot, restart a server in
# place, and do not fail back. haobox has its defaults.
#
# Pacemaker has the intervals that pcs sets: it checks an address every 10 s, a server every 15 s, and a file system every
# 20 s. It has one fence device, which never waits for the directory manager. In a pair, the fencing of n2 is delayed by
# 10 s, so that the nodes do not switch each other off.
export LAB_HTTP=1
. "$tools/lab/case.sh"
. "$tools/lab/gray.sh"
. "$benches/pacemaker.sh"
peers='haobox pacemaker' rounds=3 side_by_side=1
common=$TMP # of all turns

# twin N: N nodes, with service sK on node nK. It returns when the clusters of all peers are at rest.
twin() {
	local s
	"$LAB" conf "$1" | sed 's/ recovery="relocate"//' >"$TMP/cluster.conf"
	if [ "$who" = pacemaker ]; then start_pacemaker "$1"; else start_haobox "$1"; fi
	for s in $(services); do within 60 is_on "$s" "n${s#s}" || wrong "$s has not started on n${s#s}"; done
	# A real guest does not boot within the seconds that its fencing takes to finish. Pacemaker would halt on such a node.
	everywhere 'printf "[Service]\nExecStartPre=sleep 10\n" | install -D -m 644 /dev/stdin /etc/systemd/system/corosync.service.d/boot.conf'
	at_rest
	unwatch
	touch "$common/$column.$round"
	for s in $peers; do for_up_to 120 test -e "$common/$s.$round"; done
	mark
}

start_haobox() {
	local s
	machines "$1" "$TMP/cluster.conf"
	within 90 all_up && within 60 together || wrong "the cluster has not started"
	for s in $(services); do is_on "$s" "n${s#s}" || must n1 clusvcadm -r "$s" -m "n${s#s}"; done
	if [ -n "${LAB_ALL_FUNCTIONS:-}" ]; then await_events; fi
}

start_pacemaker() {
	local n unit
	# The root is that of adopt.sh. Its other servers would only take processor time.
	for n in $(seq -f n%g "$1"); do
		mkdir -p "$LAB_DIR/$n/upper/etc/systemd/system"
		for unit in pcsd pcsd-ruby postgresql postgresql@; do ln -s /dev/null "$LAB_DIR/$n/upper/etc/systemd/system/$unit.service"; done
	done
	LAB_PACKAGES=pacemaker,pacemaker-cli-utils,pcs,resource-agents,resource-agents-paf,postgresql machines "$1"
	"$LAB_BUILD/usr/sbin/haobox" config corosync --config "$TMP/cluster.conf" >"$LAB_DIR/shared/corosync.conf"
	cib "$1" >"$LAB_DIR/shared/cib"
	# In a container /dev/data is a mount, which the agent Filesystem would remove in its stop.
	everywhere 'cp -a /dev/data /disk; cp /lab/corosync.conf /etc/corosync; mkdir -p /var/log/cluster; ln -s /lab/svc/* /etc/init.d
		systemctl -q --root=/ enable corosync pacemaker; systemctl start --no-block pacemaker'
	case_pause=2 within 90 on n1 sh -c "crm_mon -1 2>&1 | grep -q 'Online: .$NODES '" || wrong "Pacemaker has not started"
	must n1 'cibadmin --modify --scope configuration --xml-file /lab/cib'
	on n1 pacemakerd --version | head -n 1
}

# cib N: each node sees the load of the whole computer, and must not slow down for it.
cib() {
	local k delay=0
	[ "$1" != 2 ] || delay=n2:10s
	echo '<configuration><crm_config><cluster_property_set id="o"><nvpair id="o1" name="load-threshold" value="10000%"/>
		</cluster_property_set></crm_config><resources>'
	interval=60 primitive zvm fence_zvmip ip=zvm username=CMANAGER password=SECRET disable_ssl=1 verify_plug=0 all_systems=1 \
		pcmk_host_map='n1:N1;n2:N2;n3:N3' "pcmk_delay_base=$delay"
	for k in $(services | tr -d s); do
		echo "<group id=\"g$k\"><meta_attributes id=\"m$k\"><nvpair id=\"k$k\" name=\"resource-stickiness\" value=\"100\"/></meta_attributes>"
		[ "$k" != 1 ] || interval=20 primitive data Filesystem device=/disk directory=/srv/data fstype=ext4
		interval=10 primitive "ip$k" IPaddr2 "ip=$NET.$((99 + k))" cidr_netmask=24
		interval=15 primitive "s$k" "lsb:s$k"
		echo '</group>'
	done
	echo '</resources><constraints>'
	for k in $(services | tr -d s); do echo "<rsc_location id=\"l$k\" rsc=\"g$k\" node=\"n$k\" score=\"50\"/>"; done
	echo '</constraints></configuration>'
}

at_rest() {
	if [ "$who" = pacemaker ]; then must n2 crm_resource --wait; else
		within 60 promises n2 && within 30 has_heirs || wrong "the status is not good: $(cat "$TMP/status")"
	fi
}

# ---- clients: one for each service, which asks every 10 ms over a new connection ----

start_clients() {
	local s
	clients=() starts=$(lines "$LAB_DIR/shared/http/starts")
	for s in $(services); do
		: >"$TMP/$s"
		"$LAB" client "$LAB_DIR/shared/labtool" fetch "$TMP/$s" "http://$NET.$((99 + ${s#s}))/" &
		clients+=($!)
	done
	within 10 served || wrong "the clients get no page"
}

# served: all of the last requests of each client seem to be answered.
served() { for s in $(services); do [ "$(tail -n 100 "$TMP/$s" | grep -c ^ok)" -ge 48 ] || return 1; done; }

# end_clients SINCE waits until all are served. Of the time after SINCE, it sets "lost" to the seconds without service, and
# "ended" to the seconds until the end of the last outage, each for the service that fared worst. Besides its longest outage,
# those under a second do not count, because a busy computer causes them. So it also sets "starts" to those of servers.
# shellcheck disable=SC2034 # for the benches
end_clients() {
	local s
	within 120 served || wrong "the services do not come back"
	kill "${clients[@]}"
	starts=$(($(lines "$LAB_DIR/shared/http/starts") - starts))
	for s in $(services); do "$LAB_DIR/shared/labtool" outages "$TMP/$s" "$1" || wrong "$s has no history"; done >"$TMP/outages"
	cat "$TMP/outages"
	read -r lost ended < <(awk -F ', ' -v since="$(date -d "@$1" +%T.%3N)" '
		function seconds(time, t) { split(time, t, ":"); return t[1] * 3600 + t[2] * 60 + t[3] }
		{
			sum = longest = 0
			for (i = 2; i <= NF; i++) if ($i + 0 > longest) longest = $i + 0
			for (i = 2; i <= NF; i++) {
				split($i, word, " ")
				if (word[1] < 1 && word[1] < longest) continue
				from = (seconds(word[4]) - seconds(since) + 129600) % 86400 - 43200 # also across midnight
				sum += word[1] + (from < 0 ? from : 0)
				if (from + word[1] > ended) ended = from + word[1]
			}
			if (sum > lost) lost = sum
		}
		END { printf "%.2f %.2f\n", lost, ended }' "$TMP/outages")
}

now() { date +%s.%N; }
