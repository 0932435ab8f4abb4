// Package doctor finds the problems that would make a machine an unreliable node of its cluster. Gather collects the
// facts, Judge decides on them without any I/O, and Fix runs the remedies that are safe:
//
//	facts, err := doctor.Gather(ctx, env)
//	findings := doctor.Judge(facts)
//
// What could not be found out is an answer of its own, neither good nor bad. Each check is a row of the table in
// checks_linux.go, with its question and its judge. The hypervisors and the features add their own rows.
package doctor

import (
	"cmp"
	"context"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/rgmanager/agents/qeth"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// Limit is how long a caller should allow for Gather. It outlasts the slowest question, so that a device that hangs
// costs one finding and not all.
const Limit = 2 * time.Minute

// Facts describes a machine. Unless a part is listed in Unanswered, its zero value is a
// real answer, such as a missing file or module.
type Facts struct {
	// Unanswered has the checks without an answer, by name, each with the reason.
	Unanswered map[string]string

	// Host is the kernel's host name.
	Host string
	// Arch is Go's name of the processor.
	Arch string

	// File is the name of cluster.conf.
	File string
	// Mode is its mode.
	Mode fs.FileMode
	// Conf is nil if there is no file that can be read.
	Conf *config.Config
	// Fault says why Conf is nil. It is "" if there is no file.
	Fault string
	// Rules holds the resource types of this machine.
	Rules resource.Rules
	// resources keeps the result of resourceSet, which many checks need. If it is nil, each call loads them.
	resources *resource.Set
	// OCF has the metadata of the OCF agents that Conf names and this machine has.
	OCF map[resource.OCFAgent]*resource.Rule
	// Running is the configuration that the daemons of this node use, or nil if none are running.
	Running *config.Config

	// Members holds the answers of other nodes, by name.
	Members map[string]configapply.Packet
	// Sum is the checksum of Conf.
	Sum []byte
	// RunningSum is the checksum of Running.
	RunningSum []byte

	// StaysOut says why this node must not join its cluster, or is nil.
	StaysOut *stayout.Reason
	// Status is nil where corosync is not running.
	Status *cluster.Status
	// Match compares that corosync with cluster.conf. Where none runs, it compares a
	// corosync.conf that the next start would leave alone.
	Match corosyncconf.Match
	// Embedded says that the node runs on the embedded engine, which needs neither corosync nor addresses.
	Embedded bool
	// Corosync is the first line of "corosync -v", or "" if it is not installed.
	Corosync string
	// CorosyncFault says why corosync cannot work with Options.
	CorosyncFault string
	// Options is what this machine adds to cluster.conf to make corosync.conf.
	Options corosyncconf.Options

	// Reports holds what the nodes say about themselves.
	Reports []api.NodeReport
	// Problems are those of "haobox status". There are none while the daemons of this node are stopped.
	Problems []finding.Finding
	// Remarks are those of "haobox status", such as the differences between the nodes of a service.
	Remarks []statuspage.Remark
	// Promises are the answers of "haobox status" on which losses the cluster would survive, or nil.
	Promises []whatif.Answer
	// SBD is nil unless a fence method of this node relies on sbd, the daemon for fencing through a disk or a
	// watchdog.
	SBD *SBD
	// QnetdFault says why this node cannot get the votes of the quorum device on the network, and what to do.
	QnetdFault string
	// Replaced lists the daemons of this machine whose program was replaced.
	Replaced []string
	// Unreachable has a sentence for each member whose node API does not answer.
	Unreachable []string

	// Names holds the addresses of the nodes' names.
	Names map[string][]netip.Addr
	// Reverse holds the names of those addresses.
	Reverse map[netip.Addr][]string
	// Local lists the addresses of this machine.
	Local []netip.Addr
	// Unresolved lists the names for which the name service did not answer.
	Unresolved []string

	// UDP are the UDP ports in use, with the program that has each, "" if that
	// cannot be seen.
	UDP map[int]string

	// Closed lists the zones of firewalld that keep other nodes away.
	Closed []Zone
	// Firewall is true if firewalld runs.
	Firewall bool
	// Nodes are those that rgmanager describes, if it answers.
	Nodes []api.Node

	// Cards are the qeth cards in layer 3 mode, once for each address of a service on them.
	Cards []qeth.Card

	// Synchronised is true if this machine's clock is synchronised.
	Synchronised bool
	// Clocks says how far the clocks of other nodes are ahead, where that is known.
	Clocks map[string]time.Duration

	// Loaded holds the kernel modules that are loaded or built in.
	Loaded map[string]bool
	// Installed holds those that are installed. It is nil if there is no list of them.
	Installed map[string]bool

	// Guest is the name of this z/VM guest, or "" elsewhere.
	Guest string
	// FromDrivers has what the checks of the hypervisors and the features have found, by their names.
	FromDrivers map[string]finding.List

	// Fencing holds the answers of the fence methods that were checked.
	Fencing []ondemand.MethodResult
	// FencingStopped says why the check did not get to all methods, or is "".
	FencingStopped string

	// Agents says what is wrong with each fence agent. The text is "" for one that is fine.
	Agents map[string]string
	// OptInHints name the third-party fence agents with which a failover waits for the token timeout.
	OptInHints []string
	// Files says which of the files that cluster.conf needs exist.
	Files map[string]bool

	// Volumes are the lvm resources.
	Volumes []Volume
	// Rivals is what starts resources outside the cluster, here and on the other nodes.
	Rivals []finding.Finding

	// Disks lists the devices with the quorum disk's label, or the one that cluster.conf names.
	Disks []Disk
	// DiskFault says why the device that cluster.conf names cannot be used.
	DiskFault string
	// Unlinked are the z/VM guests of the cluster without a link to the quorum disk. It is nil if z/VM was not asked.
	Unlinked []string

	// DiskTimeouts is empty unless cluster.conf lets the storage pause.
	DiskTimeouts []DiskTimeout

	// Watchdog is nil if the device is missing.
	Watchdog *Watchdog
	// SELinux is "", "permissive" or "enforcing".
	SELinux string
	// Label is the SELinux label of Program.
	Label string
	// ConfinedDLM says that SELinux gives dlm_controld a domain of its own, and that our module is not installed.
	ConfinedDLM bool
	// Program is the path of the installed binary.
	Program string
}

// Zone is a zone of firewalld that has interfaces of the cluster. Ports, such as "5405/udp", are those that the
// cluster needs and the zone keeps closed.
type Zone struct {
	Name  string
	Ports []string
}

// Disk is a device with a quorum disk.
type Disk struct {
	Path string
	// Bus is the bus ID of the disk or of its adapter on IBM Z, such as "0.0.0200". It is "" on other machines. Type
	// is the device type for chzdev(8): "dasd" or "zfcp-host".
	Bus, Type string
	// AtBoot says that the machine brings it online when it boots.
	AtBoot bool
}

// check is one topic of the doctor.
type check struct {
	name string
	// ask finds the facts out, within limit. It is nil if the check needs only cluster.conf and the facts of others.
	ask   asker
	limit time.Duration
	// judge adds its findings to the list, and returns the text of the "ok" line. Judge uses that text only if judge
	// has added nothing; with "", there is no such line.
	judge func(f *Facts, r *finding.List) string
}

// asker is the question of a check. It must not write to the Facts that it gets, because an answer that comes too late
// is thrown away. Instead it returns an answer: a function that stores what was found, or nil.
type asker = func(examiner, context.Context, *Facts) (answer, error)

// answer puts what was found out into the facts.
type answer = func(*Facts)

// Judge runs all checks, and returns the worst findings first. The kind of a finding is the name of its check.
func Judge(f *Facts) []finding.Finding {
	var all []finding.Finding
	told := map[subject]bool{}
	for _, c := range checks() {
		var found finding.List
		if why, unanswered := f.Unanswered[c.name]; unanswered {
			found.Add(finding.Unknown, why, "")
		} else {
			fine := c.judge(f, &found)
			if len(found) == 0 && fine != "" {
				found.Add(finding.Good, fine, "")
			}
		}
		for _, x := range found {
			told[subject{x.Level, x.Kind, x.Object}] = x.Kind != ""
			x.Kind = finding.Kind(c.name)
			all = append(all, x)
		}
	}
	all = withProblems(all, told, f) // This adds what "haobox status" shows, so that both commands agree.
	slices.SortStableFunc(all, func(a, b finding.Finding) int { return cmp.Compare(b.Level, a.Level) })
	return all
}

// Worst returns the worst verdict among the findings of Judge, which has put it first.
func Worst(all []finding.Finding) finding.Level {
	if len(all) == 0 {
		return finding.Good
	}
	return all[0].Level
}
