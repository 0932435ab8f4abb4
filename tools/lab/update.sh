# shellcheck shell=bash
# What the cases share in which release 0.2.0 meets this build. Its protocols are incompatible with ours.
new=$LAB_BUILD
OLD=${OLD:-$(git -C "$SOURCE" log --format=%H --grep '^release: make 0\.2\.0$' | tail -n 1)}
[ -n "$OLD" ] || wrong "the history lacks release 0.2.0; run git fetch --unshallow"
previous_build
# shellcheck disable=SC2154 # from previous_build
LAB_BUILD=$old

# install_on NODE old|new
install_on() {
	local build=$new
	if [ "$2" = old ]; then build=$old; fi
	say "$1 gets the $2 files"
	"$LAB" install "$1" "$build" || wrong "the files cannot be installed on $1"
}

# documented NODE COMMAND runs a command that docs/update.md shows.
documented() {
	grep -qF "    $2" "$SOURCE/docs/update.md" || wrong "docs/update.md lacks the command \"$2\""
	say "$1# $2"
	T=120 on "$1" sh -c "$2" || wrong "on $1, \"$2\" has failed: $(on "$1" haobox status)"
}

# restart_together BUILD NODE...: each node gets the files and begins its restart. All restarts end after the last.
restart_together() {
	local n restart restarts=()
	for n in "${@:2}"; do
		install_on "$n" "$1"
		documented "$n" 'systemctl start haobox-restart' &
		restarts+=($!)
		sleep 5
	done
	for restart in "${restarts[@]}"; do wait "$restart" || wrong "a restart has failed"; done
}

# shows NODE TEXT waits until the status on a node has a line.
status_has() { on "$1" haobox status 2>&1 | tr -s ' \n' ' ' | grep -q "$2"; }
shows() {
	within 30 status_has "$@" || wrong "the status on $1 lacks \"$2\": $(on "$1" haobox status 2>&1)"
	on "$1" haobox status
}

# unharmed EVENT
unharmed() {
	nobody_fenced || wrong "after $1, a node has lost its power"
	uninterrupted s1 s2 || wrong "after $1, a server was restarted"
}
