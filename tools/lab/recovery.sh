# shellcheck shell=bash
# shellcheck disable=SC2153 # case.sh sets LAB_DIR
# For the cases that type docs/guides/recovery.md. Source it after case.sh and copies.sh.
export LAB_UNWATCHED=1 LAB_DISK=16 # The disk "quorum" has that size, and can take a copy of the data.
URL=http://$NET.150/
declare -A machine_of # A prompt of the page stands for the machine of that name, unless it is in here.
commands=()

# section HEADING reads the commands up to the next heading, with the lab's names.
section() {
	mapfile -t commands < <(sed -nE "/^#+ $1\$/,/^#/s/^    ([a-z0-9]+)# /\1 /p" "$SOURCE/docs/guides/recovery.md" |
		sed -E "s/ +#.*//; s/(TEST|DR)1/N3/; s/(TEST|DR)2/N4/; s/vm2.example.org/$NET.2/")
}

# attempt [SED] types the next command, with that mistake, and answers its question.
attempt() {
	local prompt command answer=y first=
	read -r prompt command < <(sed "${1:-}" <<<"${commands[0]}")
	case $command in
	'') wrong "the page has too few commands" ;;
	*TOKEN) command=$(grep -o 'haobox join .*' "$TMP/out" | tail -n 1) ;;
	*password=*) answer=OTHER ;;
	*'cluster backup'* | *'cluster restore'*) first="passphrase\\n" ;;
	esac
	T=150 run "${machine_of[$prompt]:-$prompt}" "cd /root; printf '$first${ANSWER:-$answer}\\n' | { $command; }"
}
advance() { commands=("${commands[@]:1}"); }
type_next() {
	attempt '' || wrong "${commands[0]}: $(tail -n 1 "$TMP/out")"
	advance
}
type_rest() {
	type_next
	while [ "${#commands[@]}" != 0 ]; do type_next; done
}

# refused TEXT [SED]: the attempt fails, and says that.
refused() { if attempt "${2:-}" || ! grep -q -- "$1" "$TMP/out"; then wrong "${commands[0]} does not fail with \"$1\""; fi; }

# production builds the page's cluster, with shop on n2, and makes the backup. z/VM has a second user, for the test.
production() {
	local k
	with_sysinfo
	for k in 1 2 3 4; do guest_is "n$k" "N$k"; done
	machines 2
	new_zvm 1 N1,N2,N3=off,N4=off CMANAGER:SECRET HAOTEST:OTHER
	touch "$LAB_DIR"/{client.log,cluster}
	must n1 "mount /dev/data /mnt; echo orders >/mnt/index.html; umount /mnt
		echo SECRET | haobox init web --zvm zvm --user CMANAGER --no-tls"
	must n2 "$(on n1 haobox node invite n2 | tail -n 1)"
	must n1 "haobox service add shop --yes --ip $NET.150/24 --fs /dev/data:/var/www/html --unit apache2"
	on n2 mountpoint -q /var/www/html || must n1 "haobox service move shop n2"
	section 'Back up'
	type_rest
	cp "$LAB_DIR/n1/upper/root/web.tar.gz" "$TMP/"
	mark
}

# new_zvm HOST GUESTS USER:PASSWORD... replaces the lab's z/VM by one with the address .HOST.
new_zvm() {
	local pid users=("${@:3}")
	read -r pid _ <"$LAB_DIR/zvm.pid"
	kill "$pid"
	within 10 test ! -e "/proc/$pid/exe" || wrong "z/VM does not end"
	ip -n "$LAB_NAME" address replace "$NET.$1/24" dev br0
	nsenter --net="/run/netns/$LAB_NAME" "$LAB_BUILD/usr/sbin/smapid" --listen "tcp:$NET.$1:44444" --guests "$2" \
		"${users[@]/#/--authorize-fencing=}" --hook-limit 2m --control "$LAB_DIR/zvm.sock" \
		--on-log{off,on}="$LAB hook \"\$1\" \"\$2\"" >>"$LAB_DIR/zvm.log" 2>&1 &
	echo "$! $(cut -d ' ' -f 22 "/proc/$!/stat")" >"$LAB_DIR/zvm.pid"
	within 10 "$LAB" client bash -c ": </dev/tcp/$NET.$1/44444" 2>/dev/null || wrong "z/VM does not start"
}

# save_disk NODE keeps a machine's system disk. load_disk NODE TARGET puts it into a guest that is off, and new_disk
# TARGET gives that a new installation with the backup.
save_disk() { tar -C "$LAB_DIR/$1/upper" --exclude ./var/log/journal --exclude ./etc/_sysinfo -cf "$TMP/$1.tar" .; }
load_disk() { erase_disk "$2" && tar -C "$LAB_DIR/$2/upper" --numeric-owner -xf "$TMP/$1.tar"; }
new_disk() { erase_disk "$1" && install -D -m 600 "$TMP/web.tar.gz" "$LAB_DIR/$1/upper/root/web.tar.gz"; }
erase_disk() { rm -rf "${LAB_DIR:?}/$1/upper" && guest_is "$1" "${1^^}"; }

# boots_as MACHINE NODE [COMMANDS]: at each boot, the machine takes that node's host name, and runs the commands.
boots_as() {
	local units=$LAB_DIR/$1/upper/etc/systemd/system
	mkdir -p "$units/sysinit.target.wants"
	printf '[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n[Service]\nType=oneshot\nExecStart=sh -ec "%s"\n' \
		"hostname $2; ${3:-}" >"$units/lab-name.service"
	ln -sf ../lab-name.service "$units/sysinit.target.wants/"
}

# stands_in MACHINE NODE: it also takes the node's address. It keeps its own only for production's z/VM.
stands_in() {
	local own=$NET.1${1#n}
	boots_as "$1" "$2" "ip -4 addr flush eth0; ip addr add $NET.1${2#n}/24 dev eth0; ip addr add $own dev lo; ip route add $NET.1 dev eth0 src $own"
}

power_on() {
	local n
	for n in "$@"; do
		[[ $NODES == *$n* ]] || NODES+=" $n"
		switch_on "$n" && within 60 on "$n" systemctl -q is-active basic.target || wrong "$n does not boot"
	done
}

# serves COMMAND...: a client that is started with that command gets production's data.
serves() { [ "$("$@" curl -s -m "$((3 * slack))" "$URL")" = orders ]; }
is_healthy() { run "$1" "haobox status --wait-for good --timeout $((60 * slack))s" || wrong "the cluster of $1 is not healthy"; }

# watch_production starts a client. undisturbed: that has lost no request, and production has lost no guest.
watch_production() {
	while sleep 1; do serves "$LAB" client || say "a request was lost" >>"$LAB_DIR/client.log"; done &
}
undisturbed() {
	if [ -s "$LAB_DIR/client.log" ] || ! serves "$LAB" client; then wrong "production's client has lost a request"; fi
	if fenced n1 || fenced n2; then wrong "a guest of production was logged off"; fi
	is_healthy n1
}

# disaster ends both nodes and their z/VM. The new z/VM has another address and another password.
disaster() {
	"$LAB" crash n1 && "$LAB" crash n2
	new_zvm 2 "$1" CMANAGER:OTHER
}

# recovered MACHINE MACHINE: the client gets its data, also after the machine that serves it has hung.
recovered() {
	local owner=$1
	is_healthy "$1"
	within 20 serves "$LAB" client || wrong "the client does not get its data"
	nobody_fenced || wrong "a guest was logged off during the recovery"
	on "$1" mountpoint -q /var/www/html || owner=$2
	"$LAB" freeze "$owner"
	within 60 fenced "$owner" && within 60 serves "$LAB" client || wrong "the recovered cluster does not fail over"
}
