# shellcheck shell=bash
#
# What the back ends with guests of QEMU share:
#
#   lab up "GUEST..."            with names for N: only the guests and z/VM, and nothing of the services of "lab conf"
#   lab break GUEST DISK         a shared disk gives I/O errors until the next power-on
#   lab monitor GUEST TEXT       a command for QEMU's monitor
#   lab update BINARY            replace /usr/sbin/haobox on the nodes that are on; nothing restarts
#
# LAB_BUILD is the Debian package haobox, with haobox-bin beside it as NAME-bin.deb. "exec" reads all its input first, and it and "shell" end with 255 if the guest went away.
# Everything lives in one network and process namespace, which has no way out and ends by itself after VMLAB_LIMIT
# seconds (3600). Without LAB_SAVE, the consoles and logs stay in the lab's folder after "down". VMLAB_NICE (-8) is the
# priority of the guests. LAB_SLACK (1) multiplies the limits of a boot, for a slow computer.
# VMLAB_MEMORY (1024) is the memory of each guest, in megabytes.
# VMLAB_ZVM is a file for smapid that replaces the one z/VM system. It must list all guests, as logged off.
set -e
guests_help=$here/backends/qemu.sh

# A back end that sources this file sets these variables:
#
#   number                       the last number of each guest's address
#   emulator                     QEMU's program
#   data_image                   the file in the lab's folder that the first shared disk begins with
#   data_disk, quorum_disk       where a guest finds two shared disks
#   guest_labtool                labtool for the guests' processor
#   zvm_options                  more options for smapid
#
# It has the functions base and build, and these:
#
#   make_disks GUEST...          put kernel, initrd, disks and a haobox for this computer into the lab's folder
#   hardware GUEST               set the array "hardware" to QEMU's options for processor, kernel, disks and network card
#   adjust GUEST                 what a guest needs as soon as it answers for the first time
own_commands='break monitor update hold power_on power_off emulate answers settle qemu remote copy'
LAB_DIR=$(realpath -m "${LAB_DIR:-/var/tmp/haobox-$LAB_NAME}")
export LAB_DIR
dir=$LAB_DIR
declare -A host_number=() # machines with a remote shell that are no guests
slack=${LAB_SLACK:-1}
priority=${VMLAB_NICE:--8}
megabytes=${VMLAB_MEMORY:-1024}
# Seconds. A boot takes a minute of processor time under emulation, and the computer may be a busy one.
boot_limit=$((600 * slack))
# These spare the emulator: with random addresses it translates each program again at every start.
fast='norandmaps nokaslr cryptomgr.notests mitigations=off init_on_alloc=0 udev.children_max=2 systemd.show_status=error'

nodes() { printf '%s\n' "${!number[@]}" | sort; }
is_node() { [ -n "${number[${1:-none}]:-}${host_number[${1:-none}]:-}" ] || die "there is no guest \"${1:-}\"; there are $(nodes | xargs)"; }

# ---- the image -----------------------------------------------------------------

# configure ROOT UNIT...: what an installation would have set up. The units only make the boot slower.
configure() {
	local guest unit units=$1/etc/systemd/system
	{
		printf '127.0.0.1 localhost\n%s.1 zvm\n' "$LAB_NET"
		for guest in $(nodes); do echo "$LAB_NET.${number[$guest]} $guest"; done
	} >"$1/etc/hosts"
	rm -f "$1/etc/hostname" "$1/var/lib/dbus/machine-id"
	: >"$1/etc/machine-id"
	: >"$1/etc/resolv.conf"
	touch "$1"/{etc,var}/.updated
	for unit in "${@:2}" {getty,timers}.target {serial-getty@,systemd-logind,ldconfig,systemd-pstore,systemd-binfmt,e2scrub_reap}.service \
		{dev-hugepages,dev-mqueue,sys-kernel-tracing,sys-fs-fuse-connections}.mount modprobe@{drm,fuse,efi_pstore}.service; do
		ln -sfn /dev/null "$units/$unit"
	done
	# A shell without a login: ssh would take seconds for each command.
	cat >"$units/network.service" <<-'END'
		[Unit]
		Description=Address and remote shell
		Before=network.target network-online.target
		Wants=network.target
		[Service]
		Environment=HOME=/root
		ExecStartPre=sh -c 'ip link set eth0 up && ip address replace ${ADDRESS} dev eth0'
		ExecStart=busybox nc -ll -p 514 -e /usr/bin/env --default-signal /bin/bash
		IgnoreSIGPIPE=no
	END
	ln -sfn ../network.service "$units/multi-user.target.wants/"
}

# make_initrd DIR MODULE...: DIR/initrd loads those drivers of DIR/root, and starts systemd from the root disk.
make_initrd() {
	local r=$1/root module
	mkdir -p "$r"/initrd/{dev,root}
	cp "$r/bin/busybox" "$r/initrd/"
	{
		echo '#!/busybox sh'
		chroot "$r" modprobe -S "$(ls "$r/lib/modules")" --show-depends -a "${@:2}" virtio_blk virtio_net crc32c_generic ext4 |
			awk '$1 == "insmod" && !seen[$2]++ {print $2}' | while read -r module; do
			xz -dcf "$r$module" >"$r/initrd/${module##*/}.ko"
			echo "/busybox insmod /${module##*/}.ko"
		done
		echo '/busybox mount -t devtmpfs dev /dev'
		echo 'until /busybox mount -t ext4 /dev/vda /root; do /busybox sleep 1; done'
		echo 'exec /busybox switch_root /root /sbin/init'
	} >"$r/initrd/init"
	chmod 755 "$r/initrd/init"
	chroot "$r" sh -c 'cd /initrd && busybox find . | busybox cpio -o -H newc' >"$1/initrd"
	rm -r "$r/initrd"
}

# pack NAME CPU=BINARY prints the path of a Debian package in bin/NAME. It is hardly compressed: emulated guests unpack it.
pack() {
	local out=$PWD/bin/$1
	rm -rf "$out"
	HAOBOX_PACK_LEVEL=0 tools/pack "$(tools/version)" "$out" "$2" >&2
	mv "$out"/haobox_*.deb "$out/haobox.deb"
	mv "$out"/haobox-bin_*.deb "$out/haobox-bin.deb"
	echo "$out/haobox.deb"
}

# link_packages: the packages of LAB_BUILD, in the lab's folder. Release 0.3.0 has only one.
link_packages() {
	local part
	for part in '' -bin; do
		if [ -e "${LAB_BUILD%.deb}$part.deb" ]; then ln -s "$(realpath "${LAB_BUILD%.deb}$part.deb")" "$dir/haobox$part.deb"; fi
	done
}

# ---- the lab -------------------------------------------------------------------

# holder prints the process that made the namespaces, if it still runs.
holder() {
	local pid
	read -r pid 2>/dev/null <"$dir/holder.pid" && grep -qsF "$self" "/proc/$pid/cmdline" && echo "$pid"
}

namespace() {
	local pid
	pid=$(holder) || die "the lab is not up"
	echo "/proc/$pid/ns/net"
}

# inside COMMAND...: this script once more, in the guests' network.
inside() { in_network switch "$self" "$@"; }

# beside_zvm COMMAND...: the same in their process namespace, where the emulators live and end.
beside_zvm() { in_network switch nsenter --pid="/proc/$(holder)/ns/pid_for_children" "$self" "$@"; }

zvm() { "$dir/haobox" smapid ctl --control "$dir/zvm.sock" --patience 60s "$@"; }

empty_folder() {
	local guest
	rm -rf "$dir"
	for guest in $(nodes); do mkdir -p "$dir/$guest"; done
	echo "$megabytes" >"$dir/megabytes"
}

# each COMMAND GUEST...: for all at once.
each() {
	local guest job jobs=()
	for guest in "${@:2}"; do
		"$1" "$guest" &
		jobs+=($!)
	done
	for job in "${jobs[@]}"; do wait "$job"; done
}

up() {
	local n=${1:-3} conf=${2:-} guest guests
	read -r -a guests <<<"$n"
	if [[ $n == [1-9] ]]; then mapfile -t guests < <(seq -f n%g "$n"); else n=; fi
	preflight "${guests[@]}"
	empty_folder
	make_disks "${guests[@]}"
	if [ -n "$n" ]; then
		make_shared
		cp "$guest_labtool" "$dir/shared/"
		mke2fs -q -F -t ext4 -b 4096 "$dir/$data_image" "${LAB_DISK:-32}M" >/dev/null
	fi
	(
		set -m # a process group of its own: it outlives the caller
		unshare --net --pid --fork --kill-child --mount-proc "$self" hold </dev/null >"$dir/zvm.log" 2>&1 &
		echo $! >"$dir/holder.pid"
	)
	for guest in "${guests[@]}"; do logon "$guest"; done
	each install_haobox "${guests[@]}"
	if declares_systems; then each declare_systems "${guests[@]}"; fi
	if [ -n "$n" ]; then
		each equip "${guests[@]}"
		start_observers "$n" "$conf" nsenter --net="$(namespace switch)" "$labtool" watch "$dir" -
	fi
	[ -n "$conf" ] || return 0
	if grep -q '<quorumd' "$conf"; then (shell n1 'mkqdisk -y -c /dev/quorum -l lab >/dev/null'); fi
	each set_up "${guests[@]}"
}

# preflight GUEST...: "up" can do what its caller and the environment ask for.
preflight() {
	local name
	[ "$(id -u)" = 0 ] || die "needs root"
	if holder >/dev/null; then die "the lab in $dir is up already; \"lab down\" ends it"; fi
	for name in "$@"; do [ -n "${number[$name]:-}" ] || cannot "have a machine $name"; done
	for name in LAB_PACKAGES LAB_SUITE LAB_NAMES LAB_ZVM LAB_OWN_DISKS; do [ -z "${!name:-}" ] || cannot "follow $name"; done
	[[ " ${LAB_PLAIN:-all} " == *" all "* ]] || cannot "harden its machines"
	[ -n "${LAB_BARE:-}" ] || [ -f "${LAB_BUILD:-}" ] || die "LAB_BUILD names no package; \"lab build CHECKOUT\" makes one"
}

install_haobox() { inside settle "$1"; }
declare_systems() { shell "$1" 'mkdir -p /etc/haobox; echo all_systems=1 >/etc/haobox/smapi.conf; sync'; }

# equip GUEST: what a container has from the start. The watcher asks "labtool report" what runs there.
equip() {
	tar -C "$dir/shared" -c -f "$dir/$1/shared.tar" .
	put "$1" "$dir/$1/shared.tar" /run/shared.tar
	shell "$1" "mkdir /lab; tar -C /lab -x -f /run/shared.tar; rm /run/shared.tar
		printf '$LAB_NET.%s\n' '1 client' '13 n3' >>/etc/hosts
		printf 'L /dev/%s - - - - %s\n' data $data_disk quorum $quorum_disk >/etc/tmpfiles.d/lab.conf
		ln -s $data_disk /dev/data; ln -s $quorum_disk /dev/quorum
		cd /etc/systemd/system
		printf '[Service]\nExecStart=/lab/labtool report :515 $LAB_NET\n' >lab-report.service
		ln -s ../lab-report.service multi-user.target.wants/
		systemctl start lab-report; sync"
}

# set_up GUEST: the cluster of $conf starts now, and at each boot.
set_up() {
	put "$1" "$conf" /run/cluster.conf
	shell "$1" 'install -D -m 640 /run/cluster.conf /etc/cluster/cluster.conf
		printf %0256d 7 >/etc/corosync/authkey; chmod 400 /etc/corosync/authkey
		systemctl -q enable haobox-cluster.target; sync; systemctl start --no-block haobox-cluster.target'
}

share() {
	local guest
	for guest in $(nodes); do
		[ "$(state "$guest")" = on ] || continue
		tar -C "$dir/shared" -c ctl | enter "$guest" sh -c 'cd /lab; rm -f ctl/*; tar -x; sync'
	done
}

update() {
	local guest
	[ -f "${1:-}" ] || die "there is no binary \"${1:-}\"; \"make binary\" makes bin/haobox"
	for guest in $(nodes); do
		if [ "$guest" = c ] || ! is_on "$guest"; then continue; fi
		put "$guest" "$1" /usr/sbin/haobox.new
		shell "$guest" 'cd /usr/sbin; chmod 755 haobox.new; mv haobox.new haobox; sync'
	done
}

network() {
	local guest
	ip link set lo up
	ip link add vswitch address 02:00:00:00:00:01 up type bridge
	ip address add "$LAB_NET.1/24" dev vswitch
	for guest in "${!number[@]}"; do
		ip tuntap add "v$guest" mode tap
		ip link set "v$guest" master vswitch up
	done
}

# hold is process 1 of the namespace. When it ends, the kernel ends all others.
hold() {
	local hook="'$self' hook \"\$1\" \"\$2\""
	local names
	mapfile -t names < <(nodes)
	local systems=(--listen "tcp:$LAB_NET.1:44444" --guests "$(nodes | sed 's/.*/\U&\E=off/' | paste -sd ,)$(flag_guests "${names[@]}")"
		"$(authority)" CMANAGER:SECRET)
	if [ -n "${VMLAB_ZVM:-}" ]; then systems=(--config "$VMLAB_ZVM"); fi
	network
	timeout "${VMLAB_LIMIT:-3600}" "$dir/haobox" smapid "${systems[@]}" --control "$dir/zvm.sock" \
		"${zvm_options[@]}" --on-logon "$hook" --on-logoff "$hook" &
	wait
}

down() {
	local pid guest
	stop_daemons watch client
	if pid=$(holder); then
		kill -KILL "$pid"
		for guest in $(nodes); do flock -w 60 "$dir/$guest.lock" true; done
	fi
	rm -rf "$dir"/{*.img,*.pid,*.lock,zvm.sock,haobox,haobox*.deb,shared,root,cannot}
	if [ -n "${LAB_SAVE:-}" ] && [ -d "$dir" ]; then
		mkdir -p "$LAB_SAVE"
		find "$dir" -maxdepth 1 \( -name '*.log' -o -name '*.console' \) -exec cp -t "$LAB_SAVE" {} +
		rm -rf --one-file-system "$dir"
	fi
}

# ---- the power -----------------------------------------------------------------

# QEMU holds its guest's lock as long as it lives.
is_on() { ! flock -n -s "$dir/$1.lock" true; }
state() { if ! is_on "$1"; then echo off; elif [ -e "$dir/$1/frozen" ]; then echo frozen; else echo on; fi; }
boot() { beside_zvm power_on "$1"; }
crash() { beside_zvm power_off "$1"; }
wait_for() { inside answers "$1"; }

set_frozen() {
	if [ "$2" = 1 ]; then touch "$dir/$1/frozen"; else rm -f "$dir/$1/frozen"; fi
	if [ "$2" = 1 ]; then monitor "$1" stop; else monitor "$1" cont; fi
}

shutdown() {
	local status=0
	note "$1 is shut down"
	shell "$1" 'kill -RTMIN+4 1' || true # it may go away before it answers
	flock -w "${2:-100}" "$dir/$1.lock" true || status=1
	crash "$1"
	zvm guest "${1^^}" off >/dev/null
	return "$status"
}

# Guests without a watcher may be fenced at any time.
hook() {
	local guest=$1
	[ -n "${number[$guest]:-}" ] || guest=${guest,,}
	[ -e "$dir/watch.pid" ] || expect "$guest"
	before_hook "$guest" "$2"
	if [ "$2" = logon ] && is_on "$guest"; then return; fi
	"power_${2#log}" "$guest"
	echo "$EPOCHREALTIME $guest $2" >>"$dir/power.log"
}

power_on() (
	local hardware
	exec 8>"$dir/$1.lock"
	flock -w 1 8 || return 0 # is_on has the lock for a moment
	hardware "$1"
	rm -f "$dir/$1"/{failed,expendable,frozen}
	# A process group of its own outlives the hook. With a priority, it gets a session instead.
	if [ "$priority" = 0 ]; then set -m; fi
	"$self" emulate -name "$1" -m "$(cat "$dir/megabytes")" -nodefaults -display none -kernel "$dir/kernel" -initrd "$dir/initrd" \
		-chardev "file,id=console,path=$dir/$1.console,append=on" -serial chardev:console \
		-monitor "tcp:127.0.0.1:44${number[$1]},server,nowait" -netdev "tap,id=net,ifname=v$1,script=no,downscript=no" \
		"${hardware[@]}" </dev/null >>"$dir/$1.console" 2>&1 &
	echo $! >"$dir/$1.pid"
	echo on >"$dir/$1/power"
	note "$1 boots"
)

# power_off GUEST returns when QEMU is gone.
power_off() {
	echo off >"$dir/$1/power"
	if is_on "$1"; then kill -KILL "$(cat "$dir/$1.pid")"; fi
	flock -w 25 "$dir/$1.lock" true
	rm -f "$dir/$1/failed"
	note "$1 has no power"
}

# emulate ARG...: a guest that gets too little processor time is fenced, so it goes ahead of other work.
# With autogroups, see sched(7), nice alone does nothing.
emulate() {
	if [ "$priority" = 0 ]; then exec "$emulator" "$@"; fi
	exec setsid sh -c '{ echo "$0" >/proc/self/autogroup; } 2>/dev/null; exec nice -n "$0" "$@"' "$priority" "$emulator" "$@"
}

# guest_options GUEST prints kernel options by which it knows who it is.
guest_options() { echo "loglevel=5 $fast net.ifnames=0 systemd.hostname=$1 systemd.setenv=ADDRESS=$LAB_NET.${number[$1]}/24"; }

# ---- commands in a guest -------------------------------------------------------

shell() { inside remote "$1" "${*:2}"; }
put() { inside copy "$@"; }
monitor() { is_node "$1" && inside qemu "$1" "${*:2}"; }
break_command() { monitor "$1" "drive_del $2"; }

# The remote shell has one stream each way, so the input travels in the text, and the errors follow the output.
enter() {
	local input=
	[ -n "${host_number[$1]:-}" ] || [ "$(state "$1")" = on ] || die "$1 is $(state "$1")"
	if [ -p /dev/stdin ] || [ -f /dev/stdin ]; then input=$(base64 </dev/stdin); fi
	shell "$1" "${input:+"base64 -d <<<'$input' | "}env -- $(printf '%q ' "${@:2}") 2>/run/errors.\$\$ && status=0 || status=\$?
		while IFS= read -r line || [ -n \"\$line\" ]; do echo \"=error=\$line\"; done </run/errors.\$\$; exit \$status"
}

# ---- these run in the guests' network ------------------------------------------

answers() {
	local end=$((SECONDS + boot_limit))
	until timeout 20 "$self" remote "$1" true 2>/dev/null; do
		[ $SECONDS -lt $end ] || die "$1 did not boot in $boot_limit s; see $dir/$1.console"
		sleep 1
	done
}

# settle GUEST: after its first start, it gets the package. The client c needs none.
settle() {
	local said deb
	answers "$1"
	adjust "$1"
	if [ "$1" = c ] || [ -n "${LAB_BARE:-}" ]; then return; fi
	for deb in "$dir"/haobox*.deb; do (copy "$1" "$deb" "/root/${deb##*/}"); done
	said=$(remote "$1" 'dpkg -i /root/haobox*.deb; sync') || die "$1 cannot install the package: $(tail -n 1 <<<"$said")"
}

# qemu GUEST TEXT [ANSWER] prints nothing. It fails if the monitor does not say ANSWER.
qemu() {
	exec 3<>"/dev/tcp/127.0.0.1/44${number[$1]}"
	printf '%s\ninfo status\n' "$2" >&3
	timeout "$boot_limit" sed '/VM status/q' <&3 | grep "${3:-VM status}" >/dev/null
}

# connect MACHINE opens its remote shell as file 3.
connect() { exec 3<>"/dev/tcp/$LAB_NET.${number[$1]:-${host_number[$1]}}/514"; }

# remote MACHINE TEXT ends the script, with the status of TEXT.
remote() {
	local line
	connect "$1"
	printf '(set -e\n%s\n) </dev/null 2>&1; echo "=exit=$?"; exit\n' "$2" >&3
	while IFS= read -r line <&3; do
		case $line in
		*=exit=*)
			printf %s "${line%=exit=*}"
			exit "${line##*=}"
			;;
		*=error=*)
			printf %s "${line%%=error=*}"
			printf '%s\n' "${line#*=error=}" >&2
			;;
		*) printf '%s\n' "$line" ;;
		esac
	done
	exit 255
}

copy() {
	connect "$1"
	printf 'head -c %s >%q; echo $?; exit\n' "$(stat -Lc %s "$2")" "$3" >&3
	cat "$2" >&3
	[ "$(cat <&3)" = 0 ]
}
