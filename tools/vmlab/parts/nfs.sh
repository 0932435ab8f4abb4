# shellcheck shell=bash
# An NFS service and its clients.

NFSCLIENT='<nfsclient name="lab" target="10.88.0.0/24" options="rw,sync,no_root_squash"/>'
PATIENCE='<action name="start" timeout="120"/><action name="stop" timeout="120"/>' # nfsserver gives systemd 5 s

# nfs_cluster RESOURCES [ATTRIBUTES]: they are children of the file system, and run on n1. The grace period is 30 s.
nfs_cluster() {
	both 'mkdir -p /srv/data; printf "[nfsd]\ngrace-time=30\nlease-time=30\n" >/etc/nfs.conf.d/lab.conf'
	# Debian has started the server. nfsserver runs it itself; nfsexport needs it running, here with the new times.
	if [[ $1 == *'<nfsserver'* ]]; then both systemctl -q disable --now nfs-server; else both systemctl restart nfs-server; fi
	must n1 "mkfs.ext4 -qF ${DISK}b"
	cluster "<service name=\"nfs\" autostart=\"0\" recovery=\"relocate\" ${2:-}>
		<fs name=\"data\" device=\"${DISK}b\" mountpoint=\"/srv/data\" fstype=\"ext4\" fsid=\"7\" force_unmount=\"1\">$1</fs>${AFTER:-}</service>"
	on n1 clusvcadm -e nfs -m n1 || wrong "expected the NFS service to start, seen \"$(state n1 nfs)\":$(journal n1 "nfs[a-z]*] (systemctl|NFS)" 2 | cut -d "]" -f 3- | cut -c 1-70 | tr -d "\n")"
}

# lockers VERSION...: for each, a program on c mounts the export, locks the file of that name, and writes to it.
lockers() {
	local v
	"$LAB" put c "$here/locker.py" /root/locker.py
	for v in "$@"; do
		must c "mkdir -p /mnt/$v; mount -t nfs -o vers=$v,hard,timeo=50 $VIP:/srv/data /mnt/$v
			systemd-run -q python3 /root/locker.py /mnt/$v/$v /run/$v.log"
	done
	for v in "$@"; do within 150 on c "grep -q ok /run/$v.log" || skip "the client of NFS $v cannot write"; done
}

# locks_survive NODE WHAT VERSION...: after the grace period, each program still writes and still has its lock.
locks_survive() {
	local node=$1 what=$2 v seen bad=
	within 120 runs nfs "$node" || wrong "expected the service on $node after $what, seen $(state "$node" nfs)"
	sleep 50
	for v in "${@:3}"; do
		seen=$(on c "awk -v now=\$EPOCHSECONDS '\$2 == \"ok\" {if (t && \$1 - t > p) p = \$1 - t; t = \$1} \$2 == \"error\" {n++; e = \$0}
			END {sub(/.* error /, \"\", e); printf \"%s\", (n ? \"writes fail: \" e : now - t > 10 ? \"writes still hang\" : \"paused \" p \" s\")}' /run/$v.log")
		if on "$node" "python3 -c 'import fcntl; fcntl.lockf(open(\"/srv/data/$v\", \"a\"), fcntl.LOCK_EX | fcntl.LOCK_NB)'" >/dev/null; then
			seen+=", and another program gets its lock"
		fi
		say "NFS $v after $what: $seen"
		[[ $seen == paused*s ]] || bad+="NFS $v: $seen; "
	done
	[ -z "$bad" ] || wrong "expected the clients to keep their locks and go on after $what, seen ${bad%; }"
}
