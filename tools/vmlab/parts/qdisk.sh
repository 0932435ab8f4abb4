# shellcheck shell=bash
# A quorum disk, and the watchdog.

# qdisk_cluster DEVICE [ELEMENTS [RESOURCES]]: qdiskd feeds the guests' watchdog card, with a timeout of 15 s. Service "address" runs on n1.
# An expired watchdog switches its guest off, which spares the boot.
qdisk_cluster() {
	local n
	for n in n1 n2; do "$LAB" monitor $n watchdog_action poweroff; done
	must n1 "mkqdisk -y -c $1 -l QDISK"
	CMAN='<cman expected_votes="3"/><quorumd label="QDISK" watchdog="/dev/watchdog"/>'${2:-} \
		cluster "<service name=\"address\" autostart=\"0\"><ip address=\"$VIP/24\"/>${3:-}</service>"
	within 90 on_disk "$1" || wrong "expected both nodes on the disk, seen: $(journal n1 qdiskd 3)"
	for n in n1 n2; do
		[ "$(watchdog $n)" = "active 15" ] || wrong "expected a watchdog with 15 s on $n, seen \"$(watchdog $n)\""
	done
	must n1 clusvcadm -e address -m n1
}

on_disk() { on n1 "haobox quorum disk show $1 | tr -d '\n' | grep -E 'Master.*Running|Running.*Master'"; }

# watchdog NODE prints what its kernel says of the card, as "active 15".
watchdog() { on "$1" 'cd /sys/class/watchdog/watchdog0; cat state timeout | xargs'; }

# gone NODE: its emulator has ended.
gone() { ! "$LAB" monitor "$1" 'info name' 2>/dev/null; }

# both_reset WHAT: their watchdogs do it, not z/VM. The limit is twice the timeout.
both_reset() {
	local n began=$SECONDS
	for n in n1 n2; do
		within 30 gone $n || wrong "expected the watchdog to reset $n after $1, seen: $(journal $n qdiskd 5)"
	done
	say "both nodes were reset within $((SECONDS - began)) s after $1"
	if grep logoff "$LAB_DIR/power.log"; then wrong "expected the watchdogs to reset the nodes, but a node was fenced"; fi
}
