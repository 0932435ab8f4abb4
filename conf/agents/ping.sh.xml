<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="ping">
  <version>1.0</version>
  <longdesc lang="en">Fails when none of its hosts answers a ping. Put it in a clone, and let other services prefer or require that clone.</longdesc>
  <shortdesc lang="en">Connectivity to other hosts</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="hosts" required="1" reconfig="1">
      <longdesc lang="en">IPv4 or IPv6 addresses, or host names, separated by spaces. For a host name, only its first address is used. A name that cannot be resolved in time counts as an unresponsive host, so addresses are safer. Changing this restarts nothing.</longdesc>
      <shortdesc lang="en">Addresses to ping, separated by spaces</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="20"/>
    <action name="stop" timeout="20"/>
    <action name="status" timeout="10" interval="2"/>
    <action name="monitor" timeout="10" interval="2"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Ping" alternative_to="ping" no_processes="1">
      <summary parameter="hosts" format="hosts %s"/>
    </traits>
  </special>
</resource-agent>
