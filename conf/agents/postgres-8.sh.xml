<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="postgres-8">
  <version>1.0</version>
  <longdesc lang="en">Runs a database server bound to the addresses of its service.</longdesc>
  <shortdesc lang="en">A PostgreSQL server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file. If the default is missing, postgresql.conf in the directory of -D is used, or that of Debian's cluster with its data there. Without -D, it is that of Debian's cluster if there is only one.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/var/lib/pgsql/data/postgresql.conf"/>
    </parameter>
    <parameter name="postmaster_user">
      <longdesc lang="en">User that runs the server. In directories that are not controlled by root alone, the agent reads and removes files with this user's permissions.</longdesc>
      <shortdesc lang="en">User that runs the server</shortdesc>
      <content type="string" default="postgres"/>
    </parameter>
    <parameter name="postmaster_options">
      <longdesc lang="en">Options of the server. If the default directory is missing, or without -D, the data is in the directory of the configuration. The setting data_directory, also in an included file, takes precedence over both.</longdesc>
      <shortdesc lang="en">Options of the server</shortdesc>
      <content type="string" default="-D /var/lib/pgsql/data"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for a fast shutdown; 20 if this is 0 or not set.</longdesc>
      <shortdesc lang="en">Seconds to wait for a fast shutdown</shortdesc>
      <content type="integer"/>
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
    <action name="start" timeout="3600"/>
    <action name="stop" timeout="30"/>
    <action name="status" timeout="10" interval="60"/>
    <action name="monitor" timeout="10" interval="60"/>
    <action name="status" depth="10" timeout="30" interval="300"/>
    <action name="monitor" depth="10" timeout="30" interval="300"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="PostgreSQL" no_files="1" binds_addresses="1" requires_address="1" units="postgresql.service">
      <summary parameter="config_file" format="configuration %s"/>
    </traits>
  </special>
</resource-agent>
