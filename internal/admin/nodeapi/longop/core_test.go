package longop

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
)

type edit = func(*api.Operation)

// running returns an operation that n1 leads.
func running(edits ...edit) api.Operation {
	o := api.Operation{
		OperationSummary: api.OperationSummary{ID: "a", Kind: "k", State: api.OperationRunning, Leader: "n1"},
		Generation:       5, Term: 1, Serial: 9, Attempt: 1,
	}
	for _, e := range edits {
		e(&o)
	}
	return o
}

func halted(o *api.Operation)      { o.Halt = api.HaltCancel }
func unlocked(o *api.Operation)    { o.Unlocked = true }
func failed(o *api.Operation)      { o.State = api.OperationFailed }
func offered(o *api.Operation)     { o.Offered = true }
func committed(o *api.Operation)   { o.Committed = true }
func interrupted(o *api.Operation) { o.State = api.OperationInterrupted }

func TestMerge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b api.Operation
		want string
	}{
		"a later change":             {running(), running(func(o *api.Operation) { o.Serial++ }), "a 1.10 n1 halt 0"},
		"a halt survives a takeover": {running(halted), nextTerm(running(), "n2"), "a 2.0 n2 halt 2"},
		"but not a resume": {
			running(halted), nextTerm(running(func(o *api.Operation) { o.Attempt++ }), "n1"), "a 2.0 n1 halt 0",
		},
		"two take the same term": {nextTerm(running(), "n2"), nextTerm(running(), "n3"), "a 2.0 n3 halt 0"},
		"a new operation": {
			nextTerm(running(halted), "n2"), running(func(o *api.Operation) { o.ID, o.Generation = "0", 6 }),
			"0 1.9 n1 halt 0",
		},
	} {
		for _, pair := range [][]api.Operation{{c.a, c.b}, {c.b, c.a}} {
			r, _ := record{}.merge(pair...)
			got := fmt.Sprintf("%s %d.%d %s halt %d", r[0].ID, r[0].Term, r[0].Serial, r[0].Leader, r[0].Halt)
			if _, again := r.merge(pair...); got != c.want || len(r) != 1 || again {
				t.Errorf("%s: got %q, want %q; %d entries, changed again: %v", name, got, c.want, len(r), again)
			}
		}
	}
	if got := (record{running()}).nextGeneration(time.UnixMilli(2)); got != 6 {
		t.Errorf("with a clock that is behind, the next generation is %d", got)
	}
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		o                            api.Operation
		repeatable, quorate, refused bool
	}{
		"between two leaders":                {running(), true, true, true},
		"a stop without quorum":              {running(), true, false, false},
		"a start beside a start":             {running(unlocked), true, true, false},
		"a roll beside a start":              {running(unlocked), false, true, true},
		"a restore after a broken upgrade":   {running(interrupted), false, true, true},
		"a removal after a roll has stopped": {running(interrupted), true, true, false},
		"after a failure":                    {running(failed), false, true, false},
	} {
		err := record{c.o}.admit(Policy{Repeatable: c.repeatable}, c.quorate)
		if errors.Is(err, ErrBusy) != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestMayTakeOver(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a    absence
		o    api.Operation
		want bool
	}{
		"its node is fenced":         {absence{quorate: true}, running(), true},
		"its node is not fenced yet": {absence{quorate: true, unfenced: true, lasted: time.Hour}, running(), false},
		"a minority":                 {absence{lasted: time.Hour}, running(), false},
		"its own node in a minority": {absence{local: "n1"}, running(), false},
		"its own node":               {absence{local: "n1", quorate: true, member: true}, running(), true},
		"its own node, stopped":      {absence{local: "n1"}, running(unlocked), true},
		"its worker may restart":     {absence{quorate: true, member: true}, running(), false},
		"its worker stays away":      {absence{quorate: true, member: true, lasted: restartGrace}, running(), true},
		"a handover": {
			absence{quorate: true, member: true, lasted: restartGrace}, running(offered), false,
		},
		"it has left on purpose": {absence{quorate: true, lasted: restartGrace}, running(unlocked), false},
		"and is silent":          {absence{quorate: true, lasted: silenceLimit}, running(unlocked), true},
	} {
		if got := c.a.mayTakeOver(c.o); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestTakeOver(t *testing.T) {
	t.Parallel()
	const stuck = "interrupted on n1, with a fault"
	for name, c := range map[string]struct {
		p           Policy
		o           api.Operation
		local, want string
	}{
		"wait":                 {Policy{}, running(), "n2", stuck},
		"repeatable":           {Policy{Repeatable: true}, running(), "n2", "failed on n1, with a fault"},
		"fail":                 {Policy{OnLoss: Fail}, running(), "n2", "running on n2, with a fault"},
		"no return":            {Policy{OnLoss: Fail}, running(committed), "n2", "running on n2"},
		"pinned elsewhere":     {Policy{OnLoss: Fail, Pinned: true}, running(), "n2", stuck},
		"pinned here":          {Policy{OnLoss: Fail, Pinned: true}, running(committed), "n1", "running on n1"},
		"a stop, after a boot": {Policy{OnLoss: Fail}, running(unlocked), "n1", stuck},
		"another release":      {Policy{OnLoss: Fail, Version: 1}, running(offered), "n1", stuck},
		"a handover":           {Policy{OnLoss: Fail}, running(offered), "n1", "running on n1"},
		"a lost handover":      {Policy{OnLoss: Fail}, running(offered), "n2", "running on n2, with a fault"},
		"it kills each leader": {
			Policy{OnLoss: Fail}, running(func(o *api.Operation) { o.Takeovers = maxTakeovers }), "n2", stuck,
		},
	} {
		c.p.Name = c.o.Kind
		next := takeOver(c.o, c.p, c.local)
		got := fmt.Sprint(next.State, " on ", next.Leader)
		if next.Fault != "" {
			got += ", with a fault"
		}
		if got != c.want || compare(next, c.o) <= 0 {
			t.Errorf("%s: got %q in term %d, want %q", name, got, next.Term, c.want)
		}
	}
}
