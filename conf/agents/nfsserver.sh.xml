<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="nfsserver">
  <version>1.0</version>
  <longdesc lang="en">Runs the NFS server of the node with its state on a file system of the service.</longdesc>
  <shortdesc lang="en">An NFS server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="path" inherit="mountpoint">
      <longdesc lang="en">A directory on the file system that holds the state.</longdesc>
      <shortdesc lang="en">File system for the state</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="nfspath">
      <longdesc lang="en">State directory below that path.</longdesc>
      <shortdesc lang="en">State directory on that file system</shortdesc>
      <content type="string" default=".clumanager/nfs"/>
    </parameter>
    <parameter name="statdport">
      <longdesc lang="en">Port of rpc.statd.</longdesc>
      <shortdesc lang="en">Port of the status daemon</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="krbhost">
      <longdesc lang="en">A server name to announce to version 3 clients, in addition to the addresses.</longdesc>
      <shortdesc lang="en">Name of the server for its clients</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120"/>
    <action name="stop" timeout="120"/>
    <action name="recover" timeout="120"/>
    <action name="status" timeout="5" interval="30"/>
    <action name="monitor" timeout="5" interval="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <child type="nfsexport" forbid="1"/>
    <child type="nfsserver" forbid="1"/>
    <child type="nfsclient" start="1" stop="2"/>
    <child type="ip" start="2" stop="1"/>
    <traits label="NFS Server" alternative_to="nfsserver" hidden_ports="1" module="nfsd">
      <summary parameter="path" format="%s"/>
    </traits>
  </special>
</resource-agent>
