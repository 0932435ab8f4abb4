# shellcheck shell=bash
# For the cases that run Debian's promotable OCF agents; they source it after case.sh. The copies are the service "data",
# and the role is the service "db", with the address $VIP. Pacemaker is installed, because PAF's package wants it, and is off.
# A case defines "put N", which writes one record through $VIP, and "count NODE", which prints how many that node has.
export LAB_PACKAGES=resource-agents,pacemaker-resource-agents,resource-agents-paf,postgresql,mariadb-server,redis-server
VIP=$NET.120
records=0

fails() {
	on "${ASK:-n2}" sh -c 'clustat; haobox node attribute list; haobox why db'
	wrong "$@"
}

# nodes N: the administrator stops the servers that the packages have started.
nodes() {
	machines "$1"
	everywhere 'systemctl -q disable --now mariadb postgresql redis-server; systemctl stop "postgresql@*"'
}

# run_services XML: starts the cluster.
run_services() {
	SERVICES=0 "$LAB" conf "$(wc -w <<<"$NODES")" | sed '/<\/rm>/,$d' >"$TMP/cluster.conf"
	echo "$1</rm></cluster>" >>"$TMP/cluster.conf"
	# shellcheck disable=SC2086 # a list of words
	copy_conf $NODES
	must n1 ccs_config_validate
	everywhere 'systemctl -q enable --now --no-block haobox-cluster.target'
}

# run_roles RESOURCE [MORE]: starts the cluster with the copies, their role, and more services. The address stays until after
# the demote, because some standbys replicate through it.
run_roles() {
	run_services "<service name=\"data\" copies=\"all\">$1</service>${2:-}
		<service name=\"db\" domain=\"d1\" recovery=\"relocate\" ${ROLE:-}><ip address=\"$VIP/24\"><promote service=\"data\"/></ip></service>"
}

where() { table "${ASK:-n2}" | awk -v s="service:$1" '$1 == s && $3 == "started" {print $2}' | grep .; }
runs() { [ "$(where "$1")" = "$2" ]; }
has_all() { [ "$(count "$1" 2>/dev/null)" = "$records" ]; }
eligible() { on "$1" haobox node attribute get "master-$RESOURCE" 2>/dev/null | grep -q '^[0-9I]'; }

# serves NODE EVENT: the role is there with all records, and takes one more.
serves() {
	within 45 runs db "$1" || fails "the role is not on $1 after $2"
	within 10 has_all "$1" || fails "expected $records records on $1 after $2, seen $(count "$1")"
	records=$((records + 1))
	within 15 put "$records" || fails "the database takes no record after $2"
	say "after $2: $records records on $1"
}

# follows NODE: its copy has all records, and the agent offers it for a promotion.
follows() {
	within 45 has_all "$1" || fails "the copy on $1 does not get the records"
	if [ -n "$RESOURCE" ]; then within 30 eligible "$1" || fails "the copy on $1 gets no promotion score"; fi
}

# move NODE: a switchover.
move() {
	must "$1" "clusvcadm -r db -m $1"
	serves "$1" "a switchover"
}

# power_loss NODE: it stays off.
power_loss() {
	"$LAB" expect "$1"
	must "$1" 'systemctl -q disable haobox-cluster.target'
	"$LAB" crash "$1"
}

# all_served: no agent has called a command in a way that we refuse.
all_served() {
	for n in $NODES; do
		if "$LAB" log "$n" | grep -m 1 'haobox supports only the part'; then wrong "a command was refused on $n"; fi
	done
	right "$@"
}

# life: start, switchover and loss of the promoted node, on two nodes.
life() {
	local first second
	within 60 where db >/dev/null || fails "no copy is promoted"
	first=$(where db) second=n1
	[ "$first" = n2 ] || second=n2
	ASK=$first
	serves "$first" "the start"
	follows "$second"
	move "$second"
	if [ -n "${REJOIN:-}" ]; then must "$first" "$REJOIN"; fi
	follows "$first"
	power_loss "$second"
	serves "$first" "a power loss"
	all_served "$records records after a switchover and a power loss"
}

# postgres_pair: a primary on n1 and its standby on n2, both stopped.
postgres_pair() {
	PGBIN=$(on n1 sh -c 'echo /usr/lib/postgresql/*/bin')
	everywhere 'install -d -o postgres -g postgres -m 700 /srv/pg'
	must n1 "cd /; runuser -u postgres -- sh -ec '$PGBIN/initdb -N -A trust /srv/pg
		printf \"host all all $NET.0/24 trust\nhost replication all $NET.0/24 trust\n\" >>/srv/pg/pg_hba.conf
		printf \"listen_addresses = \047*\047\nwal_keep_size = 64\nshared_buffers = 16MB\n\" >>/srv/pg/postgresql.conf
		$PGBIN/pg_ctl -D /srv/pg -l /tmp/pg.log start; psql -c \"create table t (n int primary key)\"'"
	must n2 "cd /; runuser -u postgres -- pg_basebackup -h n1 -c fast -D /srv/pg"
	must n1 "cd /; runuser -u postgres -- $PGBIN/pg_ctl -D /srv/pg stop"
}
psql_at() { PGCONNECT_TIMEOUT=3 timeout 20 "$LAB" client psql -qAt -h "$1" -U postgres -c "$2"; }
address() { echo "$NET.$((10 + ${1#n}))"; }
