<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="nfsexport">
  <version>1.0</version>
  <longdesc lang="en">Checks that the NFS server runs; holds the place of the path for the clients below.</longdesc>
  <shortdesc lang="en">An NFS export</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the export.</longdesc>
      <shortdesc lang="en">Name of the export</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="device" inherit="device">
      <longdesc lang="en">Not used.</longdesc>
      <shortdesc lang="en">Device of the file system</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="path" inherit="mountpoint">
      <longdesc lang="en">The path that nested clients export.</longdesc>
      <shortdesc lang="en">Exported path</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fsid" inherit="fsid">
      <longdesc lang="en">The file system ID for nested clients.</longdesc>
      <shortdesc lang="en">File system id</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120"/>
    <action name="stop" timeout="5"/>
    <action name="recover" timeout="120"/>
    <action name="status" timeout="5" interval="3600"/>
    <action name="monitor" timeout="5" interval="3600"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <child type="nfsexport" forbid="1"/>
    <child type="nfsclient"/>
    <traits label="NFS Export" alternative_to="exportfs" no_processes="1" path_from_parent="1" module="nfsd">
      <summary parameter="path" format="%s"/>
    </traits>
  </special>
</resource-agent>
