#!/usr/bin/env bash
# PostgreSQL 18.6 (also seen with 15): a standby that connects to a hung primary waits for its greeting without a
# limit. Neither wal_receiver_timeout nor connect_timeout in primary_conninfo ends that, though psql obeys the latter.
#
# Seen:
#   psql gives up: timeout expired
#   after 10 s the same receiver still waits, with limits of 1 s and 2 s
#
# If that primary is then fenced, no packet ends the connection, and the standby never tries the address again.
# So tools/lab/benches/postgres gives the standbys of PAF TCP keepalives.
# Run it as an ordinary user. It needs micromamba and procps.
set -euo pipefail

dir=$(mktemp -d)
primary=
end() {
	if [ -n "$primary" ]; then kill -CONT "$primary"; fi
	for data in standby primary; do pg_ctl -s -D "$dir/$data" -m immediate stop || true; done
	rm -rf "$dir"
}
trap end EXIT
cd "$dir"
micromamba create -q -y -r "$dir/root" -p "$dir/pg" -c conda-forge postgresql=18.6 >/dev/null
export PATH=$dir/pg/bin:$PATH
at="host=127.0.0.1 port=54871 connect_timeout=2"

initdb -N -A trust primary >/dev/null
pg_ctl -s -D primary -l primary.log -o "-p 54871 -k $dir" start
pg_basebackup -d "$at" -c fast -D standby
touch standby/standby.signal
printf '%s\n' "primary_conninfo = '$at'" 'wal_receiver_timeout = 1s' >>standby/postgresql.conf

primary=$(head -n 1 primary/postmaster.pid)
kill -STOP "$primary"
pg_ctl -s -D standby -l standby.log -o "-p 54872 -k $dir" start
echo "psql gives up: $(psql "$at" -c '' 2>&1 | grep -o 'timeout expired')"
receiver() { pgrep -P "$(head -n 1 standby/postmaster.pid)" -f walreceiver; }
first=$(receiver || true)
sleep 10
if [ -z "$first" ] || [ "$(receiver)" != "$first" ]; then
	echo "changed: the standby gives up its attempt to connect" >&2
	exit 1
fi
echo "after 10 s the same receiver still waits, with limits of 1 s and 2 s"
