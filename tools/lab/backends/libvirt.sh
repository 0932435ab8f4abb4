# shellcheck shell=bash
# What the back end x86 does differently with VMLAB_HYPERVISOR=libvirt: the guests belong to a real libvirtd.
#
# There are two hosts, kvm1 and kvm2, each with a network, a name, /etc and /run of its own. Both see the guests' disks.
# The guests begin on kvm1. A host runs sshd, and libvirtd also listens on TCP, without a login.
#
#   lab shell kvm1 TEXT            run shell commands on a host, such as virsh
#   lab libvirtd HOST start|kill  the guests go on meanwhile
#   lab host_of GUEST             print the host that runs it, or else the one that knows it
own_commands+=' libvirtd host_of kvm_host'
host_number=([kvm1]=2 [kvm2]=3)
images=/var/lib/libvirt/images # the lab's folder as the hosts see it, so that a saved guest fits every lab
case ${1:-} in up | prepare) "$top/tools/setup" openssh-server >&2 ;; esac

saved() {
	echo "$base/saved-libvirt-$(accelerator)-$({ qemu-system-x86_64 --version && virsh --version; } | cksum | cut -d ' ' -f 1)"
}

# domain GUEST prints its definition. After a panic it stays as it is, so that somebody has to force it off.
domain() {
	local n=${number[$1]} type=kvm cpu='<cpu mode="host-passthrough"/>' tcg='' unused
	# These have nothing to do here, and take half of a boot.
	unused=$(printf ' systemd.mask=%s.service' postgresql nfs-{server,blkmap} rpcbind multipathd open-iscsi lvm2-monitor keepalived ipvsadm logd)
	if [ "$(cat "$dir/accelerator")" = tcg ]; then
		type=qemu cpu='<cpu check="none"><model>Nehalem</model></cpu>' tcg='<tcg><tb-cache unit="MiB">512</tb-cache></tcg>'
	fi
	cat <<-END
		<domain type="$type"><name>$1</name><uuid>5ca1ab1e-0123-4567-89ab-0000000000$n</uuid><memory unit="MiB">1024</memory>
		<os><type machine="pc">hvm</type><kernel>$images/kernel</kernel><initrd>$images/initrd</initrd>
		<cmdline>$(kernel_options "$1")$unused modules_load=pvpanic-mmio</cmdline></os>
		<features><acpi/>$tcg</features>$cpu<on_crash>preserve</on_crash>
		<devices><emulator>$(command -v qemu-system-x86_64)</emulator>
		<disk type="file"><driver name="qemu" type="qcow2"/><source file="$images/$1.img"/><target dev="vda" bus="virtio"/></disk>
		<interface type="bridge"><source bridge="virbr0"/><mac address="52:54:00:00:00:$n"/><model type="virtio"/><rom enabled="no"/></interface>
		<serial type="file"><source path="$images/$1.console" append="on"/></serial>
		<rng model="virtio"><backend model="random">/dev/urandom</backend></rng><panic model="isa"/>
		<controller type="usb" model="none"/><memballoon model="none"/></devices></domain>
	END
}

# ---- the hosts -----------------------------------------------------------------

# start_host HOST, in the lab's namespace.
start_host() {
	local guest
	for guest in "${!number[@]}"; do domain "$guest" >"$dir/$guest.xml"; done
	unshare --net --uts --mount "$self" kvm_host "$1" &
}

# kvm_host HOST becomes that host's remote shell.
kvm_host() {
	local own=$dir/$1 name
	hostname "$1"
	mkdir -p "$own"/{etc,work} "$(saved)/capabilities" /var/{lib,log,cache}/libvirt
	mount -t sysfs sysfs /sys
	mount -t overlay overlay -o "lowerdir=/etc,upperdir=$own/etc,workdir=$own/work" /etc
	for name in /run /home /var/{lib,log}/libvirt; do mount -t tmpfs -o mode=755 tmpfs "$name"; done
	mkdir -p "$images" /run/{sshd,emulators}
	mount --bind "$dir" "$images"
	mount --bind "$(saved)/capabilities" /var/cache/libvirt
	# libvirtd asks each emulator in its path what it can do, which takes seconds.
	ln -s "$(command -v qemu-system-x86_64)" /run/emulators/

	ip link set lo up
	ip link add virbr0 address "02:00:00:00:00:0${host_number[$1]}" up type bridge
	ip link add uplink master virbr0 up type veth peer name "$1" netns 1
	nsenter -t 1 -n ip link set "$1" master vswitch up
	ip address add "$LAB_NET.${host_number[$1]}/24" dev virbr0
	for name in "${!host_number[@]}"; do echo "$LAB_NET.${host_number[$name]} $name"; done >>/etc/hosts

	configure_libvirt "$1"
	/usr/sbin/sshd -E "$dir/$1-sshd.log" -o UsePAM=no -o PrintMotd=no
	exec "$base/root/usr/bin/busybox" nc -ll -p 514 -e /usr/bin/env --default-signal /bin/bash
}

# configure_libvirt HOST. As on Debian, the members of the group libvirt may do everything.
configure_libvirt() {
	groupadd -f libvirt
	id libvirt-qemu >/dev/null 2>&1 || useradd --system libvirt-qemu
	cat >/etc/libvirt/libvirtd.conf <<-END
		unix_sock_group = "libvirt"
		unix_sock_rw_perms = "0770"
		auth_unix_ro = "none"
		auth_unix_rw = "none"
		listen_tls = 0
		listen_tcp = 1
		auth_tcp = "none"
		host_uuid = "5ca1ab1e-0123-4567-89ab-00000000000${host_number[$1]}"
		log_outputs = "3:file:$dir/$1-libvirtd.log"
	END
	# A namespace cannot give a guest control groups or devices of its own.
	printf '%s\n' user=\"root\" group=\"root\" security_driver=\"none\" stdio_handler=\"file\" \
		'cgroup_controllers=[]' 'namespaces=[]' remember_owner=0 >/etc/libvirt/qemu.conf
	# The hook keeps the log of the power, and gives QEMU the priority that "emulate" does.
	install -D /dev/stdin /etc/libvirt/hooks/qemu <<-END
		#!/bin/sh
		PATH=/usr/bin:/bin
		case \$2 in started | stopped) echo "\$(date +%s.%N) \$1 \$2 $1" >>$images/power.log ;; esac
		[ \$2 != started ] || echo $priority 2>/dev/null >"/proc/\$(cat /run/libvirt/qemu/\$1.pid)/autogroup" || true
	END
}

hold() {
	local host
	network
	for host in "${!host_number[@]}"; do start_host "$host"; done
	sleep "${VMLAB_LIMIT:-3600}"
}

# on_host HOST TEXT works both outside of the lab's namespace and, at a guest's first boot, inside.
on_host() {
	if [ $$ = 1 ]; then "$self" remote "$@"; else shell "$@"; fi
}

# libvirtd HOST start|kill
libvirtd() {
	local end=$((SECONDS + 60 * slack))
	until on_host "$1" true 2>/dev/null; do
		[ $SECONDS -lt $end ] || die "the host $1 did not start; see $dir/zvm.log"
		sleep 0.5
	done
	case $2 in
	start) on_host "$1" '[ -e /run/libvirtd.pid ] || PATH=/usr/sbin:/run/emulators libvirtd --daemon --listen; virsh list >/dev/null' ;;
	kill) on_host "$1" 'pid=$(cat /run/libvirtd.pid); kill -KILL $pid; tail -f -s 0.1 --pid $pid /dev/null; rm /run/libvirtd.pid' ;;
	*) die "libvirtd can start or kill, not \"$2\"" ;;
	esac
}

# ---- the guests ----------------------------------------------------------------

first_start() {
	start_host kvm1
	libvirtd kvm1 start
	on_host kvm1 "virsh -q create $images/$1.xml"
}

save_memory() { on_host kvm1 "virsh -q save $1 $images/memory"; }

host_of() {
	local all host
	for all in '' --all; do
		for host in kvm1 kvm2; do
			if on_host "$host" "virsh list --name $all | grep -qx $1" >/dev/null; then echo "$host" && return; fi
		done
	done
	die "no host knows the guest $1"
}

# tell VERB GUEST is virsh on the guest's host.
tell() { on_host "$(host_of "$2")" "virsh -q $1 $2"; }

boot() {
	if [ -L "$dir/$1.resume" ]; then
		libvirtd kvm1 start
		libvirtd kvm2 start
		on_host kvm1 "virsh -q define $images/$1.xml; virsh -q restore $images/$1.resume; rm $images/$1.resume"
	else
		is_on "$1" || tell start "$1"
	fi
}
crash() { tell destroy "$1"; }
logon() { boot "$1"; }
logoff() { crash "$1"; }
set_frozen() { if [ "$2" = 1 ]; then tell suspend "$1"; else tell resume "$1"; fi; }
is_on() { [ "$(tell domstate "$1")" != 'shut off' ]; }
