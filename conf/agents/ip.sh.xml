<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="ip">
  <version>1.0</version>
  <longdesc lang="en">Adds an IPv4 or IPv6 address to the interface whose network it belongs to, tells the neighbours, and checks that it stays there.</longdesc>
  <shortdesc lang="en">A virtual IP address</shortdesc>
  <parameters>
    <parameter name="address" primary="1" unique="1">
      <longdesc lang="en">IPv4 or IPv6 address with an optional prefix length.</longdesc>
      <shortdesc lang="en">IPv4 or IPv6 address with an optional prefix length</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="family">
      <longdesc lang="en">inet or inet6; by default, derived from the address.</longdesc>
      <shortdesc lang="en">inet or inet6</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="monitor_link">
      <longdesc lang="en">Fail the check when the interface has no link.</longdesc>
      <shortdesc lang="en">Fail the check when the interface has no link</shortdesc>
      <content type="boolean" default="1"/>
    </parameter>
    <parameter name="nfslock" inherit="service%nfslock">
      <longdesc lang="en">1: release the NFS locks of the address at a stop, and let clients reclaim them at a start; see nfsexport.sh(8).</longdesc>
      <shortdesc lang="en">Recover NFS locks</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="sleeptime">
      <longdesc lang="en">Seconds to wait after the address was removed. The default is none.</longdesc>
      <shortdesc lang="en">Seconds to wait after the address was removed</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="sleep_time">
      <longdesc lang="en">Another spelling of sleeptime.</longdesc>
      <shortdesc lang="en">Alias of sleeptime</shortdesc>
      <content type="integer"/>
    </parameter>
    <parameter name="disable_rdisc">
      <longdesc lang="en">1: leave the router discovery daemon alone.</longdesc>
      <shortdesc lang="en">Leave the router discovery daemon alone</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="prefer_interface">
      <longdesc lang="en">Use this interface. If the address states its prefix length, the interface needs no address of the same network.</longdesc>
      <shortdesc lang="en">Interface to use if several match</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="update_source">
      <longdesc lang="en">1: make the address the source of the routes of its network. The agent puts a copy in front of each such route, which "ip route" shows with "proto 104". The originals stay, so the node keeps its routes if the address is lost. Each check brings the copies into line with them. To delete an original, name its protocol, as in "ip route del default proto boot". Of several such addresses in one network, the one that was started last is the source.</longdesc>
      <shortdesc lang="en">Make the address the preferred source of its routes</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="check_duplicate">
      <longdesc lang="en">0 or no: do not probe for duplicates. By default the agent probes for 0.06 seconds before adding the address, and for 0.8 seconds afterwards. The cluster skips the first probe if it removed the address from this interface within the last second, as it does to restart a service.</longdesc>
      <shortdesc lang="en">Check for a duplicate address before adding it</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="arp_refresh">
      <longdesc lang="en">1: announce the address at each check, too.</longdesc>
      <shortdesc lang="en">Announce the address at each check</shortdesc>
      <content type="boolean"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="20"/>
    <action name="stop" timeout="20"/>
    <action name="status" timeout="10" interval="20"/>
    <action name="monitor" timeout="10" interval="20"/>
    <action name="status" depth="10" timeout="20" interval="60"/>
    <action name="monitor" depth="10" timeout="20" interval="60"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <child type="nfsclient" forbid="1"/>
    <child type="nfsexport" forbid="1"/>
    <traits label="IP Address" no_files="1" no_processes="1" parallel="1"/>
  </special>
</resource-agent>
