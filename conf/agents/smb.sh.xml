<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="smb">
  <version>1.0</version>
  <longdesc lang="en">Runs a Samba server with a configuration made once from the addresses and file systems of the service.</longdesc>
  <shortdesc lang="en">A Samba server (legacy agent)</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="workgroup">
      <longdesc lang="en">Workgroup.</longdesc>
      <shortdesc lang="en">Workgroup</shortdesc>
      <content type="string" default="LINUXCLUSTER"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="0"/>
    <action name="stop" timeout="0"/>
    <action name="status" timeout="0" interval="30"/>
    <action name="monitor" timeout="0" interval="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits replacement="use samba" binds_addresses="1"/>
  </special>
</resource-agent>
