#!/usr/bin/env bash
# crmsh 4.4.1 with csync2 2.0 (both Debian 12): "crm cluster init" makes the key /etc/csync2.key_hagroup, and writes
# a csync2.cfg that names /etc/csync2/key_hagroup. So csync2 cannot run, and no second node can join. Before that,
# the stage ssh fails, because the user hacluster may not write to its own home.
#
# Seen:
#   Could not create directory '/var/lib/pacemaker/.ssh' (Permission denied).
#   key /etc/csync2/key_hagroup;
#   Config error: Can't read keyfile /etc/csync2/key_hagroup.
#
# So tools/lab/benches/setup repairs both before it starts its clock.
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
		crmsh=4.4.1-1+deb12u1 pacemaker=2.1.5-1+deb12u1 'csync2=2.0-*' openssh-client iproute2 >/dev/null
	exec unshare -nu chroot "$2/root" bash /finding inside
	;;
esac

hostname localhost
ip link set lo up
ip link add eth0 type veth
ip address add 10.0.0.1/24 dev eth0
ip link set eth0 up
ln -sf /bin/true /usr/bin/systemctl # there is no systemd here to start sshd and csync2.socket

crm --version
seen=$({ crm cluster init -y ssh; crm cluster init -y csync2; grep '^key' /etc/csync2.cfg; csync2 -x; } 2>&1) || true
echo "$seen"
if [ ! -e /etc/csync2.key_hagroup ] || [[ $seen != *"pacemaker/.ssh' (Permission denied)"*"Can't read keyfile /etc/csync2/key_hagroup"* ]]; then
	echo "changed: hacluster gets its key, or csync2 finds its own" >&2
	exit 1
fi
