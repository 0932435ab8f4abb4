// This file names the flag guests, and looks after them while a pair is whole. race.go says how they decide a split.

package zvm

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// These are values of Plan.Action. Both need Plan.Race.Self, and leave that guest's flag down.
const (
	// TestFlag raises the flag as in a race against Plan.Guest. Outcome.On says that it has come up.
	TestFlag = "test-flag"
	// lowerFlag only lowers a flag that an earlier split has left up.
	lowerFlag = "lower-flag"
)

// flagCheckLimit bounds both. Our choice: a logon and a logoff of the default power_timeout each.
const flagCheckLimit = 40 * time.Second

// FlagOf returns the user ID of the flag guest that belongs to a guest. A user ID has only 8 characters, and the
// agents log this one off, so it is a hash that no site would choose for a guest of its own.
func FlagOf(guest string) string {
	sum := sha256.Sum256([]byte(strings.ToUpper(guest)))
	return fmt.Sprintf("HF%X", sum[:3])
}

// flagCheck is the Operation for TestFlag and lowerFlag.
type flagCheck struct {
	rounds
	plan         Plan
	ledger       Ledger
	mine, theirs string
	deadline     time.Time
	// peerAt is the member that runs the other node.
	peerAt int
	// raised says that the flag was asked to come up, and proven that it has.
	raised, proven bool
	// lowered says that it was asked to go down, and is not down yet.
	lowered bool
}

func newFlagCheck(p Plan, ledger Ledger) *flagCheck {
	return &flagCheck{
		rounds: rounds{limit: p.CallLimit}, plan: p, ledger: ledger,
		mine: FlagOf(p.Race.Self), theirs: FlagOf(p.Guest), proven: p.Action == lowerFlag,
	}
}

// Step implements Operation.
func (f *flagCheck) Step(now time.Time, a *Answer) Actions {
	f.take(a)
	if f.isIdle() {
		if done := f.decide(now); done != nil {
			return Actions{Done: done}
		}
	}
	return f.send(now)
}

// decide plans the next round, or returns the outcome.
func (f *flagCheck) decide(now time.Time) *Outcome {
	if f.deadline.IsZero() {
		f.deadline = now.Add(flagCheckLimit)
		return f.begin()
	}
	if o := f.obstacle(); o != nil {
		return o
	}
	mine, member := f.power(f.mine)
	if mine == guestOff {
		f.lowered = false
		f.ledger.Note(noteLowering, f.mine, 0)
		f.ledger.Note(noteUp, f.mine, 0)
	}
	f.proven = f.proven || f.raised && mine == guestOn
	switch {
	case mine == guestOff && f.proven:
		f.ledger.Note(noteYielded, f.mine, 0)
		f.ledger.Note(noteRaising, f.mine, 0)
		return &Outcome{On: true}
	case now.After(f.deadline):
		return &Outcome{Err: &agentproto.FaultError{Fault: agentproto.TimedOut,
			Detail: "the flag guest " + f.mine + " does not log on and off"}}
	case mine == guestOff && !f.raised:
		f.raised = true
		f.add(f.peerAt, smapi.ImageActivate, f.mine)
	case mine == guestOn && !f.lowered:
		f.lowered = true
		f.ledger.Note(noteLowering, f.mine, orderLife)
		f.add(member, smapi.ImageDeactivate, f.mine)
	default:
		f.dueAt = now.Add(contestPause / 4)
		f.askAll(f.mine)
	}
	return nil
}

// begin plans the first round. A test needs both nodes and both flags in sight, as a race does.
func (f *flagCheck) begin() *Outcome {
	if f.ledger.Remaining(noteOrdered, f.mine) > 0 {
		return &Outcome{Err: &agentproto.FaultError{Detail: "an order of this node may still take effect"}}
	}
	f.askAll(f.mine)
	if f.plan.Action == TestFlag {
		f.askAll(f.plan.Race.Self, f.plan.Guest, f.theirs)
	}
	return nil
}

func (f *flagCheck) askAll(guests ...string) {
	for _, guest := range guests {
		for i := range f.plan.Members {
			f.add(i, smapi.ImageStatusQuery, guest)
		}
	}
}

// obstacle returns the outcome if the last round has shown that the flag cannot be used, or cannot be tested now.
func (f *flagCheck) obstacle() *Outcome {
	for _, x := range f.replies {
		if x.err == nil && smapi.Classify(x.Function, x.res.ret, x.res.reason) == smapi.Credentials {
			return &Outcome{Err: x.res.fault(memberPrefix(f.plan.Members, x.Member))}
		}
		if f.refused(x.Function, x.Target) {
			return &Outcome{}
		}
		if x.err != nil {
			return &Outcome{Err: transportFault(f.plan.Members[x.Member], x.err)}
		}
	}
	if _, asked := f.find(smapi.ImageStatusQuery, f.plan.Race.Self); !asked {
		return nil
	}
	self, _ := f.power(f.plan.Race.Self)
	peer, member := f.power(f.plan.Guest)
	f.peerAt = member
	switch {
	case self == guestOff:
		return &Outcome{}
	case self != guestOn || peer != guestOn:
		return &Outcome{Err: &agentproto.FaultError{Detail: "z/VM does not show both nodes as running"}}
	}
	return nil
}
