#!/usr/bin/env bash
# corosync 3.1.7 (Debian 12): if a quorum device withdraws its vote and casts it again while the ring stands still,
# both changes take effect after the next ring has formed. That ring has quorum, loses it, and gets it back, although
# the device has only ever voted for it. Programs that follow quorum are told of the loss.
#
# Seen in the survivor's log after "Members left: 2", within a millisecond:
#   This node is within the non-primary component and will NOT provide any services.
#   This node is within the primary component and will provide service.
#
# So haobox leaves such a pair of events out (internal/cluster/engine/quorum.go).
# Run it as root on Debian 12. It needs iproute2, util-linux and python3.
set -euo pipefail
version=3.1.7-1+deb12u2

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download \
		{corosync,libcfg7,libcmap4,libcorosync-common4,libvotequorum8}="$version" \
		libknet1=1.25-1 libnozzle1=1.25-1 libqb100=2.0.6-2 libstatgrab10 libnl-3-200 libnl-route-3-200)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc --kill-child bash "$0" "$dir"
	exit
fi

cd "$1"
export PATH=$PWD/usr/sbin:$PATH LD_LIBRARY_PATH
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/{usr/,}lib/*-linux-gnu)
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
cat >conf <<EOF
totem {
	version: 2
	cluster_name: finding
	token: 4000
}
system {
	state_dir: $PWD
	sched_rr: no
}
logging {
	to_syslog: no
}
quorum {
	provider: corosync_votequorum
	expected_votes: 3
	device {
		model: finding
		votes: 1
		timeout: 60000
	}
}
nodelist {
$(for n in 1 2; do printf 'node {\nnodeid: %d\nring0_addr: 192.0.2.%d\n}\n' $n $n; done)
}
EOF
cat >device.py <<'EOF'
import ctypes as c, os, sys, time

class Ring(c.Structure):
    _fields_ = [("node", c.c_uint32), ("seq", c.c_uint64)]

lib, handle, ring = c.CDLL("libvotequorum.so.8"), c.c_uint64(), Ring()

def vote(cast):
    assert lib.votequorum_qdevice_poll(handle, b"disk", cast, ring) == 1

@c.CFUNCTYPE(None, c.c_uint64, c.c_uint64, Ring, c.c_uint32, c.c_void_p)
def new_ring(_handle, _context, new, _count, _nodes):
    ring.node, ring.seq = new.node, new.seq
    vote(1)

def follow(seconds):
    for _ in range(seconds * 50):
        lib.votequorum_dispatch(handle, 2)  # all that is waiting
        time.sleep(0.02)

callbacks = (c.c_void_p * 3)(None, None, c.cast(new_ring, c.c_void_p))
assert lib.votequorum_initialize(c.byref(handle), callbacks) == 1
assert lib.votequorum_qdevice_register(handle, b"disk") == 1
assert lib.votequorum_trackstart(handle, c.c_uint64(0), 2) == 1  # changes
follow(2)
os.kill(int(sys.argv[1]), 9)
follow(1)
vote(0)
vote(1)
follow(12)
EOF
ip link add switch up type bridge
for n in 1 2; do
	ip netns add n$n
	ip link add p$n type veth peer name e netns n$n
	ip link set p$n master switch up
	ip -n n$n link set e up
	ip -n n$n link set lo up
	ip -n n$n address add 192.0.2.$n/24 dev e
done

corosync -v | sed 1q
for n in 1 2; do ip netns exec n$n sh -c 'mount -t tmpfs none /run; exec corosync -f -c conf' >$n.log 2>&1 & done
sleep 8
ip netns exec n1 python3 device.py $!
seen=$(sed -n '/Members left: 2/,$p' 1.log | grep -o '[a-z-]*primary component' | xargs || true)
echo "in the new ring: $seen"
if [ "$seen" != 'non-primary component primary component' ]; then
	echo "changed: the old votes are not replayed" >&2
	exit 1
fi
