<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="drbd">
  <version>1.0</version>
  <longdesc lang="en">Makes a replicated device primary on the node that runs the service.</longdesc>
  <shortdesc lang="en">A DRBD device</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the resource here.</longdesc>
      <shortdesc lang="en">Name of the resource here</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="resource" unique="1" required="1">
      <longdesc lang="en">Name of the resource in DRBD.</longdesc>
      <shortdesc lang="en">Name of the resource in DRBD</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="20"/>
    <action name="stop" timeout="20"/>
    <action name="status" depth="10" timeout="20" interval="60"/>
    <action name="monitor" depth="10" timeout="20" interval="60"/>
    <action name="verify-all" timeout="20"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <traits label="DRBD" replacement="use ocf with ocf:linbit:drbd" storage="1" single_writer="1"
            no_processes="1"/>
  </special>
</resource-agent>
