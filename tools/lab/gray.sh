# shellcheck shell=bash
# Sourced after case.sh by the cases about faults that are short or partial. All use the default token timeout of 10 s.
export TOKEN=''

# ready waits until status is good, and promises that any node may fail.
promises() { on "$1" haobox status >"$TMP/status" 2>&1 && grep -q '^Can lose' "$TMP/status" && ! grep -q '^Cannot lose' "$TMP/status"; }
ready() {
	within 60 promises n2 || wrong "the status is not good before the fault: $(cat "$TMP/status")"
	mark
}

# for_up_to SECONDS COMMAND... is "within" for limits that are generous already.
for_up_to() { slack=1 within "$@"; }

# cable up|down NODE...: unlike "lab cut", the nodes still count as well.
cable() { for n in "${@:2}"; do echo "link set v$n $1"; done | ip -n "$LAB_NAME" -batch -; }

# pause SECONDS NODE: the hypervisor does not run that guest.
pause() {
	"$LAB" freeze "$2"
	sleep "$1"
	"$LAB" thaw "$2"
}

# default_cluster N [SED-SCRIPT]: one service, s1 on n1, with the default recovery policy.
default_cluster() {
	SERVICES=1 "$LAB" conf "$1" | sed "s/ recovery=\"relocate\"//; ${2:-}" >"$TMP/cluster.conf"
	machines "$1" "$TMP/cluster.conf"
	within 60 up s1 || wrong "s1 did not start"
	is_on s1 n1 || on n1 clusvcadm -r s1 -m n1
	within 30 arrived s1 n1 || wrong "s1 did not start on n1"
}

# disk_master prints the master of the quorum disk, and fails if there is none.
disk_master() { on n2 haobox quorum disk show /dev/quorum | awk '$2 == "Master" {print "n" $1}' | grep .; }

# settle_disk puts each service sK on node nK, and waits until the disk's master has followed.
settle_disk() {
	local s
	for s in $(services); do
		is_on "$s" "n${s#s}" || must n1 clusvcadm -r "$s" -m "n${s#s}"
		within 30 arrived "$s" "n${s#s}" || wrong "$s did not start on n${s#s}"
	done
	sleep 15
	within 30 disk_master || wrong "the disk has no master"
	ready
}

# refused_logins: how often the fault "do=auth" of z/VM has applied.
refused_logins() { echo $(($("$LAB" zvm --json faults | grep -o '"hits": *[0-9]*' | head -n 1 | tr -dc 0-9) + 0)); }

# switch_off and switch_on: the nodes reach neither each other nor z/VM, but their links stay up.
switch_off() { for n in $NODES; do echo "link set v$n nomaster"; done | ip -n "$LAB_NAME" -batch -; }
switch_on() { for n in $NODES; do echo "link set v$n master br0"; done | ip -n "$LAB_NAME" -batch -; }

# main_pid NODE DAEMON prints the process of one of our units. replaced NODE DAEMON PID: another one has become ready.
main_pid() { on "$1" systemctl show -P MainPID "haobox-$2"; }
replaced() { on "$1" systemctl -q is-active "haobox-$2" && [ "$(main_pid "$1" "$2")" != "$3" ]; }

# drop_in NODE DAEMON SETTING changes one of our units.
drop_in() {
	must "$1" "mkdir -p /run/systemd/system/haobox-$2.service.d
		printf '[Service]\n%s\n' '$3' >/run/systemd/system/haobox-$2.service.d/case.conf; systemctl daemon-reload"
}

# status_says NODE PATTERN
status_says() { on "$1" haobox status >"$TMP/status" 2>&1; grep "$2" "$TMP/status"; }

# two_name_servers: from now on the nodes find z/VM only through the name servers $NET.200 and $NET.201.
two_name_servers() {
	command -v python3 >/dev/null || skip "needs python3"
	cat >"$TMP/dns" <<END
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind((sys.argv[1], 53))
while True:
    q, peer = s.recvfrom(1500)
    end = q.index(0, 12) + 5
    a = b"\xc0\x0c\0\1\0\1\0\0\x0e\x10\0\4" + socket.inet_aton("$NET.1") if q[12:end] == b"\3zvm\0\0\1\0\1" else b""
    s.sendto(q[:2] + b"\x85\x80\0\1\0" + bytes([bool(a)]) + b"\0\0\0\0" + q[12:end] + a, peer)
END
	"$LAB" client ip address add "$NET.201/24" dev eth0
	"$LAB" client python3 "$TMP/dns" "$NET.200" &
	"$LAB" client python3 "$TMP/dns" "$NET.201" &
	everywhere "rm -f /etc/resolv.conf; printf 'nameserver $NET.%s\n' 200 201 >/etc/resolv.conf; sed -i '/ zvm\$/d' /etc/hosts"
	within 20 on n2 getent hosts zvm || wrong "the name servers do not work"
	within 30 on n2 haobox fence check || wrong "fencing does not work with both name servers"
}

# silence_name_servers ADDRESS...: they drop all questions.
silence_name_servers() {
	local a
	"$LAB" client nft "add table inet f; add chain inet f in { type filter hook input priority 0; }"
	for a in "$@"; do "$LAB" client nft "add rule inet f in ip daddr $a udp dport 53 drop"; done
}
