package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const dns = "service:dns"

// instances adds the service dns, of which so many instances are to run. It returns its instances by node. Those on
// the nodes up to started run.
func (w *world) instances(number int, started cluster.NodeID) (all [4]*Record) {
	for id := cluster.NodeID(1); id <= 3; id++ {
		owner := id
		if id > started {
			owner = 0
		}
		all[id] = w.add("dns@"+w.st.NodeName(id), owner,
			ServicePolicy{Autostart: true, Relations: Relations{InstanceOf: dns, InstanceOn: id, Instances: number}})
	}
	return all
}

// withDNS adds a service on a node that must run with dns, or only prefers to.
func (w *world) withDNS(id cluster.NodeID, must bool) {
	c := []resource.Condition{{Service: dns}}
	p := Relations{Constraints: resource.Constraints{Prefer: c}}
	if must {
		p = Relations{Constraints: resource.Constraints{Require: c}}
	}
	w.add("user-"+w.st.NodeName(id), id, ServicePolicy{Relations: p})
}

func TestInstance_WhichIsStopped(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   func(w *world, x [4]*Record)
		want cluster.NodeID
	}{
		{"the last", func(*world, [4]*Record) {}, 3},
		{"the last that nobody needs", func(w *world, _ [4]*Record) { w.withDNS(3, true) }, 2},
		{"a preference is not a requirement", func(w *world, _ [4]*Record) { w.withDNS(3, false) }, 3},
		{"all are needed", func(w *world, _ [4]*Record) {
			for _, n := range w.st.Nodes {
				w.withDNS(n.ID, true)
			}
		}, 3},
		{"one is stopping", func(_ *world, x [4]*Record) { x[1].Task = record.TaskStop }, 0},
		{"one is lost", func(_ *world, x [4]*Record) { x[1].OwnerInstance++ }, 0},
	} {
		w := newWorld(t)
		x := w.instances(2, 3)
		c.do(w, x)
		for _, r := range x[1:] {
			if got := w.st.Clones.lastOfMany(r); got != (r.Owner == c.want) {
				t.Errorf("%s: %s is to stop: %t", c.name, r.Name, got)
			}
		}
	}
}

func TestInstance_WhichIsStarted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   func(w *world, x [4]*Record)
		want cluster.NodeID
	}{
		{"the best", func(w *world, x [4]*Record) { x[3].RetryAt = w.st.now }, 3},
		{"a person has stopped it", func(_ *world, x [4]*Record) { x[3].StoppedByHand = true }, 2},
		{"it has just failed", func(w *world, x [4]*Record) { x[3].RetryAt = w.st.now + 1 }, 2},
		{"the caller never waits", func(_ *world, x [4]*Record) {
			x[2].StoppedByHand, x[3].StoppedByHand = true, true
		}, 2},
		{"a failed stop", func(_ *world, x [4]*Record) { x[1].State, x[1].StopFailedOn = api.ServiceFailed, 1 }, 0},
	} {
		w := newWorld(t)
		x := w.instances(1, 0)
		c.do(w, x)
		w.recount()
		w.st.lifecycle.startBestInstances(x[2])
		if got := x[1].Owner + x[2].Owner + x[3].Owner; got != c.want {
			t.Errorf("%s: %s", c.name, w)
		}
	}
}

func TestInstance_Enable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		number int
		target cluster.NodeID
		do     func(w *world, r *Record)
		want   api.Result
		owner  cluster.NodeID
	}{
		{"on its node", 3, 2, func(_ *world, r *Record) { r.Tried = []cluster.NodeID{2} }, 0, 2},
		{"on another node", 3, 3, func(*world, *Record) {}, api.ResultInvalid, 0},
		{"its node is away", 3, 0, func(w *world, _ *Record) { w.st.Node(2).Joined = false }, api.ResultNoNode, 0},
		{"enough run", 1, 0, func(*world, *Record) {}, api.ResultNotRunnable, 0},
		{"it needs a service of another node", 3, 0, func(w *world, r *Record) {
			w.st.PolicyOf(r).Require = []resource.Condition{{Service: w.web.Name}}
		}, api.ResultDepend, 0},
	} {
		w := newWorld(t)
		r := w.instances(c.number, 1)[2]
		r.StoppedByHand = c.want != api.ResultInvalid
		c.do(w, r)
		w.recount()
		got, _ := w.st.requests.enableInstance(r, record.Pending{}, c.target)
		if got != c.want || r.Owner != c.owner ||
			r.StoppedByHand {
			t.Errorf("%s: %v, on %d, resting: %t", c.name, got, r.Owner, r.StoppedByHand)
		}
	}
}

func TestInstance_RunsElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.instances(resource.AllInstances, 2)
	if !w.st.Placer.runsElsewhere(x[1]) {
		t.Error("the instance on node 2 does not count")
	}
	x[2].OwnerInstance++
	if w.st.Placer.runsElsewhere(x[1]) {
		t.Error("a lost instance counts")
	}
	x[2].OwnerInstance, x[2].State = 2, api.ServiceStopping
	if w.st.Placer.runsElsewhere(x[1]) {
		t.Error("an instance that stops counts")
	}
}

func TestInstance_OnStandby(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.instances(resource.AllInstances, 2)
	w.standby(1, 2)
	w.withDNS(2, true)
	if !w.st.Clones.idlesOnStandbyNode(x[1]) || w.st.Clones.idlesOnStandbyNode(x[2]) ||
		w.st.Clones.idlesOnStandbyNode(w.web) {
		t.Error("only an instance that no service needs is stopped")
	}
}

// A role that is on every node could be promoted unseen on one that is not known.
func TestInstance_RoleWaitsForUnknownNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := w.instances(resource.AllInstances, 0)[1]
	r.LocationKnown, w.st.Node(3).ServicesKnown = false, false
	if w.st.Clones.MayRunUnseen(r) {
		t.Error("an instance waits")
	}
	w.st.PolicyOf(r).Roles = []Role{{Of: "service:data"}}
	if !w.st.Clones.MayRunUnseen(r) {
		t.Error("a role does not wait")
	}
}

// Web has been replaced by an instance.
func TestInstance_FormerSelf(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.configure(2,
		ServicePolicy{Name: "service:web@lnx2", Relations: Relations{InstanceOf: w.web.Name, InstanceOn: 2}})
	if w.st.Clones.formerSelf(w.web) != nil {
		t.Error("web waits for itself")
	}
	w.stopped()
	if w.st.Clones.formerSelf(w.st.OrderedRecords()[0]) != nil {
		t.Error("the instance waits for what has stopped")
	}
}
