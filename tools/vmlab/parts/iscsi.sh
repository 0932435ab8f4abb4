# shellcheck shell=bash
# iSCSI: c serves disk c with the kernel's target, which has persistent reservations.

LUN=/dev/disk/by-path/ip-10.88.0.20:3260-iscsi-iqn.2026-01.example:lab-lun-0
iscsi() {
	must c "modprobe -a target_core_iblock iscsi_target_mod; mkdir -p /var/target/pr; cd /sys/kernel/config/target
		d=\$PWD/core/iblock_0/d t=iscsi/iqn.2026-01.example:lab/tpgt_1
		if [ ! -d \$d ]; then
			mkdir -p \$d \$t/lun/lun_0 \$t/np/10.88.0.20:3260
			echo udev_path=\$(readlink -f ${DISK}c) >\$d/control; echo 1 >\$d/enable; echo 0123456789abcdef >\$d/wwn/vpd_unit_serial
			ln -s \$d \$t/lun/lun_0/d; cd \$t/attrib
			echo 0 | tee authentication demo_mode_write_protect; echo 1 | tee generate_node_acls cache_dynamic_acls ../enable
		fi"
	both "echo InitiatorName=iqn.2026-01.example:\$HOSTNAME >/etc/iscsi/initiatorname.iscsi; systemctl enable --now iscsid open-iscsi
		if [ ! -b $LUN ]; then
			iscsiadm -m discovery -t st -p 10.88.0.20; iscsiadm -m node -o update -n node.startup -v automatic
			systemctl restart open-iscsi; udevadm wait -t 60 $LUN
		fi"
}

# scsi_cluster RESOURCES: fence_scsi fences and unfences; service "files" has ext4 on the LUN, and runs on n1.
scsi_cluster() {
	iscsi
	must n1 "sg_persist -n -o -I -S 99 $LUN; sg_persist -n -o -C -K 99 $LUN; mkdir -p /srv/data; mkfs.ext4 -qF $LUN"
	DEVICES="<fencedevice name=\"scsi\" agent=\"fence_scsi\" devices=\"$LUN\"/>" UNFENCE='<unfence><device name="scsi" action="on"/></unfence>' \
		cluster "<service name=\"files\" autostart=\"0\" recovery=\"relocate\">
		<fs name=\"data\" device=\"$LUN\" mountpoint=\"/srv/data\" fstype=\"ext4\" force_unmount=\"1\"/>${1:-}</service>"
	must n1 clusvcadm -e files -m n1
	[ "$(keys n1 | wc -l)" = 2 ] || wrong "expected a key of each node on the disk, seen: $(keys n1)"
}
keys() { on "$1" "sg_persist -n -i -k $LUN" | grep '^ *0x'; }
