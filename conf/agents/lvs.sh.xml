<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="lvs">
  <version>1.0</version>
  <longdesc lang="en">Spreads the connections to an address of the service over real servers, with the kernel's IPVS.</longdesc>
  <shortdesc lang="en">A load balancer</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="address" required="1">
      <longdesc lang="en">Address that clients connect to: that of an ip resource of the service.</longdesc>
      <shortdesc lang="en">Address of the virtual server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port" required="1">
      <longdesc lang="en">Port that clients connect to.</longdesc>
      <shortdesc lang="en">Port of the virtual server</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="protocol">
      <longdesc lang="en">tcp or udp.</longdesc>
      <shortdesc lang="en">Protocol</shortdesc>
      <content type="string" default="tcp"/>
    </parameter>
    <parameter name="servers" required="1" reconfig="1">
      <longdesc lang="en">Real servers as ADDRESS[:PORT][=WEIGHT], with blanks between them. The weight 0 drains a server.</longdesc>
      <shortdesc lang="en">Real servers</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="forward" reconfig="1">
      <longdesc lang="en">How packets reach the real servers: direct (direct routing) or nat.</longdesc>
      <shortdesc lang="en">Forwarding method</shortdesc>
      <content type="string" default="direct"/>
    </parameter>
    <parameter name="scheduler" reconfig="1">
      <longdesc lang="en">How the kernel chooses a real server, such as wlc, wrr or mh.</longdesc>
      <shortdesc lang="en">Scheduler</shortdesc>
      <content type="string" default="wlc"/>
    </parameter>
    <parameter name="persistence" reconfig="1">
      <longdesc lang="en">Seconds for which a client keeps its real server; 0 for not at all.</longdesc>
      <shortdesc lang="en">Seconds for which a client keeps its server</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="check" reconfig="1">
      <longdesc lang="en">How the real servers are checked: tcp, http or none.</longdesc>
      <shortdesc lang="en">Check of the real servers</shortdesc>
      <content type="string" default="tcp"/>
    </parameter>
    <parameter name="check_path" reconfig="1">
      <longdesc lang="en">Page that the http check asks for. A status below 400 is good.</longdesc>
      <shortdesc lang="en">Page of the http check</shortdesc>
      <content type="string" default="/"/>
    </parameter>
    <parameter name="check_timeout" reconfig="1">
      <longdesc lang="en">Seconds that a real server gets for each of two tries, 1 to 10.</longdesc>
      <shortdesc lang="en">Seconds for one try of a check</shortdesc>
      <content type="integer" default="2"/>
    </parameter>
    <parameter name="sync_interface" reconfig="1">
      <longdesc lang="en">Interface on which the nodes tell each other of open connections. Without it, a failover breaks them.</longdesc>
      <shortdesc lang="en">Interface for the connection sync</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="sync_id" reconfig="1">
      <longdesc lang="en">Number that tells the clusters on that network apart, 1 to 255.</longdesc>
      <shortdesc lang="en">Number of the connection sync</shortdesc>
      <content type="integer" default="1"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="60"/>
    <action name="stop" timeout="20"/>
    <action name="status" timeout="30" interval="2"/>
    <action name="monitor" timeout="30" interval="2"/>
    <action name="reconfig" timeout="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="30"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
  </special>
</resource-agent>
