# shellcheck shell=bash
# After Red Hat's guide to SAP's central services with the second enqueue server (ENSA2), where ASCS may start anywhere.
pcs cluster setup sap node1 addr=192.0.2.21 node2 addr=192.0.2.22
pcs stonith create zvm fence_zvmip ip=192.0.2.1 username=FENCER password=example \
	"pcmk_host_map=node1:LINUX1;node2:LINUX2"
pcs resource defaults update resource-stickiness=1 migration-threshold=3

# Both nodes mount the shared folder.
pcs resource create s4h_fs_sapmnt ocf:heartbeat:Filesystem device=nfs.example.com:/export/sapmnt directory=/sapmnt \
	fstype=nfs clone interleave=true

pcs resource create s4h_vip_ascs20 ocf:heartbeat:IPaddr2 ip=192.0.2.201 --group S4H_ASCS20_group
pcs resource create s4h_fs_ascs20 ocf:heartbeat:Filesystem device=nfs.example.com:/export/ASCS20 \
	directory=/usr/sap/S4H/ASCS20 fstype=nfs force_unmount=safe --group S4H_ASCS20_group \
	op start interval=0 timeout=60 stop interval=0 timeout=120 monitor interval=200 timeout=40
pcs resource create s4h_ascs20 ocf:heartbeat:SAPInstance InstanceName=S4H_ASCS20_ascs \
	START_PROFILE=/sapmnt/S4H/profile/S4H_ASCS20_ascs AUTOMATIC_RECOVER=false --group S4H_ASCS20_group \
	meta resource-stickiness=5000 \
	op monitor interval=20 on-fail=restart timeout=60 start interval=0 timeout=600 stop interval=0 timeout=600
pcs resource meta S4H_ASCS20_group resource-stickiness=3000

pcs resource create s4h_vip_ers29 ocf:heartbeat:IPaddr2 ip=192.0.2.202 --group S4H_ERS29_group
pcs resource create s4h_fs_ers29 ocf:heartbeat:Filesystem device=nfs.example.com:/export/ERS29 \
	directory=/usr/sap/S4H/ERS29 fstype=nfs force_unmount=safe --group S4H_ERS29_group \
	op start interval=0 timeout=60 stop interval=0 timeout=120 monitor interval=200 timeout=40
pcs resource create s4h_ers29 ocf:heartbeat:SAPInstance InstanceName=S4H_ERS29_ers \
	START_PROFILE=/sapmnt/S4H/profile/S4H_ERS29_ers AUTOMATIC_RECOVER=false --group S4H_ERS29_group \
	op monitor interval=20 on-fail=restart timeout=60 start interval=0 timeout=600 stop interval=0 timeout=600

# ERS leaves the node of ASCS, but only after ASCS has started there.
pcs -- constraint colocation add S4H_ERS29_group with S4H_ASCS20_group -5000
pcs constraint order start S4H_ASCS20_group "then" stop S4H_ERS29_group symmetrical=false kind=Optional
pcs constraint order s4h_fs_sapmnt-clone "then" S4H_ASCS20_group
pcs constraint order s4h_fs_sapmnt-clone "then" S4H_ERS29_group
pcs constraint order start S4H_ASCS20_group "then" start S4H_ERS29_group symmetrical=false kind=Optional
