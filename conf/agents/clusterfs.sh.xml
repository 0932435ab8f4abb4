<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="clusterfs">
  <version>1.0</version>
  <longdesc lang="en">Mounts a file system that several nodes may use at the same time.</longdesc>
  <shortdesc lang="en">A cluster file system</shortdesc>
  <parameters>
    <parameter name="name" primary="1">
      <longdesc lang="en">Name of the file system resource.</longdesc>
      <shortdesc lang="en">Name of the file system resource</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="mountpoint" unique="1" required="1">
      <longdesc lang="en">The mount point; it is created if it is missing.</longdesc>
      <shortdesc lang="en">Mount point</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="device" unique="1" required="1">
      <longdesc lang="en">Block device, LABEL= or UUID=.</longdesc>
      <shortdesc lang="en">Block device</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fstype">
      <longdesc lang="en">gfs or gfs2; detected if not given.</longdesc>
      <shortdesc lang="en">gfs or gfs2</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="force_unmount">
      <longdesc lang="en">1: unmount on stop. Without it, rgmanager leaves it mounted; Pacemaker always unmounts.</longdesc>
      <shortdesc lang="en">Unmount on stop</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="options">
      <longdesc lang="en">Mount options.</longdesc>
      <shortdesc lang="en">Mount options</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="self_fence">
      <longdesc lang="en">1: reboot the node if the unmount fails.</longdesc>
      <shortdesc lang="en">Reboot the node if unmounting fails</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="fsid">
      <longdesc lang="en">Used by nested NFS exports; ignored here.</longdesc>
      <shortdesc lang="en">File system ID for its NFS exports</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="nfslock" inherit="service%nfslock">
      <longdesc lang="en">1: keep the list of NFS clients on the file system, in .clumanager/statd; see nfsexport.sh(8). The locks of NFS clients are released before the unmount even without it.</longdesc>
      <shortdesc lang="en">Recover NFS locks</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="nfsrestart">
      <longdesc lang="en">1: restart the kernel's NFS server to free the file system; other exports stay. With nfslock or force_unmount this also happens if clients of version 4 have files open and Linux is older than 6.9.</longdesc>
      <shortdesc lang="en">Restart the NFS server when it holds the file system</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="use_findmnt">
      <longdesc lang="en">Accepted and ignored.</longdesc>
      <shortdesc lang="en">Use findmnt to look for the mount</shortdesc>
      <content type="boolean"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="900"/>
    <action name="stop" timeout="30"/>
    <action name="status" timeout="10" interval="60"/>
    <action name="monitor" timeout="10" interval="60"/>
    <action name="status" depth="10" timeout="30" interval="300"/>
    <action name="monitor" depth="10" timeout="30" interval="300"/>
    <action name="status" depth="20" timeout="30" interval="600"/>
    <action name="monitor" depth="20" timeout="30" interval="600"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <child type="fs" start="1" stop="3"/>
    <child type="clusterfs" start="1" stop="3"/>
    <child type="nfsexport" start="3" stop="1"/>
    <traits label="GFS/GFS2" storage="1" file_system="1" shared_disk="1" no_processes="1" parallel="1">
      <summary parameter="device" format="%s"/>
      <summary parameter="mountpoint" format="on %s"/>
      <summary parameter="fstype" format="(%s)"/>
    </traits>
  </special>
</resource-agent>
