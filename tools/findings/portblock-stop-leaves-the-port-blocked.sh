#!/usr/bin/env bash
# resource-agents 4.12.0 with iptables 1.8.9 (both Debian 12): the stop of ocf:heartbeat:portblock
# returns 0 and leaves its DROP rule. monitor then says "not running", and the port stays closed.
#
# Seen:
#   start 0, stop 0, monitor 7
#   -A INPUT -d 127.0.0.1/32 -p tcp -m multiport --dports 81 -j DROP
#
# So docs/guides/recipes.md lets a client check each stop.
# Run it as root on Debian 12. It needs util-linux.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download resource-agents=1:4.12.0-2 {iptables,libxtables12}=1.8.9-2 \
		libnftnl11 libmnl0)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mn bash "$0" "$dir"
	exit
fi

cd "$1"
mount -t tmpfs none /run
mkdir /run/resource-agents
ln -s iptables-nft usr/sbin/iptables
lib=$(echo "$PWD"/usr/lib/*-linux-gnu)
export PATH=$PWD/usr/sbin:$PATH LD_LIBRARY_PATH=$lib XTABLES_LIBDIR=$lib/xtables OCF_ROOT=$PWD/usr/lib/ocf OCF_RESOURCE_INSTANCE=block
export OCF_RESKEY_protocol=tcp OCF_RESKEY_portno=81 OCF_RESKEY_action=block OCF_RESKEY_ip=127.0.0.1
run() { "$OCF_ROOT/resource.d/heartbeat/portblock" "$1" >&2 && echo 0 || echo $?; }

iptables --version
seen="start $(run start), stop $(run stop), monitor $(run monitor)"
echo "$seen"
if [ "$seen" != "start 0, stop 0, monitor 7" ] || ! iptables -S INPUT | grep DROP; then
	echo "changed: the stop fails, or it removes the rule" >&2
	exit 1
fi
