<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="script">
  <version>1.0</version>
  <longdesc lang="en">Runs a script of the kind found in /etc/init.d for start, stop and status.</longdesc>
  <shortdesc lang="en">A script</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the script resource.</longdesc>
      <shortdesc lang="en">Name of the script resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="file" unique="1" required="1">
      <longdesc lang="en">Path of the script.</longdesc>
      <shortdesc lang="en">Path of the script</shortdesc>
      <content type="string"/>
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
    <traits label="Script" may_provide="1" may_listen="1" warms_up="1">
      <summary parameter="file" format="%s"/>
    </traits>
  </special>
</resource-agent>
