#!/usr/bin/env bash
# LVM 2.03.16 (Debian 12; also seen with 2.03.31 of Debian 13): "vgchange --setautoactivation n" is an error if
# autoactivation is off already, and the other changes of that command are dropped. Adding a tag that the group has
# already is no error. So the same command works once, and only once.
#
# Seen:
#   Volume group autoactivation is already no.
#   status 5, tags: first
#
# So the lvm agent adds its tag again without that option (applets/rgmanager/agents/storage/lvmowner.go).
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
lvm() { sbin/lvm "$@" --driverloaded n --nolocking --devices "$disk" --config 'backup/backup=0 backup/archive=0'; }

lvm vgcreate finding "$disk"
lvm vgchange --setautoactivation n --addtag first finding
lvm vgchange --addtag first finding
status=0
lvm vgchange --setautoactivation n --addtag second finding || status=$?
seen="status $status, tags: $(lvm vgs --noheadings -o vg_tags finding | xargs)"
echo "$seen"
[ "$seen" = "status 5, tags: first" ]
