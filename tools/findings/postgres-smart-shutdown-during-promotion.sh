#!/usr/bin/env bash
# PostgreSQL 18.6 (also seen with 15): if a promotion ends during a smart shutdown, the server refuses all clients and
# never stops, although no session is left. Our guess was that it waited for the session of our agent.
# The script keeps a session open, so that the two overlap. Without one, the window is a few milliseconds.
#
# Seen:
#   the server is promoted, and no session is left
#   it has not stopped after 10 s
#   a fast shutdown does not stop it either
#
# The agent postgres fails a server that is being shut down, and its stop ends with an immediate shutdown.
# Run it as an ordinary user. It needs micromamba and procps.
set -euo pipefail

dir=$(mktemp -d)
end() {
	pg_ctl -s -D "$dir/data" -m immediate stop || true
	rm -rf "$dir"
}
trap end EXIT
cd "$dir"
micromamba create -q -y -r "$dir/root" -p "$dir/pg" -c conda-forge postgresql=18.6 >/dev/null
export PATH=$dir/pg/bin:$PATH PGHOST=$dir PGDATABASE=postgres
changed() { echo "changed: $*" >&2 && exit 1; }

initdb -N -A trust data >/dev/null
touch data/standby.signal
pg_ctl -s -D data -l log -o "-k $dir -c listen_addresses=" start
main=$(head -n 1 data/postmaster.pid)
psql -qAt -c '\! pg_ctl -s -D data -m smart -W stop; sleep 1' -c 'SELECT pg_promote()' >promoted
[ "$(cat promoted)" = t ] || changed "the server is not promoted"
sleep 1
if pgrep -P "$main" -f '\[local\]' >/dev/null; then changed "a session is left"; fi
echo "the server is promoted, and no session is left"
sleep 10
kill -0 "$main" 2>/dev/null || changed "it has stopped"
echo "it has not stopped after 10 s"
if pg_ctl -s -D data -m fast -t 10 stop 2>/dev/null; then changed "a fast shutdown stops it"; fi
echo "a fast shutdown does not stop it either"
