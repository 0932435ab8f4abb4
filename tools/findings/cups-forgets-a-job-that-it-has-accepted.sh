#!/usr/bin/env bash
# CUPS 2.4.2 (Debian 12): when lp has printed a job's ID, the spool has the document, but not yet the job's control file.
# That follows up to DirtyCleanInterval (30 s) later. A server that takes the spool over before then does not know the
# job, and gives its ID to the next one.
#
# Seen:
#   default: accepted office-1; spool d00001-001; after the takeover 0 jobs, and the next is office-1
#   DirtyCleanInterval 0: accepted office-1; spool c00001 d00001-001; after the takeover 1 jobs, and the next is office-2
#
# So the recipe in docs/guides/recipes.md sets DirtyCleanInterval=0 and SyncOnClose.
# Run it as root on Debian 12. It needs util-linux, and the libraries of D-Bus, GnuTLS and Kerberos.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download {cups,cups-daemon,cups-client,cups-core-drivers,libcups2}=2.4.2-3+deb12u11 \
		libavahi-{common,client}3 libpaper1)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc bash "$0" "$dir"
	exit
fi

cd "$1"
mount -t tmpfs none /run
libraries=("$PWD"/usr/lib/*-linux-gnu)
export PATH=$PWD/usr/sbin:$PWD/usr/bin:$PATH LD_LIBRARY_PATH=${libraries[0]}

# serve NODE SETTING starts a server that has only the folder NODE.
serve() {
	local top=$PWD/$1
	mkdir -p "$top"/{spool/tmp,cache,state}
	export CUPS_SERVER=$top/socket
	printf '%s\n' "Listen $CUPS_SERVER" 'Browsing No' "$2" >"$top/cupsd.conf"
	printf '%s\n' "ServerRoot $top" "RequestRoot $top/spool" "CacheDir $top/cache" "StateDir $top/state" "DataDir $PWD/usr/share/cups" \
		"ServerBin $PWD/usr/lib/cups" {Access,Error,Page}"Log $top/log" 'SystemGroup root' >"$top/cups-files.conf"
	printf '%s\n' '<Printer office>' 'DeviceURI file:///dev/null' 'State Idle' 'Accepting Yes' '</Printer>' >"$top/printers.conf"
	cupsd -f -c "$top/cupsd.conf" -s "$top/cups-files.conf" >&2 &
	for _ in $(seq 100); do if lpstat -p office >/dev/null 2>&1; then return; else sleep 0.1; fi; done
	tail "$top/log" >&2
	return 1
}
print() { echo text | lp -d office -H hold -o raw | grep -o 'office-[0-9]*'; }

# try NAME SETTING: a second server gets the spool as it is two seconds after a job.
try() {
	serve "$1-first" "$2"
	printf 'accepted %s; ' "$(print)"
	sleep 2
	mkdir "$1-second" && cp -a "$1-first/spool" "$1-second"
	printf 'spool %s; ' "$(cd "$1-second/spool" && echo [cd]0*)"
	serve "$1-second" "$2"
	echo "after the takeover $(lpstat -o | wc -l) jobs, and the next is $(print)"
}
seen=$(printf '%s\n' "default: $(try default '')" "DirtyCleanInterval 0: $(try eager 'DirtyCleanInterval 0')")
echo "$seen"
if [ "$seen" != "default: accepted office-1; spool d00001-001; after the takeover 0 jobs, and the next is office-1
DirtyCleanInterval 0: accepted office-1; spool c00001 d00001-001; after the takeover 1 jobs, and the next is office-2" ]; then
	echo "changed: CUPS saves its jobs at another time" >&2
	exit 1
fi
