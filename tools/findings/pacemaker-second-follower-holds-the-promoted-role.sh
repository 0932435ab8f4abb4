#!/usr/bin/env bash
# Pacemaker 2.1.5 (Debian 12) and 3.0.0 (Debian 13): an address and a file system must both run with the promoted copy,
# and the file system may no longer run on that node. If each is colocated with the role, the stickiness of the address
# keeps the role there, and the file system stays stopped. If the file system is colocated with the address, all move.
# The names count: with the id "address" in place of "ip", all move in both cases.
#
# Seen:
#   fs with the role: promoted on n1, fs Stopped
#   fs with the address: promoted on n2, fs Started n2
#
# So "haobox config export" colocates only the first part of a service with the role.
# It needs crm_simulate, from pacemaker-cli-utils. It works on files, and needs neither root nor a cluster.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
export CIB_shadow_dir=$dir
cd "$dir"

pair() { echo "<$1 id='$2-set'><nvpair id='$2' name='$3' value='$4'/></$1>"; }
node() { echo "<node id='$1' uname='n$1'>$(pair instance_attributes "score$1" master-db "$2")</node>"; }
online() { echo "<node_state id='$1' uname='n$1' in_ccm='true' crmd='online' join='member' expected='member'/>"; }
settle() { for _ in 1 2 3; do crm_simulate -QS -x cib.xml -O cib.xml >/dev/null; done; }

# try WORDS WITH: WITH says what the file system is colocated with.
try() {
	cat >cib.xml <<END
<cib validate-with="pacemaker-3.7" crm_feature_set="3.1.0" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1">
<configuration>
<crm_config>$(pair cluster_property_set fencing stonith-enabled false)</crm_config>
<nodes>$(node 1 11)$(node 2 10)</nodes>
<resources>
  <clone id="data">$(pair meta_attributes roles promotable true)
    <primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></clone>
  <primitive id="ip" class="ocf" provider="pacemaker" type="Dummy">
    $(pair meta_attributes stay resource-stickiness 10)</primitive>
  <primitive id="fs" class="ocf" provider="pacemaker" type="Dummy"/>
</resources>
<constraints>
  <rsc_colocation id="a" rsc="ip" with-rsc="data" with-rsc-role="Promoted" score="INFINITY"/>
  <rsc_colocation id="f" rsc="fs" $2 score="INFINITY"/>
</constraints>
</configuration>
<status>$(online 1)$(online 2)</status>
</cib>
END
	settle
	sed -i 's|</constraints>|<rsc_location id="ban" rsc="fs" node="n1" score="-INFINITY"/>&|' cib.xml
	settle
	crm_simulate -R -x cib.xml >state
	echo "fs with $1: promoted on $(sed -n 's/.* Promoted: \[ \(.*\) \]/\1/p' state)," \
		"fs $(sed -n 's/.*\* fs.*):\s*//p' state)"
}

try "the role" 'with-rsc="data" with-rsc-role="Promoted"'
try "the address" 'with-rsc="ip"'
