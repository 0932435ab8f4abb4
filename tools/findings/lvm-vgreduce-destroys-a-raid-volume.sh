#!/usr/bin/env bash
# LVM 2.03.16 (Debian 12): "vgreduce --removemissing --mirrorsonly --force" does not check how many legs a RAID volume can lose.
# On a machine that sees one disk of a RAID 5 of three, it replaces both other legs with errors. They stay so when the disks are back.
#
# Seen:
#   legs: linear error error
#
# So the lvm agent counts the missing legs first (applets/rgmanager/agents/storage/lvm.go).
# Run it as root on Debian 12. It needs loop devices, and no device mapper.
set -euo pipefail
dir=$(mktemp -d) disks=()
trap '[ ${#disks[@]} = 0 ] || losetup -d "${disks[@]}"; rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq -o APT::Sandbox::User=root download lvm2=2.03.16-2 {libdevmapper-event1.02.1,libdevmapper1.02.1}=2:1.02.185-2 libaio1 libedit2
for deb in *.deb; do dpkg-deb -x "$deb" .; done
for i in 0 1 2; do
	truncate -s 32M $i
	disks+=("$(losetup -f --show $i)")
done
export LD_LIBRARY_PATH LVM_SYSTEM_DIR=$dir/none
LD_LIBRARY_PATH=$(printf '%s:' "$dir"/{usr/,}lib/*-linux-gnu)
all=${disks[0]},${disks[1]},${disks[2]}
lvm() { sbin/lvm "$@" --driverloaded n --nolocking --devices "${visible:-$all}" --config 'backup/backup=0 backup/archive=0'; }

# Without the device mapper, lvcreate makes no RAID volume. So it makes the legs, and the metadata is edited.
lvm vgcreate finding "${disks[@]}"
for i in 0 1 2; do
	for part in image meta; do lvm lvcreate -y -an -Zn -l 1 -n "LEG${part}_$i" finding "${disks[i]}"; done
done
lvm vgcfgbackup -f metadata finding
raid='data { id = "aaaaaa-aaaa-aaaa-aaaa-aaaa-aaaa-aaaaaa" status = ["READ", "WRITE", "VISIBLE"] flags = [] segment_count = 1'
raid+=' segment1 { start_extent = 0 extent_count = 2 type = "raid5" device_count = 3 stripe_size = 128 region_size = 4096'
raid+=' raids = ["data_rmeta_0", "data_rimage_0", "data_rmeta_1", "data_rimage_1", "data_rmeta_2", "data_rimage_2"] } }'
sed -i -e 's/LEG\(image\|meta\)/data_r\1/' -e 's/"WRITE", "VISIBLE"/"WRITE"/' -e "s/logical_volumes {/& $raid/" metadata
lvm vgcfgrestore -y -f metadata finding

visible=${disks[0]} lvm vgreduce --removemissing --mirrorsonly --force finding
seen="legs: $(lvm lvs -a --noheadings -o segtype -S 'lv_name =~ rimage' finding | xargs)"
echo "$seen"
[ "$seen" = "legs: linear error error" ]
