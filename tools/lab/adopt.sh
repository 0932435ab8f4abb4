# shellcheck shell=bash
# For the cases that adopt a cluster from Pacemaker; they source it after case.sh and ocf.sh. pcs builds the cluster on two nodes:
# Apache with a file system and the address $WEB, and PAF's PostgreSQL with the address $VIP. With LAB_SUITE=trixie that is Pacemaker 3.
export LAB_PACKAGES=pacemaker,pacemaker-cli-utils,pcs,resource-agents,resource-agents-paf,postgresql
WEB=$NET.121

fails() {
	for n in $NODES; do on "$n" sh -c 'hostname; crm_mon -1 -A; haobox status; haobox node attribute list' 2>&1; done
	wrong "$@"
}

page() { [ "$("$LAB" client curl -s -m "$((5 * slack))" "http://$WEB/")" = shop ]; }
rows() { psql_at "$1" 'select count(*) from t'; }
streams() { [ "$(psql_at "$VIP" "select count(*) from pg_stat_replication where state = 'streaming'" 2>/dev/null)" = 1 ]; }
offered() { on n1 crm_attribute -N "$1" -l forever -n master-pg -G -q 2>/dev/null | grep -q '^1000'; }
holder() { for n in $NODES; do if on "$n" ip -o address 2>/dev/null | grep -q " $1/"; then echo "$n"; fi; done; }
is_idle() { T=60 on "$1" crm_resource --wait >/dev/null 2>&1; }
has_dc() { on "$1" crm_mon -1 2>/dev/null | grep -q 'Online: \[ n1 n2 \]'; }

# pacemaker_cluster: all servers run on n1, and n2 has the standby. The database is that of PAF's quick start.
# As that says, no boot starts the cluster: a primary that has crashed needs a person first.
pacemaker_cluster() {
	machines 2
	everywhere 'systemctl -q disable --now postgresql; systemctl stop "postgresql@*"; rm /etc/corosync/corosync.conf; echo hacluster:SECRET | chpasswd'
	must n1 'mount /dev/data /mnt; echo shop >/mnt/index.html; umount /mnt'
	postgres_pair
	for n in $NODES; do
		must "$n" "cd /srv/pg; echo \"primary_conninfo = 'host=$VIP application_name=$n'\" >>postgresql.conf
			sed -i '1i host replication all $VIP/32 reject\nhost replication all $(address "$n")/32 reject' pg_hba.conf"
	done
	must n2 'install -o postgres /dev/null /srv/pg/standby.signal'
	must n1 'pcs host auth n1 n2 -u hacluster -p SECRET; pcs cluster setup shop n1 n2 --start --force'
	within 90 has_dc n1 || fails "Pacemaker has not started"
	# Each node sees the load of the whole computer, and must not slow down for it.
	must n1 "pcs cluster cib /tmp/cib; p() { pcs -f /tmp/cib \"\$@\"; }
		p property set load-threshold=10000%
		p resource defaults update resource-stickiness=100 migration-threshold=5
		p stonith create zvm fence_zvmip ip=zvm username=CMANAGER password=SECRET disable_ssl=1 pcmk_host_map='n1:N1;n2:N2'
		p resource create disk ocf:heartbeat:Filesystem device=/dev/data directory=/var/www/html fstype=ext4 --group web
		p resource create web-ip ocf:heartbeat:IPaddr2 ip=$WEB cidr_netmask=24 --group web
		p resource create apache systemd:apache2 --group web
		p constraint location web prefers n1=50
		p resource create pg ocf:heartbeat:pgsqlms bindir=$PGBIN pgdata=/srv/pg pghost=/run/postgresql \
			op monitor interval=15s timeout=10s role=Promoted op monitor interval=16s timeout=10s role=Unpromoted
		p resource promotable pg meta notify=true
		p resource create db-ip ocf:heartbeat:IPaddr2 ip=$VIP cidr_netmask=24
		p constraint colocation add db-ip with Promoted pg-clone
		p constraint order promote pg-clone then start db-ip symmetrical=false kind=Mandatory
		p constraint order demote pg-clone then stop db-ip symmetrical=false kind=Mandatory
		pcs cluster cib-push /tmp/cib --config"
	within 90 page || fails "Pacemaker does not start Apache"
	within 90 streams || fails "Pacemaker does not start the database"
	within 60 offered n2 || fails "PAF gives the standby no score"
	is_idle n1 || fails "Pacemaker does not come to rest"
	[ "$(holder "$WEB") $(holder "$VIP")" = 'n1 n1' ] || fails "Pacemaker has not put the servers on n1"
	say "$(on n1 pacemakerd --version | head -n 1) runs the cluster"
}

# ---- nothing may be disturbed ------------------------------------------------------

pids() { for n in $NODES; do on "$n" sh -c 'hostname; head -n 1 /srv/pg/postmaster.pid; pgrep -o apache2; pgrep -x corosync' 2>&1; done | xargs; }
configuration() {
	on n1 cibadmin -Q -o configuration | grep -v 'master-pg'
	for n in $NODES; do on "$n" systemctl is-enabled pacemaker corosync haobox-cluster.target; done
}
corosync_conf() { for n in $NODES; do on "$n" cksum /etc/corosync/corosync.conf /etc/corosync/authkey; done; }

# clients: one writes rows over a single connection, and one fetches the page. Each ends at its first error.
clients() {
	local k=0
	PIDS=$(pids) COROSYNC=$(corosync_conf)
	mark
	while [ ! -e "$TMP/end" ] && echo "insert into t values ($((k += 1))) returning n;"; do sleep 0.1; done |
		"$LAB" client psql -qAt -v ON_ERROR_STOP=1 -h "$VIP" -U postgres >"$TMP/written" 2>"$TMP/errors" &
	writer=$!
	until [ -e "$TMP/end" ]; do
		page || exit 1
		sleep 0.2
	done &
	reader=$!
	within 10 test -s "$TMP/written" || fails "the client cannot write: $(cat "$TMP/errors")"
}

# undisturbed WHEN: both clients are at work, and the servers are the same processes.
undisturbed() {
	local before
	before=$(lines "$TMP/written")
	writes() { [ "$(lines "$TMP/written")" -gt "$before" ]; }
	within 10 writes || fails "$1, the client no longer writes: $(cat "$TMP/errors")"
	kill -0 "$reader" 2>/dev/null || fails "$1, a request for the page has failed"
	[ "$(pids)" = "$PIDS" ] || fails "$1, the process ids are $(pids), and no longer $PIDS"
	nobody_fenced || fails "$1, a node was fenced"
	say "$1: undisturbed, $before rows"
}

# ---- the commands ------------------------------------------------------------------

# on_all OPTION: "haobox config import OPTION" on all nodes at once. $TMP/said.NODE has the output.
on_all() {
	local n started=()
	for n in $NODES; do
		T=120 on "$n" haobox config import "$1" >"$TMP/said.$n" 2>&1 </dev/null &
		started+=($!)
	done
	for n in "${started[@]}"; do wait "$n" || fails "haobox config import $1 has failed: $(tail -n 8 "$TMP"/said.*)"; done
}

# refused NODE TEXT ARGUMENT...: haobox fails there, and says TEXT.
refused() {
	if on "$1" haobox "${@:3}" >"$TMP/refusal" 2>&1; then fails "on $1, haobox ${*:3} was not refused"; fi
	grep "$2" "$TMP/refusal" || fails "on $1, haobox ${*:3} does not say \"$2\": $(cat "$TMP/refusal")"
}

adopt() {
	on_all --adopt
	cat "$TMP/said.n1"
	grep -q 'no service changes its place' "$TMP/said.n1" || fails "the command does not show what arming would do"
	everywhere '! pgrep pacemaker'
}

# undo: CONFIGURATION is what Pacemaker had before.
undo() {
	on_all --undo
	cat "$TMP/said.n1"
	is_idle n1 || fails "Pacemaker does not come to rest after --undo"
	diff <(echo "$CONFIGURATION") <(configuration) || fails "--undo has left another CIB, or other units enabled"
	everywhere '! pgrep -x "fenced|rgmanager|haobox"'
	everywhere '! grep -rs SECRET /etc/cluster /var/lib/haobox /run/haobox'
}

has_rows() { [ "$(rows "$1" 2>/dev/null)" = "$records" ]; }

# lose_n1: the clients end, and n1 loses its power.
lose_n1() {
	touch "$TMP/end"
	wait "$writer" && wait "$reader" || fails "a client has seen an error: $(cat "$TMP/errors")"
	records=$(lines "$TMP/written")
	within 10 has_rows "$(address n2)" || fails "the standby lacks some of the $records rows" # It is asynchronous.
	"$LAB" expect n1
	"$LAB" crash n1
}

# moved: whoever has the cluster has fenced n1, and runs all on n2.
moved() {
	within 90 page || fails "Apache has not moved to n2"
	within 90 has_rows "$VIP" || fails "the database has not moved to n2"
	within 30 psql_at "$VIP" 'insert into t values (0) on conflict do nothing' || fails "the database on n2 takes no row"
	[ "$(holder "$WEB") $(holder "$VIP")" = 'n2 n2' ] || fails "the addresses are not on n2 alone"
	within 30 fenced_n1 || fails "the services have moved, but n1 was not fenced"
}
fenced_n1() { since "$POWER" "$LAB_DIR/power.log" | grep -q 'N1 logon'; }
