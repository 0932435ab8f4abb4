#!/usr/bin/env bash
# corosync-qdevice 3.0.3 with corosync 3.1.7 (Debian 12): with the algorithm lms and wait_for_all, corosync goes on
# counting the device's vote after corosync-qnetd has ended. That vote is of no use: at the next change of the members
# it is gone on both sides. Without wait_for_all it goes with the connection.
#
# Seen with two nodes, in "corosync-quorumtool -s":
#   wait_for_all 0, without qnetd: Nodes: 2 Quorate: Yes Total votes: 2
#   wait_for_all 1, without qnetd: Nodes: 2 Quorate: Yes Total votes: 3
#   wait_for_all 1, after the split, node 1: Nodes: 1 Quorate: No Total votes: 1
#
# So with these settings "Can lose" also asks corosync-qdevice whether it is connected (internal/daemon/qdevice.go).
# Run it as root on Debian 12. It needs iproute2 and util-linux, and takes about three minutes.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download corosync-{qdevice,qnetd}=3.0.3-1 \
		{corosync,libcfg7,libcmap4,libcorosync-common4,libquorum5,libvotequorum8}=3.1.7-1+deb12u2 \
		libknet1=1.25-1 libnozzle1=1.25-1 libqb100=2.0.6-2 libstatgrab10 libnl-3-200 libnl-route-3-200 libnss3 libnspr4)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	for wait in 0 1; do unshare -mnpf --mount-proc --kill-child bash "$0" "$dir" $wait; done | tee "$dir/seen"
	for want in '0, without qnetd: .* votes: 2' '1, without qnetd: .* votes: 3' '1, after the split, node 1: .* No ' \
		'1, after the split, node 2: .* No ' '1, connection: State: Connect failed'; do
		grep -q "^wait_for_all $want" "$dir/seen" || { echo "changed: no line \"wait_for_all $want\"" >&2; exit 1; }
	done
	exit
fi

cd "$1"
export PATH=$PWD/usr/sbin:$PWD/usr/bin:$PATH LD_LIBRARY_PATH
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/{usr/,}lib/*-linux-gnu)
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
mkdir /run/corosync-qnetd
tr ';' '\n' >conf <<END
totem {;version: 2;cluster_name: finding;token: 5000;}
system {;state_dir: $PWD;sched_rr: no;}
logging {;to_stderr: yes;to_syslog: no;}
nodelist {;node {;nodeid: 1;ring0_addr: 192.0.2.1;};node {;nodeid: 2;ring0_addr: 192.0.2.2;};}
quorum {;provider: corosync_votequorum;wait_for_all: $2
device {;model: net;net {;host: 192.0.2.9;algorithm: lms;tls: off;};};}
END
ip link add switch up type bridge
ip address add 192.0.2.9/24 dev switch
corosync-qnetd -f -s off 2>qnetd.log &
qnetd=$!
for n in 1 2; do
	ip netns add n$n
	ip link add p$n up master switch type veth peer name e netns n$n
	ip -n n$n link set lo up
	ip -n n$n link set e up
	ip -n n$n address add 192.0.2.$n/24 dev e
	ip netns exec n$n sh -c 'mount -t tmpfs none /run; mkdir /run/corosync-qdevice; corosync -f -c conf &
		until corosync-cmapctl >/dev/null; do sleep 1; done; exec corosync-qdevice -f' 2>n$n.log &
	qdevice=$!
done

# says NODE PATTERN
says() { { ip netns exec "n$1" corosync-quorumtool -s 2>&1 || true; } | grep -E "$2" >/dev/null; }
votes() { { ip netns exec "n$1" corosync-quorumtool -s 2>&1 || true; } | awk '/^(Quorate|Total votes|Nodes):/' | xargs; }
# await NODE PATTERN
await() {
	for _ in $(seq 120); do
		if says "$@"; then return; fi
		sleep 1
	done
	echo "changed: node $1 does not say \"$2\"" >&2
	exit 1
}
connection() { nsenter -t "$qdevice" -m -w corosync-qdevice-tool -s | grep ^State: | xargs; }
for n in 1 2; do await $n 'Total votes: +3'; done
echo "wait_for_all $2, at first: $(connection)"
kill $qnetd
sleep 15
echo "wait_for_all $2, without qnetd: $(votes 1)"
echo "wait_for_all $2, connection: $(connection)"
ip link set p2 nomaster
for n in 1 2; do await $n 'Nodes: +1'; done
sleep 40
for n in 1 2; do echo "wait_for_all $2, after the split, node $n: $(votes $n)"; done
