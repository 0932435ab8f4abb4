# shellcheck shell=bash
# What the cases about the faults of a roll share. The command patch-me fails while /root/fail exists, and waits while /root/hang does.
cluster 3
good() { T=70 on n1 haobox status --wait-for good --timeout "$((60 * slack))s" >/dev/null || wrong "$1: $(on n1 haobox status)"; }
roll() {
	T=200 on n2 haobox roll "$@" 2>&1 | tee "$TMP/out"
	return "${PIPESTATUS[0]}"
}
said() { grep -Eqs -- "$1" "$TMP/out"; }
stopped() {
	said "$1" && said 'haobox roll --resume' || wrong "the roll does not say \"$1\", and how to go on"
	within 5 all_up || wrong "not all services run after \"$1\""
}
for n in $NODES; do
	on "$n" sh -c 'printf "#!/bin/sh\necho ran >>/root/ran\n[ ! -e /root/fail ] || { echo no space left; exit 3; }\nwhile [ -e /root/hang ]; do sleep 0.2; done\n" >/usr/local/bin/patch-me; chmod +x /usr/local/bin/patch-me'
done
runs() { for n in $NODES; do on "$n" sh -c 'cat /root/ran 2>/dev/null | wc -l'; done | xargs; }
