package inventory

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/platform"
)

// Files on a shared disk belong to numeric IDs. If an account has another ID on the next node, the application cannot
// use its data after a failover. This file finds out which accounts matter: those that the application's processes run
// as, and those that own the files at its mount points. An account is named "user:NAME" or "group:NAME".
//
// A survey is one examination of a service on this node. The keys of survey.uses are the accounts whose IDs are
// compared with those on the other nodes. The value is true if the application runs with that account.

// DataState says what the mount points of a service have on a node.
type DataState int

const (
	// DataElsewhere means that the service is not running here.
	DataElsewhere DataState = iota
	// DataMounted means that the service is running here, so its mount points have its data.
	DataMounted
	// DataUnknown is for a preflight. The mount points may have the data, the files that become them, or nothing.
	DataUnknown
)

// These limits bound the search for the owners of the data. All are our choice: a server owns the top of its tree.
const (
	scanDepth   = "3"
	scanEntries = 5000
	scanLimit   = 5 * time.Second
	// keepScan is how long its result counts while the service keeps running.
	keepScan = 10 * time.Minute
	// maxOwners is how many owners of files, and how many of processes, count.
	maxOwners = 16
	// maxProcesses is how many processes are examined in a round.
	maxProcesses = 32
)

// usage is what a node has seen while it ran a service. It stays when the service leaves.
type usage struct {
	// runsAs has the accounts of its processes.
	runsAs map[string]bool
	// owners has the pairs of a user and a group that own its data.
	owners [][2]string
	// private has the personal accounts that own a directory in the data which is closed to all others.
	private []string
	// empty says that the mount points had no files.
	empty bool
	// scanned is when owners were found. It is zero while the service is elsewhere.
	scanned time.Time
}

// dataOwners notes the accounts of the processes and of the data. It returns those that must have the same ID on all
// nodes, because they own data, and the application runs with them or has to become them to read it.
func (s *survey) dataOwners(ctx context.Context) []string {
	u := s.observe(ctx)
	maps.Copy(s.uses, u.runsAs)
	owners := map[string]bool{}
	for _, user := range u.private {
		owners[user] = true
	}
	for _, pair := range u.owners {
		user, group := pair[0], pair[1]
		if s.uses[user] {
			owners[user] = true
		} else if s.uses[group] { // A group matters only for files that the application does not own itself.
			owners[group] = true
		}
		for _, name := range pair { // Have both compared, without marking them as accounts of the application.
			if name != "" && !s.uses[name] {
				s.uses[name] = false
			}
		}
	}
	if s.Data == DataUnknown && u.empty { // The disk is not mounted yet, and presumably has those users' data.
		for name, runsWith := range s.uses {
			if runsWith && strings.HasPrefix(name, inventorydiff.User) {
				owners[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(owners))
}

// observe brings the usage of the service up to date.
func (s *survey) observe(ctx context.Context) *usage {
	u := s.usage[s.Service]
	if u == nil {
		u = &usage{runsAs: map[string]bool{}}
		s.usage[s.Service] = u
	}
	for _, pid := range s.processes[:min(len(s.processes), maxProcesses)] {
		for _, name := range s.namesOf(ctx, s.ownerOfProcess(pid)) {
			if name != "" && len(u.runsAs) < maxOwners {
				u.runsAs[name] = true
			}
		}
	}
	if s.Data == DataElsewhere || s.Points == nil {
		u.scanned = time.Time{}
	} else if s.node.Env.Clock.Now().Sub(u.scanned) >= keepScan {
		s.scanData(ctx, u)
	}
	return u
}

// ownerOfProcess returns the saved IDs of a process, which stay 0 if it acts for a user only for a while. It returns
// zeros for a process that has ended, and for one in a container, whose IDs are not those of this node's accounts.
func (s *survey) ownerOfProcess(pid int) (o owner) {
	files, folder := s.node.Env.FS, fmt.Sprint("/proc/", pid)
	// A container has its own /etc/passwd. If a Stat fails, its result is nil, and SameFile reports false.
	ours, _ := files.Stat("/etc/passwd")
	theirs, _ := files.Stat(folder + "/root/etc/passwd")
	if !os.SameFile(ours, theirs) {
		return o
	}
	status, _ := files.ReadFile(folder + "/status")
	// The real and the effective ID come before the saved one.
	var other uint32
	for line := range strings.Lines(string(status)) { // Other lines do not match, and change nothing.
		_, _ = fmt.Sscanf(line, "Uid: %d %d %d", &other, &other, &o.uid)
		_, _ = fmt.Sscanf(line, "Gid: %d %d %d", &other, &other, &o.gid)
	}
	return o
}

// scanData finds out who owns the files at the mount points.
func (s *survey) scanData(ctx context.Context, u *usage) {
	found, entries := s.listOwners(ctx)
	var owners [][2]string
	var private []string
	for _, o := range found {
		names := s.namesOf(ctx, o.owner)
		owners = append(owners, names)
		user := names[0] // The second name is the group's.
		isPerson := user != "" && o.uid >= firstPersonalID
		if o.private && isPerson {
			private = append(private, user)
		}
	}
	if s.err == nil { // After any error in this survey, keep the result of the last complete scan.
		u.owners, u.private = owners, private
		u.empty = entries <= len(s.Points) // find also lists the mount points themselves.
		u.scanned = s.node.Env.Clock.Now()
	}
}

// dataOwner is the owner of a file on a shared disk.
type dataOwner struct {
	owner
	// private says that the file is a directory that only its user may enter, such as a mailbox.
	private bool
}

// listOwners returns the distinct owners of the files at the mount points, and how many files it has seen. It runs
// find(1) instead of walking the tree itself, because a disk may hang, and a stop of the service must be able to kill
// every process that uses the disk.
func (s *survey) listOwners(ctx context.Context) (found []dataOwner, entries int) {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	out := &lineWriter{onLine: func(line string) {
		var o dataOwner
		var mode string
		_, _ = fmt.Sscan(line, &o.uid, &o.gid, &mode) // The format is ours.
		o.private = mode == "drwx------"
		if len(found) < maxOwners && !slices.Contains(found, o) {
			found = append(found, o)
		}
		entries++
		if entries == scanEntries {
			enough()
		}
	}}
	args := []string{"find", "-H"}
	for _, point := range s.Points {
		args = append(args, s.node.Env.FS.Path(path.Join("/", point)))
	}
	args = append(args, "-xdev", "-maxdepth", scanDepth, "-printf", `%U %G %M\n`)
	// Its exit status says nothing, because a mount point need not exist yet.
	result, err := s.node.Env.Runner.Run(ctx, platform.Cmd{Path: "find", Args: args, Stdout: out, Limit: scanLimit})
	s.fail(err)
	if result.TimedOut && entries == 0 {
		s.fail(fmt.Errorf("the files in %s cannot be listed in time", strings.Join(s.Points, ", ")))
	}
	return found, entries
}
