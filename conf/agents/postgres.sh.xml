<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="postgres">
  <version>1.0</version>
  <longdesc lang="en">A PostgreSQL server with streaming replication. It belongs in a clone, and always starts as a standby. A promote in another service makes one instance the primary.</longdesc>
  <shortdesc lang="en">A replicated PostgreSQL server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="data" unique="1" required="1">
      <longdesc lang="en">The data directory, on the node's own disk. It should not be a mount point, because the agent keeps old data next to it.</longdesc>
      <shortdesc lang="en">The data directory</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port">
      <longdesc lang="en">The port, the same on all nodes.</longdesc>
      <shortdesc lang="en">The port of the server</shortdesc>
      <content type="integer" default="5432"/>
    </parameter>
    <parameter name="user">
      <longdesc lang="en">The user that runs the server. It must be able to log in as the superuser of that name, on the local socket and without a password.</longdesc>
      <shortdesc lang="en">User that runs the server</shortdesc>
      <content type="string" default="postgres"/>
    </parameter>
    <parameter name="password">
      <longdesc lang="en">The password of the role haobox, as secret:NAME. When it changes, the agent gives it to the role and to the standbys, without a restart.</longdesc>
      <shortdesc lang="en">Replication password</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslmode">
      <longdesc lang="en">How a standby verifies the primary: prefer, require, verify-ca or verify-full. With verify-full, the certificate must have the name of the node, or its address if that is a host name. The setting applies to the WAL receiver and to all programs that the agent runs.</longdesc>
      <shortdesc lang="en">TLS mode for replication</shortdesc>
      <content type="string" default="prefer"/>
    </parameter>
    <parameter name="sslrootcert">
      <longdesc lang="en">The file of certificate authorities that sign the servers' certificates.</longdesc>
      <shortdesc lang="en">CA certificates for replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslcert">
      <longdesc lang="en">The certificate that a standby presents, if pg_hba.conf asks for one.</longdesc>
      <shortdesc lang="en">Client certificate for replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslkey">
      <longdesc lang="en">The key of sslcert. Keep these files, and those of the server, outside the data directory.</longdesc>
      <shortdesc lang="en">Client key for replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="rebuild">
      <longdesc lang="en">With 1, the agent takes a base backup if the data directory is missing or empty, or if there is no other way to follow the primary. With 0, the instance stops and reports the reason.</longdesc>
      <shortdesc lang="en">Copy the primary's data when needed</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="clone_command" reconfig="1">
      <longdesc lang="en">A shell command that restores the latest backup into the empty directory %p. A rebuild tries it first, as the server's user, unless the database has tablespaces. The result is used only if it can be recovered up to the primary's WAL.</longdesc>
      <shortdesc lang="en">Command that restores a backup</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="min_copies">
      <longdesc lang="en">With 1, a primary without a standby continues alone. With 2, its commits wait for one.</longdesc>
      <shortdesc lang="en">Instances that a commit needs</shortdesc>
      <content type="integer" default="1"/>
    </parameter>
    <parameter name="remote" reconfig="1">
      <longdesc lang="en">Nodes whose instances are never the synchronous standby, separated by spaces. Only haobox service promote makes one of them the primary. A change needs no restart.</longdesc>
      <shortdesc lang="en">Nodes with a remote standby</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">The server's postgresql.conf. The default is the file in the data directory, or else that of the Debian cluster that uses this data.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="bindir">
      <longdesc lang="en">The directory of pg_ctl(1), if it is not where packages put it.</longdesc>
      <shortdesc lang="en">Directory of PostgreSQL's programs</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="systemd_unit" reconfig="1">
      <longdesc lang="en">The unit that would start this server outside the cluster, if it is not the package's usual one for this data directory. "haobox service add" learns it from the running server, and rgmanager keeps it from starting.</longdesc>
      <shortdesc lang="en">Unit that must not start the server</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="settings" reconfig="1">
      <longdesc lang="en">PostgreSQL settings for all instances, as name=value separated by spaces. Put single quotes around a value that contains spaces. "haobox postgres set" changes them.</longdesc>
      <shortdesc lang="en">Settings for all instances</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="hba" reconfig="1">
      <longdesc lang="en">Lines of pg_hba.conf for all instances, separated by semicolons. "haobox postgres hba" changes them.</longdesc>
      <shortdesc lang="en">Lines of pg_hba.conf for all instances</shortdesc>
      <content type="string" default=""/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="600"/>
    <action name="stop" timeout="120"/>
    <action name="status" timeout="30" interval="3"/>
    <action name="monitor" timeout="30" interval="3"/>
    <action name="reconfig" timeout="60"/>
    <action name="promote" timeout="600"/>
    <action name="demote" timeout="120"/>
    <action name="follow" timeout="86400"/>
    <action name="followers" timeout="5"/>
    <action name="sync" timeout="10"/>
    <action name="reach" timeout="10"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="PostgreSQL, Replicated" alternative_to="pgsql pgsqlms" no_files="1" checks_serving="1">
      <summary parameter="data" format="replicated PostgreSQL in %s"/>
    </traits>
  </special>
</resource-agent>
