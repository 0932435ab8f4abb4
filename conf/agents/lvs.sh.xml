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
      <longdesc lang="en">The IPv4 or IPv6 address that clients connect to: that of an ip.sh(8) resource of the service.</longdesc>
      <shortdesc lang="en">Address of the virtual server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port" required="1">
      <longdesc lang="en">The port that clients connect to.</longdesc>
      <shortdesc lang="en">Port of the virtual server</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="protocol">
      <longdesc lang="en">The protocol: tcp or udp. The checks always use TCP.</longdesc>
      <shortdesc lang="en">Protocol</shortdesc>
      <content type="string" default="tcp"/>
    </parameter>
    <parameter name="servers" required="1" reconfig="1">
      <longdesc lang="en">The real servers as ADDRESS[:PORT][=WEIGHT], separated by spaces or commas. An IPv6 address with a port needs brackets. The port defaults to that of the virtual server, and only NAT can change it. The weight is 0 to 65535, and defaults to 1.</longdesc>
      <shortdesc lang="en">Real servers</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="forward" reconfig="1">
      <longdesc lang="en">With direct (direct routing), each real server has the address on its loopback interface, and answers clients itself. With nat, the real servers route their answers through the director, which must forward packets.</longdesc>
      <shortdesc lang="en">Forwarding method</shortdesc>
      <content type="string" default="direct"/>
    </parameter>
    <parameter name="scheduler" reconfig="1">
      <longdesc lang="en">One of rr, wrr, lc, wlc, lblc, lblcr, dh, sh, sed, nq, fo, ovf and mh; see ipvsadm(8).</longdesc>
      <shortdesc lang="en">Scheduler</shortdesc>
      <content type="string" default="wlc"/>
    </parameter>
    <parameter name="persistence" reconfig="1">
      <longdesc lang="en">How many seconds a client stays with the same real server. Any value but 0 sets net.ipv4.vs.expire_quiescent_template, so that clients leave a server with the weight 0.</longdesc>
      <shortdesc lang="en">Seconds for which a client keeps its server</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="check" reconfig="1">
      <longdesc lang="en">How to check the real servers: tcp opens a connection, http requests a page without TLS and expects a status below 400, and none checks nothing.</longdesc>
      <shortdesc lang="en">Check of the real servers</shortdesc>
      <content type="string" default="tcp"/>
    </parameter>
    <parameter name="check_path" reconfig="1">
      <longdesc lang="en">The page that the HTTP check requests.</longdesc>
      <shortdesc lang="en">URL path of the HTTP check</shortdesc>
      <content type="string" default="/"/>
    </parameter>
    <parameter name="check_timeout" reconfig="1">
      <longdesc lang="en">The timeout for one attempt, from 1 to 10 seconds.</longdesc>
      <shortdesc lang="en">Timeout of each check, in seconds</shortdesc>
      <content type="integer" default="2"/>
    </parameter>
    <parameter name="sync_interface" reconfig="1">
      <longdesc lang="en">The interface for the connection sync. It needs the same name and an IPv4 address on all nodes. By default there is no sync.</longdesc>
      <shortdesc lang="en">Interface for the connection sync</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="sync_id" reconfig="1">
      <longdesc lang="en">A number from 1 to 255 that distinguishes the clusters on that network.</longdesc>
      <shortdesc lang="en">ID of the connection sync</shortdesc>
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
    <traits label="Load Balancer" no_files="1" no_processes="1">
      <summary parameter="address" format="%s"/>
      <summary parameter="port" format="port %s"/>
      <summary parameter="servers" format="to %s"/>
    </traits>
  </special>
</resource-agent>
