# shellcheck shell=bash
# For the cases that type README.md at a terminal, on two machines that have no haobox yet. Source it after case.sh.
# The machines have the README's names and addresses, and z/VM has its user and uses TLS. Only the architecture differs.
# TestReadme_Commands looks for the calls of "types" and "readme_command", so write their last argument in single quotes.
export LAB_NET=10.0.0 LAB_BARE=1 LAB_UNDECLARED=1 LAB_UNWATCHED=1 LAB_ZVM=$TMP/zvm.yaml
NET=$LAB_NET
password=SECRET architecture=$(dpkg --print-architecture)
command_limit=150 # seconds

# readme_command BEGIN prints the command that begins so, without its prompt and its comment.
readme_command() {
	sed -e :a -e '/\\$/{N;s/\\\n *//;ba' -e '}' "$SOURCE/README.md" |
		sed -nE 's/^    (\w+# )?//p; s/^[^`]*`([^`]*)`.*/\1/p' | sed 's/  *# .*//' | grep -m 1 "^$1"
}

# new_machines AUTHLIST boots n1 and n2, with the packages and ca.pem in /root. The file has the rights of the z/VM user.
new_machines() {
	local n other
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=vm.example.org \
		-addext subjectAltName=DNS:vm.example.org -keyout "$TMP/key" -out "$TMP/ca.pem" 2>/dev/null || wrong "openssl makes no certificate"
	printf '%s\n' "listen: tls:$NET.1:44444" 'tls: {cert: ca.pem, key: key}' 'guests: [N1, N2]' \
		"users: [{name: HAO, password: $password}]" "authlist_file: $1" >"$LAB_ZVM"
	# Packing builds in the checkout, so one case does it at a time.
	HAOBOX_PACK_LEVEL=0 flock "$SOURCE/tools/pack" "$SOURCE/tools/pack" 1.0 "$TMP/packages" "$(uname -m)=$LAB_BUILD/usr/sbin/haobox" ||
		wrong "the packages cannot be built"
	# "make packages" builds for other machines too. A command whose pattern matches their packages must fail.
	for other in amd64 ppc64el s390x; do touch "$TMP"/packages/haobox{,-bin}_1.0_$other.deb; done

	machines 2
	touch "$LAB_DIR/client.log"
	mkdir "$LAB_DIR/shared/copied"
	cp "$TMP"/packages/*.deb "$TMP/ca.pem" "$LAB_DIR/shared/copied/"
	echo "$NET.1 vm.example.org" >>"$LAB_DIR/hosts" # Each boot installs this file.
	for n in $NODES; do "$LAB" put "$n" "$LAB_DIR/hosts" /etc/hosts; done
	both 'ln -s /lab/copied/* /root/; ! command -v haobox'
	mark
}

# answer SCREEN prints the answer to each question that appears in that file, until SCREEN.status exists.
answer() {
	local screen answered=-1 line_ends
	until [ -e "$1.status" ]; do
		screen=$(cat "$1" && echo .) # The dot keeps a final newline.
		line_ends=${screen//[^$'\n']/}
		if [ "${#line_ends}" != "$answered" ]; then
			case ${screen##*$'\n'} in
			*'[y/N] .' | *'[Y/n] .') echo y && answered=${#line_ends} ;;
			*[Pp]assword*:*) echo "$password" && answered=${#line_ends} ;;
			esac
		fi
		sleep "$case_pause"
	done
}

# at_terminal NODE COMMAND runs it in /root, and answers its questions. It must succeed. $TMP/screen has what it has printed.
at_terminal() {
	say "$1# $2"
	rm -f "$TMP/screen.status"
	: >"$TMP/screen"
	answer "$TMP/screen" | {
		T=$command_limit on "$1" env -C /root SHELL=/bin/bash TERM=dumb script -qec "set -o pipefail; $2" /dev/null >"$TMP/screen" 2>&1
		echo $? >"$TMP/screen.status"
	}
	sed -i 's/\r$//' "$TMP/screen"
	sed 's/^/    /' "$TMP/screen"
	[ "$(cat "$TMP/screen.status")" = 0 ] || wrong "on $1, \"$2\" has failed: $(tail -n 3 "$TMP/screen")"
}

# types NODE BEGIN types the README's command that begins so.
types() {
	local command
	command=$(readme_command "$2") || wrong "README.md has no command \"$2\""
	at_terminal "$1" "${command//_s390x/_$architecture}"
}

# boot_id NODE prints a value that is new after each boot. The kernel's own would be that of this computer.
boot_id() { on "$1" systemctl show --value -p UserspaceTimestampMonotonic; }

# expect_reboot NODE BOOT_ID: z/VM has logged off only that guest, and it has booted again.
expect_reboot() {
	{ fenced "$1" && [ "$(logoffs)" = 1 ]; } || wrong "expected one logoff of $1, seen: $(cat "$LAB_DIR/power.log")"
	"$LAB" wait "$1" $((60 * slack)) || wrong "$1 has not come back"
	[ "$(boot_id "$1")" != "$2" ] || wrong "$1 has not rebooted"
}
