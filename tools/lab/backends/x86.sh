# shellcheck shell=bash
#
# The back end "x86": the nodes n1 to n4 and a client c, with Debian's own kernel, the shared SCSI disks a, b and c and
# a watchdog card. Each guest is booted and saved once; "up" resumes it.
#
#   lab prepare                  save n1, n2 and c beforehand
#   lab stall|unstall GUEST      all its disks, with the root disk, complete no I/O, or go on
#
# VMLAB_CACHE keeps what is made once. VMLAB_SUITE (trixie) is the guests' Debian, and VMLAB_PACKAGES are
# more packages for them, with commas; with selinux-policy-default they boot with SELinux, permissive at first.
# VMLAB_ACCEL is kvm or tcg, which is emulation.
# With VMLAB_HYPERVISOR=libvirt there are no z/VM, shared disks or monitor, but two hosts; see libvirt.sh.
. "$here/backends/qemu.sh"
own_commands+=' prepare stall unstall first_boot'
export LAB_NET=10.88.0 # the saved guests have their addresses
token=10000
declare -A number=([n1]=11 [n2]=12 [n3]=13 [n4]=14 [c]=20)
emulator='qemu-system-x86_64'
data_image=shared-a.img
data_disk=/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_a
quorum_disk=/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_c
guest_labtool=$labtool
zvm_options=(--logoff-delay 0s)
suite=${VMLAB_SUITE:-trixie}
packages=linux-image-amd64,tiny-initramfs,systemd,systemd-sysv,udev,dbus,kmod,mount,iproute2,iputils-ping,procps,psmisc
packages+=,busybox-static,corosync,lvm2,thin-provisioning-tools,e2fsprogs,xfsprogs,postgresql,nfs-kernel-server,python3
packages+=,open-iscsi,multipath-tools,sg3-utils,fence-agents-scsi,fence-agents-mpath,dlm-controld,lvm2-lockd,gfs2-utils
packages+=,nftables,ipvsadm,keepalived,drbd-utils,targetcli-fb,sbd,fence-agents-sbd,cluster-glue,corosync-qdevice,corosync-qnetd
packages+=,pacemaker,pacemaker-cli-utils,resource-agents,iputils-arping,strace,tcpdump${VMLAB_PACKAGES:+,$VMLAB_PACKAGES}
cache=${VMLAB_CACHE:-$caches/vmlab}
base=$cache/$suite-$(cksum <<<"1 $packages" | cut -d ' ' -f 1) # 1: raise it when the image or the guests' hardware changes
policy=/etc/selinux/default

# ---- the image -----------------------------------------------------------------

base() {
	local new=$base.new unused=(--dpkgopt='path-exclude=/usr/share/locale/*') part
	mkdir -p "$cache"
	exec 7>"$base.lock"
	flock 7
	if [ ! -d "$base" ]; then
		echo "lab: making $base, once" >&2
		rm -rf --one-file-system "$new"
		mkdir -p "$new"
		apt-config dump Acquire >"$new/apt.conf"
		for part in sound drivers/{gpu,media,iio,infiniband,staging,usb,net/wireless,net/ethernet}; do
			unused+=(--dpkgopt="path-exclude=/usr/lib/modules/*/kernel/$part/*")
		done
		unshare --mount mmdebstrap --quiet --mode=root --variant=apt --include="$packages" --aptopt="$new/apt.conf" \
			--aptopt='APT::Sandbox::User "root"' --dpkgopt=force-unsafe-io "${unused[@]}" \
			"$suite" "$new/root" "deb $(mirror) $suite main" </dev/null >&2
		image "$new"
		mv "$new" "$base"
	fi
	exec 7>&-
	echo "$base"
}

mirror() { apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1; }

# image DIR: makes kernel, initrd and disk of DIR/root.
image() {
	local r=$1/root
	configure "$r" systemd-firstboot.service
	# The servers stay enabled, as Debian leaves them. These are here for a few cases and for comparisons only.
	rm -f "$r"/etc/systemd/system/*.{wants,requires}/{pacemaker,sbd*,corosync-q*,logd,rtslib-fb-targetctl,targetclid}.{service,socket}
	rm -f "$r/etc/iscsi/initiatorname.iscsi"
	make_initrd "$1" virtio_pci
	cp "$r"/boot/vmlinuz-* "$1/kernel"
	if [ -d "$r/$policy" ]; then chroot "$r" setfiles -m "$policy/contexts/files/file_contexts" /; fi
	mkfs.ext4 -q -F -E lazy_itable_init=0 -d "$r" "$1/disk" 4G >/dev/null
}

# ---- the saved guests ----------------------------------------------------------

# accelerator: an open /dev/kvm is no proof. Some hosts run only kernels that were built for them.
accelerator() {
	if [ -n "${VMLAB_ACCEL:-}" ]; then
		echo "$VMLAB_ACCEL"
	elif [ -w /dev/kvm ] && grep -qwE 'vmx|svm' /proc/cpuinfo; then
		echo kvm
	else
		echo tcg
	fi
}

# saved prints their folder. They have no haobox, so they serve every build.
saved() { echo "$base/saved-$(accelerator)-$megabytes-$(qemu-system-x86_64 --version | cksum | cut -d ' ' -f 1)"; }

# save GUEST...: boots and saves those that are missing, each in a lab of its own. A resume takes seconds.
save() {
	local guest saved job jobs=()
	base >/dev/null
	saved=$(saved)
	mkdir -p "$saved"
	for guest in "$@"; do
		[ ! -e "$saved/$guest.memory" ] || continue
		LAB_DIR=$saved/$guest.new flock "$saved/$guest.lock" \
			unshare --net --pid --fork --kill-child --mount-proc "$self" first_boot "$guest" "$saved" </dev/null >&2 &
		jobs+=($!)
	done
	for job in "${jobs[@]}"; do wait "$job" || die "a guest could not be saved"; done
}

# first_boot GUEST FOLDER is process 1 of its namespace.
first_boot() {
	local guest=$1 saved=$2
	[ ! -e "$saved/$guest.memory" ] || return 0
	echo "lab: booting and saving $guest, once"
	empty_folder
	furnish
	network
	# What qemu-img would do, which is in another package.
	printf 'snapshot_blkdev disk "%s" qcow2\nquit\n' "$dir/$guest.img" | qemu-system-x86_64 -machine none -nodefaults -display none \
		-monitor stdio -drive "if=none,id=disk,format=raw,readonly=on,file=$base/disk" >"$dir/$guest.console"
	first_start "$guest"
	answers "$guest"
	# Some units have limits of their own, which a busy computer exceeds. No lab must inherit that.
	timeout "$boot_limit" "$self" remote "$guest" 'systemctl is-system-running --wait >/dev/null ||
		for unit in $(systemctl --failed --plain --no-legend | cut -d " " -f 1); do systemctl -q start "$unit" || echo "$unit fails"; done
		udevadm settle -t 3600; modprobe -a xfs nfsv3 nfsv4' || die "$guest did not finish its boot; see $dir/$guest.console"
	if [ "$guest" != c ]; then
		# What docs/guides/storage.md tells a user to do after the installation. Debian has also started corosync, with a sample cluster.
		"$self" remote "$guest" 'systemctl -q disable --now lvmlocks lvmlockd dlm; systemctl stop corosync; systemctl reset-failed'
	fi
	"$self" remote "$guest" sync
	save_memory "$guest" || die "the memory of $guest could not be saved in $dir"
	mv "$dir/$guest.img" "$saved/"
	mv "$dir/memory" "$saved/$guest.memory"
	rm -r "$dir"
}

first_start() { power_on "$1"; }
prepare() { save n1 n2 c; }

# save_memory GUEST writes the file "memory" in the lab's folder.
save_memory() {
	"$self" qemu "$1" $'migrate_set_parameter max-bandwidth 10G\n'"migrate \"exec:cat >$dir/memory\""
	"$self" qemu "$1" 'info migrate' 'Migration status: completed'
}

# ---- the lab -------------------------------------------------------------------

build() {
	local commit
	cd "$1" || exit
	if [ -n "${2:-}" ]; then
		commit=$(git rev-parse --short "$2^{commit}") || die "no such commit: $2"
		[ -d "bin/commits/$commit" ] || git clone -q . "bin/commits/$commit"
		cd "bin/commits/$commit" && git checkout -q "$commit" || die "$commit cannot be checked out"
	fi
	make -s binary >&2
	pack vmlab-packages x86_64=bin/haobox
}

# furnish: what every guest needs in the lab's folder.
furnish() {
	ln -s "$base/kernel" "$base/initrd" "$dir/"
	accelerator >"$dir/accelerator"
	truncate -s 1G "$dir"/shared-{a,b,c}.img
}

make_disks() {
	local guest saved deb
	save "$@"
	saved=$(saved)
	furnish
	link_packages
	# An emulated guest would take long to unpack them.
	for deb in "$dir"/haobox*.deb; do
		dpkg-deb --raw-extract "$deb" "$dir/package"
		rm "$deb"
		dpkg-deb -Znone --build "$dir/package" "$deb" >/dev/null
		if [ -e "$dir/package/usr/sbin/haobox" ]; then mv "$dir/package/usr/sbin/haobox" "$dir/"; fi
		rm -r "$dir/package"
	done
	for guest in "${!number[@]}"; do
		[ -e "$saved/$guest.memory" ] || continue
		cp "$saved/$guest.img" "$dir/"
		ln -s "$saved/$guest.memory" "$dir/$guest.resume"
	done
}

# adjust GUEST: after its resume, it gets the time.
adjust() {
	(remote "$1" "date -s @$EPOCHREALTIME >/dev/null")
	[ "$1" != c ] || return 0
	# This spares a later boot a third of its time: udev would also look at each terminal, module and block of memory.
	(remote "$1" "cd /etc/systemd/system; mkdir systemd-udev-trigger.service.d; cd \$_
		printf '[Service]\nExecStart=\nExecStart=udevadm trigger -c add -s pci -s virtio -s block -s net -s misc\n' >lab.conf")
}

stall() { throttle "$1" 1; }
unstall() { throttle "$1" 0; }

# throttle GUEST BYTES limits each disk to so many bytes a second; 0 is no limit. One request still gets through.
throttle() { monitor "$1" "$(printf "block_set_io_throttle %s $2 0 0 0 0 0\n" virtio0 a b c)"; }

# kernel_options GUEST
kernel_options() {
	local options
	options="console=ttyS0 no_timer_check tsc=reliable $(guest_options "$1")"
	# The defaults of systemd and udev, in seconds. The boot of a guest that gets little processor time would fail at them.
	options+=" systemd.default_timeout_start_sec=$((90 * slack)) udev.event_timeout=$((180 * slack))"
	if [ -d "$base/root/$policy" ]; then options+=' security=selinux'; fi
	# The client has the same image, but is neither a node nor a database server.
	if [ "$1" = c ]; then options+=$(printf ' systemd.mask=%s.service' corosync dlm lvmlockd lvmlocks postgresql); fi
	echo "$options"
}

# A saved guest resumes only with the same devices in the same order.
hardware() {
	local disk
	hardware=(-accel kvm -cpu host)
	if [ "$(cat "$dir/accelerator")" = tcg ]; then hardware=(-accel "tcg,tb-size=512" -cpu Nehalem); fi
	hardware+=(-machine pc -append "$(kernel_options "$1")"
		-drive "if=virtio,format=qcow2,file=$dir/$1.img,cache=writeback" -device virtio-scsi-pci)
	# cache=unsafe loses nothing here: all guests share this computer's page cache.
	for disk in a b c; do
		hardware+=(-drive "if=none,id=$disk,format=raw,file=$dir/shared-$disk.img,file.locking=off,cache=unsafe"
			-device "scsi-hd,drive=$disk,serial=$disk,share-rw=on")
	done
	hardware+=(-device i6300esb -action watchdog=reset -device virtio-rng-pci
		-device "virtio-net-pci,romfile=,netdev=net,mac=02:00:00:00:00:${number[$1]}")
	if [ -e "$dir/$1.resume" ]; then
		hardware+=(-incoming "exec:cat $(readlink "$dir/$1.resume")")
		rm "$dir/$1.resume"
	fi
}

case ${VMLAB_HYPERVISOR:-zvm} in
zvm) ;;
libvirt) . "$here/backends/libvirt.sh" ;;
*) die "VMLAB_HYPERVISOR is \"$VMLAB_HYPERVISOR\"; there are zvm and libvirt" ;;
esac
