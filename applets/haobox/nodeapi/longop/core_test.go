package longop

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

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
	type version struct {
		id, leader   string
		term, serial int
		halt         api.Halt
	}
	for name, c := range map[string]struct {
		a, b api.Operation
		want version
	}{
		"a later change": {
			running(), running(func(o *api.Operation) { o.Serial++ }),
			version{id: "a", term: 1, serial: 10, leader: "n1"},
		},
		"a halt survives a takeover": {
			running(halted), nextTerm(running(), "n2"),
			version{id: "a", term: 2, leader: "n2", halt: api.HaltCancel},
		},
		"but not a resume": {
			running(halted), nextTerm(running(func(o *api.Operation) { o.Attempt++ }), "n1"),
			version{id: "a", term: 2, leader: "n1"},
		},
		"two take the same term": {
			nextTerm(running(), "n2"), nextTerm(running(), "n3"),
			version{id: "a", term: 2, leader: "n3"},
		},
		"a new operation": {
			nextTerm(running(halted), "n2"), running(func(o *api.Operation) { o.ID, o.Generation = "0", 6 }),
			version{id: "0", term: 1, serial: 9, leader: "n1"},
		},
	} {
		for _, pair := range [][]api.Operation{{c.a, c.b}, {c.b, c.a}} {
			r, _ := record{}.merge(pair...)
			o := r[0]
			got := version{id: o.ID, leader: o.Leader, term: int(o.Term), serial: int(o.Serial), halt: o.Halt}
			if got != c.want {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
			if _, again := r.merge(pair...); len(r) != 1 || again {
				t.Errorf("%s: %d entries, changed again: %v", name, len(r), again)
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
	type outcome struct {
		State  api.OperationState
		Leader string
		Fault  bool
	}
	stuck := outcome{State: api.OperationInterrupted, Leader: "n1", Fault: true}
	for name, c := range map[string]struct {
		p     Policy
		o     api.Operation
		local string
		want  outcome
	}{
		"wait": {Policy{}, running(), "n2", stuck},
		"repeatable": {Policy{Repeatable: true}, running(), "n2",
			outcome{State: api.OperationFailed, Leader: "n1", Fault: true}},
		"fail": {Policy{OnLoss: Fail}, running(), "n2",
			outcome{State: api.OperationRunning, Leader: "n2", Fault: true}},
		"no return": {Policy{OnLoss: Fail}, running(committed), "n2",
			outcome{State: api.OperationRunning, Leader: "n2"}},
		"pinned elsewhere": {Policy{OnLoss: Fail, Pinned: true}, running(), "n2", stuck},
		"pinned here": {Policy{OnLoss: Fail, Pinned: true}, running(committed), "n1",
			outcome{State: api.OperationRunning, Leader: "n1"}},
		"a stop, after a boot": {Policy{OnLoss: Fail}, running(unlocked), "n1", stuck},
		"another release":      {Policy{OnLoss: Fail, Version: 1}, running(offered), "n1", stuck},
		"a handover": {Policy{OnLoss: Fail}, running(offered), "n1",
			outcome{State: api.OperationRunning, Leader: "n1"}},
		"a lost handover": {Policy{OnLoss: Fail}, running(offered), "n2",
			outcome{State: api.OperationRunning, Leader: "n2", Fault: true}},
		"it kills each leader": {
			Policy{OnLoss: Fail}, running(func(o *api.Operation) { o.Takeovers = maxTakeovers }), "n2", stuck,
		},
	} {
		c.p.Name = c.o.Kind
		next := takeOver(c.o, c.p, c.local)
		got := outcome{State: next.State, Leader: next.Leader, Fault: next.Fault != ""}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if compare(next, c.o) <= 0 {
			t.Errorf("%s: the record of term %d is not newer", name, next.Term)
		}
	}
}
