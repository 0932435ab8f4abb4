# shellcheck shell=bash
# What the cases of a replicated PostgreSQL share. The service is db, and its address is $NET.120.
export LAB_PACKAGES=postgresql

# admit_client NODE lets the writer in.
admit_client() { on "$1" sh -c "echo 'host all postgres $NET.200/32 trust' | tee -a /etc/postgresql/*/main/pg_hba.conf" >/dev/null; }

# replicated N: a cluster of N nodes, in which "haobox service add" has replicated the database of n1.
replicated() {
	local n
	"$LAB" conf "$1" | sed '/<rm>/,/<\/rm>/d' >"$TMP/cluster.conf"
	machines "$1" "$TMP/cluster.conf"
	within 60 eval "on n1 clustat 2>/dev/null | grep -c 'Online' | grep -qx $1" || wrong "the cluster did not start"
	for n in $NODES; do admit_client "$n"; done
	for n in ${NODES#* n1}; do on "$n" sh -c 'systemctl stop "postgresql*"; rm -r /var/lib/postgresql/*/main'; done
	on n1 systemctl restart postgresql
	DATA=$(on n1 sh -c 'echo /var/lib/postgresql/*/main')
	within 60 on n1 haobox service list >/dev/null
	add() { T=90 on n1 haobox service add db --yes --postgres "$DATA" --ip "$NET.120/24"; }
	add 2>&1 | grep 'haobox key' || wrong "haobox service add does not ask for a key"
	T=60 on n1 haobox key || wrong "no key"
	add || wrong "haobox service add has failed"
}

# field NODE NAME prints that field of the replication, as a node knows it.
field() {
	on "$1" curl -s --unix-socket /run/haobox/rgmanager.sock http://localhost/v1/status 2>/dev/null |
		grep -o '"replication":{[^}]*' | sed -n "s/.*\"$2\":\"\([^\"]*\)\".*/\1/p"
}
is_pair() { [ "$(field "$1" primary) $(field "$1" standby)" = "$1 $2" ]; }

# pair PRIMARY STANDBY EVENT waits until a failover is possible again.
pair() { within 60 is_pair "$1" "$2" || wrong "after $3, $1 and $2 are no pair: $(on "$1" haobox status)"; }

start_writer() {
	"$LAB" client "$LAB_DIR/shared/labtool" write "$TMP/rows" "$NET.120:5432" &
	writes "the start"
}
rows() { PGCONNECT_TIMEOUT=2 timeout 10 "$LAB" client psql -qAt -h "$NET.120" -U postgres -c 'select pg_current_wal_lsn()' 2>/dev/null; }
advances() {
	local before after
	before=$(rows) && sleep 0.3 && after=$(rows) && [ "$before" != "$after" ]
}
writes() { within 60 advances || wrong "the database takes no writes after $1"; }

# event notes the time from which "complete" looks for the longest pause.
event() { SINCE=$(date +%s.%N); }

# complete EVENT: the database takes writes, and has every row that it has acknowledged.
complete() {
	local seen
	writes "$1"
	seen=$("$LAB" client "$LAB_DIR/shared/labtool" rows "$TMP/rows" "$NET.120:5432" "${SINCE:-0}" 2>&1) || wrong "after $1: $seen"
	say "after $1: $seen"
}

# sql TEXT runs it as a client of the service's address.
sql() { PGCONNECT_TIMEOUT=$((3 * slack)) timeout $((10 * slack)) "$LAB" client psql -XqAt -h "$NET.120" -U postgres -c "$1" 2>&1; }
is_primary() { [ "$(sql "select pg_is_in_recovery()")" = f ]; }

# page_commands HEADING prints "NODE COMMAND" for each command in that section of docs/postgres.md, with the lab's addresses and version.
page_commands() {
	awk -v heading="$1" '/^#+ / {on = substr($0, index($0, " ") + 1) == heading} on' "$SOURCE/docs/postgres.md" |
		sed -nE 's/^    (n[0-9])# /\1 /p' | sed "s/10\.0\.0\./$NET./g; s|/15/|/$(basename "${DATA%/*}")/|g"
}

# follow_page HEADING types these commands. Questions get a yes.
follow_page() {
	local node command
	page_commands "$1" | grep . >"$TMP/page" || wrong "docs/postgres.md has no commands under \"$1\""
	while read -r -u 3 node command; do
		say "$node# $command"
		T=180 on "$node" bash -c "cd / && $command" <<<y || wrong "\"$command\" has failed"
	done 3<"$TMP/page"
}

# use_own_disks moves the data of both copies to the disks of LAB_OWN_DISKS=/srv. n1 is the primary before and after.
use_own_disks() {
	local n other
	pair n1 n2 "the setup"
	for n in n1 n2; do
		other=n$((3 - ${n#n}))
		T=90 on "$n" haobox service stop "db-data@$n" --yes
		on "$n" sh -c 'cp -a /var/lib/postgresql /srv/pg && mount --bind /srv/pg /var/lib/postgresql' || wrong "$n has no disk"
		T=90 on "$n" haobox service start "db-data@$n"
		pair "$other" "$n" "the move to the disk"
	done
	mark
}

# freeze_disk -f|-u NODE freezes or thaws that disk.
freeze_disk() { fsfreeze "$1" "$LAB_DIR/$2/disks/srv" || wrong "fsfreeze $1 has failed for $2"; }
