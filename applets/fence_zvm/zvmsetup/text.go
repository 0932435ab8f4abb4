// This file writes the texts of the files. z/VM defines each user ID, and so each guest, by an entry in its directory.
// A directory manager, DirMaint or VM:Secure, maintains that. A minidisk is a part of a real disk. CMS is the small
// system in which a guest starts, and REXX its script language. SMAPI is the API through which nodes are fenced.
//
// The constants owner, manager and fencer are user IDs besides the nodes: the first has the shared disks, the second
// administers the cluster, and the third logs on to SMAPI. "The manual" is that of the High Availability Option.

package zvmsetup

import (
	"fmt"
	"strings"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/shell"
)

// profile runs when a guest logs on, also after fencing. A person at its console has ten seconds to stay in CMS:
// WAKEUP ends with the code 6 if something is typed.
const profile = `/* REXX: boot Linux, unless somebody at the console says no */
'VMLINK TCPIP 592'
'SWAPGEN 152 200000 (FBA'
Say 'Linux boots in 10 seconds. To stay in CMS, type a letter and press ENTER.'
'WAKEUP +00:10 (CONS'
If rc = 6 Then Do
  Pull .
  Say 'To boot Linux: IPL 150 CLEAR'
End
Else 'CP IPL 150 CLEAR'
`

// owner is the directory entry of the user id that has the shared disks.
func (s *setup) owner() string {
	return "USER " + owner + " NOLOG 8K 8K\n" + s.minidisks(append([]disk{cmsDisk}, s.shared...))
}

// guest is the directory entry of a Linux guest with links to shared disks.
// General statements come first, those for devices after them.
func (s *setup) guest(name string, shared []disk) string {
	var b strings.Builder
	fmt.Fprintf(&b, `USER %s <PASSWORD> 4G 8G G
  COMMAND SET VSWITCH <VSWITCH> GRANT &USERID
  IPL CMS PARM AUTOCR
  IUCV %s
  MACHINE ESA
  CONSOLE 0009 3215 T
  SPOOL 000C 2540 READER *
  SPOOL 000D 2540 PUNCH A
  SPOOL 000E 1403 A
  LINK MAINT 0190 0190 RR
  LINK MAINT 019E 019E RR
  LINK %s %s %[4]s RR
`, name, s.smapiServer(), owner, cmsDisk.address)
	for _, d := range shared {
		fmt.Fprintf(&b, "  LINK %s %s %[2]s %s\n", owner, d.address, d.mode)
	}
	b.WriteString("  NICDEF C600 TYPE QDIO LAN SYSTEM <VSWITCH>\n")
	return b.String() + s.minidisks(linuxDisks)
}

// flagEntry is the directory entry of a guest's flag. XAUTOLOG needs an IPL statement, and CMS then waits for ever.
func flagEntry(guest string) string {
	return fmt.Sprintf(`USER %s AUTOONLY 32M 32M G
* The flag guest of %s: on only in a split, and for a test.
  IPL CMS PARM AUTOCR
  MACHINE ESA
  CONSOLE 0009 3215 T
  LINK MAINT 0190 0190 RR
`, zvm.FlagOf(guest), guest)
}

func (s *setup) smapiServer() string {
	if s.iucv == "" {
		return server
	}
	return s.iucv
}

// minidisks returns the statements from which VM:Secure allocates minidisks wherever there is room. It returns "" for
// DirMaint, which gets commands for that from the script of exec.
func (s *setup) minidisks(disks []disk) string {
	if s.dirMaint {
		return ""
	}
	var b strings.Builder
	for _, d := range disks {
		fmt.Fprintf(&b, "  MDOPT FORMAT\n  MDISK %s 3390 * %d * %s\n", d.address, d.cylinders, d.mode)
		if d.shared {
			b.WriteString("  MINIOPT NOMDC\n")
		}
	}
	return b.String()
}

// exec returns the script CLUSTER.EXEC, which gives the directory entries to the directory manager.
func (s *setup) exec() string {
	var b strings.Builder
	b.WriteString("/* REXX: define the user ids of the cluster; their entries are on the A disk */\nSignal On Error\n")
	add := func(user string, disks []disk) {
		if !s.dirMaint {
			fmt.Fprintf(&b, "'VMSECURE ADDENTRY %s DIRECT A (NOSKEL'\n", user)
			return
		}
		fmt.Fprintf(&b, "'DIRM ADD %s'\n", user)
		for _, d := range disks {
			fmt.Fprintf(&b, "'DIRM FOR %s AMDISK %s 3390 AUTOG %d <GROUP> %s'\n", user, d.address, d.cylinders, d.mode)
			if d.shared {
				fmt.Fprintf(&b, "'DIRM FOR %s MINIOPT %s NOMDC'\n", user, d.address)
			}
		}
	}
	add(owner, append([]disk{cmsDisk}, s.shared...))
	add(manager, linuxDisks)
	for _, n := range s.nodes {
		add(n.guest, linuxDisks)
	}
	for _, n := range s.pair() {
		add(zvm.FlagOf(n.guest), nil)
	}
	for _, u := range s.users {
		add(u, nil)
	}
	b.WriteString("Exit 0\nError:\n  Say 'Line' sigl 'ended with' rc': fix it, and continue from there'\n  Exit rc\n")
	return b.String()
}

// authList returns the lines for SMAPI's authorization list. The requesters, which are the user IDs that fence, may
// switch the nodes, their flag guests and no other. They may also ask what fenced, fence agents and "haobox doctor"
// want to know.
func (s *setup) authList() string {
	var b strings.Builder
	// The fields begin in the columns 1, 66 and 131 (the manual, 4.4.3).
	allow := func(requester, target, function string) {
		fmt.Fprintf(&b, "%-64s %-64s %s\n", requester, target, strings.ToUpper(function))
	}
	for _, r := range s.requesters {
		for _, n := range s.nodes {
			allow(r, n.guest, "IMAGE_OPERATIONS")
		}
		for _, n := range s.pair() {
			allow(r, zvm.FlagOf(n.guest), "IMAGE_OPERATIONS")
		}
		for _, f := range forAllGuests {
			allow(r, "ALL", f)
		}
	}
	return b.String()
}

// forAllGuests are the functions that change no guest, and are about none or about all.
var forAllGuests = []string{
	smapi.CheckAuthentication,                      // the action monitor
	smapi.ImageStatusQuery, smapi.ImageNameQueryDM, // the action list
	smapi.SSIQuery, smapi.VMRelocateStatus, // where a guest may be
	smapi.ImageMDISKLinkQuery,                                          // haobox doctor
	smapi.EventSubscribe, smapi.EventStreamAdd, smapi.EventUnsubscribe, // events and their heartbeat
	smapi.QueryAPIFunctionalLevel, // smapictl selftest
}

// buses are the addresses of the shared disks in Linux.
func (s *setup) buses() string {
	var out []string
	for _, d := range s.shared {
		out = append(out, "0.0."+d.address)
	}
	return strings.Join(out, ",")
}

// linux is a script for the nodes, "" if there is nothing to do.
func (s *setup) linux() string {
	text := ""
	if disks := s.buses(); disks != "" {
		text += fmt.Sprintf("# The shared disks come online, now and at every boot.\ncio_ignore -r %s\n"+
			"chzdev --enable dasd %[1]s\n", disks)
	}
	if s.iucv != "" {
		text += "# fence_zvm speaks to z/VM over IUCV.\nmodprobe af_iucv\n" +
			"echo af_iucv > /etc/modules-load.d/haobox-iucv.conf\n"
	}
	if text == "" {
		return ""
	}
	return "#!/bin/sh\n# For every node of the cluster, as root.\nset -e\n" + text
}

// readme says what to do with the files.
func (s *setup) readme() string {
	var b strings.Builder
	// say writes a line, and next begins a numbered step.
	step := 0
	say := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	next := func(format string, args ...any) {
		step++
		say("\n%d. "+format, append([]any{step}, args...)...)
	}
	if s.conf == nil {
		say("z/VM for a new cluster")
	} else {
		say("z/VM for the cluster %s", s.conf.Name)
	}
	say("\nFirst replace the values in angle brackets, in all files:\n")
	say("  <PASSWORD>  a password for each user id; z/VM refuses this word itself")
	say("  <VSWITCH>   the name of the virtual switch, for example VSWITCH2")
	say("  <RDEV>      the OSA device of that switch, for example 1340")
	if s.dirMaint {
		say("  <GROUP>     the group of volumes for minidisks in DirMaint's EXTENT CONTROL")
	}
	say("\nz/VM systems of one SSI cluster share the directory; repeat steps 1 and 4 on each of them.")
	next("Define the virtual switch, if there is none. As MAINT, for the running system:\n")
	say("     CP DEFINE VSWITCH <VSWITCH> RDEV <RDEV> CONTROLLER * ETH CONNECT\n")
	say("   To make it permanent, add the same statement, without CP, to SYSTEM CONFIG on the disk CF0 of PMAINT.")
	next("Send all *.DIRECT, CLUSTER.EXEC and PROFILE.EXEC as text to the A disk of a user id that may change the\n" +
		"   directory, and run CLUSTER there.")
	if pair := s.pair(); pair != nil {
		say("\n   %s and %s are flag guests, without disks or privileges. If the two nodes lose contact,\n"+
			"   they log these on to decide which node may log the other one off. Keep their names.",
			zvm.FlagOf(pair[0].guest), zvm.FlagOf(pair[1].guest))
	}
	next("Put PROFILE EXEC, and SWAPGEN EXEC with its module, on the disk that all guests have as their A disk:\n")
	say("     LINK %s %s 1191 MR\n     FORMAT 1191 Z\n     COPYFILE PROFILE EXEC A = = Z", owner, cmsDisk.address)
	next("Allow fencing: add the lines of VSMWORK1.AUTHLIST to the file VSMWORK1 AUTHLIST. Keep columns 1, " +
		"66 and 131.\n")
	say("     VMLINK .DIR VMSYS:VSMWORK1. (WRITE\n     XEDIT VSMWORK1 AUTHLIST")
	if len(s.users) > 0 {
		// Source: SETROPTS PASSWORD(INTERVAL) in IBM's RACF Security Administrator's Guide, the edition for z/OS.
		say("\n   Fencing stops when the password of the user id that fences expires, with RACF by default after " +
			"30 days.\n   Have that user id exempted (NOINTERVAL), or change its password in time. With RACF or " +
			"another security\n   manager, its administrator must also permit the user id to call SMAPI.")
	}
	next("Install Linux on the disks %s and %s of each guest:\n", linuxDisks[0].address, linuxDisks[1].address)
	for _, n := range s.nodes {
		say("     %s", strings.TrimSpace(fmt.Sprintf("%-8s  %s", n.guest, n.name)))
	}
	if len(s.shared) > 0 {
		next("On the first node run linux.sh, then prepare the shared disks. This destroys what is on them:\n")
		for _, d := range s.shared {
			say("     dasdfmt -b 4096 -y /dev/disk/by-path/ccw-0.0.%s\n     fdasd -a /dev/disk/by-path/ccw-0.0.%[1]s",
				d.address)
			if d == quorumDisk { // It is among the shared disks only if there is a configuration with <quorumd>.
				label := s.conf.Quorumd.Label
				if label == "" {
					label = "QDISK"
				}
				say("     mkqdisk -c /dev/disk/by-path/ccw-0.0.%s-part1 -l %s", d.address, shell.Quote(label))
			}
		}
		say("\n   Only then run linux.sh on the other nodes, or they will not see the partitions.")
	} else if s.iucv != "" {
		next("Run linux.sh on every node.")
	}
	if s.conf == nil { // For a new cluster, the first requester is the user that was asked for.
		next("Test the fencing user, and create the cluster. Both commands need its password:\n")
		say("     smapictl -c tls:<HOST> -u %s --password-file <FILE> selftest %s", s.requesters[0], s.nodes[0].guest)
		say("     haobox init <NAME> --zvm <HOST> --user %s", s.requesters[0])
		say("\n   When the cluster has services or a quorum disk, haobox fence zvm-setup also writes their " +
			"shared disks.")
	} else if len(s.users) > 0 {
		name := s.passwordSecret()
		next("On one node, run haobox security secret set %s, and type the password of the user id that fences. "+
			"cluster.conf\n   only names it: passwd=\"secret:%s\".", name, name)
	}
	next("On every node, run haobox doctor to see what is still missing.")
	for _, u := range s.users {
		if u == fencer {
			say("\n%s is only for fencing: it has no disks and no privileges. Use it in the fence devices, "+
				"as login=%[1]q, and not the\npassword of a guest.", fencer)
		}
	}
	return b.String()
}
