<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="service">
  <version>1.0</version>
  <longdesc lang="en">Groups resources that run together on one node and fail over together. It starts and stops nothing itself.</longdesc>
  <shortdesc lang="en">A resource group</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1" required="1">
      <longdesc lang="en">Name of the service.</longdesc>
      <shortdesc lang="en">Name of the service</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="domain" reconfig="1">
      <longdesc lang="en">Failover domain, the nodes that may run the service.</longdesc>
      <shortdesc lang="en">Failover domain</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="autostart" reconfig="1">
      <longdesc lang="en">Start the service as soon as the cluster is quorate.</longdesc>
      <shortdesc lang="en">Start the service as soon as the cluster is quorate</shortdesc>
      <content type="boolean" default="1"/>
    </parameter>
    <parameter name="hardrecovery" reconfig="1">
      <longdesc lang="en">Fence the node if it cannot stop the service, so that another node takes over.</longdesc>
      <shortdesc lang="en">Fence the node if the stop fails</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="stop_timeout" reconfig="1">
      <longdesc lang="en">Time after which the stop of a script, a file system, a volume or a third-party agent has failed, unless data is still being read or written.</longdesc>
      <shortdesc lang="en">Time after which a stop that hangs has failed</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="exclusive" reconfig="1">
      <longdesc lang="en">Run only on a node that runs nothing else.</longdesc>
      <shortdesc lang="en">Run only on a node that runs nothing else</shortdesc>
      <content type="string" default="0"/>
    </parameter>
    <parameter name="nfslock">
      <longdesc lang="en">Recover NFS locks of the file systems and addresses of the service.</longdesc>
      <shortdesc lang="en">Recover NFS locks of the file systems and addresses of the service</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="nfs_client_cache">
      <longdesc lang="en">Cache the NFS export table for 30 seconds.</longdesc>
      <shortdesc lang="en">Cache the NFS export table for 30 seconds</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="recovery" reconfig="1">
      <longdesc lang="en">What to do when the service fails: restart, relocate, disable, restart-disable or fence.</longdesc>
      <shortdesc lang="en">Recovery policy</shortdesc>
      <content type="string" default="restart"/>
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
    <parameter name="max_restarts">
      <longdesc lang="en">Restarts in place before the service is relocated; 0 for no limit.</longdesc>
      <shortdesc lang="en">Restarts in place before the service is relocated</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="restart_expire_time">
      <longdesc lang="en">Time after which a restart is forgotten; 0 for never.</longdesc>
      <shortdesc lang="en">Time after which a restart is forgotten</shortdesc>
      <content type="string" default="0"/>
    </parameter>
    <parameter name="priority">
      <longdesc lang="en">The order in which services choose their nodes, with capacity limits or central processing.</longdesc>
      <shortdesc lang="en">Order of evaluation with central processing</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="copies" reconfig="1">
      <longdesc lang="en">Makes the service a clone: all runs an instance on every node that the failover domain allows, and a number runs that many, on the best nodes.</longdesc>
      <shortdesc lang="en">How many nodes run the service: all, or a number</shortdesc>
      <content type="string"/>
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
    <parameter name="on_standby" reconfig="1">
      <longdesc lang="en">What to do on a standby node if no other node may run the service: stay (the default) or stop.</longdesc>
      <shortdesc lang="en">stay or stop, if it cannot leave a node on standby</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="compare_exclude" reconfig="1">
      <longdesc lang="en">Patterns for the files, accounts and packages that are not compared between the nodes, such as /etc/shop/keys,*.pem,user:shop.</longdesc>
      <shortdesc lang="en">What is not compared between the nodes</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="compare_accepted" reconfig="1">
      <longdesc lang="en">Fingerprints of the differences between the nodes that an administrator has accepted. haobox service set writes them.</longdesc>
      <shortdesc lang="en">Accepted differences between the nodes</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="disk_warning" reconfig="1">
      <longdesc lang="en">Percentage of the space or the inodes of a disk from which on status warns. The default is 90, and 0 turns the warning off.</longdesc>
      <shortdesc lang="en">How full a disk may get without a warning, in percent</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="open_ports" reconfig="1">
      <longdesc lang="en">Ports to open in firewalld on every node that may run the service, such as 80,443,53/udp.</longdesc>
      <shortdesc lang="en">Ports to open in firewalld</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="5"/>
    <action name="stop" timeout="5"/>
    <action name="reconfig" timeout="5"/>
    <action name="recover" timeout="5"/>
    <action name="reload" timeout="5"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <child type="promote" start="1" stop="10"/>
    <child type="lvm" start="1" stop="9"/>
    <child type="fs" start="2" stop="8"/>
    <child type="clusterfs" start="3" stop="7"/>
    <child type="netfs" start="4" stop="6"/>
    <child type="nfsexport" start="5" stop="5"/>
    <child type="nfsclient" start="6" stop="4"/>
    <child type="lvs" start="6" stop="3"/>
    <child type="ip" start="7" stop="2"/>
    <child type="smb" start="8" stop="3"/>
    <child type="script" start="9" stop="1"/>
    <traits no_files="1" no_processes="1"/>
  </special>
</resource-agent>
