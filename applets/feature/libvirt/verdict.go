// This file decides whether a guest is on, off or in doubt, from what the libvirt of each host says about it. "Shut
// off" alone is no proof: the guest may have migrated to another host, may have been saved and can resume, or libvirt
// may have lost track of its QEMU. Each answer is mapped to a condition, and the highest condition decides.

package libvirt

import (
	"slices"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/internal/agentproto"
)

// hostReport is what one host says about a guest.
type hostReport struct {
	// host is the URI.
	host string
	// known says that the host has such a guest. The fields below are zero otherwise.
	known  bool
	domain rpc.Domain
	state  rpc.DomainState
	// reason says why it is in that state. Each state has its own numbers.
	reason int32
	// image says that it is shut off, and has a managed save image.
	image bool
	// untraced says that the guest has migrated from here, and that no host which has seen it end remembers its
	// arrival. That end may be older than the migration, so the guest may be running on a host that was not asked.
	untraced bool
}

// transfer is what a host says about a job of a guest. Both ends of a migration have the same figures.
type transfer struct {
	// direction is rpc.DomainJobOperationStrMigrationIn or Out for a migration, and 0 without a job.
	direction rpc.DomainJobOperation
	// downtime is in milliseconds.
	downtime, bytes uint64
}

// arrivedAs reports whether t and in are the two ends of one migration.
func (t transfer) arrivedAs(in transfer) bool {
	return t.direction == rpc.DomainJobOperationStrMigrationOut &&
		in == transfer{rpc.DomainJobOperationStrMigrationIn, t.downtime, t.bytes}
}

// condition is what the reports of hosts mean. Of the conditions at several hosts, the highest one is that of the
// guest.
type condition int

const (
	// missing means that the host has no such guest. The name may be wrong, or the guest may be elsewhere.
	missing condition = iota
	// unexplained means "shut off" from a daemon that has not seen the guest end. It says so after its own restart,
	// and also while QEMU runs, if it has lost its state.
	unexplained
	// migrated means that the guest has left for another host.
	migrated
	// ended means that the daemon has seen QEMU end. Only this is off.
	ended
	// untraced means that the guest has migrated, and that the host which has seen it end does not remember that it
	// came from here. It outranks ended, because that end may be older than the migration.
	untraced
	// exported means that the guest's memory was saved to a file that libvirt does not manage.
	exported
	// saved means that the next start would resume the guest from its managed save image.
	saved
	// active means that QEMU exists: the guest runs, or is paused, suspended, crashed or shutting down.
	active
)

func (s hostReport) condition() condition {
	switch {
	case !s.known:
		return missing
	case s.state != rpc.DomainShutoff:
		return active
	case s.image:
		return saved
	case s.untraced:
		return untraced
	}
	switch rpc.DomainShutoffReason(s.reason) {
	case rpc.DomainShutoffShutdown, rpc.DomainShutoffDestroyed, rpc.DomainShutoffCrashed,
		rpc.DomainShutoffFromSnapshot, rpc.DomainShutoffDaemon:
		return ended
	case rpc.DomainShutoffMigrated:
		return migrated
	case rpc.DomainShutoffSaved:
		return exported
	default: // The reason is unknown, or a failed start. Neither says that an earlier QEMU has ended.
		return unexplained
	}
}

// inTransit reports whether the state shows one end of a migration. It misses a source that is still running
// normally while its memory is copied.
func (s hostReport) inTransit() bool {
	switch s.state {
	case rpc.DomainPaused:
		return slices.Contains([]rpc.DomainPausedReason{
			rpc.DomainPausedMigration, rpc.DomainPausedPostcopy, rpc.DomainPausedPostcopyFailed,
		}, rpc.DomainPausedReason(s.reason))
	case rpc.DomainRunning:
		return slices.Contains([]rpc.DomainRunningReason{rpc.DomainRunningPostcopy, rpc.DomainRunningPostcopyFailed},
			rpc.DomainRunningReason(s.reason))
	default:
		return false
	}
}

// isStarting reports whether libvirt is starting QEMU, for a boot or for a migration to this host.
func (s hostReport) isStarting() bool {
	return s.state == rpc.DomainPaused && s.reason == int32(rpc.DomainPausedStartingUp)
}

// hostReports has what all hosts say about a guest, in the order in which the agent's option uri lists them. It is
// never empty, because that option is required.
type hostReports []hostReport

// decisive returns the index of the first hostReport with the highest condition.
func (v hostReports) decisive() int {
	best := 0
	for i, s := range v {
		if s.condition() > v[best].condition() {
			best = i
		}
	}
	return best
}

func (v hostReports) condition() condition { return v[v.decisive()].condition() }

// where returns the indexes of the hosts with a condition.
func (v hostReports) where(c condition) (hosts []int) {
	for i, s := range v {
		if s.condition() == c {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

// checkIdentity fails if two hosts mean different guests by the name.
func (v hostReports) checkIdentity() error {
	first := v[v.decisive()]
	for _, s := range v {
		if s.known && s.domain.UUID != first.domain.UUID {
			return failf(agentproto.StatusUnknown,
				"%s and %s have different guests of that name; set port to the UUID", first.host, s.host)
		}
	}
	return nil
}

// missingIsError is the argument of isOn for callers that never treat an unknown guest as off.
const missingIsError = false

// isOn returns the answer of the action status, or an error that says why the guest is neither on nor off. A saved
// guest counts as on, because it would resume where it was. With missingAsOff, a guest that no host knows is off.
func (v hostReports) isOn(missingAsOff bool) (bool, error) {
	host := v[v.decisive()].host
	doubt := func(format string, args ...any) (bool, error) {
		return false, failf(agentproto.StatusUnknown, format, args...)
	}
	switch v.condition() {
	case active, saved:
		return true, nil
	case ended:
		return false, nil
	case exported:
		return doubt("%s has saved it to a file, from which it can resume; delete that file, and start the guest",
			host)
	case migrated:
		return doubt("it has migrated from %s, and no host in uri has it or has seen it stop; "+
			"name all its hosts in uri", host)
	case untraced:
		return doubt("it has migrated from %s, and no host in uri remembers its arrival; "+
			"name all its hosts in uri; if you have, restart libvirt on that one", host)
	case unexplained:
		return doubt("%s reports it as shut off, but has not seen it stop, as after a restart of libvirt; "+
			"use the off action to make sure", host)
	default:
		if missingAsOff {
			return false, nil
		}
		return doubt("no host in uri has such a guest; the list action prints the names")
	}
}
