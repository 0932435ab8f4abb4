#!/bin/sh
# The nodes of the demo have no systemd, PAM or package manager. This script
# stands in for their commands, by the name of its symlink, so that the real
# ricci can run there without touching the machine.
node=${HAOBOX_DEMO_NODE:?only for the nodes of haobox demo}

# running DAEMON: start has left a file.
running() { [ -e "$node/r/$1.job" ]; }

start() {
	running "$1" && return
	: >"$node/r/$1.job"
	(
		"$@" &
		echo $! >"$node/r/$1.job"
		wait
		rm -f "$node/r/$1.job"
	) >>"$node/$1.err" 2>&1 </dev/null &
}

# ricci limits the wait.
stop() {
	running "$1" && kill "$(cat "$node/r/$1.job")"
	while running "$1"; do sleep 0.1; done
}

on_corosync() { [ "$HAOBOX_ENGINE" = corosync ]; }
member() { cman_tool status >/dev/null 2>&1; }

start_cluster() {
	if on_corosync && ! member; then cman_tool join -n "$HAOBOX_NODE" || exit; fi
	if ccs_tool query /cluster/quorumd >/dev/null 2>&1; then start qdiskd -f --no-reboot; fi
	start fenced -D -q --join
	start rgmanager -f
}

stop_daemons() {
	stop rgmanager
	stop fenced
	stop qdiskd
}

stop_cluster() {
	stop_daemons
	if on_corosync && member; then cman_tool leave; fi
}

show() {
	daemon=${1#haobox-}
	daemon=${daemon%.*}
	case $daemon in
	modclusterd) return ;;
	ricci) printf '%s\n' UnitFileState=enabled ActiveState=active ;;
	cluster) daemon=fenced ;;
	corosync) on_corosync && member && echo ActiveState=active ;;
	esac
	running "$daemon" && echo ActiveState=active
	[ -e "$node/enabled" ] && echo UnitFileState=enabled
	echo LoadState=loaded
}

systemctl() {
	case $1 in --no-ask-password | --quiet) shift ;; esac
	if [ "$1" = show ]; then show "$4"; return; fi
	case $* in
	enable*haobox-cluster.target*) : >"$node/enabled" ;;
	disable*haobox-cluster.target*) rm -f "$node/enabled" ;;
	start*haobox-ricci*) ;;
	stop*haobox-rgmanager*haobox-fenced*) stop_daemons ;;
	start*haobox-*) start_cluster ;;
	stop*haobox-cluster.target*) stop_cluster ;;
	default) if [ -e "$node/enabled" ]; then start_cluster; fi ;;
	reboot) stop_cluster; : >"$HAOBOX_STORY/$HAOBOX_NODE.logon" ;;
	esac
}

case ${0##*/} in
systemctl) systemctl "$@" ;;
unix_chkpwd) [ "$2" = chkexpiry ] || [ "$(tr -d '\0')" = "$(cat "$HAOBOX_STORY/password")" ] || exit 7 ;;
rpm | dpkg-query) echo demo ;;
apt-get | dnf | zypper | journalctl) ;;
esac
