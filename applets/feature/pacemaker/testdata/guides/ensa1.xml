<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="20" num_updates="35" admin_epoch="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sap"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="node1"/>
      <node id="2" uname="node2"/>
    </nodes>
    <resources>
      <primitive id="zvm" class="stonith" type="fence_zvmip">
        <instance_attributes id="zvm-instance_attributes">
          <nvpair id="zvm-instance_attributes-ip" name="ip" value="192.0.2.1"/>
          <nvpair id="zvm-instance_attributes-password" name="password" value="example"/>
          <nvpair id="zvm-instance_attributes-pcmk_host_map" name="pcmk_host_map" value="node1:LINUX1;node2:LINUX2"/>
          <nvpair id="zvm-instance_attributes-username" name="username" value="FENCER"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="zvm-monitor-interval-60s"/>
        </operations>
      </primitive>
      <clone id="rh2_fs_sapmnt-clone">
        <primitive id="rh2_fs_sapmnt" class="ocf" type="Filesystem" provider="heartbeat">
          <instance_attributes id="rh2_fs_sapmnt-instance_attributes">
            <nvpair id="rh2_fs_sapmnt-instance_attributes-device" name="device" value="nfs.example.com:/export/sapmnt"/>
            <nvpair id="rh2_fs_sapmnt-instance_attributes-directory" name="directory" value="/sapmnt"/>
            <nvpair id="rh2_fs_sapmnt-instance_attributes-fstype" name="fstype" value="nfs"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="20s" timeout="40s" id="rh2_fs_sapmnt-monitor-interval-20s"/>
            <op name="start" interval="0s" timeout="60s" id="rh2_fs_sapmnt-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="rh2_fs_sapmnt-stop-interval-0s"/>
          </operations>
        </primitive>
        <meta_attributes id="rh2_fs_sapmnt-clone-meta_attributes">
          <nvpair id="rh2_fs_sapmnt-clone-meta_attributes-interleave" name="interleave" value="true"/>
        </meta_attributes>
      </clone>
      <group id="RH2_ASCS20_group">
        <primitive id="rh2_vip_ascs20" class="ocf" type="IPaddr2" provider="heartbeat">
          <instance_attributes id="rh2_vip_ascs20-instance_attributes">
            <nvpair id="rh2_vip_ascs20-instance_attributes-ip" name="ip" value="192.0.2.201"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="rh2_vip_ascs20-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="20s" id="rh2_vip_ascs20-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="20s" id="rh2_vip_ascs20-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="rh2_fs_ascs20" class="ocf" type="Filesystem" provider="heartbeat">
          <instance_attributes id="rh2_fs_ascs20-instance_attributes">
            <nvpair id="rh2_fs_ascs20-instance_attributes-device" name="device" value="nfs.example.com:/export/ASCS20"/>
            <nvpair id="rh2_fs_ascs20-instance_attributes-directory" name="directory" value="/usr/sap/RH2/ASCS20"/>
            <nvpair id="rh2_fs_ascs20-instance_attributes-force_unmount" name="force_unmount" value="safe"/>
            <nvpair id="rh2_fs_ascs20-instance_attributes-fstype" name="fstype" value="nfs"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="200" timeout="40" id="rh2_fs_ascs20-monitor-interval-200"/>
            <op name="start" interval="0" timeout="60" id="rh2_fs_ascs20-start-interval-0"/>
            <op name="stop" interval="0" timeout="120" id="rh2_fs_ascs20-stop-interval-0"/>
          </operations>
        </primitive>
        <primitive id="rh2_ascs20" class="ocf" type="SAPInstance" provider="heartbeat">
          <instance_attributes id="rh2_ascs20-instance_attributes">
            <nvpair id="rh2_ascs20-instance_attributes-AUTOMATIC_RECOVER" name="AUTOMATIC_RECOVER" value="false"/>
            <nvpair id="rh2_ascs20-instance_attributes-InstanceName" name="InstanceName" value="RH2_ASCS20_ascs"/>
            <nvpair id="rh2_ascs20-instance_attributes-START_PROFILE" name="START_PROFILE" value="/sapmnt/RH2/profile/RH2_ASCS20_ascs"/>
          </instance_attributes>
          <meta_attributes id="rh2_ascs20-meta_attributes">
            <nvpair id="rh2_ascs20-meta_attributes-failure-timeout" name="failure-timeout" value="60"/>
            <nvpair id="rh2_ascs20-meta_attributes-migration-threshold" name="migration-threshold" value="1"/>
            <nvpair id="rh2_ascs20-meta_attributes-resource-stickiness" name="resource-stickiness" value="5000"/>
          </meta_attributes>
          <operations>
            <op name="demote" interval="0s" timeout="320s" id="rh2_ascs20-demote-interval-0s"/>
            <op name="methods" interval="0s" timeout="5s" id="rh2_ascs20-methods-interval-0s"/>
            <op name="monitor" interval="20" on-fail="restart" timeout="60" id="rh2_ascs20-monitor-interval-20"/>
            <op name="promote" interval="0s" timeout="320s" id="rh2_ascs20-promote-interval-0s"/>
            <op name="reload" interval="0s" timeout="320s" id="rh2_ascs20-reload-interval-0s"/>
            <op name="start" interval="0" timeout="600" id="rh2_ascs20-start-interval-0"/>
            <op name="stop" interval="0" timeout="600" id="rh2_ascs20-stop-interval-0"/>
          </operations>
        </primitive>
        <meta_attributes id="RH2_ASCS20_group-meta_attributes">
          <nvpair id="RH2_ASCS20_group-meta_attributes-resource-stickiness" name="resource-stickiness" value="3000"/>
        </meta_attributes>
      </group>
      <group id="RH2_ERS29_group">
        <primitive id="rh2_vip_ers29" class="ocf" type="IPaddr2" provider="heartbeat">
          <instance_attributes id="rh2_vip_ers29-instance_attributes">
            <nvpair id="rh2_vip_ers29-instance_attributes-ip" name="ip" value="192.0.2.202"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="rh2_vip_ers29-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="20s" id="rh2_vip_ers29-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="20s" id="rh2_vip_ers29-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="rh2_fs_ers29" class="ocf" type="Filesystem" provider="heartbeat">
          <instance_attributes id="rh2_fs_ers29-instance_attributes">
            <nvpair id="rh2_fs_ers29-instance_attributes-device" name="device" value="nfs.example.com:/export/ERS29"/>
            <nvpair id="rh2_fs_ers29-instance_attributes-directory" name="directory" value="/usr/sap/RH2/ERS29"/>
            <nvpair id="rh2_fs_ers29-instance_attributes-force_unmount" name="force_unmount" value="safe"/>
            <nvpair id="rh2_fs_ers29-instance_attributes-fstype" name="fstype" value="nfs"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="200" timeout="40" id="rh2_fs_ers29-monitor-interval-200"/>
            <op name="start" interval="0" timeout="60" id="rh2_fs_ers29-start-interval-0"/>
            <op name="stop" interval="0" timeout="120" id="rh2_fs_ers29-stop-interval-0"/>
          </operations>
        </primitive>
        <primitive id="rh2_ers29" class="ocf" type="SAPInstance" provider="heartbeat">
          <instance_attributes id="rh2_ers29-instance_attributes">
            <nvpair id="rh2_ers29-instance_attributes-AUTOMATIC_RECOVER" name="AUTOMATIC_RECOVER" value="false"/>
            <nvpair id="rh2_ers29-instance_attributes-IS_ERS" name="IS_ERS" value="true"/>
            <nvpair id="rh2_ers29-instance_attributes-InstanceName" name="InstanceName" value="RH2_ERS29_ers"/>
            <nvpair id="rh2_ers29-instance_attributes-START_PROFILE" name="START_PROFILE" value="/sapmnt/RH2/profile/RH2_ERS29_ers"/>
          </instance_attributes>
          <operations>
            <op name="demote" interval="0s" timeout="320s" id="rh2_ers29-demote-interval-0s"/>
            <op name="methods" interval="0s" timeout="5s" id="rh2_ers29-methods-interval-0s"/>
            <op name="monitor" interval="20" on-fail="restart" timeout="60" id="rh2_ers29-monitor-interval-20"/>
            <op name="promote" interval="0s" timeout="320s" id="rh2_ers29-promote-interval-0s"/>
            <op name="reload" interval="0s" timeout="320s" id="rh2_ers29-reload-interval-0s"/>
            <op name="start" interval="0" timeout="600" id="rh2_ers29-start-interval-0"/>
            <op name="stop" interval="0" timeout="600" id="rh2_ers29-stop-interval-0"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_colocation rsc="RH2_ERS29_group" with-rsc="RH2_ASCS20_group" score="-5000" id="colocation-RH2_ERS29_group-RH2_ASCS20_group--5000"/>
      <rsc_order first="RH2_ASCS20_group" then="RH2_ERS29_group" kind="Optional" first-action="start" then-action="stop" symmetrical="false" id="order-RH2_ASCS20_group-RH2_ERS29_group-Optional"/>
      <rsc_order first="rh2_fs_sapmnt-clone" then="RH2_ASCS20_group" first-action="start" then-action="start" id="order-rh2_fs_sapmnt-clone-RH2_ASCS20_group-mandatory"/>
      <rsc_order first="rh2_fs_sapmnt-clone" then="RH2_ERS29_group" first-action="start" then-action="start" id="order-rh2_fs_sapmnt-clone-RH2_ERS29_group-mandatory"/>
      <rsc_location id="location-rh2_ascs20" rsc="rh2_ascs20">
        <rule id="location-rh2_ascs20-rule" score="2000">
          <expression id="location-rh2_ascs20-rule-expr" operation="eq" attribute="runs_ers_RH2" value="1"/>
        </rule>
      </rsc_location>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc_defaults-meta_attributes">
        <nvpair id="rsc_defaults-meta_attributes-resource-stickiness" name="resource-stickiness" value="1"/>
        <nvpair id="rsc_defaults-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status>
    <node_state id="1" uname="node1" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="zvm" class="stonith" type="fence_zvmip">
            <lrm_rsc_op id="zvm_last_0" operation_key="zvm_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="647eaeb612a92caa46f79e149a6b0784"/>
            <lrm_rsc_op id="zvm_monitor_60000" operation_key="zvm_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="4c0181d26300383bc50712dd1be2ff55"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_sapmnt" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_sapmnt_last_0" operation_key="rh2_fs_sapmnt_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="b51e6536b0794d8d53a0d2ecd1a79a54"/>
            <lrm_rsc_op id="rh2_fs_sapmnt_monitor_20000" operation_key="rh2_fs_sapmnt_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="a365e47e60b0c59643545ab6bf5fe83b"/>
          </lrm_resource>
          <lrm_resource id="rh2_vip_ascs20" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="rh2_vip_ascs20_last_0" operation_key="rh2_vip_ascs20_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="449dd73e1a04cd7b1e61c8a466df69bf"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_ascs20" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_ascs20_last_0" operation_key="rh2_fs_ascs20_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="bf3153b1ce96b7e5c7a100359a1f63b0"/>
          </lrm_resource>
          <lrm_resource id="rh2_ascs20" class="ocf" provider="heartbeat" type="SAPInstance">
            <lrm_rsc_op id="rh2_ascs20_last_0" operation_key="rh2_ascs20_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="1fe41f1c889f85ad9feee66e395f95f6"/>
          </lrm_resource>
          <lrm_resource id="rh2_vip_ers29" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="rh2_vip_ers29_last_0" operation_key="rh2_vip_ers29_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="31d037f91dc9aa44de41abeab7bb647d"/>
            <lrm_rsc_op id="rh2_vip_ers29_monitor_10000" operation_key="rh2_vip_ers29_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="7e00640406c031830f2741e47f70dc57"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_ers29" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_ers29_last_0" operation_key="rh2_fs_ers29_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="6211f5f22db51661d07fb812a9b1f088"/>
            <lrm_rsc_op id="rh2_fs_ers29_monitor_200000" operation_key="rh2_fs_ers29_monitor_200000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="200000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="7d65988080cadb08ec05de684f4af8b8"/>
          </lrm_resource>
          <lrm_resource id="rh2_ers29" class="ocf" provider="heartbeat" type="SAPInstance">
            <lrm_rsc_op id="rh2_ers29_last_0" operation_key="rh2_ers29_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="cfbe2f56a2c359275f3cbde869dca3fb"/>
            <lrm_rsc_op id="rh2_ers29_monitor_20000" operation_key="rh2_ers29_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="75e700225b1b409f293300f9ae786713"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="1">
        <instance_attributes id="status-1">
          <nvpair id="status-1-runs_ers_RH2" name="runs_ers_RH2" value="1"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
    <node_state id="2" uname="node2" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="zvm" class="stonith" type="fence_zvmip">
            <lrm_rsc_op id="zvm_last_0" operation_key="zvm_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="647eaeb612a92caa46f79e149a6b0784"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_sapmnt" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_sapmnt_last_0" operation_key="rh2_fs_sapmnt_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="b51e6536b0794d8d53a0d2ecd1a79a54"/>
            <lrm_rsc_op id="rh2_fs_sapmnt_monitor_20000" operation_key="rh2_fs_sapmnt_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="a365e47e60b0c59643545ab6bf5fe83b"/>
          </lrm_resource>
          <lrm_resource id="rh2_vip_ascs20" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="rh2_vip_ascs20_last_0" operation_key="rh2_vip_ascs20_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="449dd73e1a04cd7b1e61c8a466df69bf"/>
            <lrm_rsc_op id="rh2_vip_ascs20_monitor_10000" operation_key="rh2_vip_ascs20_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="d218df020cfe7ad00db5bdf21886cfe1"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_ascs20" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_ascs20_last_0" operation_key="rh2_fs_ascs20_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="bf3153b1ce96b7e5c7a100359a1f63b0"/>
            <lrm_rsc_op id="rh2_fs_ascs20_monitor_200000" operation_key="rh2_fs_ascs20_monitor_200000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="200000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="68ea96a0ca735605c25d8bdf2c43d715"/>
          </lrm_resource>
          <lrm_resource id="rh2_ascs20" class="ocf" provider="heartbeat" type="SAPInstance">
            <lrm_rsc_op id="rh2_ascs20_last_0" operation_key="rh2_ascs20_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="1fe41f1c889f85ad9feee66e395f95f6"/>
            <lrm_rsc_op id="rh2_ascs20_monitor_20000" operation_key="rh2_ascs20_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="998ad2f7543b1571c282e4d7863dbb6d"/>
          </lrm_resource>
          <lrm_resource id="rh2_vip_ers29" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="rh2_vip_ers29_last_0" operation_key="rh2_vip_ers29_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="31d037f91dc9aa44de41abeab7bb647d"/>
          </lrm_resource>
          <lrm_resource id="rh2_fs_ers29" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="rh2_fs_ers29_last_0" operation_key="rh2_fs_ers29_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="6211f5f22db51661d07fb812a9b1f088"/>
          </lrm_resource>
          <lrm_resource id="rh2_ers29" class="ocf" provider="heartbeat" type="SAPInstance">
            <lrm_rsc_op id="rh2_ers29_last_0" operation_key="rh2_ers29_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481296" exec-time="0" queue-time="0" op-digest="cfbe2f56a2c359275f3cbde869dca3fb"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
