<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="vm">
  <version>1.0</version>
  <longdesc lang="en">Starts, stops, checks and migrates a guest of the hypervisor on this node.</longdesc>
  <shortdesc lang="en">A virtual machine</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the guest.</longdesc>
      <shortdesc lang="en">Name of the guest</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="domain" reconfig="1">
      <longdesc lang="en">Failover domain, the nodes that may run the guest.</longdesc>
      <shortdesc lang="en">Failover domain</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="autostart" reconfig="1">
      <longdesc lang="en">Start the guest as soon as the cluster is quorate.</longdesc>
      <shortdesc lang="en">Start the guest as soon as the cluster is quorate</shortdesc>
      <content type="boolean" default="1"/>
    </parameter>
    <parameter name="hardrecovery" reconfig="1">
      <longdesc lang="en">Fence the node if it cannot stop the guest, so that another node takes over.</longdesc>
      <shortdesc lang="en">Fence the node if the stop fails</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="exclusive" reconfig="1">
      <longdesc lang="en">Run only on a node that runs nothing else.</longdesc>
      <shortdesc lang="en">Run only on a node that runs nothing else</shortdesc>
      <content type="string" default="0"/>
    </parameter>
    <parameter name="recovery" reconfig="1">
      <longdesc lang="en">What to do when the guest fails: restart, relocate, disable, restart-disable or fence.</longdesc>
      <shortdesc lang="en">Recovery policy</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="migration_mapping" reconfig="1">
      <longdesc lang="en">The migration host for each node: node:host,node:host.</longdesc>
      <shortdesc lang="en">Other names of the nodes for migration (node:target,...)</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="use_virsh">
      <longdesc lang="en">Must be 1 if it is set: the xm command of Xen is not supported.</longdesc>
      <shortdesc lang="en">Use virsh (1) or xm (0)</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="xmlfile">
      <longdesc lang="en">XML description of the guest, if it is not defined in libvirt.</longdesc>
      <shortdesc lang="en">Domain XML of the guest</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="migrate">
      <longdesc lang="en">How to migrate: live or pause.</longdesc>
      <shortdesc lang="en">live or pause</shortdesc>
      <content type="string" default="live"/>
    </parameter>
    <parameter name="path">
      <longdesc lang="en">Colon-separated directories that hold such descriptions, as NAME or NAME.xml.</longdesc>
      <shortdesc lang="en">Directories with guest configurations</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="snapshot">
      <longdesc lang="en">File, or directory, to save the guest to on stop. The state of its disks is recorded beside it, in a file that ends in .disks.</longdesc>
      <shortdesc lang="en">Directory where the guest is saved on stop</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="depend">
      <longdesc lang="en">Services (type:name) that must be running before this one starts. For a clone, that is its instance on the same node.</longdesc>
      <shortdesc lang="en">Services (type:name) that must run before this one</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="depend_mode">
      <longdesc lang="en">hard: stop when the dependency stops; ordered: stop before it does, and keep the node while it restarts; soft: only start after it.</longdesc>
      <shortdesc lang="en">Dependency mode</shortdesc>
      <content type="string" default="hard"/>
    </parameter>
    <parameter name="max_restarts" reconfig="1">
      <longdesc lang="en">Restarts in place before the guest is relocated; 0 for no limit.</longdesc>
      <shortdesc lang="en">Restarts in place before the guest is relocated</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="restart_expire_time" reconfig="1">
      <longdesc lang="en">Time after which a restart is forgotten; 0 for never.</longdesc>
      <shortdesc lang="en">Time after which a restart is forgotten</shortdesc>
      <content type="string" default="0"/>
    </parameter>
    <parameter name="status_program" reconfig="1">
      <longdesc lang="en">Program, with arguments, that checks the guest.</longdesc>
      <shortdesc lang="en">Program that checks the guest from outside</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="hypervisor">
      <longdesc lang="en">The hypervisor: auto, qemu or xen.</longdesc>
      <shortdesc lang="en">qemu or xen</shortdesc>
      <content type="string" default="auto"/>
    </parameter>
    <parameter name="hypervisor_uri">
      <longdesc lang="en">The connection URI for virsh.</longdesc>
      <shortdesc lang="en">Address of the hypervisor</shortdesc>
      <content type="string" default="auto"/>
    </parameter>
    <parameter name="migration_uri">
      <longdesc lang="en">Where to migrate to, with %s for the host; auto means qemu+ssh://%s/system.</longdesc>
      <shortdesc lang="en">Address of the hypervisor to migrate to</shortdesc>
      <content type="string" default="auto"/>
    </parameter>
    <parameter name="migrate_options">
      <longdesc lang="en">Extra options for virsh migrate.</longdesc>
      <shortdesc lang="en">Additional migration options</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="tunnelled">
      <longdesc lang="en">1: migrate through libvirt's connection.</longdesc>
      <shortdesc lang="en">Tunnel the migration through libvirt</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="no_kill">
      <longdesc lang="en">1: never destroy the guest on stop; fail instead.</longdesc>
      <shortdesc lang="en">Never destroy the guest on stop</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="require" reconfig="1">
      <longdesc lang="en">Run only on nodes where all of these conditions are true, such as service:db, !service:db, site=east or pingd.</longdesc>
      <shortdesc lang="en">Conditions that a node must meet</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="prefer" reconfig="1">
      <longdesc lang="en">Prefer nodes where more of these conditions are true, and move when another node is better. Earlier conditions take precedence.</longdesc>
      <shortdesc lang="en">Conditions for preferring a node</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="prefer_at_start" reconfig="1">
      <longdesc lang="en">Like prefer, but applied only when it has to start anyway.</longdesc>
      <shortdesc lang="en">Conditions for preferring a node, only at a start</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="after" reconfig="1">
      <longdesc lang="en">Wait while these services are starting or about to start, without depending on them.</longdesc>
      <shortdesc lang="en">Services that start first</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="uses" reconfig="1">
      <longdesc lang="en">How much of a node's capacity it uses, such as memory=8 cpu=2.</longdesc>
      <shortdesc lang="en">Node capacity that the service uses</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="300"/>
    <action name="stop" timeout="120"/>
    <action name="status" timeout="10" interval="30"/>
    <action name="monitor" timeout="10" interval="30"/>
    <action name="status" depth="10" timeout="20" interval="60"/>
    <action name="monitor" depth="10" timeout="20" interval="60"/>
    <action name="reconfig" timeout="10"/>
    <action name="migrate" timeout="600"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1" init_on_add="0" destroy_on_delete="0"/>
    <traits label="Virtual Machine" alternative_to="VirtualDomain" hidden_ports="1"/>
  </special>
</resource-agent>
