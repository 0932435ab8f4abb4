# shellcheck shell=bash
#
# The back end "s390x": the nodes n1 to n3 are emulated mainframe guests, which boot Debian for s390x at each "up".
# They share the minidisks 0153 and 0200, which "break" calls d0153 and d0200.
#
# MAINFRAME_CACHE keeps their Debian; remove it to get newer packages. LAB_NET (10.77.0) is their network.
# LAB_GUESTS gives them other names and addresses, such as "CNODE1=11 CNODE2=12".
. "$here/backends/qemu.sh"
own_commands+=' with_binfmt install_debian'
export LAB_NET=${LAB_NET:-10.77.0}
token=20000
declare -A number=()
for guest in ${LAB_GUESTS:-n1=11 n2=12 n3=13}; do number[${guest%=*}]=${guest#*=}; done
emulator='qemu-system-s390x'
data_image=COMMON.img
data_disk=/dev/disk/by-path/ccw-0.0.0153
quorum_disk=/dev/disk/by-path/ccw-0.0.0200
guest_labtool=$top/bin/s390x/labtool
zvm_options=()
cache=${MAINFRAME_CACHE:-$caches/mainframe}
suite=$(. /etc/os-release && echo "$VERSION_CODENAME")
packages=systemd,systemd-sysv,udev,dbus,kmod,mount,fdisk,iproute2,iputils-ping,procps,psmisc,busybox-static
packages+=,corosync,dlm-controld,lvm2,lvm2-lockd,gfs2-utils,apache2,s390-tools
base=$cache/base-$(echo "1 $suite $packages" | cksum | cut -d ' ' -f 1) # 1: raise it when the root is made differently
new=$base.new

# ---- the image -----------------------------------------------------------------

# base prints a folder with "root" (the files), "kernel" and "initrd".
base() {
	local how=(in_namespace)
	mkdir -p "$cache"
	exec 7>"$cache/lock"
	flock 7
	if [ ! -d "$base" ]; then
		echo "lab: installing Debian for s390x, once; the log is $cache/root.log" >&2
		rm -rf --one-file-system "$new"
		mkdir "$new"
		if [ -e /proc/sys/fs/binfmt_misc/qemu-s390x ]; then how=(unshare --mount "$self" install_debian); fi
		"${how[@]}" >"$cache/root.log" 2>&1 || die "Debian for s390x cannot be installed: $(tail "$cache/root.log")"
		mv "$new" "$base"
	fi
	exec 7>&-
	echo "$base"
}

install_debian() {
	local file sources=()
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/*debian.sources; do
		if [ -s "$file" ]; then sources+=("$file"); fi
	done
	apt-config dump Acquire >"$new/apt.conf"
	# The kernel is only unpacked: its scripts would take minutes to make an initrd.
	mmdebstrap --mode=root --variant=essential --architectures=s390x --skip=check/qemu --include="$packages" \
		--aptopt="$new/apt.conf" --aptopt='APT::Sandbox::User "root"' \
		--dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt=force-unsafe-io \
		--customize-hook='cd "$1/.." && export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG &&
			apt-get download $(apt-cache depends linux-image-s390x | sed -n "s/.*Depends: //p")' \
		"$suite" "$new/root" "${sources[@]}"
	dpkg-deb --fsys-tarfile "$new"/linux-image-*.deb | tar -C "$new/root" -x --keep-directory-symlink
	rm "$new"/linux-image-*.deb "$new/apt.conf"
	mv "$new"/root/boot/vmlinuz-* "$new/kernel"
	chroot "$new/root" depmod "$(ls "$new/root/lib/modules")"
	make_initrd "$new"
}

# The scripts of the packages are s390x programs. If this computer does not run
# those already, only a user namespace learns to (Linux 6.7 or later).
in_namespace() {
	unshare --user --mount --keep-caps "$self" with_binfmt &
	while [ "$(readlink "/proc/$!/ns/user")" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
	echo '0 0 65536' >"/proc/$!/gid_map"
	echo '0 0 65536' >"/proc/$!/uid_map"
	wait $!
}

with_binfmt() {
	until [ "$(id -u)" = 0 ]; do sleep 0.1; done
	mount -t binfmt_misc none /proc/sys/fs/binfmt_misc ||
		die "this computer cannot run s390x programs; before Linux 6.7 it needs: make setup DEBS=qemu-user-static"
	cat /usr/lib/binfmt.d/qemu-s390x.conf >/proc/sys/fs/binfmt_misc/register
	exec "$self" install_debian
}

# slim ROOT: each unit costs a second under emulation.
slim() {
	configure "$1" modprobe@loop.service \
		systemd-{update-utmp,update-utmp-runlevel,journal-catalog-update,hwdb-update,random-seed,user-sessions}.service
	rm -f "$1"/etc/systemd/system/multi-user.target.wants/{corosync,dlm,apache2,lvmlock*}.service
	rm "$1"/lib/systemd/system-generators/*
	rm "$1/etc/init.d/corosync" # with it, "systemctl disable" reloads systemd three times
	echo DefaultTimeoutStartSec=300 >>"$1/etc/systemd/system.conf"
	echo WorkingDirectory=/root >>"$1/etc/systemd/system/network.service"
}

# ---- the lab -------------------------------------------------------------------

build() {
	[ -z "${2:-}" ] || cannot "build an older commit"
	cd "$1" || exit
	make -s binary >&2
	GOARCH=s390x make -s binary OUT=bin/s390x/haobox >&2
	GOARCH=s390x CGO_ENABLED=0 go build -C tools -trimpath -o "$PWD/bin/s390x/" ./labtool
	pack mainframe-packages s390x=bin/s390x/haobox
}

make_disks() {
	local guest
	base >/dev/null
	ln -s "$base/kernel" "$base/initrd" "$top/bin/haobox" "$dir/"
	if [ -z "${LAB_BARE:-}" ]; then link_packages; fi
	cp -a "$base/root" "$dir/root"
	slim "$dir/root"
	mkfs.ext4 -q -E lazy_itable_init=0 -d "$dir/root" "$dir/$1.img" 2G >/dev/null
	rm -rf "$dir/root"
	for guest in "${@:2}"; do cp --sparse=always "$dir/$1.img" "$dir/$guest.img"; done
	truncate -s 1040M "$dir/COMMON.img"
}

# Linux ignores the minidisks at first, as in the HAO manual, so the root disk is always vda. The services of "lab conf" need them.
adjust() { [ ! -d "$dir/shared" ] || (remote "$1" 'chzdev -q --enable generic-ccw 0.0.0153,0.0.0200 --no-root-update; udevadm settle'); }

hardware() {
	local minidisk device offset size
	# Without maxcpus=2 and event_idx=off, the network of a guest once stopped for good.
	# cache=unsafe loses nothing here: all guests share this computer's page cache.
	hardware=(-machine s390-ccw-virtio -accel "tcg,thread=multi,tb-size=512" -cpu max -smp "1,maxcpus=2"
		-append "console=ttysclp0 audit=0 lsm=capability cio_ignore=0.0.0153,0.0.0200 $(guest_options "$1")"
		-drive "if=none,id=root,format=raw,file=$dir/$1.img,cache=unsafe" -device "virtio-blk-ccw,drive=root,devno=fe.0.0150")
	# As on z/VM, the minidisks are extents of one volume.
	for minidisk in 0153:0:1024M 0200:1024M:16M; do
		IFS=: read -r device offset size <<<"$minidisk"
		hardware+=(-drive "if=none,id=d$device,driver=raw,offset=$offset,size=$size,file.filename=$dir/COMMON.img,file.locking=off,cache=unsafe"
			-device "virtio-blk-ccw,drive=d$device,devno=fe.0.$device,logical_block_size=4096,physical_block_size=4096,share-rw=on")
	done
	hardware+=(-device "virtio-net-ccw,event_idx=off,netdev=net,devno=fe.0.c600,mac=02:00:00:00:00:${number[$1]}")
}
