// This file turns libvirt's events and answers about one guest into reports ("votes") for fenced: the guest has ended,
// has panicked, is migrating, or has finished migrating. A report proves nothing; fenced still runs the fence agent.
// The report of a migration expires after a lease, so it is repeated while the migration lasts.

package libvirt

import (
	"slices"
	"time"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// voterName is the name under which libvirt's reports appear in the log and in the history.
	voterName = "libvirt"
	// renewEvery is how often a migration is reported again, and movingLease how long one report counts. The lease is
	// longer because the reporter may run in the migrating guest, and cannot renew it while that guest is paused.
	renewEvery  = 10 * time.Second
	movingLease = 3 * renewEvery
)

// presence is what a host last said about a guest.
type presence int

const (
	// absent means that the host has no QEMU of the guest, or does not answer.
	absent presence = iota
	// present means that it has one.
	present
	// moving means that it has one end of a migration.
	moving
)

// tracker turns what the hosts say about one node's guest into reports for fenced. It does no I/O.
type tracker struct {
	node cluster.NodeID
	// plug is the name or the UUID of the guest, as the fence device has it.
	plug string
	// at has what each host has last said, by the index of the host.
	at []presence
	// reportedAt is when a migration was last reported. It is zero after the arrival.
	reportedAt time.Time
}

// matches reports whether a domain is this guest.
func (t *tracker) matches(d rpc.Domain) bool {
	if d.Name == t.plug {
		return true
	}
	id, isUUID := parseUUID(t.plug)
	return isUUID && d.UUID == id
}

func (t *tracker) vote(verb api.VoteVerb, event string) fencing.Vote {
	return fencing.Vote{Verb: verb, Node: t.node, Voter: voterName, Event: event}
}

// saw records what a host says now, and returns the reports that follow from it.
func (t *tracker) saw(now time.Time, host int, p presence) []fencing.Vote {
	t.at[host] = p
	isMoving, reported := slices.Contains(t.at, moving), !t.reportedAt.IsZero()
	switch {
	case isMoving && now.Sub(t.reportedAt) >= renewEvery:
		t.reportedAt = now
		v := t.vote(api.VoteMoving, "migration of guest "+t.plug)
		v.Lease = movingLease
		return []fencing.Vote{v}
	case !isMoving && reported:
		t.reportedAt = time.Time{}
		return []fencing.Vote{t.vote(api.VoteArrived, "end of the migration of guest "+t.plug)}
	}
	return nil
}

// lost records the end of the connection to a host. It reports nothing, because a migration may still be going on;
// fenced lets the last report of it expire.
func (t *tracker) lost(host int) { t.at[host] = absent }

// endings describes the ways in which a guest stops for good. One that migrates or is saved stops too, but lives on.
var endings = map[rpc.DomainEventStoppedDetailType]string{
	rpc.DomainEventStoppedShutdown:  "has shut down",
	rpc.DomainEventStoppedDestroyed: "was destroyed",
	rpc.DomainEventStoppedCrashed:   "has crashed",
	rpc.DomainEventStoppedFailed:    "has lost its QEMU",
}

// heard records an event of a host, and returns the reports that follow from it.
func (t *tracker) heard(now time.Time, host int, e rpc.DomainEventLifecycleMsg) []fencing.Vote {
	switch kind := rpc.DomainEventType(e.Event); {
	case kind == rpc.DomainEventStopped:
		votes := t.saw(now, host, absent)
		how, isEnd := endings[rpc.DomainEventStoppedDetailType(e.Detail)]
		// The guest is off only if every host says absent, which is the lowest presence. The target of a migration
		// that fails reports the end of its QEMU, while the guest runs on at the source.
		if isEnd && slices.Max(t.at) == absent {
			votes = append(votes, t.vote(api.VoteOff, "guest "+t.plug+" "+how))
		}
		return votes
	case kind == rpc.DomainEventStarted && e.Detail == int32(rpc.DomainEventStartedMigrated):
		return t.saw(now, host, moving)
	// Only a plain panic is reported. A guest that has started a crash kernel has another detail, and is left to
	// finish its dump.
	case kind == rpc.DomainEventCrashed && e.Detail == int32(rpc.DomainEventCrashedPanicked):
		return []fencing.Vote{t.vote(api.VoteFailed, "kernel panic of guest "+t.plug)}
	}
	return nil
}
