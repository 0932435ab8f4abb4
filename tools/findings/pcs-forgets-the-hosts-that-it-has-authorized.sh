#!/usr/bin/env bash
# pcs 0.11.5 with corosync 3.1.7 (both Debian 12): while the corosync.conf of the package is there, "pcs host auth"
# says "Authorized", exits with 0 and keeps no token. "pcs cluster setup" then asks for "pcs host auth".
#
# Seen:
#   n1: Authorized
#   with the package's corosync.conf: status 0, known-hosts is missing
#   n1: Authorized
#   without it: status 0, known-hosts is there
#
# So tools/lab/benches/setup removes that file before it starts its clock.
# Run it as root on Debian 12. It needs util-linux. The packages go to an overlay in memory.
set -euo pipefail

case ${1:-} in
'')
	dir=$(mktemp -d)
	trap 'rmdir "$dir"' EXIT
	unshare -mpf --kill-child bash "$0" overlay "$dir"
	exit
	;;
overlay)
	mount -t tmpfs none "$2"
	mkdir "$2"/{upper,work,root}
	mount -t overlay none -o "lowerdir=/,upperdir=$2/upper,workdir=$2/work" "$2/root"
	mount --rbind /dev "$2/root/dev"
	mount -t proc none "$2/root/proc"
	mount -t tmpfs none "$2/root/run"
	cp -L --remove-destination /etc/{hosts,resolv.conf} "$2/root/etc"
	cp "$0" "$2/root/finding"
	printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$2/root/usr/sbin/policy-rc.d"
	DEBIAN_FRONTEND=noninteractive chroot "$2/root" apt-get -qq install --no-install-recommends \
		pcs=0.11.5-1+deb12u1 corosync=3.1.7-1+deb12u2 pacemaker=2.1.5-1+deb12u1 iproute2 >/dev/null
	exec unshare -nu chroot "$2/root" bash /finding inside
	;;
esac

ip link set lo up
echo 127.0.0.1 n1 >>/etc/hosts
echo hacluster:secret | chpasswd
# There is no systemd here, so start what the two units would.
for daemon in /usr/share/pcsd/pcsd /usr/sbin/pcsd; do
	xargs -a <(grep '^[A-Z]' /etc/default/pcsd; echo "$daemon") env >/dev/null 2>&1 &
done
for _ in $(seq 120); do
	if [ -S /run/pcsd-ruby.socket ] && ss -ltn | grep -q :2224; then break; fi
	sleep 1
done

auth() {
	local status=0 file=missing
	pcs host auth n1 -u hacluster -p secret >&2 || status=$?
	if grep -qs '"n1"' /var/lib/pcsd/known-hosts; then file=there; fi
	echo "status $status, known-hosts is $file"
}
pcs --version
first=$(auth)
echo "with the package's corosync.conf: $first"
rm /etc/corosync/corosync.conf
second=$(auth)
echo "without it: $second"
if [ "$first; $second" != "status 0, known-hosts is missing; status 0, known-hosts is there" ]; then
	echo "changed: pcs keeps the token, or says that it does not" >&2
	exit 1
fi
