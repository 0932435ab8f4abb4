<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="condor">
  <version>1.0</version>
  <longdesc lang="en">Runs a daemon of the Condor batch system.</longdesc>
  <shortdesc lang="en">A Condor daemon</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the instance.</longdesc>
      <shortdesc lang="en">Name of the instance</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="type">
      <longdesc lang="en">schedd, job_server or query_server.</longdesc>
      <shortdesc lang="en">schedd, job_server or query_server</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="0"/>
    <action name="stop" timeout="0"/>
    <action name="status" timeout="10" interval="60"/>
    <action name="monitor" timeout="10" interval="60"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Condor Instance" replacement="use systemd with condor.service"/>
  </special>
</resource-agent>
