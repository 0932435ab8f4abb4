<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="tomcat-5">
  <version>1.0</version>
  <longdesc lang="en">Runs a servlet container bound to the addresses of its service.</longdesc>
  <shortdesc lang="en">A Tomcat 5 server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/tomcat5/server.xml"/>
    </parameter>
    <parameter name="tomcat_user">
      <longdesc lang="en">User that runs the server.</longdesc>
      <shortdesc lang="en">User that runs the server</shortdesc>
      <content type="string" default="tomcat"/>
    </parameter>
    <parameter name="catalina_options">
      <longdesc lang="en">Options of the server.</longdesc>
      <shortdesc lang="en">Options of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="catalina_base">
      <longdesc lang="en">Base directory.</longdesc>
      <shortdesc lang="en">Base directory</shortdesc>
      <content type="string" default="/usr/share/tomcat5"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for the server to stop.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer" default="30"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">Name of the service that the resource belongs to.</longdesc>
      <shortdesc lang="en">Name of the service that the resource belongs to</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="0"/>
    <action name="stop" timeout="0"/>
    <action name="status" timeout="10" interval="60"/>
    <action name="monitor" timeout="10" interval="60"/>
    <action name="status" depth="10" timeout="30" interval="300"/>
    <action name="monitor" depth="10" timeout="30" interval="300"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Tomcat 5" replacement="use systemd with the unit of Tomcat" binds_addresses="1"/>
  </special>
</resource-agent>
