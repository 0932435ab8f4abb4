# shellcheck shell=bash
# What the cases of a replicated PostgreSQL share. The service is db, and its address is $NET.120.
# LAB_LAYOUT is that of the packages: debian (the default), rhel for the RPMs of postgresql.org, or appstream for RHEL's own.
export LAB_PACKAGES=postgresql

# lay_out [DATA] gives the machines that layout, with a database on n1 at least. DATA is not for Debian's. It sets V (the major
# version), DATA, BIN, CONF (the folder of postgresql.conf), PGHOME (the home of postgres) and UNIT (the package's).
# shellcheck disable=SC2034 # for the cases
lay_out() {
	local n option=
	LAYOUT=${LAB_LAYOUT:-debian} V=$(on n1 ls /usr/lib/postgresql) PGHOME=/var/lib/pgsql
	case $LAYOUT in
	debian)
		PGHOME=/var/lib/postgresql
		DATA=$PGHOME/$V/main BIN=/usr/lib/postgresql/$V/bin CONF=/etc/postgresql/$V/main UNIT=postgresql@$V-main
		return
		;;
	rhel) DATA=${1:-$PGHOME/$V/data} BIN=/usr/pgsql-$V/bin UNIT=postgresql-$V ;;
	appstream) DATA=${1:-$PGHOME/data} BIN=/usr/bin UNIT=postgresql option=-a ;;
	*) wrong "there is no layout $LAYOUT" ;;
	esac
	CONF=$DATA
	must n1 "/lab/rhel-layout $option -i $DATA"
	for n in ${NODES#* n1}; do must "$n" "/lab/rhel-layout $option $DATA"; done
}
is_debian() { [ "${LAYOUT:-debian}" = debian ]; }

# append NODE FILE adds its input to postgresql.conf or pg_hba.conf there.
append() { on "$1" sh -c "tee -a ${CONF:-/etc/postgresql/*/main}/$2" >/dev/null; }

# admit_client NODE lets the writer in.
admit_client() { append "$1" pg_hba.conf <<<"host all postgres $NET.200/32 trust"; }

# unreplicated N [DATA]: a cluster of N nodes without services. Only n1 has a database, which is running.
# SETTINGS has lines for postgresql.conf.
unreplicated() {
	local n
	"$LAB" conf "$1" | sed '/<rm>/,/<\/rm>/d' >"$TMP/cluster.conf"
	machines "$1" "$TMP/cluster.conf"
	within 60 eval "on n1 clustat 2>/dev/null | grep -c 'Online' | grep -qx $1" || wrong "the cluster did not start"
	lay_out "${2:-}"
	for n in $NODES; do
		admit_client "$n"
		append "$n" postgresql.conf <<<"${SETTINGS:-}"
		is_debian || break # The others get these files with the data.
		[ "$n" = n1 ] || must "$n" "systemctl stop 'postgresql*'; rm -r $DATA"
	done
	must n1 "systemctl restart $UNIT"
	within 60 on n1 haobox service list >/dev/null
}

# replicated N [DATA]: the same, after "haobox service add" has replicated that database.
replicated() {
	unreplicated "$@"
	T=90 on n1 haobox service add db --yes --postgres "$DATA" --ip "$NET.120/24" || wrong "haobox service add has failed"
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

# as_laid_out adapts its input, which has commands of docs/guides/postgres.md, to the lab's addresses, version and layout.
as_laid_out() {
	sed "s/10\.0\.0\./$NET./g; s|/var/lib/postgresql/15/main|$DATA|g; s|/var/lib/postgresql/15/|${DATA%/*}/|g" |
		if is_debian; then cat; else
			sed -E "/pg_createcluster|pg_conftool/d; s|pg_dropcluster.*|rm -r $DATA|; s|apt-get install .* postgresql-([0-9]+)|/lab/rhel-layout -p \1|"
		fi
}

# install_postgres NODE VERSION installs or updates it, after offer_packages.
install_postgres() { T=300 must "$1" "$(as_laid_out <<<"apt-get install -qq postgresql-$2")"; }

# page_commands HEADING prints "NODE COMMAND" for each command in that section of docs/guides/postgres.md.
page_commands() {
	awk -v heading="$1" '/^#+ / {on = substr($0, index($0, " ") + 1) == heading} on' "$SOURCE/docs/guides/postgres.md" |
		sed -nE 's/^    (n[0-9])# /\1 /p' | as_laid_out
}

# follow_page HEADING types these commands. Questions get a yes.
follow_page() {
	local node command
	page_commands "$1" | grep . >"$TMP/page" || wrong "docs/guides/postgres.md has no commands under \"$1\""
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
		on "$n" sh -c "cp -a $PGHOME /srv/pg && mount --bind /srv/pg $PGHOME" || wrong "$n has no disk"
		T=90 on "$n" haobox service start "db-data@$n"
		pair "$other" "$n" "the move to the disk"
	done
	mark
}

# freeze_disk -f|-u NODE freezes or thaws that disk.
freeze_disk() { fsfreeze "$1" "$LAB_DIR/$2/disks/srv" || wrong "fsfreeze $1 has failed for $2"; }

# as_postgres NODE TEXT runs shell commands as postgres, in its home, with the server's programs in PATH and with CONF.
as_postgres() { on "$1" runuser -u postgres -- env -C "$PGHOME" PATH="$BIN:/usr/bin:/bin" CONF="$CONF" sh -ec "$2"; }

# at NODE TEXT runs SQL on that node's own server.
at() { on "$1" runuser -u postgres -- env -C / psql -XqAt -c "$2" 2>&1; }
client() { "$LAB" client "$@"; }
takes_writes() { sql 'create table if not exists beats (at timestamptz); insert into beats values (now())' >/dev/null; }

# promises NODE: the status ends with 0, and says that a failover loses nothing.
promises() { on "$1" haobox status >"$TMP/status" && grep -q 'would lose no commit' "$TMP/status"; }

# complains NODE PATTERN waits until the status fails with such a line.
complains() {
	within 40 eval "! on $1 haobox status >'$TMP/status' && grep '$2' '$TMP/status'" ||
		wrong "expected a problem with \"$2\", seen $(cat "$TMP/status")"
}

# for_real SECONDS COMMAND...: "within", for a limit that a slow computer does not stretch.
for_real() { slack=1 within "$@"; }

# stays_away NODE: whoever boots it, it does not come back into the cluster.
stays_away() { on "$1" systemctl mask -q corosync haobox-fenced haobox-rgmanager; }
power_on() { [ "$("$LAB" status "$1")" != off ] || { "$LAB" zvm guest "${1^^}" on >/dev/null && "$LAB" boot "$1"; }; }

# blackout: all nodes lose their power in the same moment.
blackout() {
	local n pids=()
	for n in $NODES; do "$LAB" freeze "$n" & pids+=($!); done
	wait "${pids[@]}"
	for n in $NODES; do "$LAB" crash "$n"; done
}

# narrow FROM TO RATE: the WAL from one node to another gets only so much of the network. Nothing else is slowed.
narrow() {
	must "$1" "tc qdisc add dev eth0 root handle 1: htb; tc class add dev eth0 parent 1: classid 1:1 htb rate $3
		ip link set eth0 gso_max_segs 1
		nft 'add table ip narrow; add chain ip narrow out { type filter hook postrouting priority 0; };
			add rule ip narrow out ip daddr $NET.1${2#n} tcp sport 5432 meta priority set 1:1'"
}

# slow_fsync NODE MILLISECONDS: each fsync of a table's file takes so long there, in servers that start from now on.
slow_fsync() {
	gcc -shared -fPIC -O -o "$LAB_DIR/shared/slow.so" -x c - <<-END || skip "no C compiler"
		#include <stdio.h>
		#include <string.h>
		#include <sys/syscall.h>
		#include <unistd.h>
		int fsync(int fd) {
			char link[40], name[512] = "";
			sprintf(link, "/proc/self/fd/%d", fd);
			if (readlink(link, name, sizeof name - 1) > 0 && strstr(name, "/base/")) usleep($2 * 1000);
			return syscall(SYS_fsync, fd);
		}
	END
	must "$1" 'cp /lab/slow.so /usr/lib/slow.so; echo /usr/lib/slow.so >/etc/ld.so.preload'
}
