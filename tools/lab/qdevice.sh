# shellcheck shell=bash
# For the cases that adopt a cluster with a quorum device; they source it after adopt.sh.
export LAB_PACKAGES=pacemaker,pacemaker-cli-utils,resource-agents,corosync-qdevice,corosync-qnetd

held_by() { [ "$(holder "$WEB")" = "$1" ]; }

# adopted_with_qdevice: n1 and n2 are armed, n1 has the address $WEB, and n3 runs corosync-qnetd.
adopted_with_qdevice() {
	machines 3
	NODES='n1 n2' # n3 is the arbiter
	must n3 'echo COROSYNC_QNETD_OPTIONS=\"-s off\" >/etc/default/corosync-qnetd; systemctl restart corosync-qnetd'
	everywhere "systemctl -q disable --now corosync-qdevice corosync-qnetd corosync; cat >/etc/corosync/corosync.conf <<END
totem {
	version: 2
	cluster_name: shop
	token: $((3000 * slack))
}
nodelist {
	node {
		ring0_addr: $NET.11
		name: n1
		nodeid: 1
	}
	node {
		ring0_addr: $NET.12
		name: n2
		nodeid: 2
	}
}
quorum {
	provider: corosync_votequorum
	device {
		model: net
		votes: 1
		net {
			host: $NET.13
			algorithm: ffsplit
			tls: off
		}
	}
}
logging {
	to_syslog: yes
}
END
	systemctl -q enable corosync corosync-qdevice pacemaker; systemctl start corosync corosync-qdevice pacemaker"
	within 90 has_dc n1 || fails "Pacemaker has not started"
	must n1 "crm_attribute -n load-threshold -v 10000%; cibadmin --modify --allow-create -X '<configuration><resources>
		<primitive id=\"zvm\" class=\"stonith\" type=\"fence_zvmip\"><instance_attributes id=\"z\"><nvpair id=\"z1\" name=\"ip\" value=\"zvm\"/>
			<nvpair id=\"z2\" name=\"username\" value=\"CMANAGER\"/><nvpair id=\"z3\" name=\"password\" value=\"SECRET\"/>
			<nvpair id=\"z4\" name=\"disable_ssl\" value=\"1\"/><nvpair id=\"z5\" name=\"pcmk_host_map\" value=\"n1:N1;n2:N2\"/></instance_attributes></primitive>
		<primitive id=\"web\" class=\"ocf\" provider=\"heartbeat\" type=\"IPaddr2\"><instance_attributes id=\"w\"><nvpair id=\"w1\" name=\"ip\" value=\"$WEB\"/></instance_attributes>
			<operations><op id=\"w2\" name=\"monitor\" interval=\"10\" timeout=\"90\"/><op id=\"w3\" name=\"start\" interval=\"0\" timeout=\"90\"/>
			<op id=\"w4\" name=\"stop\" interval=\"0\" timeout=\"90\"/></operations></primitive></resources>
		<constraints><rsc_location id=\"l\" rsc=\"web\" node=\"n1\" score=\"50\"/></constraints></configuration>' -o configuration"
	within 90 held_by n1 && is_idle n1 || fails "Pacemaker does not start the address"
	adopt
	must n1 'haobox cluster maintenance off'
}
