#!/usr/bin/env bash
# fence_virsh of fence-agents 4.12.1, with libvirt 9.0.0 and OpenSSH 9.2 (all Debian 12): on a host whose language is German,
# the agent calls a running guest off, and "off" succeeds without touching it. virsh says "laufend" there. The agent asks for
# English only through the environment of ssh. Debian's sshd_config accepts that; OpenSSH's own default does not.
#
# Seen:
#   with AcceptEnv: Status: ON
#   without it: Status: OFF
#   off: Success: Already OFF
#   the guest: running
#
# So fence_libvirt uses libvirt's protocol, in which a state is a number.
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
	rm -f "$2"/root/etc/dpkg/dpkg.cfg.d/* # some leave out the translations
	DEBIAN_FRONTEND=noninteractive chroot "$2/root" apt-get -qq install --no-install-recommends fence-agents=4.12.1-1 \
		libvirt-{clients,daemon,daemon-driver-qemu,l10n}=9.0.0-4+deb12u2 qemu-system-x86 openssh-server locales iproute2 >/dev/null
	exec unshare -nu chroot "$2/root" bash /finding inside
	;;
esac

ip link set lo up
mount -t sysfs none /sys
localedef -i de_DE -f UTF-8 de_DE.UTF-8
echo LANG=de_DE.UTF-8 >/etc/default/locale
export LC_ALL=C

id libvirt-qemu >/dev/null 2>&1 || useradd --system libvirt-qemu
printf '%s\n' user=\"root\" group=\"root\" security_driver=\"none\" stdio_handler=\"file\" 'cgroup_controllers=[]' 'namespaces=[]' >/etc/libvirt/qemu.conf
echo 'auth_unix_rw="none"' >/etc/libvirt/libvirtd.conf
mkdir -p /run/{sshd,emulator} /root/.ssh
ln -s /usr/bin/qemu-system-x86_64 /run/emulator/
PATH=/usr/sbin:/run/emulator libvirtd --daemon
virsh -q define /dev/stdin <<<'<domain type="qemu"><name>guest</name><memory unit="MiB">16</memory><os><type>hvm</type></os></domain>'
virsh -q start guest

ssh-keygen -q -t ed25519 -N '' -f /run/key
cp /run/key.pub /root/.ssh/authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/etc/ssh/ssh_known_hosts
/usr/sbin/sshd -p 22
grep -v ^AcceptEnv /etc/ssh/sshd_config >/run/sshd_config
/usr/sbin/sshd -p 23 -f /run/sshd_config

# agent PORT ACTION
agent() { env -u LC_ALL fence_virsh -a 127.0.0.1 -u "$1" -l root -k /run/key --login-timeout 60 --shell-timeout 60 -n guest -o "$2" || true; }
echo "fence_virsh $(fence_virsh --version), libvirt $(virsh --version)"
seen="with AcceptEnv: $(agent 22 status)
without it: $(agent 23 status)
off: $(agent 23 off)
the guest: $(virsh -q domstate guest)"
echo "$seen"
if [ "$seen" != "$(sed -n '/^# Seen:/,/^#$/s/^#   //p' "$0")" ]; then
	echo "changed: the agent no longer takes a translated state for off" >&2
	exit 1
fi
