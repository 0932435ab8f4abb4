# shellcheck shell=bash
# What the cases with an HMC share. They source it after case.sh.

# hmc_cluster: n1 and n2 are guests of the separate systems ZVM1 and ZVM2, in the partitions CPC1/ZVM1 and CPC2/ZVM2. The second fence
# method of each asks the HMC, as a user who may only look.
hmc_cluster() {
	local k
	export LAB_ZVM=$TMP/zvm.yaml
	cat >"$LAB_ZVM" <<END
systems:
  - {name: ZVM1, listen: "tcp:$NET.1:44444", ${FENCE_USER[0]}, ${FENCE_USER[1]}, guests: [N1]}
  - {name: ZVM2, listen: "tcp:$NET.1:44445", ${FENCE_USER[0]}, ${FENCE_USER[1]}, guests: [N2]}
tls: {names: [zvm], ca_out: $LAB_DIR/shared/hmc.pem}
hmc:
  listen: "tls:$NET.1:6794"
  lag: 2s
  users: [{name: watcher, password: LOOK}]
  cpcs:
    - {name: CPC1, lpars: [{name: ZVM1, member: ZVM1}]}
    - {name: CPC2, lpars: [{name: ZVM2, member: ZVM2}]}
END
	"$LAB" conf 2 >"$TMP/cluster.conf"
	for k in 1 2; do
		sed -i "s|<device name=\"ZVM\" port=\"N$k\"/></method>|<device name=\"ZVM\" port=\"N$k\" ipport=\"$((44443 + k))\"/></method>\
<method name=\"host\"><device name=\"HMC\" port=\"CPC$k/ZVM$k\"/></method>|" "$TMP/cluster.conf"
	done
	sed -i 's|<fencedevices>|&<fencedevice name="HMC" agent="fence_ibmz_host" ipaddr="zvm" login="watcher" passwd="LOOK" ssl_ca="/lab/hmc.pem"/>|' \
		"$TMP/cluster.conf"
	machines 2 "$TMP/cluster.conf"
	within 60 all_up || wrong "the cluster did not start its services"
	within 20 arrived s1 n1 || wrong "s1 did not start on n1"
	mark
}

# back_by_the_hmc: s1 comes to n2, nothing else is touched, and the partition stays off.
back_by_the_hmc() {
	within 90 is_on s1 n2 || wrong "s1 did not come back"
	within 30 tools_work n2 || wrong "$WHY"
	uninterrupted s2 || wrong "s2 was stopped"
	"$LAB" zvm hmc >"$TMP/hmc"
	grep -q '^CPC1/ZVM1 *not-activated' "$TMP/hmc" || wrong "the partition came back: $(cat "$TMP/hmc")"
	grep -q 'operations 0, refused logons 0' "$TMP/hmc" || wrong "the agent did more than read: $(tail -n 1 "$TMP/hmc")"
}
