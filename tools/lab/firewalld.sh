# shellcheck shell=bash
# Machines on which firewalld lets in only ssh, as after an installation of RHEL or SLES. Source it after case.sh.
export LAB_PACKAGES=postgresql,firewalld,network-manager
WEB=$NET.150

walled_machines() {
	machines 2
	for n in $NODES; do within 60 on "$n" firewall-cmd -q --state || skip "firewalld does not run"; done
	mark
}

# init and join are the first two commands of docs/guides/first-cluster.md.
init() {
	must n1 'echo SECRET | haobox init web --zvm zvm --user CMANAGER --no-tls'
	cat "$TMP/out.n1"
	JOIN=$(grep -o 'haobox join .*' "$TMP/out.n1" | tail -n 1)
}
join() { must n2 "$JOIN" && cat "$TMP/out.n2"; }

page() { "$LAB" client curl -fsS -o /dev/null -m $((2 * slack)) "http://$WEB/"; }

# rules NODE prints the runtime and the permanent configuration.
rules() { on "$1" sh -c 'firewall-cmd --list-all-zones; firewall-cmd --permanent --list-all-zones'; }
# has_rules NODE COUNT PATTERN
has_rules() { [ "$(rules "$1" | grep -c "$3")" = "$2" ]; }
# says NODE PATTERN COMMAND...
says() { T=120 on "$1" "${@:3}" </dev/null 2>&1 | tee "$TMP/said" | grep -- "$2"; }
