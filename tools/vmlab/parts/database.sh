# shellcheck shell=bash
# A database and its client.

DB=10.88.0.102

# database puts one into /srv/data of n1. initdb is slow under emulation, so it copies the one that Debian has made.
database() {
	both 'systemctl -q disable --no-reload postgresql; systemctl stop "postgresql*"' # the cluster runs it from now on
	must n1 'cd /srv/data; cp -a /var/lib/postgresql/*/main pg
		printf "local all all trust\nhost all all 0.0.0.0/0 trust\n" >pg/pg_hba.conf
		: >pg/pg_ident.conf; printf "jit = off\nrecovery_init_sync_method = syncfs\n" >pg/postgresql.conf'
}
POSTGRES='<postgres-8 name="db" config_file="/srv/db/pg/postgresql.conf" postmaster_options="-D /srv/db/pg"/>'

writer() {
	"$LAB" client python3 "$here/rows.py" write "$DB" "$TMP" &
	within 120 writes || skip "the database takes no rows"
}

# writes: a row was acknowledged within the next second.
writes() {
	local before
	before=$(wc -l <"$TMP/rows")
	sleep 1
	[ "$(wc -l <"$TMP/rows")" -gt "$before" ]
}

# no_row_lost WHAT: waits for the database, and compares.
no_row_lost() {
	local result
	sleep 2
	within "${LIMIT:-180}" writes || wrong "expected the database back within ${LIMIT:-180} s after $1, seen: $(state n1 db 2>&1) / $(state n2 db 2>&1)"
	result=$("$LAB" client python3 "$here/rows.py" check "$DB" "$TMP") || wrong "expected all acknowledged rows after $1, seen $result"
	say "$1: $result"
}

# db_service ext4|xfs prints the service "db": lvm, fs, ip and PostgreSQL. db_volume makes its disk.
db_service() {
	echo "<service name=\"db\" autostart=\"0\" recovery=\"relocate\"><lvm name=\"vg\" vg_name=\"vg\" self_fence=\"1\"/>
		<fs name=\"db\" device=\"/dev/vg/data\" mountpoint=\"/srv/db\" fstype=\"$1\" force_unmount=\"1\" self_fence=\"1\"/>
		<ip address=\"$DB/24\"/>$POSTGRES</service>"
}
db_volume() {
	volume "$1"
	database
	release
}

# db_cluster ext4|xfs NODE: the service runs on that node, and a client writes.
db_cluster() {
	db_volume "$1"
	cluster "$(db_service "$1")"
	must n1 clusvcadm -e db -m "$2"
	writer
}

# db_on START_TAG FUNCTION: that resource mounts the database at /srv/db. Somebody unmounts it; the service is moved; its node hangs;
# its node loses its power. The function runs when the cluster is up. It makes the file system, and mounts it on n1 at /srv/data.
db_on() {
	local type=${1%% *}
	cluster "<service name=\"db\" autostart=\"0\" recovery=\"restart\">$1<action name=\"status\" depth=\"*\" interval=\"5\"/></${type#<}>
		<ip address=\"$DB/24\"/>$POSTGRES</service>"
	"$2"
	database
	must n1 'umount /srv/data; clusvcadm -e db -m n1'
	writer
	must n1 umount -l /srv/db
	within 120 on n1 findmnt /srv/db || wrong "expected the folder mounted again, seen $(state n1 db)"
	within 120 runs db n1 || wrong "expected the database on n1 again, seen $(state n1 db)"
	no_row_lost "an unmount"
	on n1 clusvcadm -r db -m n2 || wrong "expected a move, seen $(state n1 db)"
	no_row_lost "a relocation"
	"$LAB" freeze n2
	no_row_lost "a freeze"
	back n2
	"$LAB" crash n1
	no_row_lost "a power loss"
}
