<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="SAPInstance">
  <version>1.0</version>
  <longdesc lang="en">Runs an instance of an SAP system through sapcontrol.</longdesc>
  <shortdesc lang="en">An SAP instance</shortdesc>
  <parameters>
    <parameter name="InstanceName" primary="1" unique="1" required="1">
      <longdesc lang="en">Name of the instance (SID_NAMEnn_host).</longdesc>
      <shortdesc lang="en">Name of the instance (SID_NAMEnn_host)</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DIR_EXECUTABLE">
      <longdesc lang="en">Directory of the programs.</longdesc>
      <shortdesc lang="en">Directory of the programs</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="DIR_PROFILE">
      <longdesc lang="en">Directory of the profiles.</longdesc>
      <shortdesc lang="en">Directory of the profiles</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="START_PROFILE">
      <longdesc lang="en">Start profile.</longdesc>
      <shortdesc lang="en">Start profile</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="START_WAITTIME">
      <longdesc lang="en">Seconds to wait for a Java instance.</longdesc>
      <shortdesc lang="en">Seconds to wait for a Java instance</shortdesc>
      <content type="integer" default="3600"/>
    </parameter>
    <parameter name="AUTOMATIC_RECOVER">
      <longdesc lang="en">Clean up after a crash before the start.</longdesc>
      <shortdesc lang="en">Clean up after a crash before the start</shortdesc>
      <content type="boolean" default="false"/>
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
    <action name="start" timeout="180"/>
    <action name="stop" timeout="240"/>
    <action name="status" timeout="60" interval="120"/>
    <action name="monitor" timeout="60" interval="120"/>
    <action name="methods" timeout="5"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="SAP Instance" replacement="use ocf with ocf:heartbeat:SAPInstance"/>
  </special>
</resource-agent>
