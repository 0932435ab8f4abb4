# shellcheck shell=bash
# For the cases about an administrator's own application. Source it after case.sh.
#
#   empty_cluster   two nodes without a service
#   own_app PORT [OPTION...]  two nodes run the service "orders" on n2: the address $APP and a plain systemd unit, which serves
#                   HTTP on PORT. The options go to "haobox service add", through a shell. Only they give it a health check.
#                   The file /etc/orders.mode on a node spoils the application there: "error" answers 503, "hang" never answers,
#                   "slow" listens only 15 s after its start, and "crash" exits 8 s after its start, before it listens.
#                   The unit orders2 always does the last.
#   answers         a client gets the status 200 from $URL
#   runs_on NODE    the unit is active there
#   is_good         "haobox status" exits 0 within 5 s
#   is_reported SERVICE  it exits 1, and names the service in a problem
#   starts          prints how often the application has been started, on all nodes together
APP=$NET.150
empty_cluster() {
	TOKEN=10000 SERVICES=0 "$LAB" conf 2 >"$TMP/cluster.conf"
	LAB_UNWATCHED=1 machines 2 "$TMP/cluster.conf"
	touch "$LAB_DIR/client.log"
	within 90 is_good || wrong "the cluster has not started"
}
own_app() {
	URL=http://$APP:$1/
	empty_cluster
	cat >"$LAB_DIR/shared/orders" <<'END'
#!/usr/bin/perl
use IO::Socket::INET;
$SIG{PIPE} = 'IGNORE';
sub mode { open(my $f, '/etc/orders.mode') or return $ARGV[1]; <$f> }
system 'echo >>/run/orders.starts';
sleep 15 if mode() =~ /slow/;
if (mode() =~ /crash/) { sleep 8; print STDERR "FATAL: cannot open db.key\n"; exit 78 }
my $s = IO::Socket::INET->new(LocalPort => $ARGV[0], Listen => 1024, ReuseAddr => 1) or die "listen: $!\n";
while (my $c = $s->accept) {
	while (<$c>) { last if /^\r?$/ && mode() !~ /hang/ }
	print $c mode() =~ /error/ ? "HTTP/1.0 503 Broken\r\n\r\n" : "HTTP/1.0 200 OK\r\n\r\n";
}
END
	both "install /lab/orders /usr/local/bin; cd /etc/systemd/system
		printf '[Service]\nRestart=on-failure\nExecStart=/usr/local/bin/orders $1 %s\n' '' >orders.service
		printf '[Service]\nRestart=on-failure\nExecStart=/usr/local/bin/orders $1 %s\n' crash >orders2.service
		systemctl daemon-reload"
	[[ $* == *--health* ]] || set -- "$@" --health none
	must n1 "haobox service add orders --ip $APP/24 --unit orders ${*:2}"
	on n1 haobox service move orders n2 >/dev/null 2>&1
	{ within 30 runs_on n2 && within 30 answers && within 30 is_good; } || wrong "the application has not started on n2"
}
answers() { "$LAB" client curl -sf -m "$((2 * slack))" -o /dev/null "$URL"; }
runs_on() { on "$1" systemctl -q is-active orders; }
is_good() { on n1 haobox status --wait-for good --timeout 5s >/dev/null 2>&1; }
is_reported() { ! on n1 haobox status >"$TMP/status" && grep "^!.*$1" "$TMP/status"; }
starts() { for n in $NODES; do on "$n" cat /run/orders.starts 2>/dev/null; done | wc -l; }
# service_fails TEXT WORD...: "haobox service WORD..." fails, and says the text.
service_fails() {
	if T=150 on n1 haobox service "${@:2}" --yes >"$TMP/said" 2>&1; then wrong "${*:2}: exit status 0"; fi
	cat "$TMP/said"
	grep -q "$1" "$TMP/said" || wrong "${*:2} does not say \"$1\""
}
# failures prints how many failures the cluster has counted.
failures() { on n1 clustat --json | perl -0ne '$n += $1 while /"failures":\s*\{[^}]*?"count":\s*(\d+)/g; print $n + 0'; }
has_failed() { [ "$(failures)" = "$1" ]; }
# undisturbed WHAT: status becomes good, and no failure has been counted.
undisturbed() {
	within 40 is_good || wrong "status is not good after $1: $(on n1 haobox status)"
	has_failed 0 || wrong "$1 has counted as a failure"
}
# status_says TEXT: the output of "haobox status" has it.
status_says() {
	on n1 haobox status >"$TMP/status"
	tr -s ' \n' ' ' <"$TMP/status" | grep -q "$1"
}
