#!/usr/bin/env bash
# systemd 252 (Debian 12) and 257 (Debian 13): a running unit that is masked loses its KillMode=process. Its next stop
# then ends every process in its control group. pacemaker.service relies on that setting, so "systemctl mask --now
# pacemaker" ends the servers that its agents have started, even in maintenance.
#
# Seen:
#   stop, then mask: the server runs
#   mask, then stop: the server has ended
#   mask --now: the server has ended
#
# So "haobox config import --adopt" stops Pacemaker before it masks it, and checks KillMode first.
# Run it as root on a machine that systemd has booted. It adds one unit below /run, and removes it again.
set -euo pipefail

unit=finding-$$.service pidfile=/run/finding-$$.pid
trap 'systemctl -q unmask "$unit"; rm -f "/run/systemd/system/$unit" "$pidfile"; systemctl daemon-reload' EXIT
cat >"/run/systemd/system/$unit" <<X
[Service]
KillMode=process
ExecStart=/bin/sh -c 'setsid sleep 60 & echo \$\$! >$pidfile; exec sleep 60'
X

# try COMMAND...: each is a command of systemctl. Prints what has become of the unit's server.
try() {
	local command
	rm -f "$pidfile"
	systemctl -q unmask "$unit"
	systemctl start "$unit"
	until [ -s "$pidfile" ]; do sleep 0.1; done
	# shellcheck disable=SC2086 # a list of words
	for command in "$@"; do systemctl -q $command "$unit"; done
	sleep 1
	if kill "$(cat "$pidfile")" 2>/dev/null; then echo runs; else echo has ended; fi
}
systemctl --version | head -n 1
first=$(try stop mask) second=$(try mask stop) third=$(try 'mask --now')
printf '%s: the server %s\n' 'stop, then mask' "$first" 'mask, then stop' "$second" 'mask --now' "$third"
if [ "$first; $second; $third" != "runs; has ended; has ended" ]; then
	echo "changed: a masked unit keeps its KillMode" >&2
	exit 1
fi
