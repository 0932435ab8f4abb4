<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="ASEHAagent">
  <version>1.0</version>
  <longdesc lang="en">Runs a Sybase ASE server.</longdesc>
  <shortdesc lang="en">A Sybase server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sybase_home" unique="1" required="1">
      <longdesc lang="en">Home directory of the installation.</longdesc>
      <shortdesc lang="en">Home directory of the installation</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sybase_ase" unique="1" required="1">
      <longdesc lang="en">Directory of the server.</longdesc>
      <shortdesc lang="en">Directory of the server</shortdesc>
      <content type="string" default="ASE-15_0"/>
    </parameter>
    <parameter name="sybase_ocs" unique="1" required="1">
      <longdesc lang="en">Directory of the clients.</longdesc>
      <shortdesc lang="en">Directory of the clients</shortdesc>
      <content type="string" default="OCS-15_0"/>
    </parameter>
    <parameter name="server_name" unique="1" required="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="login_file" unique="1" required="1">
      <longdesc lang="en">File with the login.</longdesc>
      <shortdesc lang="en">File with the login</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="interfaces_file" unique="1" required="1">
      <longdesc lang="en">Interfaces file.</longdesc>
      <shortdesc lang="en">Interfaces file</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sybase_user" unique="1" required="1">
      <longdesc lang="en">User that runs the server.</longdesc>
      <shortdesc lang="en">User that runs the server</shortdesc>
      <content type="string" default="sybase"/>
    </parameter>
    <parameter name="shutdown_timeout" unique="1" required="1">
      <longdesc lang="en">Seconds to wait for the server to stop.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="start_timeout" unique="1" required="1">
      <longdesc lang="en">Seconds to wait for the server to start.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to start</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="deep_probe_timeout" unique="1" required="1">
      <longdesc lang="en">Seconds to wait for the login of a deep check.</longdesc>
      <shortdesc lang="en">Seconds to wait for the login of a deep check</shortdesc>
      <content type="integer"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="300"/>
    <action name="stop" timeout="300"/>
    <action name="status" timeout="100" interval="30"/>
    <action name="monitor" timeout="100" interval="30"/>
    <action name="status" depth="10" timeout="100" interval="120"/>
    <action name="monitor" depth="10" timeout="100" interval="120"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Sybase ASE" replacement="use script with the start script of the database"/>
  </special>
</resource-agent>
