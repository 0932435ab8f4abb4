<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="SAPDatabase">
  <version>1.0</version>
  <longdesc lang="en">Runs the database of an SAP system.</longdesc>
  <shortdesc lang="en">A database of an SAP system</shortdesc>
  <parameters>
    <parameter name="SID" primary="1" unique="1" required="1">
      <longdesc lang="en">System id.</longdesc>
      <shortdesc lang="en">System id</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DIR_EXECUTABLE">
      <longdesc lang="en">Directory of the programs.</longdesc>
      <shortdesc lang="en">Directory of the programs</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DBTYPE" required="1">
      <longdesc lang="en">ORA, ADA or DB6.</longdesc>
      <shortdesc lang="en">Database type</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="NETSERVICENAME">
      <longdesc lang="en">Oracle net service name.</longdesc>
      <shortdesc lang="en">Oracle net service name</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DBJ2EE_ONLY">
      <longdesc lang="en">The system has no ABAP stack.</longdesc>
      <shortdesc lang="en">The system has no ABAP stack</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="JAVA_HOME">
      <longdesc lang="en">Java installation.</longdesc>
      <shortdesc lang="en">Java installation</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="STRICT_MONITORING">
      <longdesc lang="en">Check with R3trans.</longdesc>
      <shortdesc lang="en">Check with R3trans</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="AUTOMATIC_RECOVER">
      <longdesc lang="en">Recover after a crash before the start.</longdesc>
      <shortdesc lang="en">Recover after a crash before the start</shortdesc>
      <content type="boolean" default="false"/>
    </parameter>
    <parameter name="DIR_BOOTSTRAP">
      <longdesc lang="en">Directory of the bootstrap files.</longdesc>
      <shortdesc lang="en">Directory of the bootstrap files</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DIR_SECSTORE">
      <longdesc lang="en">Directory of the secure store.</longdesc>
      <shortdesc lang="en">Directory of the secure store</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DB_JARS">
      <longdesc lang="en">JDBC driver.</longdesc>
      <shortdesc lang="en">JDBC driver</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="PRE_START_USEREXIT">
      <longdesc lang="en">Program to run before the start.</longdesc>
      <shortdesc lang="en">Program to run before the start</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="POST_START_USEREXIT">
      <longdesc lang="en">Program to run after the start.</longdesc>
      <shortdesc lang="en">Program to run after the start</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="PRE_STOP_USEREXIT">
      <longdesc lang="en">Program to run before the stop.</longdesc>
      <shortdesc lang="en">Program to run before the stop</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="POST_STOP_USEREXIT">
      <longdesc lang="en">Program to run after the stop.</longdesc>
      <shortdesc lang="en">Program to run after the stop</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="1800"/>
    <action name="stop" timeout="1800"/>
    <action name="status" timeout="60" interval="120"/>
    <action name="monitor" timeout="60" interval="120"/>
    <action name="methods" timeout="5"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="SAP Database" replacement="use ocf with ocf:heartbeat:SAPDatabase"/>
  </special>
</resource-agent>
