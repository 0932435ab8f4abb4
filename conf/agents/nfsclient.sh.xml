<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="nfsclient">
  <version>1.0</version>
  <longdesc lang="en">Exports a path to a host, network or netgroup.</longdesc>
  <shortdesc lang="en">An NFS client</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the client resource.</longdesc>
      <shortdesc lang="en">Name of the client resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="target" required="1">
      <longdesc lang="en">Host, address, network, netgroup (@name) or *.</longdesc>
      <shortdesc lang="en">Host</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="path" inherit="path">
      <longdesc lang="en">Directory to export.</longdesc>
      <shortdesc lang="en">Exported path</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="svcname" inherit="service%name">
      <longdesc lang="en">Not used.</longdesc>
      <shortdesc lang="en">Name of the service</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fsid" inherit="fsid">
      <longdesc lang="en">File system id, unless the options have one.</longdesc>
      <shortdesc lang="en">File system id</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="options">
      <longdesc lang="en">Options of exports(5).</longdesc>
      <shortdesc lang="en">Export options</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="allow_recover">
      <longdesc lang="en">0: no recovery in place.</longdesc>
      <shortdesc lang="en">Export again in place when the export is lost</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="use_cache" inherit="service%nfs_client_cache">
      <longdesc lang="en">1: cache the export table for 30 seconds.</longdesc>
      <shortdesc lang="en">Cache the export table</shortdesc>
      <content type="boolean"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="90"/>
    <action name="stop" timeout="90"/>
    <action name="recover" timeout="90"/>
    <action name="status" timeout="5" interval="60"/>
    <action name="monitor" timeout="5" interval="60"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="NFS Client" no_processes="1" path_from_parent="1">
      <summary parameter="path" format="%s"/>
      <summary parameter="target" format="for %s"/>
    </traits>
  </special>
</resource-agent>
