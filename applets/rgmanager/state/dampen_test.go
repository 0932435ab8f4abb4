package state

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// pinged returns a world in which web runs on node 1 and requires pingd, which all nodes have, with a delay of 30 s.
func pinged(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	for _, node := range []string{"lnx1", "lnx2", "lnx3"} {
		w.request(setting(node, "pingd", "1", api.UntilReboot))
	}
	w.pol().Require = []resource.Condition{{Attribute: "pingd"}}
	w.st.setPolicy(w.st.Policy)
	w.request(Dampen{Name: "pingd", Seconds: 30})
	return w
}

func (w *world) pings(node, value string) {
	q := setting(node, "pingd", value, api.UntilReboot)
	q.Dampened, q.Delete = true, value == ""
	w.request(q)
}

// after lets time pass, with the message that the lowest member sends when something is due.
func (w *world) after(seconds int64) {
	w.now += seconds
	w.from(1, RetryMsg{}.Encode)
}

func TestDampen(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		story func(w *world)
		// want has the values that count on the three nodes.
		want string
	}{
		"a change waits":  {func(w *world) { w.pings("lnx1", "0"); w.after(30) }, "111"},
		"and then counts": {func(w *world) { w.pings("lnx1", "0"); w.after(31) }, "011"},
		"a short silence": {
			func(w *world) { w.pings("lnx1", "0"); w.after(8); w.pings("lnx1", "1"); w.after(60) }, "111",
		},
		"a repeated value does not prolong the wait": {
			func(w *world) {
				w.pings("lnx1", "0")
				w.after(20)
				w.pings("lnx1", "0")
				w.pings("lnx2", "1")
				w.after(11)
			},
			"011",
		},
		"the change of another node does": {
			func(w *world) { w.pings("lnx1", "0"); w.after(20); w.pings("lnx2", "0"); w.after(30) }, "111",
		},
		"and both count together": {
			func(w *world) { w.pings("lnx1", "0"); w.after(20); w.pings("lnx2", "0"); w.after(31) }, "001",
		},
		"a removal waits too": {func(w *world) { w.pings("lnx2", ""); w.after(30) }, "111"},
		"and then removes":    {func(w *world) { w.pings("lnx2", ""); w.after(31) }, "11"},
		"a refresh":           {func(w *world) { w.pings("lnx2", "0"); w.request(Dampen{}) }, "101"},
		"another delay":       {func(w *world) { w.pings("lnx2", "0"); w.request(Dampen{"pingd", 5}) }, "101"},
		"the same delay":      {func(w *world) { w.pings("lnx2", "0"); w.request(Dampen{"pingd", 30}) }, "111"},
		"no delay":            {func(w *world) { w.request(Dampen{"pingd", 0}); w.pings("lnx2", "0") }, "101"},
		"a person does not wait, and is not overruled by an older change": {
			func(w *world) {
				w.pings("lnx2", "0")
				w.request(setting("lnx2", "pingd", "2", api.UntilReboot))
				w.after(60)
			},
			"121",
		},
		"a change does not outlive its node": {
			func(w *world) { w.pings("lnx2", "2"); w.st.Attributes.endTransient(w.st.Node(2)); w.after(60) }, "11",
		},
	} {
		w, got := pinged(t), ""
		c.story(w)
		for _, a := range w.st.Attributes.All() {
			got += a.Value
		}
		if moves := w.web.State != api.ServiceStarted; got != c.want || moves != (got[0] == '0') {
			t.Errorf("%s: the values are %s, want %s; %v", name, got, c.want, w)
		}
	}
}

// Scores that fall on all nodes leave the role where it is, although its own has fallen first.
func TestDampen_Together(t *testing.T) {
	t.Parallel()
	w := pinged(t)
	for _, node := range []string{"lnx1", "lnx2", "lnx3"} {
		w.request(setting(node, "pingd", "9", api.UntilReboot))
	}
	w.pol().Roles = []Role{{Scores: []string{"pingd"}}}
	w.st.setPolicy(w.st.Policy)
	for _, node := range []string{"lnx1", "lnx2", "lnx3"} {
		w.pings(node, "5")
	}
	w.after(31)
	if value, _ := w.st.Attributes.Value(1, "pingd"); value != "5" || w.web.State != api.ServiceStarted {
		t.Errorf("the score is %s: %v", value, w)
	}
}

func TestDampen_Snapshot(t *testing.T) {
	t.Parallel()
	w := pinged(t)
	w.pings("lnx1", "0")
	w.pings("lnx2", "")
	s, err := Restore(w.st.Snapshot(), Version)
	if err != nil || !bytes.Equal(s.Snapshot(), w.st.Snapshot()) || s.Attributes.DueAt() != w.now+31 {
		t.Fatalf("%v, %v", s.Attributes.Dampenings(), err)
	}
	want := []api.AttributeChange{{Node: "lnx1", Value: "0"}, {Node: "lnx2", Delete: true}}
	if diff := diffFields(want, s.Attributes.Dampenings()[0].Waiting); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, q := range []Dampen{{"a b", 1}, {"a", -1}, {"a", api.MaxDampening + 1}} {
		if got := s.Attributes.dampen(q); got != api.ResultInvalid {
			t.Errorf("%+v: %v", q, got)
		}
	}
}

func TestDampen_WhatWaits(t *testing.T) {
	delay := func(name string, seconds int64) step { return orders(Dampen{name, seconds}) }
	sets := func(node, name string) step {
		q := setting(node, name, "1", api.UntilReboot)
		q.Dampened = true
		return orders(q)
	}
	type schedule struct {
		dueAt int64
		all   []api.Dampening
	}
	pingd := api.Dampen{Name: "pingd", Seconds: 30}
	waitsUntil := func(due int64) schedule {
		return schedule{dueAt: due, all: []api.Dampening{
			{Dampen: pingd, Waiting: []api.AttributeChange{{Node: "lnx1", Value: "1"}}, DueAt: due},
		}}
	}
	waiting, idle := waitsUntil(1031), schedule{all: []api.Dampening{{Dampen: pingd}}}
	one := story(delay("pingd", 30), sets("lnx1", "pingd"), later(5))
	two := story(one, sets("lnx2", "pingd"), later(5))
	checkFields(t, func(w *world) schedule {
		return schedule{dueAt: w.st.Attributes.DueAt(), all: w.st.Attributes.Dampenings()}
	}, []ruleOf[schedule]{
		{"a change", one, waiting},
		{"not after its time", story(one, later(26)), idle},
		{"a lasting value is separate", story(one, orders(setting("lnx1", "pingd", "2", api.Forever))), waiting},
		{"a person prolongs nothing", story(two, orders(setting("lnx2", "pingd", "2", api.UntilReboot))),
			waitsUntil(1036)},
		{"an agent that takes its change back does", story(two, func(w *world) { w.pings("lnx2", "") }),
			waitsUntil(1041)},
		{"a person confirms it", story(one, orders(setting("lnx1", "pingd", "1", api.UntilReboot))),
			idle},
		{"each name has its time", story(one, delay("a", 60), sets("lnx2", "a")),
			schedule{dueAt: 1031, all: []api.Dampening{
				{
					Dampen:  api.Dampen{Name: "a", Seconds: 60},
					Waiting: []api.AttributeChange{{Node: "lnx2", Value: "1"}}, DueAt: 1066,
				},
				waiting.all[0],
			}}},
	})
}

func TestDampen_Limits(t *testing.T) {
	full := func(w *world) {
		for i := range maxAttributes {
			w.st.Attributes.dampenings = append(w.st.Attributes.dampenings, &dampening{Name: fmt.Sprint("a", i)})
		}
	}
	checkRules(t, []rule{
		{"the longest delay", orders(Dampen{"a", api.MaxDampening}), webRuns + "; = Success"},
		{"too many names", story(full, orders(Dampen{"b", 1})), webRuns + "; = Failure"},
		{"a known name", story(full, orders(Dampen{"a1", 1})), webRuns + "; = Success"},
		{"no change is no news", story(isStopped, requires([]resource.Condition{{Attribute: "a", Not: true}}),
			orders(Dampen{"a", 1}), timerFires), "web stopped; = Success"},
	})
}
