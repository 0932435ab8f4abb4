package executor

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

func TestWeight(t *testing.T) {
	t.Parallel()
	for attributes, want := range map[string]int{
		``: 1, `priority="0"`: 1, `priority="1"`: 99, `priority="60"`: 40, `priority="100"`: 1, `autostart="0"`: 0,
	} {
		r := newRig(t, 2, web+`<service name="db" domain="only2"/><service name="x" domain="only1" `+attributes+`/>`)
		if one, two := r.proc(1).Weight(), r.proc(2).Weight(); one != 1+want || two != 1 {
			t.Errorf("with %s the nodes weigh %d and %d, want %d and 1", attributes, one, two, 1+want)
		}
	}
}

// A service that is on its way out is no reason to win a fence race.
func TestWeight_WhileItStops(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web)
	r.slow["1: stop web"] = true
	r.ask(1, "disable", "web", 0)
	r.wantState(1, "web stopping on 1")
	if got := r.proc(1).Weight(); got != 0 {
		t.Errorf("the weight is %d, want 0", got)
	}
}

func TestStatus_NodesThatServicesWaitFor(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 5, web+`<service name="db" domain="only2"/>`)
	want := func(when string, names ...string) {
		t.Helper()
		var got []string
		for _, n := range r.proc(2).Status().Nodes {
			if n.Waiting {
				got = append(got, n.Name)
			}
		}
		if !slices.Equal(got, names) {
			t.Errorf("%s: the services wait for %q, want %q", when, got, names)
		}
	}
	r.boot(1, 2, 3, 4)
	want("at the start", "n5")
	r.boot(5)
	want("with all nodes")
	r.fail(1, 3)
	want("after two failures", "n1", "n3")
	r.fence(1)
	want("after fencing", "n3")
	r.fence(3)
	r.tell(4, Shutdown{})
	r.quit(4, cluster.Left)
	want("after an idle node has left")
	r.boot(1)
	r.ask(2, "relocate", "web", 1)
	r.tell(1, Shutdown{Keep: true})
	r.quit(1, cluster.Left)
	want("after a node has left its service running", "n1")
}

func TestReady(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		happens func(*rig)
		want    bool
	}{
		"as a member":    {func(*rig) {}, true},
		"without quorum": {func(r *rig) { r.loseQuorum(1) }, false},
		"between two rings": {func(r *rig) {
			v := r.view().(Engine).Event.(cluster.View)
			v.Transitional = true
			r.tell(1, Engine{v})
		}, false},
	} {
		r := emptyRig(t, 3, web)
		r.boot(1, 2)
		tc.happens(r)
		if r.proc(1).Ready() != tc.want {
			t.Errorf("%s: ready is %t", name, !tc.want)
		}
	}
}

func TestDump(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web+`<service name="db" autostart="0"/>`)
	r.slow["1: stop web"] = true
	r.ask(1, "disable", "web", 0)
	dump := r.proc(1).Dump()
	for _, want := range []string{"config 1 of 1\n", "\nnode 2.", "\nservice service:web stopping owner 1.",
		"\nlocal service:web mayRun true", "running true kill false\n"} {
		if !strings.Contains(dump, want) {
			t.Errorf("want %q in the dump:\n%s", want, dump)
		}
	}
	if dump := New(Options{}).Dump(); !strings.Contains(dump, "config 0 of 0\n") {
		t.Errorf("the dump before the first configuration is:\n%s", dump)
	}
}
