// Package agents is the framework of haobox's own resource agents. An agent is a value of type Agent, which says how
// to start, stop and check one type of resource. The same value can be run in three ways:
//
//   - rgmanager runs it as /usr/share/cluster/NAME.sh, with the parameters in
//     OCF_RESKEY_*, the check level in OCF_CHECK_LEVEL and an otherwise empty
//     environment; the metadata is that of rgmanager.
//   - Pacemaker runs it as /usr/lib/ocf/resource.d/haobox/NAME, an OCF agent
//     (OCF resource agent API 1.0): monitor exits with OCF_NOT_RUNNING (7) for
//     a resource that is not running, and the metadata has what OCF asks for.
//   - rgmanager's own process calls it, without any program, if the action
//     cannot block (Agent.InProcess).
//
// An agent sees the machine through its Call, which gives it the parameters, the files, the clock and the log, and
// runs programs with a time limit. What needs system calls (netlink, D-Bus, reboot) is in Machine, which the commands
// fill with the implementations from the packages below platform.
//
// The agents themselves are in the packages below this one, one for each subject:
//
//   - network: ip, ping and lvs.
//   - nfs: nfsserver, nfsexport and nfsclient. It imports network, because NFS locks follow an address.
//   - storage: fs, clusterfs, netfs and lvm. It imports nfs, because the NFS server can keep a file system busy.
//   - servers: apache, mysql, named, postgres-8 and samba.
//   - initsys: script and systemd.
//   - ocf: the agent that runs OCF agents of other projects.
//   - vm: virtual machines of libvirt.
//
// To add an agent, write its metadata in conf/agents/NAME.sh.xml and its code in the package of its subject. Then add
// a row to the table in package catalog, where the command NAME.sh and rgmanager find it.
package agents
