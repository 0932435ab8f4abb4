# shellcheck shell=bash
# What bench-postgres and bench-roll share: three machines with a replicated PostgreSQL, under haobox or under PAF.
# They set "lab", "keep" and LAB_PACKAGES first. With "watched", the lab's watcher runs. "more_services" is XML for haobox.
base=$("$lab" base) || exit 1
LAB_BUILD=${LAB_BUILD:-$("$lab" build "$here/../..")} || exit 1
export LAB_BUILD
dir=$("$lab" dir)
net=${LAB_NET:-10.77.0}
address=$net.120
bin=$(cd "$base" && echo usr/lib/postgresql/*/bin)
nodes='n1 n2 n3'
limit=$((120 * ${LAB_SLACK:-1})) # seconds for a stack to take writes again, and to get its standbys back
out=$(mktemp -d)
writer='' reader=''
trap 'down; rm -rf "$out"' EXIT
trap 'exit 1' INT TERM

on() { timeout "$limit" "$lab" exec "$1" bash -ec "$2"; }
as_postgres() { on "$1" "cd /; PATH=/$bin:\$PATH setpriv --reuid postgres --regid postgres --init-groups $2"; }
sql() { PGCONNECT_TIMEOUT=2 timeout 5 "$lab" client "/$bin/psql" -XqAt -h "$1" -U postgres -c "$2" 2>/dev/null; }
ip_of() { echo "$net.1${1#n}"; }
load() { cut -d ' ' -f 1 /proc/loadavg; }

# each COMMAND...: run it for all nodes at once, with the node as its last argument.
each() {
	local n jobs=() status=0
	for n in $nodes; do
		"$@" "$n" &
		jobs+=($!)
	done
	for n in "${jobs[@]}"; do wait "$n" || status=1; done
	return $status
}

# within COMMAND...: repeat the command until it succeeds.
within() {
	local end=$((SECONDS + limit))
	until "$@"; do
		[ $SECONDS -lt $end ] || return 1
		sleep 0.5
	done
}

# up [FILE]: the machines, on which no package has started its server.
up() {
	local n unit
	for n in $nodes; do
		mkdir -p "$dir/$n/upper/etc/systemd/system"
		for unit in postgresql patroni etcd pcsd pcsd-ruby; do ln -s /dev/null "$dir/$n/upper/etc/systemd/system/$unit.service"; done
	done
	"$lab" conf 3 >"$out/cluster.conf"
	"$lab" up 3 "$@" || return 1
	if [ -z "${watched:-}" ]; then kill "$(cut -d ' ' -f 1 "$dir/watch.pid")"; fi # it would only take processor time
	echo "${settings:-}" >"$dir/shared/postgresql.conf"
}

down() {
	local n
	for n in $writer $reader; do kill "$n"; done
	writer='' reader=''
	[ -d "$dir" ] || return 0
	for n in ${keep:+$nodes}; do
		mkdir -p "$keep"
		journalctl -D "$dir/$n/upper/var/log/journal" -o short-precise >>"$keep/$who.$n.journal" 2>&1
	done
	if [ -n "$keep" ]; then cat "$out/log" "$dir"/{watch,power}.log >>"$keep/$who.log" 2>&1; fi
	"$lab" down >/dev/null 2>&1
}

# A stack has these functions. start_WHO makes n1 the primary, and sets the addresses that clients use. ready_WHO says
# whether it could fail over. move_WHO is its switchover, and mend_WHO NODE what a person does after a node is back.

# ---- haobox ------------------------------------------------------------------

start_haobox() {
	addresses=("$address:5432")
	DATABASE=1 "$lab" conf 3 | sed "s|</rm>|${more_services:-}&|" >"$out/database.conf"
	up "$out/database.conf" && on n1 '/lab/database promote'
}
ready_haobox() { on "$primary" 'curl -s --unix-socket /run/haobox/rgmanager.sock http://localhost/v1/status' | grep -q "\"heir\": *\"$standby\""; }
move_haobox() { on "$primary" "haobox service move db $standby"; }
mend_haobox() { :; }

# ---- plain replication, also below PAF ------------------------------------------

# copy FROM NODE: a new standby, which is not started.
copy() {
	on "$2" 'rm -rf /srv/pg; install -d -m 700 -o postgres /srv/pg' &&
		as_postgres "$2" "pg_basebackup -h $1 -U postgres -D /srv/pg -c fast" &&
		on "$2" 'touch /srv/pg/standby.signal' && follow "$1" "$2"
}

# Without keepalives, a standby that has connected to a hung primary waits for its greeting for hours.
follow() {
	local keep='keepalives_idle=1 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=2000'
	on "$2" "echo \"primary_conninfo = 'host=$1 user=postgres application_name=$2 $keep'\" >>/srv/pg/postgresql.conf"
}

# serve NODE starts the server from the machine's systemd, as ours is. What "lab exec" starts has no filter of system calls
# from systemd-nspawn, and fewer control groups above it.
serve() {
	on "$1" "systemd-run -q --uid=postgres -p Type=forking /$bin/pg_ctl -D /srv/pg -l /srv/pg/log start"
}
slot() {
	sql "$(ip_of n1)" "select pg_create_physical_replication_slot('$1')" &&
		on "$1" "echo 'primary_slot_name = $1' >>/srv/pg/postgresql.conf"
}

# It has the slots and the settings that our agent makes.
start_plain() {
	local settings="wal_log_hints = on
		max_slot_wal_keep_size = 10GB
		wal_sender_timeout = 10s
		wal_receiver_timeout = 10s"
	addresses=("$(ip_of n1):5432")
	up && on n1 '/lab/database create' && as_postgres n1 'pg_ctl -D /srv/pg stop' && serve n1 &&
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
	up && on n1 '/lab/database create' && on n1 'cat >>/srv/pg/postgresql.conf' <<<"$paf_settings" &&
		on n1 "ip address add $address/24 dev eth0" && copy "$address" n2 && copy "$address" n3 &&
		as_postgres n1 'pg_ctl -D /srv/pg stop' && on n1 "ip address del $address/24 dev eth0" &&
		follow "$address" n1 || return 1
	"$LAB_BUILD/usr/sbin/haobox" corosync-conf --config "$out/cluster.conf" >"$dir/shared/corosync.conf" &&
		paf_resources >"$dir/shared/cib.xml" &&
		each first_cib && each join_paf
}
first_cib() { on "$1" 'install -m 600 -o hacluster -g haclient /lab/cib.xml /var/lib/pacemaker/cib/'; }

# A server must not replicate from itself through the address.
join_paf() {
	on "$1" "sed -i -e '/ reject$/d' -e '1i host replication all $address/32 reject' -e '1i host replication all $(ip_of "$1")/32 reject' /srv/pg/pg_hba.conf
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
		<nvpair id="z1" name="ip" value="$net.1"/><nvpair id="z2" name="username" value="CMANAGER"/><nvpair id="z3" name="password" value="SECRET"/>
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
	on "$primary" "crm_resource --clear -r copies; crm_resource --wait
		for n in $nodes; do [ \$(crm_attribute -l forever -N \$n -n master-pg -G -q) -gt 1 ]; done"
}
move_paf() { on "$primary" "crm_resource --move --promoted -r copies -N $standby"; }
mend_paf() { copy "$address" "$1" && join_paf "$1"; }

# ---- the measurement -------------------------------------------------------------

# whole: a primary has two standbys, and the stack is ready. It sets "primary", and "standby" to a synchronous one.
whole() {
	for primary in $nodes; do
		standby=$(sql "$(ip_of "$primary")" "select min(application_name) filter (where sync_state in ('sync', 'quorum'))
			from pg_stat_replication where state = 'streaming' and not pg_is_in_recovery() having count(*) = 2")
		if [ -n "$standby" ]; then
			"ready_$who"
			return
		fi
	done
	return 1
}

# written TIME [HISTORY]: a write that began after that time, in microseconds, was acknowledged. It starts few processes.
written() { tail -n 40 "${2:-$out/rows}" | awk -v t="$1" '$1 == "call" && $3 > t {new[$2]} $1 == "ok" && $2 in new {ok = 1} END {exit !ok}'; }
now() { echo "${EPOCHREALTIME/[.,]/}"; }

start_writer() {
	nsenter --net="/run/netns/$LAB_NAME-client" "$dir/shared/labtool" write "$out/rows" "${addresses[@]}" &
	writer=$!
}

# visit COMMAND...: one boot of the machines for "who".
visit() {
	if ! "$@" >"$out/log" 2>&1; then
		tail -n 20 "$out/log" >&2
		echo "${0##*/}: $who has not come to its end; -o DIR keeps the journals" >&2
		status=1
	fi
	down
}

# cell WHO WHAT: the lower median, and the range of several values.
cell() {
	awk -v w="$1" -v f="$2" '$1 == w && $2 == f {print $3}' "$out/values" | sort -n |
		awk '{v[NR] = $1} END {printf "%s", v[int((NR + 1) / 2)]; if (NR > 1) printf " (%s to %s)", v[1], v[NR]}'
}
