// This file shuts the daemon down. A member of the fence domain goes through these steps, each of which calls the next
// from a callback on the daemon's goroutine:
//  1. endMember ends at once if this is only a restart.
//  2. awaitJoin waits until the node is in the domain, because only a member can leave it.
//  3. handOver has rgmanager move the services away.
//  4. leaveWhenUnused waits until no DLM lock space or cluster file system relies on fencing.
//  5. leave asks the core to leave the domain. noticeLeft then ends the daemon, or limitLeave does after a timeout.
//
// d.end(asLeave) tells the other nodes of an orderly exit. d.end(asFailure) looks like a crash to them: they wait for
// the next daemon, and fence the node if none comes. World.Ask answers a yes-or-no question with n > 0 for yes.

package fenced

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/util/phrase"
)

const (
	// leaveLimit is how long rgmanager may be silent during a shutdown. It is also the minimum of groupLimit. Our
	// choice.
	leaveLimit = 30 * time.Second
	// inUseLimit is how long a stop waits for lock spaces and cluster file systems
	// to go, which a person may have to do. Our choice.
	inUseLimit = 5 * time.Minute
	// inUseEvery is how often these are looked for. Our choice.
	inUseEvery = time.Second
	// shutdownPollEvery is how often the daemon checks whether this node has joined, or rgmanager has ended. Our
	// choice.
	shutdownPollEvery = 100 * time.Millisecond
)

// shutdownState is how far the daemon's orderly shutdown has come.
type shutdownState struct {
	// begun says that Terminate was called.
	begun bool
	// restart says that the daemon ends only to be started again, and so stays in the domain.
	restart bool
	// leaving says that the daemon ends as soon as it has left the domain. Daemon.leaving is set for every leave, also
	// for one after which the daemon keeps running.
	leaving bool
	// busy says that services may still run here, so the engine must not report an orderly leave.
	busy bool
	// answeredAt is when rgmanager last answered.
	answeredAt time.Time
	// inUseSince is when only lock spaces and cluster file systems began to hold the shutdown up.
	inUseSince time.Time
	// status says what the shutdown waits for, or is "".
	status string
}

// ShutdownStatus says what a daemon that was told to end waits for, "" for nothing.
func (d *Daemon) ShutdownStatus() string { return d.shutdown.status }

func (d *Daemon) setShutdownStatus(text string) {
	if d.shutdown.status != text {
		d.shutdown.status = text
		d.world.Changed()
	}
}

// Terminate handles SIGTERM.
//
// A daemon that is only being restarted ends without leaving the domain. The others wait some seconds for the next
// daemon, and still fence the node if it fails meanwhile.
//
// Otherwise the node hands its services over first, and then leaves the domain. The order matters, because nobody
// fences a node that has left. The same applies if the previous daemon ended without leaving, and this one has not
// joined yet.
func (d *Daemon) Terminate() {
	if d.shutdown.begun || d.closed {
		return
	}
	d.shutdown.begun = true
	in := d.core.Info()
	// A stale daemon was cut off from the domain for good, so it has nothing to leave.
	hasNotLeft := !in.Stale && slices.Contains(d.savedDomain, d.self.ID)
	if in.Joined || hasNotLeft {
		d.endMember()
		return
	}
	// The node is not in the domain. If services may still run here, the exit must not look like an orderly leave.
	d.askBusy(func() {
		switch {
		case !d.shutdown.busy:
			d.end(asLeave)
		case d.core.Info().Joined || d.core.JoinInFlight(): // A member that ends without leaving is fenced.
			d.endMember()
		default:
			d.end(asFailure)
		}
	})
}

// endMember is Terminate in the fence domain.
func (d *Daemon) endMember() {
	d.world.Ask(Restarting{}, func(n uint32, err error) {
		if err == nil && n > 0 {
			d.log(slog.LevelInfo, "restarting; this node stays in the fence domain")
			d.shutdown.restart = true
			d.end(asFailure)
			return
		}
		if !d.core.Info().Joined && !d.core.Refused() {
			d.log(slog.LevelInfo, "stopped during a restart; rejoining the fence domain to leave it cleanly")
			d.setShutdownStatus("waiting until this node is back in the fence domain, to leave it cleanly")
			d.Step(fencing.Join{})
		}
		d.awaitJoin(0)
	})
}

// groupLimit is how long the others may take to hear that this node joins or leaves. A change of the membership takes
// 2.2 token timeouts, which is rounded up to 3.
func (d *Daemon) groupLimit() time.Duration { return max(leaveLimit, 3*d.world.Conf().Totem.Token) }

// awaitJoin goes on once this node is in the fence domain, or after groupLimit. It does not wait if the daemon was
// refused for its protocol version, because the node is outside the domain then. waited is the sum of the polling
// intervals so far and not the elapsed time, so that a pause of this process does not count.
func (d *Daemon) awaitJoin(waited time.Duration) {
	if d.closed {
		return
	}
	if !d.core.Info().Joined && !d.core.Refused() {
		if waited < d.groupLimit() {
			d.world.After(shutdownPollEvery, func() { d.awaitJoin(waited + shutdownPollEvery) })
			return
		}
		d.log(slog.LevelError, "this node is not back in the fence domain after %v: the others may fence it",
			phrase.Duration(waited))
	}
	d.setShutdownStatus("")
	d.shutdown.answeredAt = d.world.Now()
	d.handOver()
}

// handOver ends rgmanager, however long its services take to stop.
func (d *Daemon) handOver() {
	if d.closed {
		return
	}
	d.world.Ask(HandOver{}, func(_ uint32, err error) {
		now := d.world.Now()
		switch {
		case errors.Is(err, ErrNotRunning):
			d.leaveWhenUnused()
			return
		case !errors.Is(err, ErrNoAnswer): // rgmanager has answered, even if with a refusal.
			d.shutdown.answeredAt = now
		case now.Sub(d.shutdown.answeredAt) >= leaveLimit:
			d.log(slog.LevelError, "rgmanager has not answered for %v: "+
				"its services keep running here, and no other node starts them", phrase.Duration(leaveLimit))
			d.leaveWhenUnused()
			return
		}
		if d.shutdown.status == "" {
			d.log(slog.LevelInfo, "rgmanager is moving this node's services away before it leaves the fence domain")
			d.setShutdownStatus("waiting for rgmanager to move this node's services away")
		}
		d.world.After(shutdownPollEvery, d.handOver)
	})
}

// leaveWhenUnused leaves the domain once nothing here relies on fencing.
func (d *Daemon) leaveWhenUnused() {
	if d.closed {
		return
	}
	d.world.Ask(InUse{}, func(_ uint32, err error) {
		now := d.world.Now()
		if d.shutdown.inUseSince.IsZero() {
			d.shutdown.inUseSince = now
		}
		if err == nil { // Otherwise the error says what is in use.
			d.askBusy(d.leave)
			return
		}
		d.setShutdownStatus(fmt.Sprintf("cannot leave the fence domain: %v; unmount it, or stop whatever is using it",
			err))
		if now.Sub(d.shutdown.inUseSince) >= inUseLimit {
			d.log(slog.LevelError, "%v, which relies on fencing, is still there after %v: exiting without leaving, "+
				"so that the others fence this node", err, phrase.Duration(inUseLimit))
			d.end(asFailure)
			return
		}
		d.world.After(inUseEvery, d.leaveWhenUnused)
	})
}

// askBusy sets d.shutdown.busy if rgmanager has left services running, or may have, and then calls next. An rgmanager
// that starts on another node would not know of them, and takes "left in order" to mean that none runs.
func (d *Daemon) askBusy(next func()) {
	d.world.Ask(Busy{}, func(n uint32, err error) {
		d.shutdown.busy = n > 0 || err != nil
		next()
	})
}

func (d *Daemon) leave() {
	d.shutdown.leaving = true
	if d.shutdown.busy {
		d.log(slog.LevelWarn, "services may still be running here, so other nodes will not start them: "+
			"start rgmanager here again, or fence this node")
	}
	d.Step(fencing.Leave{Busy: d.shutdown.busy, Stopping: true})
	d.limitLeave(0)
}

// limitLeave ends a daemon whose leave the domain does not confirm. The core may delay the leave while another node's
// daemon restarts, and the limit begins only after that. waited is as in awaitJoin.
func (d *Daemon) limitLeave(waited time.Duration) {
	switch {
	case d.closed:
		return
	case d.core.DelaysLeave():
		d.world.After(shutdownPollEvery, func() { d.limitLeave(0) })
	case waited < d.groupLimit():
		d.world.After(shutdownPollEvery, func() { d.limitLeave(waited + shutdownPollEvery) })
	default:
		d.log(slog.LevelError,
			"the fence domain did not confirm within %v that this node has left: the others may fence it",
			phrase.Duration(waited))
		d.end(asLeave)
	}
}

// noticeLeft notices that this node has left the domain, and ends a daemon that waits for that.
func (d *Daemon) noticeLeft() {
	if d.closed {
		return
	}
	if !d.leaving || d.core.Info().Joined {
		return
	}
	d.leaving = false
	d.forgetSelf()
	if d.shutdown.leaving {
		d.end(asLeave)
	}
}

// forgetSelf removes this node from the saved domain. The next daemon of this node then knows that the node has left:
// it has no stop to finish, and it refuses to start if it finds lock spaces.
func (d *Daemon) forgetSelf() {
	if i := slices.Index(d.savedDomain, d.self.ID); i >= 0 {
		d.savedDomain = slices.Delete(slices.Clone(d.savedDomain), i, i+1)
		d.world.Save(d.savedDomain)
	}
}
