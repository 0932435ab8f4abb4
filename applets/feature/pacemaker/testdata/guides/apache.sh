# shellcheck shell=bash
# After Red Hat's guide to an active/passive Apache server: one group on a shared volume group, and a power switch.
pcs cluster setup my_cluster z1.example.com addr=192.0.2.11 z2.example.com addr=192.0.2.12
pcs stonith create myapc fence_apc_snmp ip=zapc.example.com "pcmk_host_map=z1.example.com:1;z2.example.com:2" \
	username=apc password=example

pcs resource create my_lvm ocf:heartbeat:LVM-activate vgname=my_vg vg_access_mode=system_id --group apachegroup
pcs resource create my_fs ocf:heartbeat:Filesystem device=/dev/my_vg/my_lv directory=/var/www fstype=xfs \
	--group apachegroup
pcs resource create VirtualIP ocf:heartbeat:IPaddr2 ip=198.51.100.3 cidr_netmask=24 --group apachegroup
pcs resource create Website ocf:heartbeat:apache configfile=/etc/httpd/conf/httpd.conf \
	statusurl=http://127.0.0.1/server-status --group apachegroup
