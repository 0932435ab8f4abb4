<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="samba">
  <version>1.0</version>
  <longdesc lang="en">Runs smbd and nmbd bound to the addresses of the service.</longdesc>
  <shortdesc lang="en">A Samba server</shortdesc>
  <parameters>
    <parameter name="name" primary="1" unique="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="/etc/samba/smb.conf"/>
    </parameter>
    <parameter name="smbd_options">
      <longdesc lang="en">Extra options for smbd.</longdesc>
      <shortdesc lang="en">Additional options for smbd</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="nmbd_options">
      <longdesc lang="en">Extra options for nmbd.</longdesc>
      <shortdesc lang="en">Additional options for nmbd</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="shutdown_wait">
      <longdesc lang="en">Seconds to wait for the server to exit on stop; 0 means the default.</longdesc>
      <shortdesc lang="en">Seconds to wait for the server to stop</shortdesc>
      <content type="integer" default="20"/>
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
    <action name="status" timeout="0" interval="30"/>
    <action name="monitor" timeout="0" interval="30"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Samba Server" no_files="1" binds_addresses="1" requires_address="1"
            units="smbd.service nmbd.service smb.service nmb.service">
      <summary parameter="config_file" format="configuration %s"/>
    </traits>
  </special>
</resource-agent>
