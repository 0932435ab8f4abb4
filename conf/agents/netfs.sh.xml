<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="netfs">
  <version>1.0</version>
  <longdesc lang="en">Mounts a file system of an NFS or CIFS server.</longdesc>
  <shortdesc lang="en">A network file system</shortdesc>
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
    <parameter name="host" required="1">
      <longdesc lang="en">Name or address of the server.</longdesc>
      <shortdesc lang="en">Server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="export" required="1">
      <longdesc lang="en">Path or share on the server.</longdesc>
      <shortdesc lang="en">Exported path or share</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fstype">
      <longdesc lang="en">nfs (the default), nfs4 or cifs.</longdesc>
      <shortdesc lang="en">Type of the file system</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="no_unmount">
      <longdesc lang="en">1: leave it mounted on stop.</longdesc>
      <shortdesc lang="en">Leave it mounted on stop</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="force_unmount">
      <longdesc lang="en">1: kill the processes that use the file system, and use umount -f for NFS.</longdesc>
      <shortdesc lang="en">Kill the processes that prevent unmounting</shortdesc>
      <content type="boolean"/>
    </parameter>
    <parameter name="options">
      <longdesc lang="en">Mount options; the default is sync,soft,noac for NFS, and guest for CIFS.</longdesc>
      <shortdesc lang="en">Mount options</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="self_fence">
      <longdesc lang="en">1: reboot the node if the unmount fails, or if the NFS server does not respond during a stop.</longdesc>
      <shortdesc lang="en">Reboot the node when the server is dead</shortdesc>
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
    <child type="nfsexport" forbid="1"/>
    <child type="nfsclient" forbid="1"/>
    <traits label="NFS/CIFS Mount" storage="1" file_system="1" no_processes="1" parallel="1">
      <summary parameter="host" format="%s"/>
      <summary parameter="export" format="export %s"/>
      <summary parameter="mountpoint" format="on %s"/>
    </traits>
  </special>
</resource-agent>
