#!/usr/bin/env bash
# libvirt 9.0.0 with QEMU 7.2 (both Debian 12): the panic of a guest is lost if it happens during a live migration. Neither host
# has an event "Crashed", on_crash is not applied, and the guest arrives as "running".
#
# Seen:
#   a panic at rest: crashed (panicked), 1 events
#   a panic during a migration: running (migrated), 0 events
#
# So such a node is fenced as one that hangs, after the token timeout: see the case libvirt-migration of tools/vmlab.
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
		libvirt-{clients,daemon,daemon-driver-qemu}=9.0.0-4+deb12u2 qemu-system-x86 iproute2 >/dev/null
	exec unshare -nu chroot "$2/root" bash /finding inside
	;;
host) # NUMBER: a libvirtd with a name and folders of its own
	hostname "host$2"
	mkdir -p /run/host"$2" /run/libvirt /var/{lib,log}/libvirt
	mount --bind /run/host"$2" /run/libvirt
	for dir in /var/{lib,log}/libvirt; do mount -t tmpfs none "$dir"; done
	printf 'auth_unix_rw="none"\nhost_uuid="5ca1ab1e-0123-4567-89ab-00000000000%s"\n' "$2" >/run/libvirt/conf
	PATH=/usr/sbin:/run/emulator exec libvirtd --daemon --config /run/libvirt/conf --pid-file /run/libvirt/pid
	;;
esac

export LC_ALL=C
ip link set lo up
mount -t sysfs none /sys
id libvirt-qemu >/dev/null 2>&1 || useradd --system libvirt-qemu
printf '%s\n' user=\"root\" group=\"root\" security_driver=\"none\" stdio_handler=\"file\" 'cgroup_controllers=[]' 'namespaces=[]' >/etc/libvirt/qemu.conf
mkdir /run/emulator
ln -s /usr/bin/qemu-system-x86_64 /run/emulator/
for n in 1 2; do unshare -um bash "$0" host $n; done

uri() { echo "qemu+unix:///system?socket=/run/host$1/libvirt-sock"; }
at() { virsh -q -c "$(uri "$1")" "${@:2}"; }

# The ballast makes a migration take 10 s.
head -c 10M /dev/urandom >/run/ballast
at 1 define /dev/stdin <<'END'
<domain type="qemu" xmlns:q="http://libvirt.org/schemas/domain/qemu/1.0"><name>guest</name><memory unit="MiB">32</memory>
<os><type>hvm</type></os><features><acpi/></features><on_crash>preserve</on_crash><devices><panic model="isa"/></devices>
<q:commandline><q:arg value="-device"/><q:arg value="loader,file=/run/ballast,addr=0x200000,force-raw=on"/></q:commandline></domain>
END
for n in 1 2; do at $n event --event lifecycle --loop >>/run/events & done
sleep 2

# This is what a kernel does at a panic: it writes to the port of the device.
panic() { at 1 qemu-monitor-command guest --hmp 'o /b 0x505 1' >/dev/null; }

# result HOST
result() {
	sleep 3
	echo "$(at "$1" domstate --reason guest), $(grep -c Crashed /run/events) events"
	: >/run/events
}

at 1 start guest
panic
seen="a panic at rest: $(result 1)"
at 1 destroy guest

at 1 start guest
at 1 migrate --live --bandwidth 1 guest "$(uri 2)" tcp://127.0.0.1 &
until at 1 domjobinfo guest | grep 'Data processed' >/dev/null; do sleep 0.1; done
panic
wait $!
seen+=$'\n'"a panic during a migration: $(result 2)"
echo "libvirt $(virsh --version), $(qemu-system-x86_64 --version | head -n 1)"
echo "$seen"
if [ "$seen" != "$(sed -n '/^# Seen:/,/^#$/s/^#   //p' "$0")" ]; then
	echo "changed: libvirt no longer loses the panic" >&2
	exit 1
fi
