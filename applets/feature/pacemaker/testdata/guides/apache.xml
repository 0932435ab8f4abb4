<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="10" num_updates="20" admin_epoch="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="my_cluster"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="z1.example.com"/>
      <node id="2" uname="z2.example.com"/>
    </nodes>
    <resources>
      <primitive id="myapc" class="stonith" type="fence_apc_snmp">
        <instance_attributes id="myapc-instance_attributes">
          <nvpair id="myapc-instance_attributes-ip" name="ip" value="zapc.example.com"/>
          <nvpair id="myapc-instance_attributes-password" name="password" value="example"/>
          <nvpair id="myapc-instance_attributes-pcmk_host_map" name="pcmk_host_map" value="z1.example.com:1;z2.example.com:2"/>
          <nvpair id="myapc-instance_attributes-username" name="username" value="apc"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="myapc-monitor-interval-60s"/>
        </operations>
      </primitive>
      <group id="apachegroup">
        <primitive id="my_lvm" class="ocf" type="LVM-activate" provider="heartbeat">
          <instance_attributes id="my_lvm-instance_attributes">
            <nvpair id="my_lvm-instance_attributes-vg_access_mode" name="vg_access_mode" value="system_id"/>
            <nvpair id="my_lvm-instance_attributes-vgname" name="vgname" value="my_vg"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="30s" timeout="90s" id="my_lvm-monitor-interval-30s"/>
            <op name="start" interval="0s" timeout="90s" id="my_lvm-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="90s" id="my_lvm-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="my_fs" class="ocf" type="Filesystem" provider="heartbeat">
          <instance_attributes id="my_fs-instance_attributes">
            <nvpair id="my_fs-instance_attributes-device" name="device" value="/dev/my_vg/my_lv"/>
            <nvpair id="my_fs-instance_attributes-directory" name="directory" value="/var/www"/>
            <nvpair id="my_fs-instance_attributes-fstype" name="fstype" value="xfs"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="20s" timeout="40s" id="my_fs-monitor-interval-20s"/>
            <op name="start" interval="0s" timeout="60s" id="my_fs-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="my_fs-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="VirtualIP" class="ocf" type="IPaddr2" provider="heartbeat">
          <instance_attributes id="VirtualIP-instance_attributes">
            <nvpair id="VirtualIP-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
            <nvpair id="VirtualIP-instance_attributes-ip" name="ip" value="198.51.100.3"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="VirtualIP-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="20s" id="VirtualIP-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="20s" id="VirtualIP-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="Website" class="ocf" type="apache" provider="heartbeat">
          <instance_attributes id="Website-instance_attributes">
            <nvpair id="Website-instance_attributes-configfile" name="configfile" value="/etc/httpd/conf/httpd.conf"/>
            <nvpair id="Website-instance_attributes-statusurl" name="statusurl" value="http://127.0.0.1/server-status"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="Website-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="40s" id="Website-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="Website-stop-interval-0s"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints/>
  </configuration>
  <status>
    <node_state id="1" uname="z1.example.com" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="myapc" class="stonith" type="fence_apc_snmp">
            <lrm_rsc_op id="myapc_last_0" operation_key="myapc_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="32127c552415010be8a244756aa9e9be"/>
            <lrm_rsc_op id="myapc_monitor_60000" operation_key="myapc_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="93e4af5d9845860211856137de49abfb"/>
          </lrm_resource>
          <lrm_resource id="my_lvm" class="ocf" provider="heartbeat" type="LVM-activate">
            <lrm_rsc_op id="my_lvm_last_0" operation_key="my_lvm_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="84990a61dfd023949e585ca48cb3cfc2"/>
          </lrm_resource>
          <lrm_resource id="my_fs" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="my_fs_last_0" operation_key="my_fs_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="6646840c20ad48f66699382f172bc56e"/>
          </lrm_resource>
          <lrm_resource id="VirtualIP" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="VirtualIP_last_0" operation_key="VirtualIP_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="3cd1515caefe733b3e73b8a97ee7dcdf"/>
          </lrm_resource>
          <lrm_resource id="Website" class="ocf" provider="heartbeat" type="apache">
            <lrm_rsc_op id="Website_last_0" operation_key="Website_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="42f59db5567f7f65c7c7e452144ca1cd"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="2" uname="z2.example.com" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="myapc" class="stonith" type="fence_apc_snmp">
            <lrm_rsc_op id="myapc_last_0" operation_key="myapc_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="32127c552415010be8a244756aa9e9be"/>
          </lrm_resource>
          <lrm_resource id="my_lvm" class="ocf" provider="heartbeat" type="LVM-activate">
            <lrm_rsc_op id="my_lvm_last_0" operation_key="my_lvm_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="84990a61dfd023949e585ca48cb3cfc2"/>
            <lrm_rsc_op id="my_lvm_monitor_30000" operation_key="my_lvm_monitor_30000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="30000" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="953083db395f738fbaed6cb203f4b2f7"/>
          </lrm_resource>
          <lrm_resource id="my_fs" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="my_fs_last_0" operation_key="my_fs_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="6646840c20ad48f66699382f172bc56e"/>
            <lrm_rsc_op id="my_fs_monitor_20000" operation_key="my_fs_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="f603eecedf5b44fa169e8c4c03d0dc7d"/>
          </lrm_resource>
          <lrm_resource id="VirtualIP" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="VirtualIP_last_0" operation_key="VirtualIP_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="3cd1515caefe733b3e73b8a97ee7dcdf"/>
            <lrm_rsc_op id="VirtualIP_monitor_10000" operation_key="VirtualIP_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="8a03a1894791e2f50f21bb26d4b3c718"/>
          </lrm_resource>
          <lrm_resource id="Website" class="ocf" provider="heartbeat" type="apache">
            <lrm_rsc_op id="Website_last_0" operation_key="Website_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="42f59db5567f7f65c7c7e452144ca1cd"/>
            <lrm_rsc_op id="Website_monitor_10000" operation_key="Website_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481269" exec-time="0" queue-time="0" op-digest="23ab7f8d4f68b1ac398557a53de20a10"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
