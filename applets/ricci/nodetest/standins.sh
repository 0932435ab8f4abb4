#!/bin/sh
# This script stands in for the foreign programs that ricci calls, by the name of
# its symlink. TestRicci in applets/ricci/cmd/ricci runs the same calls against the real ones.
run=$HAOBOX_ROOT/run

running() { [ -e "$run/$1.job" ]; }

start() {
	running "$1" && return
	: >"$run/$1.job"
	(
		"$@" &
		echo $! >"$run/$1.job"
		wait
		rm -f "$run/$1.job"
	) >>"$HAOBOX_ROOT/$1.err" 2>&1 </dev/null &
}

# The caller limits the wait.
stop() {
	while running "$1" && [ ! -s "$run/$1.job" ]; do sleep 0.02; done
	running "$1" && kill "$(cat "$run/$1.job")"
	while running "$1"; do sleep 0.02; done
}

systemctl() {
	case $1 in --no-ask-password | --quiet) shift ;; esac
	case $* in
	show*)
		echo LoadState=loaded
		case $4 in
		haobox-cluster.target | haobox-fenced.service) running fenced && echo ActiveState=active ;;
		haobox-rgmanager.service) running rgmanager && echo ActiveState=active ;;
		esac
		;;
	start*haobox-cluster.target*)
		start fenced -D -q --join
		start rgmanager -f
		;;
	stop*haobox-cluster.target* | stop*haobox-rgmanager.service*haobox-fenced.service*)
		stop rgmanager
		stop fenced
		;;
	esac
	return 0
}

case ${0##*/} in
systemctl) systemctl "$@" ;;
unix_chkpwd) [ "$2" = chkexpiry ] || [ "$(tr -d '\0')" = "$RICCI_PASSWORD" ] || exit 7 ;;
rpm) echo 1 ;;
dnf) [ ! -e "$run/dnf.stuck" ] || { echo "Error: no repository answers" >&2; exit 1; } ;;
journalctl | systemd-run) ;;
esac
