# shellcheck shell=bash
# For the cases that take real servers through the life of a service; they source it after case.sh. n1 and n2 are the
# nodes, and n3 is the client. The servers are enabled and running, as their packages leave them.
export LAB_DISK=400 LAB_PACKAGES=mariadb-server,postgresql,bind9,bind9-utils,bind9-dnsutils,samba,smbclient,nginx,resource-agents
LAB_PACKAGES+=,libvirt-daemon-system,libvirt-clients,qemu-system-x86

# two_nodes: the administrator stops the servers that the cluster is to run, and keeps them from starting at boot.
two_nodes() {
	local n
	machines 3
	NODES="n1 n2"
	for n in $NODES; do must "$n" 'systemctl -q disable --now mariadb postgresql named smbd nmbd nginx; systemctl stop "postgresql@*"'; done
}

# run_service NAME XML: starts the cluster, and the service on n1.
run_service() {
	local n
	SERVICE=$1
	SERVICES=0 "$LAB" conf 2 | sed '/<\/rm>/,$d' >"$TMP/cluster.conf"
	echo "$2</rm></cluster>" >>"$TMP/cluster.conf"
	copy_conf n1 n2
	for n in $NODES; do must "$n" 'systemctl -q enable --now haobox-cluster.target'; done
	within 60 both_ready || wrong "the cluster did not start"
	must n1 "clusvcadm -e $SERVICE -m n1"
}

both_ready() { [ "$(on n1 clustat 2>&1 | grep -c 'Online.*rgmanager')" = 2 ]; }
runs_on() { on "$1" clustat 2>&1 | grep -qE "^ $SERVICE +$1 +started"; }

# taken_over NODE WHAT: the service runs there after WHAT.
taken_over() { within 90 runs_on "$1" || wrong "the service is not on $1 after $2: $(on "$1" haobox why "$SERVICE" | head -n 12)"; }

# nodes_fail CHECK: n2, which has the service, loses its power; then n1 hangs. CHECK WHAT judges the service after each.
nodes_fail() {
	"$LAB" expect n2
	"$LAB" crash n2
	taken_over n1 "a power loss"
	"$1" "a power loss"
	within 90 both_ready || wrong "n2 did not come back"
	"$LAB" freeze n1
	taken_over n2 "a hang"
	"$1" "a hang"
}

# Checks come every two seconds, so that the cases need not wait.
OFTEN='<action name="status" depth="*" interval="2"/>'
