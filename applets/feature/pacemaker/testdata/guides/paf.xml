<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="21" num_updates="39" admin_epoch="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="cluster_pgsql"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="srv1">
        <instance_attributes id="nodes-1">
          <nvpair id="nodes-1-master-pgsqld" name="master-pgsqld" value="1001"/>
        </instance_attributes>
      </node>
      <node id="2" uname="srv2">
        <instance_attributes id="nodes-2">
          <nvpair id="nodes-2-master-pgsqld" name="master-pgsqld" value="1000"/>
        </instance_attributes>
      </node>
      <node id="3" uname="srv3">
        <instance_attributes id="nodes-3">
          <nvpair id="nodes-3-master-pgsqld" name="master-pgsqld" value="990"/>
        </instance_attributes>
      </node>
    </nodes>
    <resources>
      <primitive id="fence_vm_srv1" class="stonith" type="fence_virsh">
        <instance_attributes id="fence_vm_srv1-instance_attributes">
          <nvpair id="fence_vm_srv1-instance_attributes-identity_file" name="identity_file" value="/root/.ssh/id_rsa"/>
          <nvpair id="fence_vm_srv1-instance_attributes-ip" name="ip" value="192.0.2.1"/>
          <nvpair id="fence_vm_srv1-instance_attributes-pcmk_host_check" name="pcmk_host_check" value="static-list"/>
          <nvpair id="fence_vm_srv1-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="srv1"/>
          <nvpair id="fence_vm_srv1-instance_attributes-plug" name="plug" value="srv1-vm"/>
          <nvpair id="fence_vm_srv1-instance_attributes-username" name="username" value="fencer"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_vm_srv1-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="fence_vm_srv2" class="stonith" type="fence_virsh">
        <instance_attributes id="fence_vm_srv2-instance_attributes">
          <nvpair id="fence_vm_srv2-instance_attributes-identity_file" name="identity_file" value="/root/.ssh/id_rsa"/>
          <nvpair id="fence_vm_srv2-instance_attributes-ip" name="ip" value="192.0.2.1"/>
          <nvpair id="fence_vm_srv2-instance_attributes-pcmk_host_check" name="pcmk_host_check" value="static-list"/>
          <nvpair id="fence_vm_srv2-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="srv2"/>
          <nvpair id="fence_vm_srv2-instance_attributes-plug" name="plug" value="srv2-vm"/>
          <nvpair id="fence_vm_srv2-instance_attributes-username" name="username" value="fencer"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_vm_srv2-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="fence_vm_srv3" class="stonith" type="fence_virsh">
        <instance_attributes id="fence_vm_srv3-instance_attributes">
          <nvpair id="fence_vm_srv3-instance_attributes-identity_file" name="identity_file" value="/root/.ssh/id_rsa"/>
          <nvpair id="fence_vm_srv3-instance_attributes-ip" name="ip" value="192.0.2.1"/>
          <nvpair id="fence_vm_srv3-instance_attributes-pcmk_host_check" name="pcmk_host_check" value="static-list"/>
          <nvpair id="fence_vm_srv3-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="srv3"/>
          <nvpair id="fence_vm_srv3-instance_attributes-plug" name="plug" value="srv3-vm"/>
          <nvpair id="fence_vm_srv3-instance_attributes-username" name="username" value="fencer"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_vm_srv3-monitor-interval-60s"/>
        </operations>
      </primitive>
      <clone id="pgsqld-clone">
        <primitive id="pgsqld" class="ocf" type="pgsqlms" provider="heartbeat">
          <instance_attributes id="pgsqld-instance_attributes">
            <nvpair id="pgsqld-instance_attributes-bindir" name="bindir" value="/usr/lib/postgresql/15/bin"/>
            <nvpair id="pgsqld-instance_attributes-datadir" name="datadir" value="/var/lib/postgresql/15/main"/>
            <nvpair id="pgsqld-instance_attributes-pgdata" name="pgdata" value="/etc/postgresql/15/main"/>
          </instance_attributes>
          <operations>
            <op name="demote" timeout="120s" interval="0s" id="pgsqld-demote-interval-0s"/>
            <op name="monitor" interval="15s" timeout="10s" role="Promoted" id="pgsqld-monitor-interval-15s"/>
            <op name="monitor" interval="16s" timeout="10s" role="Unpromoted" id="pgsqld-monitor-interval-16s"/>
            <op name="notify" timeout="60s" interval="0s" id="pgsqld-notify-interval-0s"/>
            <op name="promote" timeout="30s" interval="0s" id="pgsqld-promote-interval-0s"/>
            <op name="start" timeout="60s" interval="0s" id="pgsqld-start-interval-0s"/>
            <op name="stop" timeout="60s" interval="0s" id="pgsqld-stop-interval-0s"/>
          </operations>
        </primitive>
        <meta_attributes id="pgsqld-clone-meta_attributes">
          <nvpair id="pgsqld-clone-meta_attributes-notify" name="notify" value="true"/>
          <nvpair id="pgsqld-clone-meta_attributes-promotable" name="promotable" value="true"/>
        </meta_attributes>
      </clone>
      <primitive id="pgsql-pri-ip" class="ocf" type="IPaddr2" provider="heartbeat">
        <instance_attributes id="pgsql-pri-ip-instance_attributes">
          <nvpair id="pgsql-pri-ip-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
          <nvpair id="pgsql-pri-ip-instance_attributes-ip" name="ip" value="192.0.2.70"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" id="pgsql-pri-ip-monitor-interval-10s"/>
          <op name="start" interval="0s" timeout="20s" id="pgsql-pri-ip-start-interval-0s"/>
          <op name="stop" interval="0s" timeout="20s" id="pgsql-pri-ip-stop-interval-0s"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="location-fence_vm_srv1-srv1--INFINITY" rsc="fence_vm_srv1" node="srv1" score="-INFINITY"/>
      <rsc_location id="location-fence_vm_srv2-srv2--INFINITY" rsc="fence_vm_srv2" node="srv2" score="-INFINITY"/>
      <rsc_location id="location-fence_vm_srv3-srv3--INFINITY" rsc="fence_vm_srv3" node="srv3" score="-INFINITY"/>
      <rsc_colocation rsc="pgsql-pri-ip" with-rsc="pgsqld-clone" score="INFINITY" rsc-role="Started" with-rsc-role="Promoted" id="colocation-pgsql-pri-ip-pgsqld-clone-INFINITY"/>
      <rsc_order first="pgsqld-clone" then="pgsql-pri-ip" kind="Mandatory" first-action="promote" then-action="start" symmetrical="false" id="order-pgsqld-clone-pgsql-pri-ip-Mandatory"/>
      <rsc_order first="pgsqld-clone" then="pgsql-pri-ip" kind="Mandatory" first-action="demote" then-action="stop" symmetrical="false" id="order-pgsqld-clone-pgsql-pri-ip-Mandatory-1"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc_defaults-meta_attributes">
        <nvpair id="rsc_defaults-meta_attributes-migration-threshold" name="migration-threshold" value="5"/>
        <nvpair id="rsc_defaults-meta_attributes-resource-stickiness" name="resource-stickiness" value="10"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status>
    <node_state id="1" uname="srv1" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="fence_vm_srv1" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv1_last_0" operation_key="fence_vm_srv1_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="987c5e4df8d0ee0560bae19273ba576c"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv2" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv2_last_0" operation_key="fence_vm_srv2_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="ae1b49b959a46cd17285d12897af6f72"/>
            <lrm_rsc_op id="fence_vm_srv2_monitor_60000" operation_key="fence_vm_srv2_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="b91d902f15d3554535d84dac43ef93f5"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv3" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv3_last_0" operation_key="fence_vm_srv3_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="103afac81d8e410ab9ad12eb423087a9"/>
            <lrm_rsc_op id="fence_vm_srv3_monitor_60000" operation_key="fence_vm_srv3_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="a6aac7e29a8ff51fbe03835f3e80d225"/>
          </lrm_resource>
          <lrm_resource id="pgsqld" class="ocf" provider="heartbeat" type="pgsqlms">
            <lrm_rsc_op id="pgsqld_last_0" operation_key="pgsqld_promote_0" operation="promote" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_start_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_pre_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="4" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="6" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_monitor_15000" operation_key="pgsqld_monitor_15000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="7:-1:8:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:8;7:-1:8:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="7" rc-code="8" op-status="0" interval="15000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="6b675ac5f55800ab0505cd3993469b16"/>
          </lrm_resource>
          <lrm_resource id="pgsql-pri-ip" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="pgsql-pri-ip_last_0" operation_key="pgsql-pri-ip_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="c2134b673ba0836d36cd28892c89afdc"/>
            <lrm_rsc_op id="pgsql-pri-ip_monitor_10000" operation_key="pgsql-pri-ip_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="f7f936ab33b85f0281c666a1c8c3a46f"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="2" uname="srv2" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="fence_vm_srv1" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv1_last_0" operation_key="fence_vm_srv1_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="987c5e4df8d0ee0560bae19273ba576c"/>
            <lrm_rsc_op id="fence_vm_srv1_monitor_60000" operation_key="fence_vm_srv1_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="e9dc52d8ecf76f4a70dcd9f875fbb91e"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv2" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv2_last_0" operation_key="fence_vm_srv2_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="ae1b49b959a46cd17285d12897af6f72"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv3" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv3_last_0" operation_key="fence_vm_srv3_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="103afac81d8e410ab9ad12eb423087a9"/>
          </lrm_resource>
          <lrm_resource id="pgsqld" class="ocf" provider="heartbeat" type="pgsqlms">
            <lrm_rsc_op id="pgsqld_last_0" operation_key="pgsqld_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_start_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_pre_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="4" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_monitor_16000" operation_key="pgsqld_monitor_16000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="6" rc-code="0" op-status="0" interval="16000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="6b675ac5f55800ab0505cd3993469b16"/>
          </lrm_resource>
          <lrm_resource id="pgsql-pri-ip" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="pgsql-pri-ip_last_0" operation_key="pgsql-pri-ip_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="c2134b673ba0836d36cd28892c89afdc"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="3" uname="srv3" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="3">
        <lrm_resources>
          <lrm_resource id="fence_vm_srv1" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv1_last_0" operation_key="fence_vm_srv1_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="987c5e4df8d0ee0560bae19273ba576c"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv2" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv2_last_0" operation_key="fence_vm_srv2_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="ae1b49b959a46cd17285d12897af6f72"/>
          </lrm_resource>
          <lrm_resource id="fence_vm_srv3" class="stonith" type="fence_virsh">
            <lrm_rsc_op id="fence_vm_srv3_last_0" operation_key="fence_vm_srv3_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="103afac81d8e410ab9ad12eb423087a9"/>
          </lrm_resource>
          <lrm_resource id="pgsqld" class="ocf" provider="heartbeat" type="pgsqlms">
            <lrm_rsc_op id="pgsqld_last_0" operation_key="pgsqld_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_start_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_pre_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="4" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_post_notify_promote_0" operation_key="pgsqld_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="d185497b814d0142466723731328e913"/>
            <lrm_rsc_op id="pgsqld_monitor_16000" operation_key="pgsqld_monitor_16000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="6" rc-code="0" op-status="0" interval="16000" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="6b675ac5f55800ab0505cd3993469b16"/>
          </lrm_resource>
          <lrm_resource id="pgsql-pri-ip" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="pgsql-pri-ip_last_0" operation_key="pgsql-pri-ip_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481264" exec-time="0" queue-time="0" op-digest="c2134b673ba0836d36cd28892c89afdc"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
