<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="lvm">
  <version>1.0</version>
  <longdesc lang="en">Activates a volume group, or one logical volume of it, on the node that runs the service.</longdesc>
  <shortdesc lang="en">A volume group or logical volume</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the resource.</longdesc>
      <shortdesc lang="en">Name of the resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="vg_name" required="1">
      <longdesc lang="en">Volume group.</longdesc>
      <shortdesc lang="en">Volume group</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="lv_name">
      <longdesc lang="en">Logical volume. Unless the group is shared, it must be the only one besides its pool and snapshots, which stop with it.</longdesc>
      <shortdesc lang="en">Logical volume</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="self_fence">
      <longdesc lang="en">1: reboot the node if deactivation fails.</longdesc>
      <shortdesc lang="en">Reboot the node if deactivation fails</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="nfslock" inherit="service%nfslock">
      <longdesc lang="en">Accepted and ignored.</longdesc>
      <shortdesc lang="en">Recover NFS locks</shortdesc>
      <content type="boolean"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="5"/>
    <action name="stop" timeout="5"/>
    <action name="status" timeout="5" interval="3600"/>
    <action name="monitor" timeout="5" interval="3600"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <traits label="HA LVM" alternative_to="LVM LVM-activate" storage="1" shared_disk="1" single_writer="1"
            no_processes="1" module="dm_mod">
      <summary parameter="vg_name" format="volume group %s"/>
      <summary parameter="lv_name" format="volume %s"/>
    </traits>
  </special>
</resource-agent>
