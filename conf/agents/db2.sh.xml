<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="db2">
  <version>1.0</version>
  <longdesc lang="en">Runs an instance of IBM Db2.</longdesc>
  <shortdesc lang="en">A Db2 instance</shortdesc>
  <parameters>
    <parameter name="instance" primary="1">
      <longdesc lang="en">Name of the instance.</longdesc>
      <shortdesc lang="en">Name of the instance</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="dblist">
      <longdesc lang="en">Names of the databases, separated by spaces.</longdesc>
      <shortdesc lang="en">Names of the databases, separated by spaces</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="admin">
      <longdesc lang="en">User that administers the instance.</longdesc>
      <shortdesc lang="en">User that administers the instance</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="dbpartitionnum">
      <longdesc lang="en">Number of the partition.</longdesc>
      <shortdesc lang="en">Number of the partition</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120"/>
    <action name="stop" timeout="120"/>
    <action name="status" timeout="60" interval="20"/>
    <action name="monitor" timeout="60" interval="20"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Db2 Instance" replacement="use ocf with ocf:heartbeat:db2"/>
  </special>
</resource-agent>
