#!/usr/bin/env bash
# corosync 3.1.7 with knet 1.25 (Debian 12): while a third node is up but has no corosync, tx_ping_packets of the link
# between the two others runs ahead of rx_pong_packets, although that link loses nothing. knet has to repeat some
# pings then, and counts each attempt. The difference is tx_ping_retries. A third node that is off does not cause it.
#
# Seen on one node after 26 s:
#   tx_ping_packets 150, tx_ping_retries 23, rx_pong_packets 127
#
# So haobox subtracts the retries (internal/cluster/engine/running.go).
# Run it as root on Debian 12. It needs iproute2 and util-linux.
set -euo pipefail
version=3.1.7-1+deb12u2

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download {corosync,libcfg7,libcmap4,libcorosync-common4}="$version" \
		libknet1=1.25-1 libnozzle1=1.25-1 libqb100=2.0.6-2 libstatgrab10 libnl-3-200 libnl-route-3-200)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc --kill-child bash "$0" "$dir"
	exit
fi

cd "$1"
export PATH=$PWD/usr/sbin:$PATH LD_LIBRARY_PATH
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/{usr/,}lib/*-linux-gnu)
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
cat >conf <<EOF
totem {
	version: 2
	cluster_name: finding
	interface {
		linknumber: 0
		knet_ping_interval: 200
		knet_ping_timeout: 5000
	}
}
system {
	state_dir: $PWD
	sched_rr: no
}
logging {
	to_syslog: no
}
nodelist {
$(for n in 1 2 3; do printf 'node {\nnodeid: %d\nring0_addr: 192.0.2.%d\n}\n' $n $n; done)
}
EOF
ip link add switch up type bridge
for n in 1 2 3; do
	ip netns add n$n
	ip link add p$n type veth peer name e netns n$n
	ip link set p$n master switch up
	ip -n n$n link set e up
	ip -n n$n link set lo up
	ip -n n$n address add 192.0.2.$n/24 dev e
done

# total COUNTER prints its sum for both ends of the link between the nodes 1 and 2.
total() {
	for n in 1 2; do ip netns exec n$n corosync-cmapctl -m stats "stats.knet.node$((3 - n)).link0.$1"; done |
		awk '{sum += $NF} END {print sum}'
}

corosync -v | sed 1q
for n in 1 2; do ip netns exec n$n sh -c 'mount -t tmpfs none /run; exec corosync -f -c conf' >$n.log 2>&1 & done
sleep 6
missing=$(($(total tx_ping_packets) - $(total rx_pong_packets))) retries=$(total tx_ping_retries)
sleep 20
missing=$(($(total tx_ping_packets) - $(total rx_pong_packets) - missing)) retries=$(($(total tx_ping_retries) - retries))
echo "in 20 s: $missing more pings than answers, $retries retries"
if [ $missing -lt 8 ] || [ $((missing - retries)) -gt 4 ]; then
	echo "changed: the retries are not counted as pings" >&2
	exit 1
fi
