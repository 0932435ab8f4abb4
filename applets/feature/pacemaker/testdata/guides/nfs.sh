# shellcheck shell=bash
# After Red Hat's guide to an active/passive NFS server: one group, whose address starts after the exports.
pcs cluster setup my_cluster z1.example.com addr=192.0.2.11 z2.example.com addr=192.0.2.12
pcs stonith create myapc fence_apc_snmp ip=zapc.example.com "pcmk_host_map=z1.example.com:1;z2.example.com:2" \
	username=apc password=example

member() { pcs resource create "$1" "ocf:heartbeat:$2" "${@:3}" --group nfsgroup; }
share=(clientspec=192.0.2.0/255.255.255.0 "options=rw,sync,no_root_squash")
member my_lvm LVM-activate vgname=my_vg vg_access_mode=system_id
member nfsshare Filesystem device=/dev/my_vg/my_lv directory=/nfsshare fstype=xfs
member nfs-daemon nfsserver nfs_shared_infodir=/nfsshare/nfsinfo nfs_no_notify=true
member nfs-root exportfs "${share[@]}" directory=/nfsshare/exports fsid=0
member nfs-export1 exportfs "${share[@]}" directory=/nfsshare/exports/export1 fsid=1
member nfs-export2 exportfs "${share[@]}" directory=/nfsshare/exports/export2 fsid=2
member nfs_ip IPaddr2 ip=192.0.2.200 cidr_netmask=24
member nfs-notify nfsnotify source_host=192.0.2.200
