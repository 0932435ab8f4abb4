#!/usr/bin/env bash
# corosync-qdevice 3.0.3 with corosync 3.1.7 (Debian 12): a reload that gives a cluster of one node a quorum device
# succeeds, and raises the quorum to 2. But corosync then refuses the device, so the node has lost quorum for good.
# With two nodes, the same reload works.
#
# Seen, with "expected_votes: 2" and a device of 1 vote:
#   before: Quorate: Yes
#   reload: status 0
#   corosync-qdevice: Can't register votequorum device. Error CS_ERR_ACCESS
#   after: Quorate: No
#
# So cluster.conf takes <qdevice> only with two nodes or more (conf/config/qdevice.go).
# Run it as root on Debian 12. It needs iproute2 and util-linux, and takes a few seconds.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download corosync-qdevice=3.0.3-1 \
		{corosync,libcfg7,libcmap4,libcorosync-common4,libquorum5,libvotequorum8}=3.1.7-1+deb12u2 \
		libknet1=1.25-1 libnozzle1=1.25-1 libqb100=2.0.6-2 libstatgrab10 libnl-3-200 libnl-route-3-200 libnss3 libnspr4)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc --kill-child bash "$0" "$dir" | tee "$dir/seen"
	for want in 'before: Quorate: Yes' 'reload: status 0' 'corosync-qdevice: .*CS_ERR_ACCESS' 'after: Quorate: No'; do
		grep -q "^$want" "$dir/seen" || { echo "changed: no line \"$want\"" >&2; exit 1; }
	done
	exit
fi

cd "$1"
export PATH=$PWD/usr/sbin:$PWD/usr/bin:$PATH LD_LIBRARY_PATH
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/{usr/,}lib/*-linux-gnu)
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
mkdir /run/corosync-qdevice
ip link set lo up

# conf MORE: MORE goes into the section quorum.
conf() {
	tr ';' '\n' >conf <<END
totem {;version: 2;cluster_name: finding;}
system {;state_dir: $PWD;sched_rr: no;}
logging {;to_stderr: yes;to_syslog: no;}
nodelist {;node {;nodeid: 1;ring0_addr: 127.0.0.1;};}
quorum {;provider: corosync_votequorum;$1;}
END
}
quorate() { { corosync-quorumtool -s 2>&1 || true; } | grep ^Quorate: | xargs; }

conf ''
corosync -f -c "$PWD/conf" 2>corosync.log &
for _ in $(seq 60); do
	if [ "$(quorate)" = 'Quorate: Yes' ]; then break; fi
	sleep 1
done
echo "before: $(quorate)"
conf 'expected_votes: 2;device {;model: net;votes: 1;net {;host: 192.0.2.9;algorithm: ffsplit;tls: off;};}'
corosync-cfgtool -R >/dev/null && echo "reload: status 0"
sleep 2
echo "corosync-qdevice: $(timeout 30 corosync-qdevice -f 2>&1 | grep -o "Can't register.*" || true)"
echo "after: $(quorate)"
