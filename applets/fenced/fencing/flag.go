// This file finds out whether z/VM can decide the fence race of a pair. Each node has a flag guest for that, which its
// agent logs on before an order: see race.go in package zvm. Both nodes must use their flags, or neither, because a
// flag that is missing looks like one that is down. So each node tests its own, and the result is replicated with the
// other input to the race. The test leaves the flag down, and so also clears up after a split.

package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// flagsSince is the first version of the protocol with flag guests.
	flagsSince = 6
	// flagTestEvery is how old a test may be when a new proof arrives. Our choice: guests are seldom defined or
	// deleted.
	flagTestEvery = time.Hour
	// maxFlagTests is how often a test without a result is tried, flagTestPause apart, before the next proof. Our
	// choices: an order keeps the flag up for 90 s.
	maxFlagTests  = 8
	flagTestPause = 15 * time.Second
	// flagHeadStart is how much later the side that is to lose raises its flag. Our choice: four calls to z/VM.
	flagHeadStart = 2 * time.Second
)

// FlagTested is the event with the result of the test that [Core.FlagTestIsDue] has asked for.
type FlagTested struct{ Result Result }

func (FlagTested) event() {}

// flagsDecide reports whether the domain is a pair whose flags have both passed their test.
func (s *state) flagsDecide() bool {
	return len(s.Members) == 2 && s.Members[0].HasFlag && s.Members[1].HasFlag
}

// flagKeeper tests this node's flag guest.
//
//   - It offers the flag for a race only while its last test has passed, and no agent has used the flag since.
//   - A test raises the flag, so it begins only when the other node knows that the flag does not count.
//   - It changes nothing while the other node is missing: both sides of a split must go by the same input.
type flagKeeper struct {
	*link
	race  *raceInput
	early *earlyFencer

	// testsLeft is above 0 while a test is due, from retryAt on.
	testsLeft int
	retryAt   time.Time
	// proof is the proof of the other node that has caused the last test.
	proof api.Proof
	// lacks says that the last test has found no flag, and that the log has said so.
	lacks bool
}

// peer returns the other node if the two are a whole pair that may use flag guests, or else 0.
func (fk *flagKeeper) peer() cluster.NodeID {
	isWhole := fk.isEstablished() && len(fk.state.Members) == 2 && len(fk.early.suspects) == 0
	if !isWhole || !fk.cfg.mayUseFlags() || fk.state.version < flagsSince {
		return 0
	}
	return fk.early.witnesses()[0]
}

// mayUseFlags reports whether the configuration is that of a pair whose fence race z/VM could decide.
func (c *Config) mayUseFlags() bool {
	lacksFlag := func(n Node) bool { return !n.MayHaveFlag }
	return c.TwoNode && c.Race != RaceNone && !slices.ContainsFunc(c.Nodes, lacksFlag)
}

// advance withdraws the flag if it needs a new test.
func (fk *flagKeeper) advance() {
	if !fk.cfg.mayUseFlags() || fk.state.version < flagsSince {
		fk.race.hasFlag, fk.proof = false, api.Proof{}
	}
	peer := fk.peer()
	if peer == 0 {
		return
	}
	if p := fk.state.Proofs.find(peer); p != nil && p.Works() && fk.outdates(*p) {
		fk.proof, fk.flagUsed = *p, true
	}
	if fk.flagUsed {
		fk.flagUsed, fk.race.hasFlag = false, false
		fk.testsLeft, fk.retryAt = maxFlagTests, time.Time{}
	}
	if fk.testsLeft > 0 && fk.now.Before(fk.retryAt) {
		fk.wakeAt(fk.retryAt)
	}
}

// outdates reports whether a proof calls for a new test: it is of other devices, or much later, or somebody has asked
// for it after defining the flag guests.
func (fk *flagKeeper) outdates(p api.Proof) bool {
	if p.Sum != fk.proof.Sum || p.Time.Sub(fk.proof.Time) >= flagTestEvery {
		return true
	}
	wanted := !fk.race.hasFlag && fk.testsLeft == 0 && !p.Routine
	return wanted && p.Time.After(fk.proof.Time)
}

// FlagTestIsDue returns the node against which this one is to test its flag now, or 0.
func (c *Core) FlagTestIsDue() cluster.NodeID {
	fk := c.flags
	peer := fk.peer()
	if peer == 0 || fk.testsLeft == 0 || fk.now.Before(fk.retryAt) {
		return 0
	}
	settled, _ := fk.state.decideRace(nil)
	if !settled || fk.localMember().HasFlag {
		return 0
	}
	return peer
}

// tested takes the result of a test. A device that says "on" has raised the flag, and one that says "off" has none.
func (fk *flagKeeper) tested(r Result) {
	says := func(code api.FenceCode) bool {
		return slices.ContainsFunc(r.Entries, func(e DeviceResult) bool { return e.Code == code })
	}
	switch {
	case fk.testsLeft == 0 || fk.flagUsed:
		return
	case says(api.CodeStatusOn):
		fk.testsLeft, fk.lacks, fk.race.hasFlag = 0, false, true
	case says(api.CodeStatusOff):
		if !fk.lacks {
			fk.log(slog.LevelInfo, "z/VM has no flag guest for this node, so the nodes take turns in a fence race")
		}
		fk.testsLeft, fk.lacks = 0, true
	default:
		fk.log(slog.LevelDebug, "cannot test the flag guest (%s)", lastFault(r))
		fk.testsLeft, fk.retryAt = fk.testsLeft-1, fk.now.Add(flagTestPause)
	}
}
