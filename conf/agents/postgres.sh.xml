<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="postgres">
  <version>1.0</version>
  <longdesc lang="en">A PostgreSQL server with streaming replication. It belongs into a service with copies, and always starts as a standby. A promote in another service makes one copy the primary.</longdesc>
  <shortdesc lang="en">A replicated PostgreSQL server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="data" unique="1" required="1">
      <longdesc lang="en">The data folder, on a disk of the node's own.</longdesc>
      <shortdesc lang="en">The data folder</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port">
      <longdesc lang="en">The port of the server, the same on all nodes.</longdesc>
      <shortdesc lang="en">The port of the server</shortdesc>
      <content type="integer" default="5432"/>
    </parameter>
    <parameter name="user">
      <longdesc lang="en">The user that runs the server. It is also a superuser of the database.</longdesc>
      <shortdesc lang="en">User that runs the server</shortdesc>
      <content type="string" default="postgres"/>
    </parameter>
    <parameter name="password">
      <longdesc lang="en">The password of the role haobox, with which standbys log in to the primary. Write secret:NAME.</longdesc>
      <shortdesc lang="en">Password for the replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslmode">
      <longdesc lang="en">How a standby checks the primary: prefer, require, verify-ca or verify-full. With verify-full, the certificate must have the name of the node.</longdesc>
      <shortdesc lang="en">TLS for the replication</shortdesc>
      <content type="string" default="prefer"/>
    </parameter>
    <parameter name="sslrootcert">
      <longdesc lang="en">The file with the authorities that sign the certificates of the servers.</longdesc>
      <shortdesc lang="en">Authorities for the replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslcert">
      <longdesc lang="en">The certificate that a standby shows, if pg_hba.conf asks for one.</longdesc>
      <shortdesc lang="en">Client certificate for the replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="sslkey">
      <longdesc lang="en">The key of sslcert.</longdesc>
      <shortdesc lang="en">Client key for the replication</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="rebuild">
      <longdesc lang="en">Copy the primary's data if the folder is empty, or cannot follow the primary otherwise. The old folder is renamed and kept.</longdesc>
      <shortdesc lang="en">Copy the primary's data when needed</shortdesc>
      <content type="boolean" default="0"/>
    </parameter>
    <parameter name="clone_command" reconfig="1">
      <longdesc lang="en">A shell command that restores the last backup to the empty folder %p. A rebuild tries it before it copies the primary's data.</longdesc>
      <shortdesc lang="en">Command that restores a backup</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="min_copies">
      <longdesc lang="en">With 1, a primary without a standby goes on alone. With 2, its commits wait for one.</longdesc>
      <shortdesc lang="en">Copies that a commit needs</shortdesc>
      <content type="integer" default="1"/>
    </parameter>
    <parameter name="remote" reconfig="1">
      <longdesc lang="en">Nodes whose copies are never synchronous, and are promoted only by a person. Blanks separate the names.</longdesc>
      <shortdesc lang="en">Nodes with a remote copy</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">The postgresql.conf of the server. The default is the one in the data folder, or else that of Debian's cluster with these data.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="bindir">
      <longdesc lang="en">The folder with pg_ctl and the other programs, if they are not where packages put them.</longdesc>
      <shortdesc lang="en">Folder of PostgreSQL's programs</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="systemd_unit" reconfig="1">
      <longdesc lang="en">The systemd unit that would start this server outside the cluster. The default is the unit of the package, for data in the usual place.</longdesc>
      <shortdesc lang="en">Unit that must not start the server</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="settings" reconfig="1">
      <longdesc lang="en">Settings of PostgreSQL for all copies, such as work_mem=64MB log_line_prefix='%m %u '. They override postgresql.conf. A change restarts nothing.</longdesc>
      <shortdesc lang="en">Settings for all copies</shortdesc>
      <content type="string" default=""/>
    </parameter>
    <parameter name="hba" reconfig="1">
      <longdesc lang="en">Lines for the end of pg_hba.conf on all copies, with semicolons between them. A change restarts nothing.</longdesc>
      <shortdesc lang="en">Lines of pg_hba.conf for all copies</shortdesc>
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
  </special>
</resource-agent>
