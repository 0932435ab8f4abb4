#!/usr/bin/env bash
# LVM 2.03.16 (Debian 12; also seen on Debian 13): local/extra_system_ids lets a host change the volume group of another
# host, but "vgchange --activate y" still refuses it as foreign.
#
# Seen:
#   Volume group "finding" successfully changed
#   Cannot activate LVs in a foreign VG.
#
# So haobox runs vgchange with the owner's ID when it looks into a group (applets/rgmanager/agents/storage/fsvisit.go).
# Run it as root on Debian 12. It needs a loop device, and no device mapper.
set -euo pipefail
dir=$(mktemp -d) disk=
trap '[ -z "$disk" ] || losetup -d "$disk"; rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq -o APT::Sandbox::User=root download lvm2=2.03.16-2 {libdevmapper-event1.02.1,libdevmapper1.02.1}=2:1.02.185-2 libaio1 libedit2
for deb in *.deb; do dpkg-deb -x "$deb" .; done
truncate -s 16M disk
disk=$(losetup -f --show disk)
export LD_LIBRARY_PATH LVM_SYSTEM_DIR=$dir/none
LD_LIBRARY_PATH=$(printf '%s:' "$dir"/{usr/,}lib/*-linux-gnu)
as_host() {
	sbin/lvm "${@:2}" --driverloaded n --nolocking --devices "$disk" --config "backup/backup=0 backup/archive=0
		global/system_id_source=\"lvmlocal\" local/system_id=\"$1\" local/extra_system_ids=[\"one\"]"
}

as_host one vgcreate finding "$disk"
as_host one vgchange --activate y finding
as_host two vgchange --addtag changed finding
if as_host two vgchange --activate y finding 2>seen; then exit 1; fi
grep 'Cannot activate LVs in a foreign VG' seen
