#!/usr/bin/env bash
# PostgreSQL 18.6 (also seen with 15): after a reload, every session shows the new synchronous_standby_names, and yet
# no commit waits for a standby until the checkpointer has read the settings too. Our guess was that SHOW proves it.
# The script pauses the checkpointer, as a slow disk would.
#
# Seen:
#   SHOW says: absent
#   with a busy checkpointer, a commit returns although no standby exists
#   when the checkpointer has gone on, a commit waits
#
# So the agent postgres watches a commit of its own wait before it trusts a standby.
# Run it as an ordinary user. It needs micromamba and procps.
set -euo pipefail

dir=$(mktemp -d)
checkpointer=
end() {
	if [ -n "$checkpointer" ]; then kill -CONT "$checkpointer"; fi
	pg_ctl -s -D "$dir/data" -m immediate stop || true
	rm -rf "$dir"
}
trap end EXIT
cd "$dir"
micromamba create -q -y -r "$dir/root" -p "$dir/pg" -c conda-forge postgresql=18.6 >/dev/null
export PATH=$dir/pg/bin:$PATH PGHOST=$dir PGDATABASE=postgres
changed() { echo "changed: $*" >&2 && exit 1; }

initdb -N -A trust data >/dev/null
pg_ctl -s -D data -l log -o "-k $dir -c listen_addresses=" start
psql -qc 'CREATE TABLE t (n int)'
checkpointer=$(pgrep -P "$(head -n 1 data/postmaster.pid)" -f checkpointer)
kill -STOP "$checkpointer"
psql -qAt -c 'ALTER SYSTEM SET synchronous_standby_names = absent' -c 'SELECT pg_reload_conf()' >/dev/null
sleep 1
shown=$(psql -Atc 'SHOW synchronous_standby_names')
echo "SHOW says: $shown"
[ "$shown" = absent ] || changed "the reload has not reached a new session"
timeout 5 psql -qc 'INSERT INTO t VALUES (1)' || changed "the commit waits at once"
echo "with a busy checkpointer, a commit returns although no standby exists"

kill -CONT "$checkpointer"
sleep 1
if timeout 3 psql -qc 'INSERT INTO t VALUES (2)'; then changed "no commit waits at all"; fi
echo "when the checkpointer has gone on, a commit waits"
