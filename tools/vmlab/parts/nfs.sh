# shellcheck shell=bash disable=SC2034
# An NFS service and its clients.

NFSCLIENT='<nfsclient name="lab" target="10.88.0.0/24" options="rw,sync,no_root_squash"/>'
NFSSERVER="<nfsserver name=\"nfs\">$NFSCLIENT<ip address=\"$VIP/24\"/></nfsserver>"

# nfs_cluster RESOURCES [ATTRIBUTES]: they are children of the file system, and run on n1. AFTER follows the file system, and
# SERVICES the service. The grace period is GRACE seconds (30). The server runs already, as Debian leaves it.
# A victim stays off, unless METHOD says otherwise.
nfs_cluster() {
	both "printf '[nfsd]\ngrace-time=${GRACE:-30}\nlease-time=${GRACE:-30}\n' >/etc/nfs.conf.d/lab.conf"
	must n1 "mkfs.ext4 -qF ${DISK}b"
	METHOD=${METHOD:-$STAYS_OFF} cluster "<service name=\"nfs\" autostart=\"0\" recovery=\"relocate\" ${2:-}>
		<fs name=\"data\" device=\"${DISK}b\" mountpoint=\"/srv/data\" fstype=\"ext4\" fsid=\"7\" force_unmount=\"1\">$1</fs>${AFTER:-}
		</service>${SERVICES:-}"
	on n1 clusvcadm -e nfs -m n1 || wrong "expected the NFS service to start, seen \"$(state n1 nfs)\": $(journal n1 'nfs[a-z]*]' 3)"
}

# locker NAME VERSION ADDRESS FOLDER: a program on c mounts the export, locks the file of that name, and writes to it.
declare -A locked
locker() {
	locked[$1]=$4/$1
	"$LAB" put c "$here/locker.py" /root/locker.py
	must c "mkdir -p /mnt/$1; mount -t nfs -o vers=$2,hard,timeo=50 $3:$4 /mnt/$1
		systemd-run -q python3 /root/locker.py /mnt/$1/$1 /run/$1.log ${PACE:-0.2}"
	within 150 on c "grep -q ok /run/$1.log" || skip "the client of NFS $2 cannot write"
}
lockers() { for v in "$@"; do locker "$v" "$v" "$VIP" /srv/data; done; }

grace_over() { on "$1" '! grep -q N /proc/fs/nfsd/v4_end_grace /proc/fs/lockd/nlm_end_grace'; }

# writing NAME: the program gets an answer, good or bad, within three seconds.
writing() { on c "before=\$(wc -l </run/$1.log); sleep 3; [ \$(wc -l </run/$1.log) -gt \$before ]"; }

# locks_survive NODE WHAT: after the grace period each program still writes, has seen no error, and has its lock.
# Its file has each record that was acknowledged. With BAD_DISK=1 it may have seen errors, as it would on a local disk.
locks_survive() {
	local node=$1 what=$2 name seen records bad=
	within 180 runs nfs "$node" || wrong "expected the service on $node after $what, seen $(state "$node" nfs): $(journal "$node" . 5)"
	sleep 5 # asking is expensive under emulation, and the clients are busy now
	within 120 grace_over "$node" || wrong "expected an end of the grace period after $what"
	for name in "${!locked[@]}"; do
		within 60 writing "$name" || bad+="$name: writes still hang; "
		read -r records seen < <(on c "awk -v bad=${BAD_DISK:-0} -v from=\$(cat /run/$name.seen 2>/dev/null || echo 0) '
			\$2 == \"ok\" {ok++; if (NR > from && t && \$1 - t > p) p = \$1 - t; t = \$1; if (bad) e = \"\"}
			\$2 == \"error\" && NR > from {e = \$0}
			END {print NR >\"/run/$name.seen\"; print ok, (e ? \"writes fail: \" e : \"paused \" p \" s\")}' /run/$name.log")
		seen+=$(on "$node" "python3 -c '
import fcntl
f = open(\"${locked[$name]}\", \"r+\")
lines = f.readlines()
if len(lines) < $records or set(lines) != {\"record\\n\"}: print(\", and records are lost\", end=\"\")
try: fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB); print(\", and another program gets its lock\")
except BlockingIOError: pass'")
		say "NFS $name after $what: $seen"
		[[ $seen =~ ^paused\ [0-9.]+\ s$ ]] || bad+="$name: $seen; "
	done
	[ -n "$bad" ] || return 0
	on "$node" 'journalctl -b -q --no-hostname -o short-precise | grep -iE "nfs|grace|Adding IP" | tail -n 30'
	wrong "expected the clients to keep their locks and go on after $what, seen ${bad%; }"
}
