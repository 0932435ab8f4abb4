# shellcheck shell=bash
# Storage, as lvm.sh(8) describes it.

# volume ext4|xfs: /dev/vg/data on disk a, for tags. It is left mounted on n1, at /srv/data.
volume() {
	both 'echo "activation { volume_list = [\"@$HOSTNAME\"] }" >/etc/lvm/lvmlocal.conf'
	must n1 "vgcreate --addtag n1 vg ${DISK}a; lvcreate -y -L 400M -n data vg; mkfs.$1 -q /dev/vg/data; mount /dev/vg/data /srv/data"
}
release() { must n1 'umount /srv/data; vgchange -an vg; vgchange --deltag n1 vg'; }

# by_hand NODE start|stop|status: rg_test runs the agents of a service with lvm and fs. That needs no cluster, and is quick.
by_hand() {
	conf '<service name="files"><lvm name="vg" vg_name="vg"/><fs name="data" device="/dev/vg/data" mountpoint="/srv/data" fstype="ext4"/></service>'
	"$LAB" put "$1" "$TMP/cluster.conf" /etc/cluster/cluster.conf
	on "$1" "rg_test test /etc/cluster/cluster.conf $2 service files" >"$TMP/said"
}
said() { grep -m 1 -o 'HA LVM.*' "$TMP/said" | tr -s ' '; }
