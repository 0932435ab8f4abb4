# shellcheck shell=bash
# Three machines with a replicated PostgreSQL, under haobox, under PAF or by itself. A bench sets LAB_PACKAGES first.
# With "watched", the lab's watcher runs. "more_services" is XML for haobox, and "settings" are for PostgreSQL.
export TOKEN=10000 SERVICES=0 PGDATABASE=postgres
. "$tools/lab/case.sh"
address=$NET.120
bin=$(cd "$("$LAB" base)" && echo usr/lib/postgresql/*/bin)
limit=$((120 * slack)) # seconds for a stack to take writes again, and to get its standbys back

# at NODE TEXT: shell commands, which may read input and may fail.
at() { T=120 on "$1" bash -ec "$2"; }
as_postgres() { at "$1" "cd /; PATH=/$bin:\$PATH setpriv --reuid postgres --regid postgres --init-groups $2"; }
sql() { PGCONNECT_TIMEOUT=2 timeout 5 "$LAB" client "/$bin/psql" -XqAt -h "$1" -U postgres -c "$2" 2>/dev/null; }
ip_of() { echo "$NET.1${1#n}"; }

# each COMMAND...: run it for all nodes at once, with the node as its last argument.
each() {
	local n jobs=() status=0
	for n in $NODES; do
		"$@" "$n" &
		jobs+=($!)
	done
	for n in "${jobs[@]}"; do wait "$n" || status=1; done
	return $status
}

# boot_three [FILE]: the machines, on which no package has started its server.
boot_three() {
	local n unit
	for n in n1 n2 n3; do
		mkdir -p "$LAB_DIR/$n/upper/etc/systemd/system"
		for unit in postgresql patroni etcd pcsd pcsd-ruby; do ln -s /dev/null "$LAB_DIR/$n/upper/etc/systemd/system/$unit.service"; done
	done
	"$LAB" conf 3 >"$TMP/cluster.conf"
	machines 3 "$@"
	if [ -z "${watched:-}" ]; then unwatch; fi
	echo "${settings:-}" >"$LAB_DIR/shared/postgresql.conf"
}

# A stack has these functions. start_WHO makes n1 the primary, and sets the addresses that clients use. ready_WHO says
# whether it could fail over. move_WHO is its switchover, and mend_WHO NODE what a person does after a node is back.

# ---- haobox ------------------------------------------------------------------

start_haobox() {
	addresses=("$address:5432")
	DATABASE=1 "$LAB" conf 3 | sed "s|</rm>|${more_services:-}&|" >"$TMP/database.conf"
	boot_three "$TMP/database.conf" && at n1 '/lab/database promote'
}
ready_haobox() { at "$primary" 'curl -s --unix-socket /run/haobox/rgmanager.sock http://localhost/v1/status' | grep -q "\"heir\": *\"$standby\""; }
move_haobox() { at "$primary" "haobox service move db $standby"; }
mend_haobox() { :; }

# ---- plain replication, also below PAF ------------------------------------------

# copy FROM NODE: a new standby, which is not started.
copy() {
	at "$2" 'rm -rf /srv/pg; install -d -m 700 -o postgres /srv/pg' &&
		as_postgres "$2" "pg_basebackup -h $1 -U postgres -D /srv/pg -c fast" &&
		at "$2" 'touch /srv/pg/standby.signal' && follow "$1" "$2"
}

# Without keepalives, a standby that has connected to a hung primary waits for its greeting for hours.
follow() {
	local keep='keepalives_idle=1 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=2000'
	at "$2" "echo \"primary_conninfo = 'host=$1 user=postgres application_name=$2 $keep'\" >>/srv/pg/postgresql.conf"
}

# serve NODE starts the server from the machine's systemd, as ours is. What "lab exec" starts has no filter of system calls
# from systemd-nspawn, and fewer control groups above it.
serve() {
	at "$1" "systemd-run -q --uid=postgres -p Type=forking /$bin/pg_ctl -D /srv/pg -l /srv/pg/log start"
}
slot() {
	sql "$(ip_of n1)" "select pg_create_physical_replication_slot('$1')" &&
		at "$1" "echo 'primary_slot_name = $1' >>/srv/pg/postgresql.conf"
}

# It has the slots and the settings that our agent makes.
start_plain() {
	local settings="wal_log_hints = on
		max_slot_wal_keep_size = 10GB
		wal_sender_timeout = 10s
		wal_receiver_timeout = 10s"
	addresses=("$(ip_of n1):5432")
	boot_three && at n1 '/lab/database create' && as_postgres n1 'pg_ctl -D /srv/pg stop' && serve n1 &&
		copy n1 n2 && copy n1 n3 && slot n2 && slot n3 && serve n2 && serve n3 &&
		sql "$(ip_of n1)" "alter system set synchronous_standby_names = n2" && sql "$(ip_of n1)" 'select pg_reload_conf()'
}
ready_plain() { :; }

# ---- Pacemaker with PAF, as in PAF's quick start ---------------------------------

# Its standbys find the primary by the address. With PostgreSQL's defaults they would notice a dead one after a minute,
# and try again every 5 s. PAF promotes the standby that has the most, so either one may confirm a commit.
paf_settings="synchronous_standby_names = 'ANY 1 (n1, n2, n3)'
wal_receiver_timeout = 5s
wal_receiver_status_interval = 1s
wal_retrieve_retry_interval = 100ms
hot_standby_feedback = on"

start_paf() {
	addresses=("$address:5432")
	boot_three && at n1 '/lab/database create' && at n1 'cat >>/srv/pg/postgresql.conf' <<<"$paf_settings" &&
		at n1 "ip address add $address/24 dev eth0" && copy "$address" n2 && copy "$address" n3 &&
		as_postgres n1 'pg_ctl -D /srv/pg stop' && at n1 "ip address del $address/24 dev eth0" &&
		follow "$address" n1 || return 1
	"$LAB_BUILD/usr/sbin/haobox" config corosync --config "$TMP/cluster.conf" >"$LAB_DIR/shared/corosync.conf" &&
		paf_resources >"$LAB_DIR/shared/cib.xml" &&
		each first_cib && each join_paf
}
first_cib() { at "$1" 'install -m 600 -o hacluster -g haclient /lab/cib.xml /var/lib/pacemaker/cib/'; }

# A server must not replicate from itself through the address.
join_paf() {
	at "$1" "sed -i -e '/ reject$/d' -e '1i host replication all $address/32 reject' -e '1i host replication all $(ip_of "$1")/32 reject' /srv/pg/pg_hba.conf
		mkdir -p /var/log/cluster; cp /lab/corosync.conf /etc/corosync/; systemctl start corosync pacemaker"
}

# The quick start checks every 15 and 16 s. No fault here is found by a check, but the scores come sooner.
# Each node sees the load of the whole computer, and must not
# slow down for it.
paf_resources() {
	cat <<-X
		<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration>
		<crm_config><cluster_property_set id="options"><nvpair id="o" name="stonith-enabled" value="true"/>
		<nvpair id="l" name="load-threshold" value="10000%"/></cluster_property_set></crm_config>
		<nodes/>
		<resources>
		<primitive id="zvm" class="stonith" type="fence_zvmip"><instance_attributes id="za">
		<nvpair id="z1" name="ip" value="$NET.1"/><nvpair id="z2" name="username" value="CMANAGER"/><nvpair id="z3" name="password" value="SECRET"/>
		<nvpair id="z4" name="disable_ssl" value="1"/><nvpair id="z5" name="pcmk_host_map" value="n1:N1;n2:N2;n3:N3"/>
		<nvpair id="z6" name="pcmk_host_check" value="static-list"/></instance_attributes></primitive>
		<clone id="copies"><meta_attributes id="cm"><nvpair id="c1" name="promotable" value="true"/><nvpair id="c2" name="notify" value="true"/></meta_attributes>
		<primitive id="pg" class="ocf" provider="heartbeat" type="pgsqlms"><instance_attributes id="pa">
		<nvpair id="p1" name="bindir" value="/$bin"/><nvpair id="p2" name="pgdata" value="/srv/pg"/>
		<nvpair id="p3" name="pghost" value="/var/run/postgresql"/></instance_attributes><operations>
		<op id="o1" name="start" interval="0" timeout="60s"/><op id="o2" name="stop" interval="0" timeout="60s"/>
		<op id="o3" name="promote" interval="0" timeout="30s"/><op id="o4" name="demote" interval="0" timeout="120s"/>
		<op id="o5" name="monitor" interval="5s" timeout="10s" role="Promoted"/><op id="o6" name="monitor" interval="16s" timeout="10s" role="Unpromoted"/>
		<op id="o7" name="notify" interval="0" timeout="60s"/></operations></primitive></clone>
		<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="ia">
		<nvpair id="i1" name="ip" value="$address"/><nvpair id="i2" name="cidr_netmask" value="24"/></instance_attributes>
		<operations><op id="im" name="monitor" interval="10s"/></operations></primitive>
		</resources>
		<constraints>
		<rsc_colocation id="with" rsc="ip" with-rsc="copies" with-rsc-role="Promoted" score="INFINITY"/>
		<rsc_order id="up" first="copies" first-action="promote" then="ip" then-action="start" symmetrical="false"/>
		<rsc_order id="down" first="copies" first-action="demote" then="ip" then-action="stop" symmetrical="false"/>
		</constraints>
		<rsc_defaults><meta_attributes id="d"><nvpair id="d1" name="resource-stickiness" value="10"/>
		<nvpair id="d2" name="migration-threshold" value="5"/></meta_attributes></rsc_defaults>
		</configuration><status/></cib>
	X
}

ready_paf() {
	at "$primary" "crm_resource --clear -r copies; crm_resource --wait
		for n in $NODES; do [ \$(crm_attribute -l forever -N \$n -n master-pg -G -q) -gt 1 ]; done"
}
move_paf() { at "$primary" "crm_resource --move --promoted -r copies -N $standby"; }
mend_paf() { copy "$address" "$1" && join_paf "$1"; }

# ---- the measurement -------------------------------------------------------------

# whole: a primary has two standbys, and the stack is ready. It sets "primary", and "standby" to a synchronous one.
whole() {
	for primary in $NODES; do
		standby=$(sql "$(ip_of "$primary")" "select min(replace(application_name, 'haobox_', '')) filter (where sync_state in ('sync', 'quorum'))
			from pg_stat_replication where state = 'streaming' and not pg_is_in_recovery() having count(*) = 2")
		if [ -n "$standby" ]; then
			"ready_${who%-*}"
			return
		fi
	done
	return 1
}

# written TIME [HISTORY]: a write that began after that time, in microseconds, was acknowledged. It starts few processes.
written() { tail -n 40 "${2:-$TMP/rows}" | awk -v t="$1" '$1 == "call" && $3 > t {new[$2]} $1 == "ok" && $2 in new {ok = 1} END {exit !ok}'; }
now() { echo "${EPOCHREALTIME/[.,]/}"; }

start_writer() {
	"$LAB" client "$LAB_DIR/shared/labtool" write "$TMP/rows" "${addresses[@]}" &
	writer=$!
}
