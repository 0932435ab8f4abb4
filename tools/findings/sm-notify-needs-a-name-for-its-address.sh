#!/usr/bin/env bash
# nfs-utils 2.6.2 (Debian 12): sm-notify(8) says that -v "ipaddr | hostname" is the address to send from, and that an
# address is converted to a host name. If the address has no name, which is usual for one that moves
# between nodes, sm-notify tells nobody. In its normal mode it prints nothing. The clients write on without their locks.
#
# Seen with -d: exit status 1, and
#   sm-notify: my_name '192.0.2.10' is unusable: Name or service not known
# Without -v, and with the address in the last field of the record, the same address reaches the client's rpc.statd.
#
# So the agents write the records themselves (applets/rgmanager/agents/nfs/nfslocks.go).
# Run it as root on Debian 12. It needs iproute2 and util-linux.
set -euo pipefail
version=1:2.6.2-4+deb12u1

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download nfs-common="$version" rpcbind libtirpc3 libtirpc-common libwrap0 libnsl2)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc --kill-child bash "$0" "$dir"
	exit
fi

cd "$1"
export PATH=$PWD/sbin:$PWD/usr/sbin:$PATH LD_LIBRARY_PATH
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/{usr/,}lib/*-linux-gnu)
cp /etc/{passwd,group,ld.so.cache} etc/
echo '_rpc:x:107:65534::/run/rpcbind:/usr/sbin/nologin' >>etc/passwd
echo 'hosts: files' >etc/nsswitch.conf
echo '127.0.0.1 localhost' >etc/hosts
echo 'sunrpc 111/tcp portmapper
sunrpc 111/udp portmapper' >etc/services
mount --bind etc /etc
mount -t tmpfs none /run
ip link set lo up
ip address add 192.0.2.10/32 dev lo
mkdir -p /run/rpcbind {client,server}/{sm,sm.bak}
printf '#!/bin/sh\necho "$@" >>%s/heard\n' "$PWD" >callout
chmod +x callout
: >heard
echo "0100007f 000186b5 00000003 00000010 $(printf %032d 0) 127.0.0.1 192.0.2.10" >server/sm/127.0.0.1
rpcbind
rpc.statd -V
rpc.statd --no-notify -P "$PWD/client" -H "$PWD/callout"

echo '# with -v'
if timeout 20 sm-notify -d -P "$PWD/server" -v 192.0.2.10 2>said || ! grep "is unusable" said || [ -s heard ]; then
	echo "changed: $(cat said heard)" >&2
	exit 1
fi
echo '# without -v'
timeout 20 sm-notify -d -P "$PWD/server" 2>said
grep '^sm-notify 192.0.2.10 ' heard
