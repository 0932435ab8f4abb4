package zvm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// raceScript is what N2 sees of z/VM in a race against N1, which never goes off.
type raceScript struct {
	// mine and theirs are the answers about the flags, one word for each look. The last one is repeated.
	mine, theirs string
	// note is in the ledger from the start.
	note   string
	yields bool
	// refusesOrders makes z/VM refuse to log N1 off, and permitTakes is how long fenced needs for its first permit.
	refusesOrders bool
	permitTakes   time.Duration
}

// play returns what the operation does to the guests within a minute, without repetitions.
func (s raceScript) play() string {
	w := newWorld(powerOn)
	p, mine, theirs := w.plan(agentproto.Off), FlagOf("N2"), FlagOf("N1")
	p.Guest, p.Race = "N1", Race{Self: "N2", Flags: true, Yields: s.yields}
	ledger := &agentproto.Ledger{Now: func() time.Time { return w.now }}
	ledger.Note(s.note, mine, time.Hour)
	looks := map[string][]string{mine: strings.Fields(s.mine), theirs: strings.Fields(s.theirs)}
	words := map[string]string{
		smapi.ImageActivate + mine: "raise", smapi.ImageDeactivate + mine: "lower",
		smapi.ImageDeactivate + theirs: "break", smapi.ImageDeactivate + "N1": "order",
	}
	var did []string
	permitTakes := s.permitTakes // Only the first permit is slow.
	operation, end := NewOperation(p, ledger), w.now.Add(time.Minute)
	var answers []*Answer
	for acts := operation.Step(w.now, nil); acts.Done == nil && w.now.Before(end); {
		for _, call := range acts.Calls {
			a := &Answer{ID: call.ID}
			switch word, left := words[call.Function+call.Target], looks[call.Target]; {
			case call.Function == AskPermit:
				w.now, permitTakes = w.now.Add(permitTakes), 0
			case word == "order" && s.refusesOrders:
				a.Return, a.Reason = codeNotInAuthlist.ret, codeNotInAuthlist.reason
				did = append(did, word)
			case word != "":
				did = append(did, word)
			case left != nil:
				if left[0] == "off" {
					a.Reason = codeStatusInactive.reason
				}
				looks[call.Target] = left[min(1, len(left)-1):]
			}
			answers = append(answers, a)
		}
		var next *Answer
		if w.now = w.now.Add(time.Millisecond); len(answers) > 0 {
			next, answers = answers[0], answers[1:]
		} else {
			w.now = later(w.now, acts.Wake)
		}
		acts = operation.Step(w.now, next)
	}
	return strings.Join(slices.Compact(did), " ")
}

// TestRace_Conditions has the orders of events that are too rare for random stories.
func TestRace_Conditions(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		raceScript
		want string
	}{
		"the flag stays up while the order may act": {raceScript{mine: "on", theirs: "off"}, "raise order"},
		"it goes down if z/VM refuses the order": {
			raceScript{mine: "on", theirs: "off", refusesOrders: true}, "raise order lower"},
		"but not while an order of an earlier agent may act": {
			raceScript{mine: "on", theirs: "off", refusesOrders: true, note: noteOrdered}, "raise order"},
		"the other flag may have been read before this one was up": {
			raceScript{mine: "on", theirs: "off on"}, "raise"},
		"a tie": {raceScript{mine: "on", theirs: "on", yields: true}, "raise lower"},
		"a tie after an order": {
			raceScript{mine: "on", theirs: "on", yields: true, note: noteOrdered}, "raise",
		},
		"a second tie": {
			raceScript{mine: "on", theirs: "on", yields: true, note: noteYielded}, "raise",
		},
		"a flag that may still go down": {raceScript{mine: "on", theirs: "off", note: noteLowering}, ""},
		"both have broken the other's flag": {
			raceScript{mine: "on on off", theirs: "on off", note: noteBroke}, ""},
		"the look is too old when the permit comes": {
			raceScript{mine: "on", theirs: "off off on", permitTakes: 2 * staleFlags}, "raise"},
	} {
		if got := tc.play(); got != tc.want {
			t.Errorf("%s: it has done %q, want %q", name, got, tc.want)
		}
	}
}
