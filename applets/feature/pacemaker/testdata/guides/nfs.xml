<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="14" num_updates="36" admin_epoch="0" have-quorum="1" dc-uuid="1">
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
      <group id="nfsgroup">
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
        <primitive id="nfsshare" class="ocf" type="Filesystem" provider="heartbeat">
          <instance_attributes id="nfsshare-instance_attributes">
            <nvpair id="nfsshare-instance_attributes-device" name="device" value="/dev/my_vg/my_lv"/>
            <nvpair id="nfsshare-instance_attributes-directory" name="directory" value="/nfsshare"/>
            <nvpair id="nfsshare-instance_attributes-fstype" name="fstype" value="xfs"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="20s" timeout="40s" id="nfsshare-monitor-interval-20s"/>
            <op name="start" interval="0s" timeout="60s" id="nfsshare-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="nfsshare-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs-daemon" class="ocf" type="nfsserver" provider="heartbeat">
          <instance_attributes id="nfs-daemon-instance_attributes">
            <nvpair id="nfs-daemon-instance_attributes-nfs_no_notify" name="nfs_no_notify" value="true"/>
            <nvpair id="nfs-daemon-instance_attributes-nfs_shared_infodir" name="nfs_shared_infodir" value="/nfsshare/nfsinfo"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="nfs-daemon-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="40s" id="nfs-daemon-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="20s" id="nfs-daemon-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs-root" class="ocf" type="exportfs" provider="heartbeat">
          <instance_attributes id="nfs-root-instance_attributes">
            <nvpair id="nfs-root-instance_attributes-clientspec" name="clientspec" value="192.0.2.0/255.255.255.0"/>
            <nvpair id="nfs-root-instance_attributes-directory" name="directory" value="/nfsshare/exports"/>
            <nvpair id="nfs-root-instance_attributes-fsid" name="fsid" value="0"/>
            <nvpair id="nfs-root-instance_attributes-options" name="options" value="rw,sync,no_root_squash"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="nfs-root-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="40s" id="nfs-root-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="120s" id="nfs-root-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs-export1" class="ocf" type="exportfs" provider="heartbeat">
          <instance_attributes id="nfs-export1-instance_attributes">
            <nvpair id="nfs-export1-instance_attributes-clientspec" name="clientspec" value="192.0.2.0/255.255.255.0"/>
            <nvpair id="nfs-export1-instance_attributes-directory" name="directory" value="/nfsshare/exports/export1"/>
            <nvpair id="nfs-export1-instance_attributes-fsid" name="fsid" value="1"/>
            <nvpair id="nfs-export1-instance_attributes-options" name="options" value="rw,sync,no_root_squash"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="nfs-export1-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="40s" id="nfs-export1-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="120s" id="nfs-export1-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs-export2" class="ocf" type="exportfs" provider="heartbeat">
          <instance_attributes id="nfs-export2-instance_attributes">
            <nvpair id="nfs-export2-instance_attributes-clientspec" name="clientspec" value="192.0.2.0/255.255.255.0"/>
            <nvpair id="nfs-export2-instance_attributes-directory" name="directory" value="/nfsshare/exports/export2"/>
            <nvpair id="nfs-export2-instance_attributes-fsid" name="fsid" value="2"/>
            <nvpair id="nfs-export2-instance_attributes-options" name="options" value="rw,sync,no_root_squash"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="nfs-export2-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="40s" id="nfs-export2-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="120s" id="nfs-export2-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs_ip" class="ocf" type="IPaddr2" provider="heartbeat">
          <instance_attributes id="nfs_ip-instance_attributes">
            <nvpair id="nfs_ip-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
            <nvpair id="nfs_ip-instance_attributes-ip" name="ip" value="192.0.2.200"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="nfs_ip-monitor-interval-10s"/>
            <op name="start" interval="0s" timeout="20s" id="nfs_ip-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="20s" id="nfs_ip-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="nfs-notify" class="ocf" type="nfsnotify" provider="heartbeat">
          <instance_attributes id="nfs-notify-instance_attributes">
            <nvpair id="nfs-notify-instance_attributes-source_host" name="source_host" value="192.0.2.200"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="30s" timeout="90s" id="nfs-notify-monitor-interval-30s"/>
            <op name="reload" interval="0s" timeout="90s" id="nfs-notify-reload-interval-0s"/>
            <op name="start" interval="0s" timeout="90s" id="nfs-notify-start-interval-0s"/>
            <op name="stop" interval="0s" timeout="90s" id="nfs-notify-stop-interval-0s"/>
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
            <lrm_rsc_op id="myapc_last_0" operation_key="myapc_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="32127c552415010be8a244756aa9e9be"/>
            <lrm_rsc_op id="myapc_monitor_60000" operation_key="myapc_monitor_60000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="60000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="93e4af5d9845860211856137de49abfb"/>
          </lrm_resource>
          <lrm_resource id="my_lvm" class="ocf" provider="heartbeat" type="LVM-activate">
            <lrm_rsc_op id="my_lvm_last_0" operation_key="my_lvm_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="84990a61dfd023949e585ca48cb3cfc2"/>
          </lrm_resource>
          <lrm_resource id="nfsshare" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="nfsshare_last_0" operation_key="nfsshare_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="d71184738e4417af67db5d71c6f9b701"/>
          </lrm_resource>
          <lrm_resource id="nfs-daemon" class="ocf" provider="heartbeat" type="nfsserver">
            <lrm_rsc_op id="nfs-daemon_last_0" operation_key="nfs-daemon_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="d8b682098a99de694b3e94a26c159a4f"/>
          </lrm_resource>
          <lrm_resource id="nfs-root" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-root_last_0" operation_key="nfs-root_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="3c6f8d789571a78ed71da52b111c645e"/>
          </lrm_resource>
          <lrm_resource id="nfs-export1" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-export1_last_0" operation_key="nfs-export1_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="1f603d0299e9dce5801c985a06fcf6eb"/>
          </lrm_resource>
          <lrm_resource id="nfs-export2" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-export2_last_0" operation_key="nfs-export2_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="1a306fefbbc21c10b249e7633e451608"/>
          </lrm_resource>
          <lrm_resource id="nfs_ip" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="nfs_ip_last_0" operation_key="nfs_ip_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="375621ba8d3ee75178962c8a922ae20d"/>
          </lrm_resource>
          <lrm_resource id="nfs-notify" class="ocf" provider="heartbeat" type="nfsnotify">
            <lrm_rsc_op id="nfs-notify_last_0" operation_key="nfs-notify_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="6415742131d4bc573409dd792262c96d"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="2" uname="z2.example.com" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="myapc" class="stonith" type="fence_apc_snmp">
            <lrm_rsc_op id="myapc_last_0" operation_key="myapc_monitor_0" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:7;1:-1:7:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="32127c552415010be8a244756aa9e9be"/>
          </lrm_resource>
          <lrm_resource id="my_lvm" class="ocf" provider="heartbeat" type="LVM-activate">
            <lrm_rsc_op id="my_lvm_last_0" operation_key="my_lvm_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="84990a61dfd023949e585ca48cb3cfc2"/>
            <lrm_rsc_op id="my_lvm_monitor_30000" operation_key="my_lvm_monitor_30000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="30000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="953083db395f738fbaed6cb203f4b2f7"/>
          </lrm_resource>
          <lrm_resource id="nfsshare" class="ocf" provider="heartbeat" type="Filesystem">
            <lrm_rsc_op id="nfsshare_last_0" operation_key="nfsshare_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="d71184738e4417af67db5d71c6f9b701"/>
            <lrm_rsc_op id="nfsshare_monitor_20000" operation_key="nfsshare_monitor_20000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="20000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="65ec3827a063ab0326d11d3edab10212"/>
          </lrm_resource>
          <lrm_resource id="nfs-daemon" class="ocf" provider="heartbeat" type="nfsserver">
            <lrm_rsc_op id="nfs-daemon_last_0" operation_key="nfs-daemon_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="d8b682098a99de694b3e94a26c159a4f"/>
            <lrm_rsc_op id="nfs-daemon_monitor_10000" operation_key="nfs-daemon_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="6cd74d72c620324017a00d9daacd4221"/>
          </lrm_resource>
          <lrm_resource id="nfs-root" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-root_last_0" operation_key="nfs-root_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="3c6f8d789571a78ed71da52b111c645e"/>
            <lrm_rsc_op id="nfs-root_monitor_10000" operation_key="nfs-root_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="60d4e29c017ea275640a814bdab572e5"/>
          </lrm_resource>
          <lrm_resource id="nfs-export1" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-export1_last_0" operation_key="nfs-export1_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="1f603d0299e9dce5801c985a06fcf6eb"/>
            <lrm_rsc_op id="nfs-export1_monitor_10000" operation_key="nfs-export1_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="977b54c2df5a78372f5960404e23c2f0"/>
          </lrm_resource>
          <lrm_resource id="nfs-export2" class="ocf" provider="heartbeat" type="exportfs">
            <lrm_rsc_op id="nfs-export2_last_0" operation_key="nfs-export2_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="1a306fefbbc21c10b249e7633e451608"/>
            <lrm_rsc_op id="nfs-export2_monitor_10000" operation_key="nfs-export2_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="2371f30f779b28135d367076543ad834"/>
          </lrm_resource>
          <lrm_resource id="nfs_ip" class="ocf" provider="heartbeat" type="IPaddr2">
            <lrm_rsc_op id="nfs_ip_last_0" operation_key="nfs_ip_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="375621ba8d3ee75178962c8a922ae20d"/>
            <lrm_rsc_op id="nfs_ip_monitor_10000" operation_key="nfs_ip_monitor_10000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="10000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="0c096a8c807d48c1e83f188ebe16bc90"/>
          </lrm_resource>
          <lrm_resource id="nfs-notify" class="ocf" provider="heartbeat" type="nfsnotify">
            <lrm_rsc_op id="nfs-notify_last_0" operation_key="nfs-notify_start_0" operation="start" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;2:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="6415742131d4bc573409dd792262c96d"/>
            <lrm_rsc_op id="nfs-notify_monitor_30000" operation_key="nfs-notify_monitor_30000" operation="monitor" crm-debug-origin="crm_simulate" crm_feature_set="3.16.1" transition-key="3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" transition-magic="0:0;3:-1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx" exit-reason="" call-id="3" rc-code="0" op-status="0" interval="30000" last-rc-change="1798481279" exec-time="0" queue-time="0" op-digest="fcc371998e02801ffaad17a2f8b2d819"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
