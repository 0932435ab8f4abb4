<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="systemd">
  <version>1.0</version>
  <longdesc lang="en">Starts, stops and checks any unit of systemd over D-Bus.</longdesc>
  <shortdesc lang="en">A systemd unit</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="unit" unique="1" required="1">
      <longdesc lang="en">The unit; .service is added to a name without a type.</longdesc>
      <shortdesc lang="en">Unit</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="start_timeout">
      <longdesc lang="en">Seconds within which the unit must become active. By default the limits of the unit apply.</longdesc>
      <shortdesc lang="en">Seconds to wait until the unit is active</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="stop_timeout">
      <longdesc lang="en">Seconds until its processes are killed. By default the limits of the unit apply.</longdesc>
      <shortdesc lang="en">Seconds to wait until the unit is inactive</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="restart_delay">
      <longdesc lang="en">Seconds after which rgmanager starts a unit again that was stopped through systemd. The default is 30.</longdesc>
      <shortdesc lang="en">Seconds until a unit that was stopped by hand is started again</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="100"/>
    <action name="stop" timeout="100"/>
    <action name="status" timeout="10" interval="30"/>
    <action name="monitor" timeout="10" interval="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Systemd Unit" may_provide="1" may_listen="1" warms_up="1">
      <summary parameter="unit" format="unit %s"/>
    </traits>
  </special>
</resource-agent>
