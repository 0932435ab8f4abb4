<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="mysql">
  <version>1.0</version>
  <longdesc lang="en">Runs a database server bound to the addresses of its service.</longdesc>
  <shortdesc lang="en">A MySQL or MariaDB server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file, which is used as it is. If the default is missing, /etc/mysql/my.cnf is used.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/my.cnf"/>
    </parameter>
    <parameter name="listen_address">
      <longdesc lang="en">Address to listen on instead of those of the service. Listening on several addresses requires MySQL 8.0.13 or MariaDB 10.11.</longdesc>
      <shortdesc lang="en">Address to listen on instead of those of the service</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="mysqld_options">
      <longdesc lang="en">Extra options.</longdesc>
      <shortdesc lang="en">Additional options for the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for the server to exit on stop; 0 means the default.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer" default="20"/>
    </parameter>
    <parameter name="startup_wait">
      <longdesc lang="en">Seconds to wait for the first response; 0 means the default. A server that is still busy at that point, for example with crash recovery, gets up to an hour. Under Pacemaker, the start timeout limits the wait.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to start</shortdesc>
      <content type="integer" default="300"/>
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
    <traits label="MySQL" alternative_to="mysql" no_files="1" binds_addresses="1" address_param="listen_address"
            units="mariadb.service mysql.service mysqld.service">
      <summary parameter="config_file" format="configuration %s"/>
      <layout family="rhel" file="/etc/my.cnf"/>
      <layout family="debian" file="/etc/mysql/my.cnf">
        <value parameter="config_file">/etc/mysql/my.cnf</value>
      </layout>
    </traits>
  </special>
</resource-agent>
