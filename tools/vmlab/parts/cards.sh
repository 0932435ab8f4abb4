# shellcheck shell=bash
# Nodes with a second network card, for bonds and VLANs. The client is the guest c, whose kernel can tag frames.

VLAN=10.89.7 # the network of VLAN 7

# second_cards gives both nodes an eth1 on the same switch, until they lose their power.
second_cards() {
	local n
	for n in $NODES; do
		"$LAB" monitor "$n" "netdev_add tap,id=second,ifname=w$n,script=no,downscript=no"
		"$LAB" monitor "$n" "device_add virtio-net-pci,romfile=,netdev=second,mac=02:00:00:00:01:1${n#n}"
		"$LAB" client ip link set "w$n" master vswitch up || skip "$n gets no second card"
	done
	both 'until [ -e /sys/class/net/eth1 ]; do sleep 1; done; udevadm settle'
}

# cable NODE eth0|eth1 on|off: without its cable, a card has no carrier.
cable() {
	local -A backend=([eth0]=net [eth1]=second)
	"$LAB" monitor "$1" "set_link ${backend[$2]} $3"
}

# vlan_on INTERFACE gives the nodes VLAN 7 on that interface, and the client on its card.
vlan_on() {
	local add='name vlan7 up type vlan id 7'
	both "ip link set $1 up; ip link add link $1 $add; ip address add $VLAN.1\${HOSTNAME#n}/24 dev vlan7"
	must c "ip link add link eth0 $add; ip address add $VLAN.20/24 dev vlan7"
}

# web_service NAME ADDRESS prints a service whose page has the name of its node. It writes the unit.
web_service() {
	both "mkdir -p /srv/www; uname -n >/srv/www/index.html
		printf '[Service]\nExecStart=busybox httpd -f -p $2:80 -h /srv/www\n' >/etc/systemd/system/$1.service" >&2
	echo "<service name=\"$1\" autostart=\"0\" recovery=\"relocate\"><ip address=\"$2/24\"/><systemd name=\"$1\" unit=\"$1\"/></service>"
}

# ask ADDRESS...: from now on, c asks each for its page.
ask() {
	ASKED=$*
	"$LAB" put c "$here/asker.py" /root/asker.py
	for address in $ASKED; do must c "systemd-run -q -p StandardOutput=file:/run/$address python3 /root/asker.py $address /root"; done
	served_by n1 'the start'
}

# answers_from NODE: the newest answers of all addresses are from that node, and are newer than this call.
answers_from() {
	on c "now=\$(date +%s); sleep 2; for address in $ASKED; do
		tail -n 1 /run/\$address | awk -v now=\$now '\$1 > now && \$2 == \"$1\"' | grep -q .; done"
}

# served_by NODE EVENT waits for that, and prints the longest pause of each address since the last call.
served_by() {
	local address pauses=
	within 120 answers_from "$1" || wrong "expected the pages from $1 after $2, seen: $(T=20 on n2 haobox status; journal n2)"
	for address in $ASKED; do
		pauses+=", $(on c "cat /run/$address" | awk -v from="${SERVED:-0}" '$1 > from && t && $1 - t > most {most = $1 - t} {t = $1}
			END {printf "%.1f", most}') s at $address"
	done
	SERVED=$(on c 'date +%s.%N')
	say "$1 serves after $2; the longest pause${pauses#,}"
}

# runs_of NODE SERVICE... prints what changes when one of those units is started again.
runs_of() { on "$1" "systemctl show -P InvocationID ${*:2}" | xargs; }
