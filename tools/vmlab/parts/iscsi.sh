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
	at_once "echo InitiatorName=iqn.2026-01.example:\$HOSTNAME >/etc/iscsi/initiatorname.iscsi
		SYSTEMCTL_SKIP_SYSV=1 systemctl enable --no-reload --now iscsid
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

# As METHOD: z/VM first, and the device "scsi" if that fails.
ZVM_THEN_SCSI='<device name="zvm" port="@"/></method><method name="2"><device name="scsi"/>'

# zvm_lost DEVICE: the z/VM system of n1, which runs "files" on DEVICE, stops without a word, and later goes on.
zvm_lost() {
	local start rival
	must n1 'seq 100000 >/srv/data/old; sync'
	"$LAB" zvm member ZVM1 noservice >/dev/null || skip "SMAPI could not be stopped"
	"$LAB" freeze n1
	start=$SECONDS
	within 200 runs files n2 || wrong "expected the service on n2, seen: $(journal n2)"
	TOOK=$((SECONDS - start))
	journal n2 fenced 20
	[ "$(keys n2 | sort -u | wc -l)" = 1 ] || wrong "expected only the key of n2 on the disk, seen: $(keys n2)"
	on n2 'seq 100000 | cmp - /srv/data/old' || wrong "the file that n1 had synced is lost"
	must n2 'seq 500000 600000 >/srv/data/new; sync; nft "add table ip cut
		add chain ip cut in { type filter hook input priority 0; }
		add rule ip cut in ip saddr 10.88.0.11 drop"'
	"$LAB" thaw n1
	# The read shows that n1 still reaches the disk.
	within 60 on n1 "dd if=$1 of=/dev/null bs=4k count=1 iflag=direct" || skip "n1 did not get its disk back"
	rival=$(T=60 on n1 "dd if=/dev/zero of=$1 bs=1M count=8 oflag=direct 2>&1") && wrong "n1 could write after it was fenced"
	say "n1: $rival"
	must n2 'clusvcadm -d files'
	on n2 "mount -o ro $1 /mnt; seq 500000 600000 | cmp - /mnt/new; umount /mnt; e2fsck -fn $1" || wrong "the data of n2 is damaged"
}
