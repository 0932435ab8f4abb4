# shellcheck shell=bash
# Applications that use up the memory of n1. "shop" is a unit, and "batch" is a server that an init script starts.
# shellcheck disable=SC2016 # for the guests' shell

BATCH=10.88.0.101
HUNGRY='/usr/bin/python3 /usr/local/lib/hungry.py'
HUNGER=${HUNGER:-75} # seconds in which small workers keep coming
PATIENCE=60          # seconds for the node to get over it afterwards
THRASHING=25000      # pages, which is 100 MB
DAEMONS='corosync haobox-fenced haobox-rgmanager haobox-agents haobox-luci'

hungry_cluster() {
	local n
	cat >"$TMP/batch" <<-END
		#!/bin/sh
		case \$1 in
		start) start-stop-daemon -S -o -b -m -p /run/batch.pid -a $HUNGRY serve batch $BATCH ;;
		stop) start-stop-daemon -K -o -R KILL/30 -p /run/batch.pid ;;
		status)
			if mv /run/eat.check /run/eaten 2>/dev/null; then exec $HUNGRY eat \$(cat /run/eaten); fi
			start-stop-daemon -T -p /run/batch.pid ;;
		esac
	END
	sed -i 's,-a /usr/bin/python3,& --,' "$TMP/batch"
	for n in $NODES; do
		"$LAB" put "$n" "$here/hungry.py" /usr/local/lib/hungry.py
		"$LAB" put "$n" "$TMP/batch" /usr/local/bin/batch
	done
	both "chmod +x /usr/local/bin/batch; systemctl stop 'postgresql*'
		printf '[Service]\nExecStart=$HUNGRY serve shop $VIP\n' >/etc/systemd/system/shop.service"
	METHOD=$STAYS_OFF cluster "<service name=\"shop\" autostart=\"0\" recovery=\"restart\"><ip address=\"$VIP/24\"/>
			<systemd name=\"shop\" unit=\"shop\"/></service>
		<service name=\"batch\" autostart=\"0\" recovery=\"restart\"><ip address=\"$BATCH/24\"/>
			<script name=\"batch\" file=\"/usr/local/bin/batch\"><action name=\"status\" depth=\"*\" interval=\"5\"/></script></service>"
	must n1 'clusvcadm -e shop -m n1; clusvcadm -e batch -m n1; systemctl start haobox-luci haobox-ricci haobox-ricci-worker'
	must n1 'echo 1 >/proc/sys/kernel/sysrq'
	# The guest's disk is in this computer's memory. Pages that the kernel drops should come back as slowly as from a SAN.
	"$LAB" monitor n1 'block_set_io_throttle virtio0 100000000 0 0 1000 0 0'
	within 120 both_serve || skip "the services do not answer"
	on n1 'free -m; for unit in '"$DAEMONS"' shop; do
		pid=$(systemctl show -P MainPID $unit); echo $unit $(grep VmRSS /proc/$pid/status) score $(cat /proc/$pid/oom_score_adj); done'
	# The server has neither the priority nor the score of rgmanager.
	must n1 'pid=$(cat /run/batch.pid); [ $(ps -o ni= -p $pid) = 0 ] && [ $(cat /proc/$pid/oom_score_adj) = 0 ]'
	SETTLED=$(daemons)
	mark
}

page() { "$LAB" client curl -sf -m 3 --noproxy '*' "http://$1/"; }
both_serve() { page "$VIP" && page "$BATCH"; }

# daemons prints what changes with each restart of one.
daemons() { on n1 "systemctl show -P InvocationID $DAEMONS" | xargs; }

# victims prints the names of all processes that the kernel of n1 has killed for lack of memory. The console outlives a fencing.
victims() { sed -n 's/.*Killed process [0-9]* (\([^)]*\)).*/\1/p' "$LAB_DIR/n1.console"; }
more_victims() { fenced n1 || [ "$(victims | wc -l)" -gt "$1" ]; }
# is_fed also stops an outsider, which would be restarted. A node that thrashes gets to that only after some kills.
is_fed() { T=20 on n1 "systemctl stop 'outsider-*'; ! pgrep -f 'hungry.py ea[t]' && [ \$(pgrep -cf 'hungry.py serv[e]') -le 2 ]"; }
fed_or_fenced() { fenced n1 || is_fed; }
# kills_until_fed calls the OOM killer by SysRq. It chooses its victim as it always does.
kills_until_fed() { "$LAB" monitor n1 'sendkey alt-sysrq-f' && slack=1 fed_or_fenced; }
is_well() { both_serve && on n1 'haobox status' && [ "$(state n1 shop) $(state n1 batch)" = 'n1 started n1 started' ]; }

# refaults prints how often n1 has had to read a page again that it had dropped or swapped out.
refaults() { on n1 'grep ^workingset_refault /proc/vmstat' | awk '{n += $2} END {print n}'; }

# starves WHO HOW [COMMAND...]: shop, batch, its check or an outsider uses up the memory, as hungry.py describes. The command
# runs during the shortage. One process is always killed. With many, the kernel may drop pages and read them again for a
# quarter of an hour instead, so they end by themselves. If even that gets nowhere, the kernel is told to kill.
starves() {
	local before began=$SECONDS what="$1 ($2)" order="$2 $HUNGER" killed ours reread
	before=$(victims | wc -l) reread=$(refaults)
	case $1 in
	outsider) must n1 "systemd-run -q -p OOMPolicy=continue -p Restart=on-failure -u outsider-$2 $HUNGRY eat $order" ;;
	*) must n1 "echo $order >/run/order; mv /run/order /run/eat.$1" ;;
	esac
	if [ "$2" = many ]; then
		sleep $((HUNGER * 2 / 3))
	else
		within 300 more_victims "$before" || wrong "expected $what to use up the memory, seen no kill"
		say "$what: the first kill came after $((SECONDS - began)) s"
	fi
	"${@:3}"
	if ! slack=1 within "$PATIENCE" fed_or_fenced; then # A node that has got over it answers at once.
		say "$what: the kernel is still thrashing, and is told to kill"
		within 300 kills_until_fed
	fi
	killed=$(victims | tail -n +$((before + 1)) | sort | uniq -c | xargs)
	ours=$(victims | grep -E 'corosync|haobox|fenced|rgmanager|ricci|luci' | sort -u | xargs)
	[ -z "$ours" ] || wrong "expected only applications killed by $what, seen $ours, and $(logoffs) fencings"
	nobody_fenced || wrong "expected no fencing for $what, seen: $(journal n2 . 8)"
	within 180 is_well || wrong "expected both services on n1 after $what, seen: $(on n1 haobox status; journal n1 . 20)"
	[ "$(daemons)" = "$SETTLED" ] || wrong "expected no restart of a daemon for $what, seen: $(on n1 'journalctl -b _PID=1 | tail -n 20')"
	reread=$(($(refaults) - reread))
	[ -n "$killed" ] || [ "$reread" -gt "$THRASHING" ] || wrong "expected $what to use up the memory, seen $reread pages read again"
	say "$what: all is well after $((SECONDS - began)) s; pages read again: $reread; killed: ${killed:-nothing}"
}

# restarts_batch: rgmanager starts programs during the shortage.
restarts_batch() { for _ in 1 2 3; do slack=1 T=60 on n2 clusvcadm -R batch; done; }

all_starve() {
	starves shop one
	starves batch one
	starves check one
	starves outsider one
	starves shop many
	starves batch many
	starves outsider many restarts_batch
	on n1 "for unit in $DAEMONS; do"' echo $unit has waited for $(cut -d " " -f 12 /proc/$(systemctl show -P MainPID $unit)/stat) pages; done'
	say "corosync has missed its token $(on n2 'journalctl -u corosync' | grep -c 'Token has not been received') times"
}
