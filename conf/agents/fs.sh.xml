<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="fs">
  <version>1.0</version>
  <longdesc lang="en">Mounts a file system that one node uses at a time.</longdesc>
  <shortdesc lang="en">A file system</shortdesc>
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
      <longdesc lang="en">Block device, LABEL=, UUID=, PARTLABEL= or PARTUUID=.</longdesc>
      <shortdesc lang="en">Block device</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="subdir">
      <longdesc lang="en">Mount only the directory .haobox-dirs/SUBDIR of the file system. Several resources of one service can then share the device, if each has its own subdir and none is defined under resources. A missing directory is created with the owner and the mode of the mount point.</longdesc>
      <shortdesc lang="en">Its own directory on a disk that has several</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fstype">
      <longdesc lang="en">ext2, ext3, ext4, btrfs, jfs, xfs, reiserfs, vfat, tmpfs or vxfs; detected if not given.</longdesc>
      <shortdesc lang="en">Type of the file system</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="force_unmount">
      <longdesc lang="en">1: kill the processes that use the file system, including those in containers, and release anything else that keeps it busy.</longdesc>
      <shortdesc lang="en">Kill the processes that prevent unmounting</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="quick_status">
      <longdesc lang="en">1: check only the mount table.</longdesc>
      <shortdesc lang="en">Check only the mount table</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="self_fence">
      <longdesc lang="en">1: reboot the node if the unmount fails.</longdesc>
      <shortdesc lang="en">Reboot the node if unmounting fails</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="nfslock" inherit="nfslock">
      <longdesc lang="en">1: keep the list of NFS clients on the file system, in .clumanager/statd; see nfsexport.sh(8). The locks of NFS clients are released before the unmount even without it.</longdesc>
      <shortdesc lang="en">Recover NFS locks</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="fsid">
      <longdesc lang="en">Used by nested NFS exports; ignored here.</longdesc>
      <shortdesc lang="en">File system ID for its NFS exports</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="force_fsck">
      <longdesc lang="en">1: check the file system before each mount; ext2, vfat and unknown types are always checked.</longdesc>
      <shortdesc lang="en">Check the file system before each mount</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="options">
      <longdesc lang="en">Mount options. With quota, usrquota or grpquota, quotas are turned on.</longdesc>
      <shortdesc lang="en">Mount options</shortdesc>
      <content type="string"/>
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
    <action name="status" depth="10" timeout="30" interval="30"/>
    <action name="monitor" depth="10" timeout="30" interval="30"/>
    <action name="status" depth="20" timeout="30" interval="60"/>
    <action name="monitor" depth="20" timeout="30" interval="60"/>
    <action name="meta-data" timeout="5"/>
    <action name="validate-all" timeout="20"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <child type="fs" start="1" stop="3"/>
    <child type="clusterfs" start="1" stop="3"/>
    <child type="nfsexport" start="3" stop="1"/>
    <traits label="Filesystem" storage="1" file_system="1" shared_disk="1" single_writer="1" no_processes="1"
            parallel="1">
      <summary parameter="device" format="%s"/>
      <summary parameter="mountpoint" format="on %s"/>
      <summary parameter="fstype" format="(%s)"/>
    </traits>
  </special>
</resource-agent>
