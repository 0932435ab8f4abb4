<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="ocf">
  <version>1.0</version>
  <longdesc lang="en">Runs any agent of /usr/lib/ocf/resource.d as a resource of a service. Attributes that are not listed here are its parameters. For one with a name that is taken, write param_ in front: param_name.</longdesc>
  <shortdesc lang="en">An OCF agent</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="agent" required="1">
      <longdesc lang="en">The agent as PROVIDER:TYPE.</longdesc>
      <shortdesc lang="en">The agent as provider:type</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="check_level">
      <longdesc lang="en">OCF_CHECK_LEVEL of its monitor action.</longdesc>
      <shortdesc lang="en">OCF_CHECK_LEVEL of its monitor action</shortdesc>
      <content type="integer" default="0"/>
    </parameter>
    <parameter name="validate" reconfig="1">
      <longdesc lang="en">0: do not run the agent's validate-all before a move or a restart. In some agents, this check fails even though the resource works; their service could then be moved only with "haobox service move --force", and would never fail back to a preferred node. Changing this restarts nothing.</longdesc>
      <shortdesc lang="en">Validate the resource before a move</shortdesc>
      <content type="boolean" default="1"/>
    </parameter>
    <parameter name="promotable">
      <longdesc lang="en">0: the agent has no roles, so promote.sh(8) leaves this resource alone.</longdesc>
      <shortdesc lang="en">Include this resource in a promotion</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120"/>
    <action name="stop" timeout="120"/>
    <action name="status" timeout="60" interval="30"/>
    <action name="monitor" timeout="60" interval="30"/>
    <action name="promote" timeout="300"/>
    <action name="demote" timeout="120"/>
    <action name="notify" timeout="60"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes any="1"/>
    <traits label="OCF Agent" may_provide="1">
      <summary parameter="agent" format="agent %s"/>
    </traits>
  </special>
</resource-agent>
