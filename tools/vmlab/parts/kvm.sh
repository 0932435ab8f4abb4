# shellcheck shell=bash
# The nodes as guests of libvirt, with a web page that has the name of its node.

# kvm_machines: instead of "machines". The nodes have nothing of a cluster, not even a key.
kvm_machines() {
	export VMLAB_HYPERVISOR=libvirt VMLAB_PACKAGES=openssh-client,fence-agents-virsh,nginx,curl
	machines
	both 'rm /etc/corosync/authkey; printf "10.88.0.2 kvm1\n10.88.0.3 kvm2\n" >>/etc/hosts'
}

# logins: root of both nodes may log in to both hosts, as the user "fence" of the group libvirt.
logins() {
	local host keys
	both 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub'
	keys=$(cat "$TMP"/out.n[12])
	for host in kvm1 kvm2; do
		must $host "useradd -m -s /bin/bash -p '*' -G libvirt fence; cd ~fence; mkdir -p .ssh .config/libvirt
			echo '$keys' >.ssh/authorized_keys; echo 'uri_default = \"qemu:///system\"' >.config/libvirt/libvirt.conf; chown -R fence ."
		both "echo '$host $(on $host cat /etc/ssh/ssh_host_ed25519_key.pub)' >>~/.ssh/known_hosts"
	done
	both 'hostname >/var/www/html/index.html; systemctl -q disable --now nginx; sync'
}

# kvm_cluster HOST...: the commands of a user make a cluster, with the service "web" on n1.
kvm_cluster() {
	local uris
	uris=$(printf 'qemu+ssh://fence@%s/system,' "$@")
	must n1 "haobox init vmlab --libvirt ${uris%,} identity_file=/root/.ssh/id_ed25519"
	must n2 "$(tail -n 1 "$TMP/out.n1")"
	must n1 "haobox service add web --yes --ip $VIP/24 --unit nginx"
	both sync
	# n2 has then run it once. An emulator is slow at a program's first start.
	web_to n2
	web_to n1
	say "the cluster is up"
}

# web_to NODE moves the service, and waits until the other node could take it over.
web_to() {
	runs web "$1" || must n1 haobox service move web "$1"
	all_good
}

all_good() {
	within 180 on n1 'haobox status --wait-for good --timeout 5s; haobox status | grep -F "Can lose n1 or n2."' ||
		wrong "expected a healthy cluster after ${STEP:-the start}, seen: $(on n1 haobox status)"
}

# asker starts the client. $TMP/answers gets the time of each answer, and the node that gave it.
asker() { "$LAB" client python3 "$here/asker.py" "$VIP" "$TMP" >"$TMP/answers" & }

# answers_since TIME NODE
answers_since() { awk -v from="$1" -v node="$2" '$1 > from && $2 == node {found = 1} END {exit !found}' "$TMP/answers"; }

# taken_over NODE sets OUTAGE to the seconds from the last answer of the other node to the first one of NODE.
taken_over() {
	within 120 answers_since "$BEGAN" "$1" || wrong "expected the page from $1 after $STEP, seen: $(logged "$1" .)"
	OUTAGE=$(awk -v from="$BEGAN" -v node="$1" '$1 > from && $2 == node {printf "%.2f", $1 - last; exit} {last = $1}' "$TMP/answers")
	say "$1 answers after an outage of $OUTAGE s, at a load of $(cut -d ' ' -f 1 /proc/loadavg)"
}

# running GUEST prints the hosts on which it has an emulator, whatever libvirt says.
running() {
	local host
	for host in kvm1 kvm2; do
		if on $host "kill -0 \$(cat /run/libvirt/qemu/$1.pid)" >/dev/null; then echo $host; fi
	done | xargs
}

# panics GUEST returns at once.
panics() { must "$1" '(sleep 1; echo c >/proc/sysrq-trigger) >/dev/null 2>&1 &'; }

# step TEXT begins a step: what follows looks only at later answers and messages. It keeps cursors, because the clock of a paused guest falls behind.
step() {
	local n
	say "--- $1"
	STEP=$1 LIVES=$(lives)
	both 'journalctl -q -n 0 --show-cursor'
	for n in n1 n2; do sed 's/^-- cursor: //' "$TMP/out.$n" >"$TMP/cursor.$n"; done
	BEGAN=$EPOCHREALTIME
}
lives() { echo "$(life n1) $(life n2)"; }

# logged NODE PATTERN prints what its daemons have said about that.
logged() { on "$1" "journalctl -q --no-hostname -o short-precise -t rgmanager -t fenced --after-cursor '$(cat "$TMP/cursor.$1")' | grep -E '$2'"; }

# logs NODE PATTERN waits for it.
logs() { within 120 logged "$@" || wrong "expected \"$2\" in the log of $1 after $STEP, seen: $(logged "$1" .)"; }

# undisturbed: no node has booted, and only n1 has served.
undisturbed() {
	all_good
	[ "$(lives)" = "$LIVES" ] || wrong "expected no fencing after $STEP, seen: $(on kvm1 cat /var/lib/libvirt/images/power.log)"
	if answers_since "$BEGAN" n2; then wrong "expected the service to stay on n1 after $STEP"; fi
	within 30 answers_since "$EPOCHREALTIME" n1 || wrong "expected the page from n1 after $STEP"
}

# comes_back NODE HOST: fencing has switched it on again, there and nowhere else.
comes_back() {
	within 120 runs_at "$@" || wrong "expected $1 to run on $2 alone, seen: \"$(running "$1")\""
	"$LAB" wait "$1"
	all_good
}
runs_at() { [ "$(running "$1")" = "$2" ]; }
