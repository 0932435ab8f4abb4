<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="openldap">
  <version>1.0</version>
  <longdesc lang="en">Runs a directory server bound to the addresses of its service.</longdesc>
  <shortdesc lang="en">An OpenLDAP server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/openldap/slapd.conf"/>
    </parameter>
    <parameter name="url_list">
      <longdesc lang="en">Addresses to listen on.</longdesc>
      <shortdesc lang="en">Addresses to listen on</shortdesc>
      <content type="string" default="ldap:///"/>
    </parameter>
    <parameter name="slapd_options">
      <longdesc lang="en">Additional options for the server.</longdesc>
      <shortdesc lang="en">Additional options for the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for the server to stop.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer" default="20"/>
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
    <traits label="OpenLDAP" replacement="use systemd with slapd.service" binds_addresses="1">
      <summary parameter="config_file" format="configuration %s"/>
    </traits>
  </special>
</resource-agent>
