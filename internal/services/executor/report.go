package executor

import (
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// The replicated state says who is responsible for a service, which is not always what
// the service does. This file says what people are shown (docs/adr/0063). It decides nothing.

// Report is Status for people and their programs. A service is started only if it is
// thought to run; one whose node is out of reach is "recovering". Services say what they
// wait for, and nodes which service their loss would strand.
func (c *Core) Report() Status {
	s, st := c.st, c.Status()
	st.Eldest = c.eldest()
	l := s.loads()
	for i := range st.Services {
		g := &st.Services[i]
		r := s.records[g.Name]
		g.Wait, g.State = c.wait(r, &l), c.shown(r)
		g.StateText = g.State.String()
		if g.State == api.ServiceStopped && g.Owner != 0 {
			g.LastOwner, g.LastOwnerName, g.Owner, g.OwnerName = g.Owner, g.OwnerName, 0, ""
		}
	}
	for i, n := range s.nodes {
		st.Nodes[i].Joining, st.Nodes[i].Strands = n.Member && !n.Joined, s.strands(n, l)
	}
	return st
}

// hasQuorum is quorate without the doubt between two rings.
func (c *Core) hasQuorum() bool { return c.engine.quorum.Quorate && !c.engine.lost }

// away reports whether corosync has lost a node, or fenced has proven it off.
func (c *Core) away(id cluster.NodeID) bool {
	_, off := c.succession.off[id]
	return off || !slices.Contains(c.engine.members, id)
}

// shown returns the state that is true of a service, as far as this node can tell.
func (c *Core) shown(r *record) api.ServiceState {
	n, l := c.st.node(r.Owner), c.locals[r.Name]
	switch {
	case n == nil || c.hasQuorum() && !c.away(n.ID) && !c.st.ownerLost(r):
		return r.State
	case n.ID == c.self.Node && (l == nil || !l.mayRun):
		return api.ServiceStopped
	case n.ID == c.self.Node && !l.started:
		return api.ServiceStopping
	case n.ID == c.self.Node:
		return r.State
	case c.hasQuorum() && !c.away(n.ID) && n.Known && !(n.Member && n.Instance == r.Instance):
		return r.State // only its rgmanager has ended, and services outlive that
	}
	return api.ServiceRecovering
}

// wait returns what a service waits for.
func (c *Core) wait(r *record, l *load) api.Wait {
	s := c.st
	switch {
	case r.Owner == 0 && (r.State == api.ServiceDisabled || r.State == api.ServiceFailed):
		return api.Wait{}
	case !c.hasQuorum():
		return api.Wait{api.WaitForQuorum, "", "waits for quorum"}
	case r.Owner != 0 && (c.away(r.Owner) || s.ownerLost(r)):
		return c.waitForOwner(r)
	case r.waitsForHeir():
		return c.waitForHeir(r)
	case r.Task == noTask && r.Owner == 0:
		return c.waitToStart(r, l)
	}
	for _, id := range r.Look {
		if !s.node(id).alive() {
			return c.waitForNode(api.WaitForOwner, id)
		}
	}
	return c.waitForAgent(r)
}

// waitForOwner also names the heir. Only that node knows of its takeover until the cluster has noticed.
func (c *Core) waitForOwner(r *record) api.Wait {
	w := c.waitForNode(api.WaitForOwner, r.Owner)
	switch _, off := c.succession.off[r.Owner]; {
	case c.takingOver(r.Name) && c.locals[r.Name].started:
		w.Text += "; its heir " + c.st.nodeName(c.self.Node) + " runs it already"
	case off && r.Heir != 0 && r.Heir != c.self.Node:
		w.Text += "; its heir " + c.st.nodeName(r.Heir) + " may run it already"
	}
	return w
}

func (c *Core) waitForNode(why api.Obstacle, id cluster.NodeID) api.Wait {
	name := c.st.nodeName(id)
	switch {
	case !slices.Contains(c.engine.members, id):
		return api.Wait{why, name, whyOwnerGone(name)}
	case c.away(id):
		return api.Wait{why, name, "waits until the cluster has noticed that " + name + " is off"}
	}
	return api.Wait{why, name, "waits until rgmanager on " + name + " has joined"}
}

func whyOwnerGone(name string) string { return "waits until " + name + " is known to be off" }

func (s *state) whyNeeds(r *record) string {
	return "needs " + s.pol(r).Depend + ", which is not started"
}

func (c *Core) waitForHeir(r *record) api.Wait {
	s := c.st
	heir := s.nodeName(r.Heir)
	if s.node(r.Heir).alive() || s.node(r.Testator).alive() && s.dismissible(r) {
		return api.Wait{api.WaitForLease, heir,
			"waits until its heir " + heir + " has answered, or its lease has run out"}
	}
	w := c.waitForNode(api.WaitForNode, r.Heir)
	w.Text += ", because that node is its heir"
	return w
}

// waitToStart asks what considerWith asks, in the same order.
func (c *Core) waitToStart(r *record, l *load) api.Wait {
	s := c.st
	switch unknown := s.unknownNodes(); {
	case s.disarmed != 0:
		return api.Wait{api.WaitForArming, "", "waits until the cluster is armed"}
	case s.frozen(r):
		return api.Wait{api.WaitForThaw, "", "waits until it is unfrozen"}
	case s.locked:
		return api.Wait{api.WaitForUnlock, "", "waits until services are unlocked"}
	case !r.Known && len(unknown) > 0:
		return c.waitForNode(api.WaitForNode, unknown[0])
	case !s.canDepend(r):
		return api.Wait{api.WaitForDependency, s.pol(r).Depend, s.whyNeeds(r)}
	}
	switch best, all := s.candidates(r, l); {
	case best == 0:
		return s.waitForPlace(r, all)
	case r.RetryAt == 0: // a person has stopped it
		return api.Wait{}
	case r.Transition == 0:
		return api.Wait{api.WaitForConfig, "", "waits until its failover domain has the new configuration"}
	}
	return api.Wait{api.WaitForRetry, "", "no node could start it, and it is tried again every minute"}
}

// waitForPlace names the node that is the easiest to make fit, among those that the failover domain allows.
func (s *state) waitForPlace(r *record, all []scheduler.Candidate) api.Wait {
	w, verdicts := api.Wait{For: api.WaitForDomain}, []string{}
	for _, x := range all {
		if s.rank(r, []cluster.NodeID{x.Node}).Score(x.Node) == 0 {
			continue
		}
		name := s.nodeName(x.Node)
		verdicts = append(verdicts, name+": "+x.Verdict.String())
		switch {
		case w.For == api.WaitForStandby:
		case x.Verdict == scheduler.OnStandby:
			w.For, w.On = api.WaitForStandby, name
		case x.Verdict == scheduler.OtherConfig:
			w.For, w.On = api.WaitForConfig, name
		case x.Occupied():
			w.For, w.On = api.WaitForExclusive, name
		case w.On == "":
			w.On = name
		}
	}
	if len(verdicts) < len(all) {
		verdicts = append(verdicts, "the others: "+scheduler.NotInDomain.String())
	}
	w.Text = "no node may run it (" + strings.Join(verdicts, "; ") + ")"
	return w
}

// waitForAgent names the agent if it runs on this node.
func (c *Core) waitForAgent(r *record) api.Wait {
	l, self := c.locals[r.Name], c.st.nodeName(c.self.Node)
	if l != nil && l.job != nil && len(l.job.runs) > 0 && (l.job.why == forTask || l.job.why == forUpdate) {
		step := l.job.runs[0].step
		if giver := c.giver(step.Node); giver != nil && l.job.runs[0].awaits {
			return api.Wait{api.WaitForResource, giver.name,
				"waits until " + giver.name + " has stopped " + step.Node.ID()}
		}
		if l.job.why == forUpdate {
			return api.Wait{api.WaitForAgent, self,
				"changes over to the new configuration, and waits for the " + step.Action + " of " + step.Node.ID()}
		}
		return api.Wait{api.WaitForAgent, self,
			"waits for the " + step.Action + " of " + step.Node.ID() + " on " + self}
	}
	switch {
	case len(r.Look) > 0:
		return api.Wait{api.WaitForAgent, c.st.nodeName(r.Look[0]), "is being looked for on " + c.st.names(r.Look)}
	case r.Task != noTask:
		return api.Wait{api.WaitForAgent, c.st.nodeName(r.Owner), "waits for its agents on " + c.st.nodeName(r.Owner)}
	case l != nil && l.started && l.unchecked != "":
		return api.Wait{api.WaitForCheck, self, "cannot check " + l.unchecked + ": " + shortReason}
	}
	return api.Wait{}
}

// strands says which service would stay down if a node failed now and was fenced, or returns "".
// It places the services as evaluate would.
func (s *state) strands(lost *node, now load) string {
	for _, n := range s.nodes {
		if n != lost && n.alive() && n.Leaving {
			return n.Name + " is shutting down" // and its votes may go with it
		}
	}
	if now.running[lost.ID] == 0 {
		return ""
	}
	if unknown := s.unknownNodes(); len(unknown) > 0 {
		return "its services would wait for " + s.names(unknown)
	}
	without := *s
	without.nodes = slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == lost })
	l := load{maps.Clone(now.running), maps.Clone(now.exclusive)}
	for _, r := range s.ordered() {
		switch {
		case r.Owner == 0 && r.State == api.ServiceStopped && !s.frozen(r):
			without.chooseHeir(r, &l) // it would start too, and may take the place of an exclusive one
		case r.Owner != lost.ID || r.Removed:
		case s.frozen(r):
			return r.Name + " is frozen"
		case !s.canDepend(r):
			return r.Name + " " + s.whyNeeds(r)
		case without.chooseHeir(r, &l) == 0:
			return "no other node may run " + r.Name
		}
	}
	return ""
}

// eldest reports whether this node has been a working member for longer than all others.
// Joins have an agreed order, so one node of the quorate part is.
func (c *Core) eldest() bool {
	return c.join.phase == phaseReady && !slices.ContainsFunc(c.join.elders, func(e node) bool {
		n := c.st.node(e.ID)
		return n.alive() && n.Instance == e.Instance && n.Life == e.Life
	})
}

// others returns the working members but one.
func (s *state) others(but cluster.NodeID) (out []node) {
	for _, n := range s.nodes {
		if n.alive() && n.ID != but {
			out = append(out, *n)
		}
	}
	return out
}
