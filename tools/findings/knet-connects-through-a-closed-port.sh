#!/usr/bin/env bash
# corosync 3.1.7 with knet 1.25 (Debian 12): a link connects although the firewalls of both nodes keep its port closed.
# Both ends send from that port to that port, so each stateful firewall takes the other node's heartbeats for answers.
# firewalld is such a firewall. Without the rule for established connections, the link stays down.
#
# Seen:
#   with connection tracking: connected 1
#   without: connected 0
#
# So a connected link does not prove that its port is open, and "haobox cluster link add" asks firewalld itself.
# Run it as root on Debian 12. It needs iproute2, nftables and util-linux.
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
cat >conf <<END
totem {
	version: 2
	cluster_name: finding
}
system {
	state_dir: $PWD
	sched_rr: no
}
logging {
	to_syslog: no
}
nodelist {
$(for n in 1 2; do printf 'node {\nnodeid: %d\nring0_addr: 192.0.2.%d\n}\n' $n $n; done)
}
END
ip netns add n1
ip netns add n2
ip link add e netns n1 type veth peer name e netns n2
for n in 1 2; do
	ip -n n$n link set e up
	ip -n n$n link set lo up
	ip -n n$n address add 192.0.2.$n/24 dev e
	ip netns exec n$n nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; policy drop; }
		add rule inet wall in ct state established accept'
	ip netns exec n$n sh -c 'mount -t tmpfs none /run; exec corosync -f -c conf' >$n.log 2>&1 &
done

connected() { ip netns exec n1 corosync-cmapctl -m stats -g stats.knet.node2.link0.connected | awk '{print $NF}'; }
corosync -v | sed 1q
sleep 15
with=$(connected)
echo "with connection tracking: connected $with"
for n in 1 2; do ip netns exec n$n nft flush chain inet wall in; done
sleep 10
without=$(connected)
echo "without: connected $without"
if [ "$with$without" != 10 ]; then
	echo "changed: connection tracking does not decide whether the link connects" >&2
	exit 1
fi
