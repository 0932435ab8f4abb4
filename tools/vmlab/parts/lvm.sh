# shellcheck shell=bash
# Storage, as lvm.sh(8) describes it. GUARD says what keeps the other node out: id (the system ID) or tags.

# guard: sets LVM up on both nodes.
guard() {
	if [ "${GUARD:-id}" = tags ]; then
		both 'echo "activation { volume_list = [\"@$HOSTNAME\"] }" >/etc/lvm/lvmlocal.conf'
	else
		both "echo 'global/system_id_source = \"uname\"' >>/etc/lvm/lvmlocal.conf"
	fi
}

# group DISK...: the volume group vg, which belongs to n1.
group() {
	local tag=
	guard
	[ "${GUARD:-id}" != tags ] || tag='--addtag n1'
	must n1 "vgcreate $tag vg ${*/#/$DISK}"
}

# volume ext4|xfs: /dev/vg/data on disk a. It is left mounted on n1, at /srv/data.
volume() {
	group a
	must n1 "lvcreate -y -L 400M -n data vg; mkfs.$1 -q /dev/vg/data; mount /dev/vg/data /srv/data"
}
release() { must n1 'umount /srv/data; vgchange -an vg; vgchange --deltag n1 vg'; }

# by_hand NODE start|stop|status: rg_test runs the agents of a service with lvm and fs. That needs no cluster, and is quick.
# LV has more attributes of lvm.
by_hand() {
	conf "<service name=\"files\"><lvm name=\"vg\" vg_name=\"vg\" ${LV:-}/>
		<fs name=\"data\" device=\"/dev/vg/data\" mountpoint=\"/srv/data\" fstype=\"ext4\"/></service>"
	"$LAB" put "$1" "$TMP/cluster.conf" /etc/cluster/cluster.conf
	on "$1" "rg_test test /etc/cluster/cluster.conf $2 service files" >"$TMP/said"
}
said() { grep -m 1 -o 'HA LVM.*' "$TMP/said" | tr -s ' '; }

# mapped NODE: its kernel has a volume of the group.
mapped() { on "$1" 'dmsetup ls | grep "^vg-"'; }
