<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="bind-mount">
  <version>1.0</version>
  <longdesc lang="en">Mounts a directory in a second place.</longdesc>
  <shortdesc lang="en">A bind mount</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="mountpoint" unique="1" required="1">
      <longdesc lang="en">Mount point.</longdesc>
      <shortdesc lang="en">Mount point</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="source" required="1">
      <longdesc lang="en">Directory to mount.</longdesc>
      <shortdesc lang="en">Directory to mount</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="force_unmount">
      <longdesc lang="en">Kill the processes that prevent unmounting.</longdesc>
      <shortdesc lang="en">Kill the processes that prevent unmounting</shortdesc>
      <content type="boolean"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="5"/>
    <action name="stop" timeout="5"/>
    <action name="recover" timeout="5"/>
    <action name="status" timeout="5" interval="3600"/>
    <action name="monitor" timeout="5" interval="3600"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <child type="nfsexport" forbid="1"/>
    <child type="nfsclient"/>
    <traits label="Bind Mount" replacement="use systemd with a mount unit that has Options=bind" storage="1"
            no_processes="1"/>
  </special>
</resource-agent>
