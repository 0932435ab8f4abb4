#!/usr/bin/env bash
# dpkg 1.21.23 (Debian 12): one package diverts a file of another, and has a symlink in its place. Each package
# verifies by itself. Verified in one run, the link is checked against the checksum of the other package's file.
#
# Seen:
#   theirs:
#   ours:
#   theirs ours: ?M5??????   /bin/agent
#
# So tools/lab/managers.sh verifies one package at a time, and docs/guides/install.md says so.
# Run it as root on Debian 12. It installs only into a temporary folder.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir -p root/var/lib/dpkg {theirs,ours}/{DEBIAN,bin}
echo theirs | tee theirs/bin/agent >theirs/bin/other
echo ours >ours/bin/program
ln -s program ours/bin/agent
for name in theirs ours; do
	printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: x <x@example.com>\nDescription: x\n' $name >$name/DEBIAN/control
	(cd $name && find bin -type f -exec md5sum {} + >DEBIAN/md5sums)
	dpkg-deb --build $name $name.deb >/dev/null
done
run() { dpkg --root "$dir/root" --log /dev/null "$@"; }
run -i theirs.deb >/dev/null
dpkg-divert --root "$dir/root" --quiet --package ours --rename --add /bin/agent
run -i ours.deb >/dev/null

theirs=$(run --verify theirs) ours=$(run --verify ours) both=$(run --verify theirs ours)
printf '%s\n' "theirs: $theirs" "ours: $ours" "theirs ours: $both"
if [ -n "$theirs$ours" ] || [ -z "$both" ]; then
	echo "changed: dpkg says the same in one run as in two" >&2
	exit 1
fi
