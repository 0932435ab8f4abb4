# shellcheck shell=bash
# Sourced after case.sh by the cases of "haobox quorum disk".
. "$here/watchdog.sh"
WEB=$NET.150

fails() {
	for n in $NODES; do on "$n" sh -c 'haobox status; haobox quorum disk status; journalctl -n 15 -u haobox-qdiskd'; done
	wrong "$@"
}
types() {
	say "$1# $2"
	must "$@" </dev/null
	cat "$TMP/out.$1"
}

# pair N: of N machines with watchdogs and a path each to the disk, two are a cluster. Its service runs on n1.
pair() {
	watchdogs
	LAB_PATHS=1 machines "$1"
	NODES='n1 n2'
	types n1 'echo SECRET | haobox init web --zvm zvm --user CMANAGER --no-tls --site A'
	types n2 "$(invitation n2) --site B"
	types n1 "haobox service add web --ip $WEB/24; haobox service move web n1"
	mark
	BEGAN=$(date -d '1 second' +%s)
	sleep 1
}
invitation() { on n1 haobox node invite "$1" | tail -n 1; }

# refused NODE TEXT COMMAND: it fails, says the text, and leaves the configuration as it was.
refused() {
	local before
	before=$(settings)
	say "$1# $3"
	if logged_shell "$1" "$3" </dev/null; then fails "not refused: $3"; fi
	cat "$TMP/out.$1"
	grep -q -- "$2" "$TMP/out.$1" || fails "the refusal does not say \"$2\": $3"
	[ "$(settings)" = "$before" ] || fails "the configuration has changed: $3"
}
settings() { on n1 haobox config show | sed '/config_version/d; s/\(two_node="1"\) \(expected_votes="1"\)/\2 \1/'; }
expects() { everywhere "corosync-quorumtool -s | grep '^Expected votes: *$1'"; }
good() { types n1 "haobox status --wait-for good --timeout $((60 * slack))s"; }

# undisturbed: since "pair", n1 has kept its quorum and its service, and no node was fenced or reset.
undisturbed() {
	if on n1 journalctl --since "@$BEGAN" | grep -E 'Stopping service service:web|non-primary component'; then fails "n1 was disturbed"; fi
	nobody_fenced && ! grep -s 'watchdog resets' "$LAB_DIR/watch.log" || fails "a node was fenced or reset"
}
