<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="apache">
  <version>1.0</version>
  <longdesc lang="en">Runs an Apache server bound to the addresses of its service, with a configuration made from the given one.</longdesc>
  <shortdesc lang="en">An Apache web server</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the server.</longdesc>
      <shortdesc lang="en">Name of the server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="server_root">
      <longdesc lang="en">Server root. If the default is missing, /etc/apache2 is used.</longdesc>
      <shortdesc lang="en">Server root</shortdesc>
      <content type="string" default="/etc/httpd"/>
    </parameter>
    <parameter name="config_file">
      <longdesc lang="en">Configuration file, relative to the server root. If the default is missing, apache2.conf is used.</longdesc>
      <shortdesc lang="en">Configuration file</shortdesc>
      <content type="string" default="conf/httpd.conf"/>
    </parameter>
    <parameter name="httpd">
      <longdesc lang="en">Program; /usr/sbin/httpd or /usr/sbin/apache2 by default.</longdesc>
      <shortdesc lang="en">Program to run</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="httpd_options">
      <longdesc lang="en">Extra options. Quotes group words; nothing is expanded.</longdesc>
      <shortdesc lang="en">Additional options for the program</shortdesc>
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
    <action name="status" timeout="10" interval="60"/>
    <action name="monitor" timeout="10" interval="60"/>
    <action name="status" depth="10" timeout="30" interval="300"/>
    <action name="monitor" depth="10" timeout="30" interval="300"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <traits label="Apache" alternative_to="apache" no_files="1" binds_addresses="1" requires_address="1"
            units="apache2.service httpd.service">
      <summary parameter="config_file" format="configuration %s"/>
      <layout family="rhel" file="/etc/httpd/conf/httpd.conf"/>
      <layout family="debian" file="/etc/apache2/apache2.conf">
        <value parameter="server_root">/etc/apache2</value>
        <value parameter="config_file">apache2.conf</value>
      </layout>
      <layout family="suse" file="/etc/apache2/httpd.conf">
        <value parameter="server_root">/etc/apache2</value>
        <value parameter="config_file">httpd.conf</value>
      </layout>
    </traits>
  </special>
</resource-agent>
