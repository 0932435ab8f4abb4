# shellcheck shell=bash
# After Red Hat's guide to SAP's central services with the first enqueue server (ENSA1), where ASCS must follow ERS.
pcs cluster setup sap node1 addr=192.0.2.21 node2 addr=192.0.2.22
pcs stonith create zvm fence_zvmip ip=192.0.2.1 username=FENCER password=example \
	"pcmk_host_map=node1:LINUX1;node2:LINUX2"
pcs resource defaults update resource-stickiness=1 migration-threshold=3

# Both nodes mount the shared folder.
pcs resource create rh2_fs_sapmnt ocf:heartbeat:Filesystem device=nfs.example.com:/export/sapmnt directory=/sapmnt \
	fstype=nfs clone interleave=true

pcs resource create rh2_vip_ascs20 ocf:heartbeat:IPaddr2 ip=192.0.2.201 --group RH2_ASCS20_group
pcs resource create rh2_fs_ascs20 ocf:heartbeat:Filesystem device=nfs.example.com:/export/ASCS20 \
	directory=/usr/sap/RH2/ASCS20 fstype=nfs force_unmount=safe --group RH2_ASCS20_group \
	op start interval=0 timeout=60 stop interval=0 timeout=120 monitor interval=200 timeout=40
pcs resource create rh2_ascs20 ocf:heartbeat:SAPInstance InstanceName=RH2_ASCS20_ascs \
	START_PROFILE=/sapmnt/RH2/profile/RH2_ASCS20_ascs AUTOMATIC_RECOVER=false --group RH2_ASCS20_group \
	meta resource-stickiness=5000 migration-threshold=1 failure-timeout=60 \
	op monitor interval=20 on-fail=restart timeout=60 start interval=0 timeout=600 stop interval=0 timeout=600
pcs resource meta RH2_ASCS20_group resource-stickiness=3000

pcs resource create rh2_vip_ers29 ocf:heartbeat:IPaddr2 ip=192.0.2.202 --group RH2_ERS29_group
pcs resource create rh2_fs_ers29 ocf:heartbeat:Filesystem device=nfs.example.com:/export/ERS29 \
	directory=/usr/sap/RH2/ERS29 fstype=nfs force_unmount=safe --group RH2_ERS29_group \
	op start interval=0 timeout=60 stop interval=0 timeout=120 monitor interval=200 timeout=40
pcs resource create rh2_ers29 ocf:heartbeat:SAPInstance InstanceName=RH2_ERS29_ers \
	START_PROFILE=/sapmnt/RH2/profile/RH2_ERS29_ers AUTOMATIC_RECOVER=false IS_ERS=true --group RH2_ERS29_group \
	op monitor interval=20 on-fail=restart timeout=60 start interval=0 timeout=600 stop interval=0 timeout=600

# ERS leaves the node of ASCS, but only after ASCS has started there.
pcs -- constraint colocation add RH2_ERS29_group with RH2_ASCS20_group -5000
pcs constraint order start RH2_ASCS20_group "then" stop RH2_ERS29_group symmetrical=false kind=Optional
pcs constraint order rh2_fs_sapmnt-clone "then" RH2_ASCS20_group
pcs constraint order rh2_fs_sapmnt-clone "then" RH2_ERS29_group

# ASCS finds its locks in the memory of the node of ERS. The agent marks that node.
pcs constraint location rh2_ascs20 rule score=2000 runs_ers_RH2 eq 1
settle
agent_sets "$(crm_resource --resource rh2_ers29 --locate --quiet)" runs_ers_RH2 1 reboot
