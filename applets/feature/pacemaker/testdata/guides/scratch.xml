<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="21" num_updates="33" admin_epoch="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="mycluster"/>
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="true"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="pcmk-1"/>
      <node id="2" uname="pcmk-2"/>
    </nodes>
    <resources>
      <primitive id="ipmi-1" class="stonith" type="fence_ipmilan">
        <instance_attributes id="ipmi-1-instance_attributes">
          <nvpair id="ipmi-1-instance_attributes-ip" name="ip" value="198.51.100.1"/>
          <nvpair id="ipmi-1-instance_attributes-password" name="password" value="example-1"/>
          <nvpair id="ipmi-1-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="pcmk-1"/>
          <nvpair id="ipmi-1-instance_attributes-username" name="username" value="fencer"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="ipmi-1-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="ipmi-2" class="stonith" type="fence_ipmilan">
        <instance_attributes id="ipmi-2-instance_attributes">
          <nvpair id="ipmi-2-instance_attributes-ip" name="ip" value="198.51.100.2"/>
          <nvpair id="ipmi-2-instance_attributes-password" name="password" value="example-2"/>
          <nvpair id="ipmi-2-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="pcmk-2"/>
          <nvpair id="ipmi-2-instance_attributes-username" name="username" value="fencer"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="ipmi-2-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="ClusterIP" class="ocf" type="IPaddr2" provider="heartbeat">
        <instance_attributes id="ClusterIP-instance_attributes">
          <nvpair id="ClusterIP-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
          <nvpair id="ClusterIP-instance_attributes-ip" name="ip" value="192.0.2.120"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="30s" id="ClusterIP-monitor-interval-30s"/>
          <op name="start" interval="0s" timeout="20s" id="ClusterIP-start-interval-0s"/>
          <op name="stop" interval="0s" timeout="20s" id="ClusterIP-stop-interval-0s"/>
        </operations>
      </primitive>
      <primitive id="WebSite" class="ocf" type="apache" provider="heartbeat">
        <instance_attributes id="WebSite-instance_attributes">
          <nvpair id="WebSite-instance_attributes-configfile" name="configfile" value="/etc/httpd/conf/httpd.conf"/>
          <nvpair id="WebSite-instance_attributes-statusurl" name="statusurl" value="http://localhost/server-status"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="1min" id="WebSite-monitor-interval-1min"/>
          <op name="start" interval="0s" timeout="40s" id="WebSite-start-interval-0s"/>
          <op name="stop" interval="0s" timeout="60s" id="WebSite-stop-interval-0s"/>
        </operations>
      </primitive>
      <clone id="WebData-clone">
        <primitive id="WebData" class="ocf" type="drbd" provider="linbit">
          <instance_attributes id="WebData-instance_attributes">
            <nvpair id="WebData-instance_attributes-drbd_resource" name="drbd_resource" value="wwwdata"/>
          </instance_attributes>
          <operations>
            <op name="demote" timeout="90" interval="0s" id="WebData-demote-interval-0s"/>
            <op name="monitor" interval="29s" role="Promoted" id="WebData-monitor-interval-29s"/>
            <op name="monitor" interval="31s" role="Unpromoted" id="WebData-monitor-interval-31s"/>
            <op name="notify" timeout="90" interval="0s" id="WebData-notify-interval-0s"/>
            <op name="promote" timeout="90" interval="0s" id="WebData-promote-interval-0s"/>
            <op name="reload" timeout="30" interval="0s" id="WebData-reload-interval-0s"/>
            <op name="start" timeout="240" interval="0s" id="WebData-start-interval-0s"/>
            <op name="stop" timeout="100" interval="0s" id="WebData-stop-interval-0s"/>
          </operations>
        </primitive>
        <meta_attributes id="WebData-clone-meta_attributes">
          <nvpair id="WebData-clone-meta_attributes-clone-max" name="clone-max" value="2"/>
          <nvpair id="WebData-clone-meta_attributes-clone-node-max" name="clone-node-max" value="1"/>
          <nvpair id="WebData-clone-meta_attributes-notify" name="notify" value="true"/>
          <nvpair id="WebData-clone-meta_attributes-promotable" name="promotable" value="true"/>
          <nvpair id="WebData-clone-meta_attributes-promoted-max" name="promoted-max" value="1"/>
          <nvpair id="WebData-clone-meta_attributes-promoted-node-max" name="promoted-node-max" value="1"/>
        </meta_attributes>
      </clone>
      <primitive id="WebFS" class="ocf" type="Filesystem" provider="heartbeat">
        <instance_attributes id="WebFS-instance_attributes">
          <nvpair id="WebFS-instance_attributes-device" name="device" value="/dev/drbd1"/>
          <nvpair id="WebFS-instance_attributes-directory" name="directory" value="/var/www/html"/>
          <nvpair id="WebFS-instance_attributes-fstype" name="fstype" value="xfs"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="20s" timeout="40s" id="WebFS-monitor-interval-20s"/>
          <op name="start" interval="0s" timeout="60s" id="WebFS-start-interval-0s"/>
          <op name="stop" interval="0s" timeout="60s" id="WebFS-stop-interval-0s"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_colocation rsc="WebSite" with-rsc="ClusterIP" score="INFINITY" id="colocation-WebSite-ClusterIP-INFINITY"/>
      <rsc_order first="ClusterIP" then="WebSite" first-action="start" then-action="start" id="order-ClusterIP-WebSite-mandatory"/>
      <rsc_location id="location-WebSite-pcmk-1-50" rsc="WebSite" node="pcmk-1" score="50"/>
      <rsc_colocation rsc="WebFS" with-rsc="WebData-clone" score="INFINITY" rsc-role="Started" with-rsc-role="Promoted" id="colocation-WebFS-WebData-clone-INFINITY"/>
      <rsc_order first="WebData-clone" then="WebFS" first-action="promote" then-action="start" id="order-WebData-clone-WebFS-mandatory"/>
      <rsc_colocation rsc="WebSite" with-rsc="WebFS" score="INFINITY" id="colocation-WebSite-WebFS-INFINITY"/>
      <rsc_order first="WebFS" then="WebSite" first-action="start" then-action="start" id="order-WebFS-WebSite-mandatory"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc_defaults-meta_attributes">
        <nvpair id="rsc_defaults-meta_attributes-resource-stickiness" name="resource-stickiness" value="100"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op_defaults-meta_attributes">
        <nvpair id="op_defaults-meta_attributes-timeout" name="timeout" value="240s"/>
      </meta_attributes>
    </op_defaults>
  </configuration>
  <status>
    <node_state id="1" uname="pcmk-1" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="1">
        <instance_attributes id="status-1">
          <nvpair id="status-1-master-WebData" name="master-WebData" value="10000"/>
        </instance_attributes>
      </transient_attributes>
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="ipmi-1" class="stonith" type="fence_ipmilan">
            <lrm_rsc_op id="ipmi-1_last_0" operation_key="ipmi-1_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="b6ab906f1329983a69d344f98ec45a16"/>
            <lrm_rsc_op id="ipmi-1_monitor_60000" operation_key="ipmi-1_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="22b288ea92ca6da1f28ebf0c3992801c"/>
          </lrm_resource>
          <lrm_resource id="ipmi-2" class="stonith" type="fence_ipmilan">
            <lrm_rsc_op id="ipmi-2_last_0" operation_key="ipmi-2_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="ec4bbadf9187bdf47052fa2d6120a038"/>
          </lrm_resource>
          <lrm_resource id="ClusterIP" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="ClusterIP_last_0" operation_key="ClusterIP_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="b93b27e268476c9391390c6b54e37026"/>
            <lrm_rsc_op id="ClusterIP_monitor_30000" operation_key="ClusterIP_monitor_30000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="30000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="de826cf09d9a54457ac24a3feece2feb"/>
          </lrm_resource>
          <lrm_resource id="WebSite" class="ocf" provider="heartbeat" type="apache">
            <lrm_rsc_op id="WebSite_last_0" operation_key="WebSite_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="49ba395a3f2c142631c2ef2c431a29d9"/>
            <lrm_rsc_op id="WebSite_monitor_60000" operation_key="WebSite_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="eddc33bef3f1592ad847638ee485316f"/>
          </lrm_resource>
          <lrm_resource id="WebData" class="ocf" provider="linbit" type="drbd">
            <lrm_rsc_op id="WebData_last_0" operation_key="WebData_promote_0" operation="promote" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_post_notify_start_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_pre_notify_promote_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="4" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_post_notify_promote_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="6" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_monitor_29000" operation_key="WebData_monitor_29000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="7:-1:8:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:8;7:-1:8:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="7" rc-code="8" op-status="0" interval="29000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="8d4fc16ea0c6234d42760ddaec8eb79d"/>
          </lrm_resource>
          <lrm_resource id="WebFS" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="WebFS_last_0" operation_key="WebFS_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="e2ceb071c8355ab4ab723dd4f054a201"/>
            <lrm_rsc_op id="WebFS_monitor_20000" operation_key="WebFS_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="020629db086993388e3e6f9166406027"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="2" uname="pcmk-2" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="2">
        <instance_attributes id="status-2">
          <nvpair id="status-2-master-WebData" name="master-WebData" value="10000"/>
        </instance_attributes>
      </transient_attributes>
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="ipmi-1" class="stonith" type="fence_ipmilan">
            <lrm_rsc_op id="ipmi-1_last_0" operation_key="ipmi-1_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="b6ab906f1329983a69d344f98ec45a16"/>
          </lrm_resource>
          <lrm_resource id="ipmi-2" class="stonith" type="fence_ipmilan">
            <lrm_rsc_op id="ipmi-2_last_0" operation_key="ipmi-2_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="ec4bbadf9187bdf47052fa2d6120a038"/>
            <lrm_rsc_op id="ipmi-2_monitor_60000" operation_key="ipmi-2_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="b888ac09dab96e66448412df1174fdd4"/>
          </lrm_resource>
          <lrm_resource id="ClusterIP" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="ClusterIP_last_0" operation_key="ClusterIP_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="b93b27e268476c9391390c6b54e37026"/>
          </lrm_resource>
          <lrm_resource id="WebSite" class="ocf" provider="heartbeat" type="apache">
            <lrm_rsc_op id="WebSite_last_0" operation_key="WebSite_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="49ba395a3f2c142631c2ef2c431a29d9"/>
          </lrm_resource>
          <lrm_resource id="WebData" class="ocf" provider="linbit" type="drbd">
            <lrm_rsc_op id="WebData_last_0" operation_key="WebData_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_post_notify_start_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_pre_notify_promote_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;4:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="4" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_post_notify_promote_0" operation_key="WebData_notify_0" operation="notify" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;5:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="bc5c2e08730036ec602d79a958821da4"/>
            <lrm_rsc_op id="WebData_monitor_31000" operation_key="WebData_monitor_31000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;6:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="6" rc-code="0" op-status="0" interval="31000" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="8d4fc16ea0c6234d42760ddaec8eb79d"/>
          </lrm_resource>
          <lrm_resource id="WebFS" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="WebFS_last_0" operation_key="WebFS_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481367" exec-time="0" queue-time="0" op-digest="e2ceb071c8355ab4ab723dd4f054a201"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
