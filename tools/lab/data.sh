# shellcheck shell=bash
# For the cases in which a new service takes over an application's data. Source it after case.sh.
. "$SOURCE/tools/lab/app.sh"

# types NODE WORD...: "haobox WORD..." without a terminal. Its output is in $TMP/said.
types() {
	say "$1# haobox ${*:2}"
	T=200 on "$1" haobox "${@:2}" <<<"${ANSWER:-}" 2>&1 | tee "$TMP/said"
	return "${PIPESTATUS[0]}"
}
does() { types "$@" || wrong "haobox ${*:2} has failed: $(tail -n 1 "$TMP/said")"; }
said() { grep -q -- "$1" "$TMP/said" || wrong "expected \"$1\", seen: $(xargs -d '\n' <"$TMP/said")"; }
# refused TEXT NODE WORD...: the command fails with that text, before it has stopped anything.
refused() {
	if types "${@:2}"; then wrong "haobox ${*:3} is accepted"; fi
	said "$1"
	if grep -qE '^(stopp|disabled)' "$TMP/said"; then wrong "haobox ${*:3} is refused, and has stopped something"; fi
}
# started_first SERVICE NODE: no other node has started it earlier.
started_first() {
	local first
	first=$(for n in $NODES; do
		on "$n" journalctl -qo short-unix -u haobox-rgmanager | awk "/Service service:$1 started/ {print \$1, \"$n\"}"
	done | sort -n | head -n 1)
	[ "${first#* }" = "$2" ] || wrong "$1 has not started on $2 first: $first"
}
new_disk() { must n1 'mke2fs -q -F -t ext4 /dev/data'; }
# orders_installed: the unit orders is enabled and running on both nodes. Only n1 has data in /var/lib/orders.
orders_installed() {
	both "useradd -r -u 301 orders; install -d -o orders -m 750 /var/lib/orders /var/lib/accounts
		printf '%s\n' '[Service]' User=orders 'ExecStartPre=/bin/sh -c \"echo >>/var/lib/orders/starts; ! test -e /etc/broken -a \$\$(stat -c %%m /var/lib/orders) = /var/lib/orders\"' \
			'ExecStart=/bin/sh -c \"exec sleep infinity 3>>/var/lib/accounts/db\"' '[Install]' WantedBy=multi-user.target >/etc/systemd/system/orders.service
		systemctl -q enable --now orders"
	must n1 "echo 'order 42' >/var/lib/orders/orders.db"
}
# shellcheck disable=SC2034 # for the cases
add_orders=(service add orders --ip "$APP/24" --fs /dev/data:/var/lib/orders --unit orders)
# disk_has TEXT: the running service has this in its file on the shared disk.
disk_has() {
	for n in $NODES; do
		if runs_on "$n" && on "$n" sh -c "mountpoint -q /var/lib/orders && grep -qx '$1' /var/lib/orders/orders.db"; then return; fi
	done
	wrong "the service does not have \"$1\""
}
# around_cp BEFORE AFTER: shell commands that run beside each copy on the node $COPIER (n1). $3 is its original, and $4 the copy.
around_cp() { must "${COPIER:-n1}" "printf '%s\n' '#!/bin/sh' '$1' '/bin/cp \"\$@\" || exit' '$2' >/usr/local/bin/cp; chmod +x /usr/local/bin/cp"; }
