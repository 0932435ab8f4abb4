# shellcheck shell=bash
# A load balancer on $VIP: port 80 by NAT to r1 and r2, port 81 by direct routing to d1 and d2. The real servers are
# network namespaces of this computer, and so is the client.
INSIDE=10.89.0 # the network of r1 and r2, to which the client has no route; .100 is their gateway

# real_server NAME ADDRESS COMMANDS
real_server() {
	local pid
	unshare --net python3 "$here/balanced.py" serve "$1" "$TMP" &
	pid=$!
	within 20 grep -q python "/proc/$pid/comm" || skip "the real server $1 did not start"
	"$LAB" client sh -ec "ip link add $1 type veth peer name eth0 netns $pid; ip link set $1 master vswitch up"
	nsenter -t $pid -n sh -ec "ip link set lo up; ip link set eth0 up; ip address add $2/24 dev eth0; $3" ||
		skip "the real server $1 has no network"
}

# real_servers does what docs/guides/recipes.md tells a user to do.
real_servers() {
	local n
	for n in 1 2; do
		real_server r$n $INSIDE.2$n "ip route add default via $INSIDE.100"
		real_server d$n 10.88.0.3$n "cd /proc/sys/net/ipv4/conf/all; echo 1 >arp_ignore; echo 2 >arp_announce
			ip address add $VIP/32 dev lo"
	done
	both "ip address add $INSIDE.1\${HOSTNAME#n}/24 dev eth0
		sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.{all,eth0}.send_redirects=0"
}

# balancer_service NAT-SERVERS DIRECT-SERVERS
balancer_service() {
	echo "<service name=\"lb\" autostart=\"0\" recovery=\"relocate\"><ip address=\"$VIP/24\"/><ip address=\"$INSIDE.100/24\"/>
		<lvs name=\"nat\" address=\"$VIP\" port=\"80\" forward=\"nat\" scheduler=\"wrr\" servers=\"$1\" check=\"http\" sync_interface=\"eth0\"/>
		<lvs name=\"direct\" address=\"$VIP\" port=\"81\" scheduler=\"wrr\" servers=\"$2\" sync_interface=\"eth0\"/></service>"
}

# weights NODE prints what ipvsadm shows, as "10.89.0.21:80=Masq/3 ...".
weights() { on "$1" ipvsadm -Ln | awk '$1 == "->" && $2 ~ /^[0-9]/ {print $2 "=" $3 "/" $4}' | sort | xargs; }
shows() { [[ " $(weights "$1") " == *" $2 "* ]]; } # NODE TEXT

balanced_client() {
	rm -f "$TMP"/{new,open,broken,enough}
	"$LAB" client python3 "$here/balanced.py" ask "$VIP" "$TMP" &
	connections_go_on "the start"
}

# answered TIME: since then, all 8 open connections were answered, and a new one on each port.
answered() {
	[ "$(awk -v t="$1" '$1 > t {print $2}' "$TMP/open" | sort -u | wc -l)" = 8 ] &&
		[ "$(awk -v t="$1" '$4 > t {print $2}' "$TMP/new" | sort -u | wc -l)" = 2 ]
}
settled() { [ -e "$TMP/broken" ] || answered "$1"; }

# connections_go_on EVENT
connections_go_on() {
	within 90 settled "$EPOCHREALTIME" || wrong "expected answers after $1, seen last: $(tail -qn 8 "$TMP"/{new,open} | xargs)"
	[ ! -e "$TMP/broken" ] || wrong "expected no broken connection after $1, seen: $(xargs <"$TMP/broken")"
	say "all connections go on after $1"
}

# knows_connections NODE: its kernel has learned the client's open connections, by their ports.
knows_connections() {
	local port table
	table=$(on "$1" "grep ESTABLISHED /proc/net/ip_vs_conn") || return 1
	for port in $("$LAB" client ss -Htn state established dst "$VIP" | awk '{sub(/.*:/, "", $3); printf "%04X\n", $3}'); do
		grep -o "0A580001 $port " <<<"$table"
	done | awk 'END {exit NR < 8}'
}

# outage TIME: the longest pause between answers on new connections since then, on the worse port, in seconds.
outage() { awk -v from="$1" '$1 > from && $1 - t[$2] > most {most = $1 - t[$2]} {t[$2] = $1} END {printf "%.2f\n", most}' "$TMP/new"; }
