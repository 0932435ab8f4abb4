#!/usr/bin/env bash
# The steps source this file, which adds to the case library of tools/lab what it takes to write a page. A step prints its
# part of the report on standard output and its progress on standard error. The first failed check ends it.
guests=tools/mainframe/guests
# The guests outlive a step, and step 0 installs haobox.
case_lab=$guests LAB_KEEP=1 LAB_BUILD=none
. tools/lab/case.sh
set -eEuo pipefail
shopt -s inherit_errexit
export LC_ALL=C
dir=$LAB_DIR POWER=0
# Seconds that one command or one wait may take. A boot on a busy computer takes 100.
limit=${MAINFRAME_WAIT:-300}
case_limit=$limit case_pause=2
# The token timeout in seconds: twice the default, because three guests share two cores.
export token=20
trap 'echo "${BASH_SOURCE[0]}:$LINENO: failed: $BASH_COMMAND" >&2' ERR

fail() {
	echo "${0##*/}:${BASH_LINENO[-2]}: $*" >&2
	exit 1
}

# paragraph TEXT...: a paragraph of the page.
paragraph() { printf '\n%s\n\n' "$*" | fold -s -w 130 | sed 's/ $//'; }
indent() { expand | sed 's/^/    /; s/ *$//'; }

# Step 7 replaces these three and "on", for containers.
client() { $guests client "$@"; }
freeze() { $guests freeze "$1"; }
logoff() { $guests zvm logoff "$1" >/dev/null; }

# show GUEST TEXT [STATUS]: puts a command and its output on the page, and the output
# into $output. It must end with STATUS (0).
show() {
	local status=0
	say "$1# $2" >&2
	output=$(on "$1" "$2") || status=$?
	printf '%s\n' "$1# $2" ${output:+"$output"} | indent
	[ "$status" = "${3:-0}" ] || fail "exit status $status, expected ${3:-0}: $output"
}

# show_both TEXT: runs a command on both nodes at once.
show_both() {
	local first
	show CNODE1 "$1" >"$dir/first" &
	first=$!
	show CNODE2 "$1" >"$dir/second"
	wait $first
	cat "$dir/first" "$dir/second"
}

# expect PATTERN...: $output has lines that match, in this order.
expect() {
	local pattern line rest=$output
	for pattern in "$@"; do
		line=$(grep -n -m 1 -E -- "$pattern" <<<"$rest") || fail "\"$pattern\" is missing or out of order in: $output"
		rest=$(tail -n "+$((${line%%:*} + 1))" <<<"$rest")
	done
}

# await COMMAND...: repeats a command until it succeeds.
await() {
	say "waiting: $*" >&2
	within "$limit" "$@" || fail "gave up after $limit s: $*: $(cat "$TMP/attempt")"
}
within_once() { ("$@") >"$TMP/attempt" 2>&1; }

# whole waits until both nodes can run services. It polls a file, because each
# systemctl takes half a second from a guest that boots.
whole() {
	local node
	for node in CNODE1 CNODE2; do
		await on $node 'test -L /run/systemd/units/invocation:haobox-rgmanager.service'
		on $node 'systemctl start haobox-rgmanager' # only waits for the start that is under way
	done
	await on CNODE1 'clustat | grep -c "CNODE.* Online" | grep -x 2'
}

boot_id() { on "$1" 'cat /proc/sys/kernel/random/boot_id'; }
logoffs_are() { [ "$(logoffs)" = "$1" ]; }
last_logoff() { awk '$3 == "logoff" {t = $1} END {print t}' "$dir/power.log"; }

# journal GUEST SINCE: "TIME PROGRAM: TEXT", in Unix seconds of this computer. An
# emulated clock starts up to a second late; the fastest of five readings corrects it.
journal() {
	local time offset
	offset=$(on "$1" 'for i in 1 2 3 4 5; do date +%s.%N; done' | while read -r time; do echo "$EPOCHREALTIME $time"; done |
		awk 'NR == 1 || $1 - $2 < d {d = $1 - $2} END {print d}')
	on "$1" "journalctl -q --no-hostname -o short-unix --since @$((${2%.*} - 5))" |
		awk -v d="$offset" -v since="$2" '$1 + d >= since {$1 = sprintf("%.3f", $1 + d); sub(/\[[0-9]+\]/, "", $2); print}'
}

# excerpt GUEST SINCE PATTERN ["TIME TEXT"]: like show, for the matching lines of the journal,
# merged with what z/VM did. Times are seconds after SINCE.
excerpt() {
	output=$({
		journal "$1" "$2" | grep -E -- "$3"
		if [ $# = 4 ]; then echo "$4"; fi
		awk -v since="$2" '$1 >= since {print $1, "z/VM:", $2, ($3 == "logoff" ? "is off: its emulator has ended" : "is logged on")}' "$dir/power.log"
	} | sort -s -n -k 1,1 | awk -v since="$2" '{$1 = sprintf("%5.1f s ", $1 - since); print}')
	indent <<<"$output"
}

# beside LEFT RIGHT: two files as columns, the manual's and ours.
beside() {
	paste <(printf 'THE MANUAL\n' && cat "$1") <(printf 'THIS RUN\n' && cat "$2") |
		awk -F '\t' '{l[NR] = $1; r[NR] = $2; if (length($1) > w) w = length($1)} END {for (i = 1; i <= NR; i++) printf "%-" w "s | %s\n", l[i], r[i]}' | indent
}

# ---- the web service, as a client sees it ----------------------------------------

page=http://172.17.16.3/

# sign_pages makes each node's Apache name the node in a header.
sign_pages() {
	local node
	for node in CNODE1 CNODE2; do
		on $node "ln -sf ../mods-available/headers.load /etc/apache2/mods-enabled/
			printf 'ServerName $node\nHeader set X-Node $node\n' >/etc/apache2/conf-enabled/node.conf"
	done
}

served_by() { client curl --noproxy '*' -fsSi -m 5 $page | tr -d '\r\n' | grep "X-Node: $1.*Cluster Test Page"; }

# failover NAME NODE COMMAND...: the command makes the service move to NODE. A client asks
# twice a second; the time from the old owner's last answer to NODE's first one
# goes into the file NAME.outage. $began is when the command was given.
failover() {
	local asker
	: >"$dir/answers"
	client timeout --foreground "$limit" bin/tools/labtool pages $page X-Node "$2" >"$dir/answers" &
	asker=$!
	await test -s "$dir/answers"
	export began=$EPOCHREALTIME
	"${@:3}"
	wait $asker || fail "$2 did not serve the page within $limit s"
	awk '{gap = $1 - last; last = $1} END {printf "%.1f s\n", gap; exit NR < 2}' "$dir/answers" >"$dir/$1.outage"
	await served_by "$2"
}
