<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="orainstance">
  <version>1.0</version>
  <longdesc lang="en">Runs an Oracle instance without its listener.</longdesc>
  <shortdesc lang="en">An Oracle instance</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the instance (SID).</longdesc>
      <shortdesc lang="en">Name of the instance (SID)</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="user" required="1">
      <longdesc lang="en">User that runs the database.</longdesc>
      <shortdesc lang="en">User that runs the database</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="home" required="1">
      <longdesc lang="en">Home directory of the installation.</longdesc>
      <shortdesc lang="en">Home directory of the installation</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="listeners">
      <longdesc lang="en">Names of the listeners that belong to the instance, separated by spaces.</longdesc>
      <shortdesc lang="en">Names of the listeners that belong to the instance, separated by spaces</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="lockfile">
      <longdesc lang="en">Path of the lock file of the instance.</longdesc>
      <shortdesc lang="en">Path of the lock file of the instance</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="tns_admin">
      <longdesc lang="en">Directory with tnsnames.ora, listener.ora and sqlnet.ora.</longdesc>
      <shortdesc lang="en">Directory with tnsnames.ora, listener.ora and sqlnet.ora</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="900"/>
    <action name="stop" timeout="90"/>
    <action name="recover" timeout="990"/>
    <action name="status" timeout="10"/>
    <action name="monitor" timeout="10"/>
    <action name="status" depth="10" timeout="30" interval="30"/>
    <action name="monitor" depth="10" timeout="30" interval="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Oracle Instance"
            replacement="use script with the start script of the database, or ocf with ocf:heartbeat:oracle"/>
  </special>
</resource-agent>
