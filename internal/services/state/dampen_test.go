package state

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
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
	if err != nil || !bytes.Equal(s.Snapshot(), w.st.Snapshot()) || s.Attributes.DueAt() != w.now+31 ||
		fmt.Sprint(s.Attributes.Dampenings()[0].Waiting) != "[{lnx1 0 false} {lnx2  true}]" {
		t.Errorf("%v, %v", s.Attributes.Dampenings(), err)
	}
	for _, q := range []Dampen{{"a b", 1}, {"a", -1}, {"a", api.MaxDampening + 1}} {
		if got := s.Attributes.dampen(q); got != api.ResultInvalid {
			t.Errorf("%+v: %v", q, got)
		}
	}
}
