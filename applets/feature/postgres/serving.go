// This file has the part of the status check that asks whether clients can commit. It looks for addresses of the
// service on which the server does not listen, full disks, commits that wait for a standby, and a lack of connections.
// On a primary these are problems. On a standby, the first two make it unfit for a promotion.

package postgres

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/conf/resource"
)

// These limits are our choice.
const (
	// commitWaitLimit is how long one commit may wait for a standby before status says so. rgmanager gives up a
	// standby in less time.
	commitWaitLimit = 2 * time.Second
	// A disk with fewer bytes free than fullBelow is full: PostgreSQL extends a table by up to half as much at a time.
	// A standby needs standbyRoom, so that there is no failover between two disks that fill up together.
	fullBelow   = 1 << 20
	standbyRoom = 16 << 20
)

// These are kinds of resource.Problem.
const (
	problemAddress     = "address-not-served"
	problemCommitsWait = resource.ProblemCommitsWait
	problemDiskFull    = "disk-full"
	problemNoSlots     = "connections-used-up"
)

// freeSpace is the room on the disk of a folder, in bytes.
type freeSpace struct {
	dir   string
	bytes uint64
	// onlyWAL says that the disk has no tables. The server reuses its WAL files, so it may go on without any room.
	onlyWAL bool
}

func (d freeSpace) stopsTables() bool { return d.bytes < fullBelow && !d.onlyWAL }

// clientView is what keeps clients from committing in a server that runs.
type clientView struct {
	// addresses are those of the service, and unserved those among them on which the server does not listen.
	addresses, unserved []string
	disks               []freeSpace
	// waitsFor is the synchronous_standby_names of a primary whose commits have been waiting, or "".
	waitsFor string
	// usedUp says that only superusers can connect.
	usedUp bool
}

// reportAsStandby says why clients would not be served after a promotion.
func (c clientView) reportAsStandby(found *resource.Health) {
	if len(c.unserved) > 0 {
		found.Unfit = cmp.Or(found.Unfit, c.addressFault()+"; it needs listen_addresses = '*' and a restart")
	}
	for _, d := range c.disks {
		if d.bytes < standbyRoom {
			found.Unfit = cmp.Or(found.Unfit,
				fmt.Sprintf("the disk of %s has less than %d MB free", d.dir, standbyRoom>>20))
		}
	}
}

// reportAsPrimary says why clients are not served. A problem that only a failover would cure also goes into
// found.Stalled, which lets rgmanager fail the primary over.
func (c clientView) reportAsPrimary(found *resource.Health) {
	add := func(needsFailover bool, p resource.Problem) {
		found.Problems = append(found.Problems, p)
		if needsFailover {
			found.Stalled = cmp.Or(found.Stalled, p.Text)
		}
	}
	if len(c.unserved) > 0 {
		add(len(c.unserved) == len(c.addresses), resource.Problem{Kind: problemAddress, Text: c.addressFault(),
			Remedy: "set listen_addresses = '*' on that node, and restart its instance"})
	}
	for _, d := range c.disks {
		if d.bytes < fullBelow {
			add(d.stopsTables(), resource.Problem{Kind: problemDiskFull, Text: "the disk of " + d.dir + " is full",
				Remedy: "free up space or enlarge the disk, but never remove files in pg_wal"})
		}
	}
	name := strings.Trim(c.waitsFor, `"`)
	if name == noStandby { // No standby can have that name. It is set on purpose, to block all commits.
		add(false, resource.Problem{Kind: problemCommitsWait, Text: "commits are waiting, because there is no standby",
			Remedy: "bring a standby back, or set min_copies to 1"})
	} else if name != "" {
		add(false, resource.Problem{Kind: problemCommitsWait, Text: "commits are waiting for the synchronous standby",
			Remedy: "if its node has failed, they continue once it is fenced; otherwise check its disk and network"})
	}
	if c.usedUp {
		add(false, resource.Problem{Kind: problemNoSlots, Minor: true,
			Text:   "all connections are in use, so new clients are refused",
			Remedy: "close idle sessions, or raise max_connections"})
	}
}

func (c clientView) addressFault() string {
	return "the server is not listening on " + strings.Join(c.unserved, ", ")
}

// reportClientView adds what a client would meet to the result of a check. v has the result of the last test login.
// v.answered says that this login has ended during this check, and v.known that it has shown the server's role.
func (ck checker) reportClientView(v liveness, standby bool, found *resource.Health) {
	c := clientView{addresses: strings.Fields(ck.meta("addresses")), disks: v.disks}
	if v.answered && v.known { // Otherwise it may not have opened its sockets yet.
		c.unserved = ck.unserved(c.addresses)
	}
	if standby {
		c.reportAsStandby(found)
		return
	}
	// The track methods report whether something has been waiting at the same position for too long. For commits, the
	// id of the oldest waiting transaction serves as that position. It does not parse if no commit is waiting.
	oldest, _ := strconv.ParseUint(v.waitingCommit, 10, 64)
	commitWaits := v.answered && v.waitingCommit != ""
	if ck.monitor.trackWaitingFor(commitWaitLimit, &ck.watch.commit, lsn(oldest), commitWaits) {
		c.waitsFor = v.standbys
	}
	const noPosition = 0
	c.usedUp = ck.monitor.trackWaiting(&ck.watch.slots, noPosition, v.usedUp)
	c.reportAsPrimary(found)
}

// unserved returns the addresses for which the postmaster has no socket. The settings would not tell: a server starts
// although it cannot bind one of its listen_addresses, and the address of the service is rarely there at that time.
func (ck checker) unserved(addresses []string) (missing []string) {
	var served []string
	ck.watch.with(func() { served = ck.watch.served })
	if slices.Equal(served, addresses) {
		return nil // A postmaster keeps its sockets, and the kernel's table of them is slow to read.
	}
	pid := ck.procs.postmaster()
	port, _ := strconv.ParseUint(ck.call.Param("port"), 10, 16) // validate has checked it.
	for _, text := range addresses {
		address, _ := netip.ParseAddr(text) // rgmanager has parsed it.
		if at := netip.AddrPortFrom(address, uint16(port)); !servers.HasListener(ck.call, pid, at) {
			missing = append(missing, at.String())
		}
	}
	// A missing socket proves nothing if this node was short of memory or descriptors, or if the server has ended.
	if ck.call.Shortage() != nil || ck.procs.postmaster() == 0 {
		return nil
	}
	if missing == nil {
		ck.watch.with(func() { ck.watch.served = addresses })
	}
	return missing
}
