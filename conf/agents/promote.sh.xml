<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="promote">
  <version>1.0</version>
  <longdesc lang="en">The promoted role of a clone. Its start promotes the instance on the same node, and its stop demotes it. Only rgmanager can run it.</longdesc>
  <shortdesc lang="en">The promoted role of a clone</shortdesc>
  <parameters>
    <parameter name="service" primary="1">
      <longdesc lang="en">Name of the clone.</longdesc>
      <shortdesc lang="en">Name of the clone</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120"/>
    <action name="stop" timeout="120"/>
    <action name="status" timeout="60" interval="10"/>
    <action name="monitor" timeout="60" interval="10"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <traits label="Promoted Role" may_provide="1" no_processes="1"/>
  </special>
</resource-agent>
