#!/usr/bin/env bash
# Linux 7.3, with a file system from e2fsprogs 1.47.0: "mount -o ro,noload" writes to an ext4 that was not unmounted, if a
# deleted file was still open. mount(8) recommends these options "to prevent this kind of write access". They skip the
# journal, but the kernel still frees the orphan. Only a read-only device keeps it from that.
#
# Seen:
#   --setro: unchanged
#   --setrw: changed
#
# So haobox makes a disk read-only while it mounts it for a look (applets/rgmanager/agents/storage/fsvisit.go).
# Run it as root on Debian 12. It needs loop devices, and tests the running kernel.
set -euo pipefail
dir=$(mktemp -d) disk=
trap 'exec 3<&-; umount -q "$dir/m" || true; [ -z "$disk" ] || { blockdev --setrw "$disk"; losetup -d "$disk"; }; rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq -o APT::Sandbox::User=root download 'e2fsprogs=1.47.0-2*'
dpkg-deb -x e2fsprogs*.deb .
mkdir m
truncate -s 32M live
sbin/mke2fs -q -t ext4 live
mount -o loop live m
exec 3>m/open
rm m/open
fsfreeze -f m
fsfreeze -u m
cp live before # This is what a power cut would leave.
cp before after
exec 3<&-
umount m

disk=$(losetup -f --show after)
for flag in --setro --setrw; do
	blockdev "$flag" "$disk"
	mount -o ro,noload "$disk" m
	umount m
	if cmp -s before after; then echo "$flag: unchanged"; else echo "$flag: changed"; fi
done | tee seen
[ "$(xargs <seen)" = "--setro: unchanged --setrw: changed" ]
