// This file switches a KVM guest off and on. The guest may migrate between the hosts that the option uri names, so
// each step begins by asking all of them; verdict.go sums up the answers as a "condition". The guest counts as off
// only if a host has seen its QEMU process end, and no host has it active or saved.
//
// libvirt also says "shut off" for a guest that it has lost track of, or that has migrated to an unknown host. The
// agent settles such a case by starting the guest paused and destroying it. Before it switches off an active or saved
// guest, it needs a "permit": if fenced has started the agent, it confirms that the node still has to be fenced.
//
// The "ledger" records the requests to destroy a guest whose outcome is unknown, so that no agent starts the guest
// while such a request may still end it.
//
// These conditions matter here:
//
//   - active: a QEMU process exists, even if the guest is paused.
//   - saved: it is shut off, but its next start would resume it from a managed save image.
//   - ended: libvirt has seen QEMU end. Only this proves that the guest is off.
//   - migrated: it has left for another host. untraced is the same, where the end that another host reports may be
//     older than that migration.
//   - unexplained: it is "shut off", but libvirt has not seen it end.
//   - missing: no host knows it.
//
// hostReports has one report for each host, in the order of guest.hosts. Its method decisive returns the index of the
// report that sets the condition of the guest.

package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

const (
	// lookPause is the pause between two queries for a guest whose state is about to change. Our choice.
	lookPause = 50 * time.Millisecond
	// maxQueryRounds is how often the hosts are asked at most until they say the same twice. Our choice.
	maxQueryRounds = 5
	// destroyTime is how long the request of an agent that was killed counts as under way. Our choice: it is the
	// default timeout of a fencing under Pacemaker.
	destroyTime = time.Minute
)

// The values for the parameter paused of hypervisor.start.
const (
	startPaused  = true
	startRunning = false
)

// hypervisor is one host, as far as fencing needs it. [Conn] is the real one.
type hypervisor interface {
	// queryGuest returns what the host says about a guest.
	queryGuest(ctx context.Context, plug string) (hostReport, error)
	// isLeaving reports whether the host is sending the guest to another one.
	isLeaving(ctx context.Context, domain rpc.Domain) (bool, error)
	// abortJob asks the host to abort that migration.
	abortJob(ctx context.Context, domain rpc.Domain) error
	// lastTransfer returns what the host remembers of the guest's last migration.
	lastTransfer(ctx context.Context, domain rpc.Domain) (transfer, error)
	// hasLockedDisk reports whether the guest has a disk in a file that QEMU locks, also against other hosts.
	hasLockedDisk(ctx context.Context, domain rpc.Domain) (bool, error)
	// destroy returns when QEMU has ended.
	destroy(ctx context.Context, domain rpc.Domain) error
	// start boots the guest, and discards a managed save image. A paused one ends with the connection.
	start(ctx context.Context, domain rpc.Domain, paused bool) error
}

// guest is one guest on all its hosts, during one run of the agent.
type guest struct {
	plug         string
	hosts        []hypervisor
	missingAsOff bool
	clock        platform.Clock
	log          *agentproto.Log
	// ledger is set for a power action.
	ledger *agentproto.Ledger
	// awaitPermit is permit.Await.
	awaitPermit func(context.Context) *agentproto.FaultError

	// destroyed says that this run has ended the guest. A transient guest leaves no other trace of that.
	destroyed bool
	// home is the URI of the host that switchOff has last seen the guest active on, or "".
	home string
}

// queryHosts asks all hosts about the guest. One round can miss a running guest: host A answers, the guest migrates
// from B to A, and then B answers. So if none of several hosts has the guest active, they are asked until two rounds
// give the same answers.
func (g *guest) queryHosts(ctx context.Context) (hostReports, error) {
	var before hostReports
	for range maxQueryRounds {
		seen, err := each(g.hosts, func(h hypervisor) (hostReport, error) { return h.queryGuest(ctx, g.plug) })
		if err != nil {
			return nil, err
		}
		v := hostReports(seen)
		for _, s := range v {
			g.log.Debug(fmt.Sprintf("%s: known %t, state %d, reason %d, managed save image %t",
				s.host, s.known, s.state, s.reason, s.image))
		}
		conclusive := len(v) == 1 || v.condition() == active || slices.Equal(v, before)
		if conclusive {
			if err := v.checkIdentity(); err != nil {
				return v, err
			}
			return v, g.markUntraced(ctx, v)
		}
		before = v
	}
	return nil, failf(agentproto.StatusUnknown, "the answers of its hosts keep changing; try again")
}

// markUntraced guards against an old "ended" that hides a running guest. libvirt does not say when a guest has ended,
// so these two histories give the same states:
//
//   - The guest migrated from host A to host B, and ended there. It is off.
//   - The guest ended on B long ago. Later it ran on A, and migrated to a host that is not in uri. It is running.
//
// Only in the first case do A and B remember the same migration. If no two records match, markUntraced sets untraced
// in the reports of the hosts that the guest has left.
func (g *guest) markUntraced(ctx context.Context, v hostReports) error {
	left := v.where(migrated)
	if v.condition() != ended || len(left) == 0 {
		return nil
	}
	records, err := each(slices.Concat(left, v.where(ended)), func(i int) (transfer, error) {
		return g.hosts[i].lastTransfer(ctx, v[i].domain)
	})
	if err != nil {
		return err
	}
	for _, out := range records[:len(left)] {
		if slices.ContainsFunc(records[len(left):], out.arrivedAs) {
			return nil
		}
	}
	for _, i := range left {
		v[i].untraced = true
	}
	return nil
}

// isOn is the action status.
func (g *guest) isOn(ctx context.Context) (bool, error) {
	v, err := g.queryHosts(ctx)
	if err != nil {
		return false, err
	}
	return v.isOn(g.missingAsOff)
}

// switchOff returns no error only after the hosts have reported that the guest is off. changed says that it was on.
// The wait for a permit does not count toward limit.
func (g *guest) switchOff(parent context.Context, limit time.Duration) (changed bool, err error) {
	left := countdown{limit: limit}
	ctx, stop := left.start(parent)
	defer func() { stop() }() // The loop replaces stop.
	for {
		v, err := g.queryHosts(ctx)
		if err != nil {
			return changed, err
		}
		c := v.condition()
		if c == active || c == saved {
			stop() // The countdown stands still until the permit has come.
			if fault := g.awaitPermit(parent); fault != nil {
				return changed, fault
			}
			ctx, stop = left.start(parent)
		}
		switch {
		case c == active:
			g.home = v[v.decisive()].host
			changed = true
			err = g.destroy(ctx, v)
		case c == saved:
			changed = true
			err = g.startAndDestroy(ctx, v)
			g.destroyed = g.destroyed || err == nil
		// This run has destroyed the guest, and no host has it active or saved now. That is the proof, whatever else
		// the hosts say: a transient guest is now missing, and an earlier host may still say "migrated".
		case g.destroyed:
			return changed, nil
		// A QEMU may still be running. The paused start tests that. For a guest that may be on another host, the test
		// works only if that QEMU would hold a lock on one of the disks. The test destroys only the QEMU that it has
		// started, so it needs no permit. If it succeeds, the next round finds the guest ended.
		case c == unexplained, c == untraced && g.hasLockedDisk(ctx, v):
			err = g.startAndDestroy(ctx, v)
		default:
			_, err = v.isOn(g.missingAsOff) // The guest is not on, so no error means that it is off.
			return changed, err
		}
		if err == nil {
			continue
		}
		// A call is "overtaken" if the state of the guest has changed since the query. Ask again then.
		temporary := isOvertaken(err) || errors.Is(err, errMigrating)
		if !temporary || g.clock.Sleep(ctx, lookPause) != nil {
			return changed, err
		}
	}
}

// errMigrating means that the guest must not be destroyed yet.
var errMigrating = errors.New(
	"it is migrating or starting, and no other host in uri has it; name all its hosts in uri")

// hasLockedDisk reports whether startAndDestroy would fail if the guest ran on another host.
func (g *guest) hasLockedDisk(ctx context.Context, v hostReports) bool {
	locked, _ := g.hosts[v.decisive()].hasLockedDisk(ctx, v[v.decisive()].domain) // Without an answer, it has none.
	return locked
}

// destroy ends the guest on each host where it is active. If only one host has it, and it is migrating or starting
// there, a second QEMU on a host outside uri could survive. destroy then aborts an outgoing migration, and returns
// errMigrating so that the caller tries again. A nil error proves nothing: the caller asks the hosts again.
func (g *guest) destroy(ctx context.Context, v hostReports) error {
	hosts := v.where(active)
	if len(hosts) == 1 {
		h, s := g.hosts[hosts[0]], v[hosts[0]]
		brief, cancel := within(ctx, jobLimit)
		defer cancel()
		leaving, err := h.isLeaving(brief, s.domain)
		// If QEMU hangs, the query for its job fails, but the guest must still be destroyed. A migration pauses the
		// guest before it completes, so a fresh state shows whether one is about to.
		if err != nil {
			g.log.Debug(err.Error())
			s, err = h.queryGuest(ctx, g.plug)
		}
		if err != nil || s.condition() != active {
			return err
		}
		if leaving {
			g.log.Debug(fmt.Sprint("abort of the migration: ", h.abortJob(ctx, s.domain)))
		}
		mayRunElsewhere := leaving || s.inTransit() || s.isStarting()
		if mayRunElsewhere {
			return failure{agentproto.WaitingOff, errMigrating}
		}
	}
	// The errors are collected as results, because it matters whether any host has succeeded.
	errs, _ := each(hosts, func(i int) (error, error) { return g.destroyAt(ctx, v, i), nil })
	g.destroyed = g.destroyed || slices.Contains(errs, nil)
	return cmp.Or(errs...)
}

// destroyAt ends the guest on one host. If libvirt does not answer, it may still execute the request later. The
// request then stays open in the ledger, which keeps the agents from starting the guest in the meantime.
func (g *guest) destroyAt(ctx context.Context, v hostReports, host int) error {
	end := g.ledger.Begin(agentproto.Off, g.plug, destroyTime)
	err := g.hosts[host].destroy(ctx, v[host].domain)
	_, answered := errors.AsType[rpc.Error](err)
	staysOpen := err != nil && !answered
	end(staysOpen)
	return err
}

// startAndDestroy starts the guest paused and destroys it, so that libvirt sees it end. No instruction of the guest
// runs. The start discards a managed save image, and fails if a QEMU that libvirt has forgotten still holds the
// guest's files.
func (g *guest) startAndDestroy(ctx context.Context, v hostReports) error {
	for _, i := range v.where(v.condition()) {
		err := g.hosts[i].start(ctx, v[i].domain, startPaused)
		if err != nil {
			return failf(agentproto.StatusUnknown, "libvirt has not seen it stop, "+
				"and a paused start does not show that it has: %w; look for its QEMU on that host", err)
		}
		if err := g.destroyAt(ctx, v, i); err != nil {
			return err
		}
	}
	return nil
}

// switchOn boots the guest. changed says that it was not active. Without wait, it returns when the start has begun.
func (g *guest) switchOn(ctx context.Context, wait bool) (changed bool, err error) {
	v, err := g.queryHosts(ctx)
	if err != nil || v.condition() == active {
		return false, err
	}
	c := v.condition()
	hasLeft := c == migrated || c == untraced
	switch {
	case c == missing && g.destroyed:
		return false, errors.New("it was transient, so libvirt has forgotten it; start it with virsh create")
	case c == missing, hasLeft && !g.destroyed:
		_, err = v.isOn(missingIsError) // No known host has the guest. isOn is called for the error that says so.
		return false, err
	}
	i := slices.IndexFunc(v, func(s hostReport) bool { return s.known && s.host == g.home })
	if i < 0 {
		i = v.decisive()
	}
	return g.startAt(ctx, v, i, wait)
}

// startAt boots the guest on one host. Without wait, it polls the host meanwhile, and returns as soon as the guest is
// active there. changed is false if somebody else was faster.
func (g *guest) startAt(ctx context.Context, v hostReports, i int, wait bool) (changed bool, err error) {
	started := make(chan error, 1) // The buffer lets the goroutine end after an early return.
	go func() { started <- g.hosts[i].start(ctx, v[i].domain, startRunning) }()
	for !wait && len(started) == 0 {
		if g.clock.Sleep(ctx, lookPause) != nil {
			break
		}
		if g.isActive(ctx, i) {
			return true, nil
		}
	}
	err = <-started
	if isOvertaken(err) && g.isActive(ctx, i) {
		return false, nil
	}
	return true, err
}

func (g *guest) isActive(ctx context.Context, host int) bool {
	s, _ := g.hosts[host].queryGuest(ctx, g.plug) // Without an answer, it is missing.
	return s.condition() == active
}
