<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="named">
  <version>1.0</version>
  <longdesc lang="en">Runs a name server bound to the addresses of its service.</longdesc>
  <shortdesc lang="en">A BIND name server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file. If the default is missing, /etc/bind/named.conf is used.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/named.conf"/>
    </parameter>
    <parameter name="named_sdb">
      <longdesc lang="en">1: run /usr/sbin/named-sdb.</longdesc>
      <shortdesc lang="en">Run the server with database back ends</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="named_working_dir">
      <longdesc lang="en">Working directory. If the default is missing, /var/cache/bind is used.</longdesc>
      <shortdesc lang="en">Working directory</shortdesc>
      <content type="string" default="/var/named"/>
    </parameter>
    <parameter name="named_options">
      <longdesc lang="en">Extra options.</longdesc>
      <shortdesc lang="en">Additional options for the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="update_source">
      <longdesc lang="en">1: send queries, notifications and transfer requests from the first IPv4 and the first IPv6 address of the service.</longdesc>
      <shortdesc lang="en">Send queries, notifications and transfer requests from the address of the service</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for the server to exit on stop; 0 means the default.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer" default="5"/>
    </parameter>
    <parameter name="service_name" inherit="service%name">
      <longdesc lang="en">The service whose addresses the server listens on.</longdesc>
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
    <traits label="DNS Server" no_files="1" binds_addresses="1" requires_address="1" units="named.service named-chroot.service">
      <summary parameter="config_file" format="configuration %s"/>
      <layout family="rhel" file="/var/named"/>
      <layout family="debian" file="/etc/bind/named.conf">
        <value parameter="config_file">/etc/bind/named.conf</value>
        <value parameter="named_working_dir">/var/cache/bind</value>
      </layout>
      <layout family="suse" file="/var/lib/named">
        <value parameter="named_working_dir">/var/lib/named</value>
      </layout>
    </traits>
  </special>
</resource-agent>
