# shellcheck shell=bash
# A database and its client.

# initdb is slow under emulation, so this copies the database that Debian has made.
database() {
	both 'systemctl -q disable --no-reload postgresql; systemctl stop "postgresql*"' # the cluster runs it from now on
	must n1 'cd /srv/data; cp -a /var/lib/postgresql/*/main pg
		echo "host all all 0.0.0.0/0 trust" >pg/pg_hba.conf; : >pg/pg_ident.conf; echo "jit = off" >pg/postgresql.conf'
}
POSTGRES='<postgres-8 name="db" config_file="/srv/data/pg/postgresql.conf" postmaster_options="-D /srv/data/pg"/>'

writer() {
	"$LAB" client python3 "$here/rows.py" write "$VIP" "$TMP" &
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
	result=$("$LAB" client python3 "$here/rows.py" check "$VIP" "$TMP") || wrong "expected all acknowledged rows after $1, seen $result"
	say "$1: $result"
}

# db_cluster ext4|xfs NODE: lvm, fs, ip and PostgreSQL run on that node, and a client writes.
db_cluster() {
	volume "$1"
	database
	release
	cluster "<service name=\"db\" autostart=\"0\" recovery=\"relocate\"><lvm name=\"vg\" vg_name=\"vg\" self_fence=\"1\"/>
		<fs name=\"data\" device=\"/dev/vg/data\" mountpoint=\"/srv/data\" fstype=\"$1\" force_unmount=\"1\" self_fence=\"1\"/>
		<ip address=\"$VIP/24\"/>$POSTGRES</service>"
	must n1 clusvcadm -e db -m "$2"
	writer
}
