#!/usr/bin/env bash
# corosync 3.1.7 (Debian 12): "corosync-cfgtool -k NODE" names a node, not one life of it.
# If the node has just died, the request waits in the broken ring. A corosync that starts
# on that node afterwards, within the token timeout, receives it and leaves the cluster.
#
# Seen in the log of the new process:
#   [CFG   ] Killed by node 1 : Killed by corosync-cfgtool
# The same restart without the request stays in the cluster.
#
# So qdiskd waits for the ring before it asks (applets/qdiskd/qdiskdhost/shell.go).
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
	token: 10000
}
system {
	state_dir: $PWD
	sched_rr: no
}
logging {
	to_stderr: yes
	to_syslog: no
}
nodelist {
$(for n in 1 2; do printf 'node {\nnodeid: %d\nring0_addr: 192.0.2.%d\n}\n' $n $n; done)
}
EOF
ip link add e1 type veth peer name e2
for n in 1 2; do
	ip netns add n$n
	ip link set e$n netns n$n up
	ip -n n$n link set lo up
	ip -n n$n address add 192.0.2.$n/24 dev e$n
done

# start NODE LOG
start() {
	ip netns exec "n$1" sh -c 'mount -t tmpfs none /run; exec corosync -f -c conf' 2>"$2" &
	disown
}
# await LOG PATTERN
await() {
	for _ in $(seq 300); do
		if grep -s -m 1 "$2" "$1"; then return; fi
		sleep 0.2
	done
	echo "changed: no \"$2\" in $1" >&2
	cat "$1" >&2
	exit 1
}
power_off() { kill -9 $!; sleep 1; }

corosync -v | sed 1q
start 1 n1.log
start 2 first.log
await first.log 'Members joined: 1' && sleep 2

echo '# a restart alone'
power_off
start 2 second.log
await second.log 'Members joined: 1' && sleep 3
kill -0 $!

echo '# a restart after the request'
power_off
ip netns exec n1 corosync-cfgtool -k 2
sleep 1
start 2 third.log
await third.log 'Killed by node 1'
