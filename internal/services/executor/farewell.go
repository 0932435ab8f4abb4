package executor

import "github.com/haobox/haobox/internal/config/resource"

// A node without quorum cannot hand its services over, and a node that leaves in order is
// not fenced. So its last message says which services do not run there.

// farewellVersion is the first version of the protocol with that message.
const farewellVersion = 4

// farewellMsg is the body of cmdFarewell: the names of services.
type farewellMsg []string

func (m farewellMsg) encode(s stamp) []byte {
	w := newWriter(cmdFarewell, s)
	w.texts(m)
	return w.Bytes()
}

func decodeFarewell(r *reader) (farewellMsg, error) { return r.texts(), r.End() }

// Answerable reports whether other nodes must assume that a service runs on this one.
func (c *Core) Answerable() bool {
	return c.st.version >= farewellVersion && c.current() && !c.st.leftIsEnough(&node{ID: c.self.Node})
}

// sayFarewell sends the last message of this process, and reports whether it may leave.
// It first stops what may have come here unnoticed: a guest, or anything before the first join.
func (c *Core) sayFarewell() bool {
	if c.shutdown.keep || c.engine.lost || c.conf.current == nil || !c.Answerable() {
		return true
	}
	var m farewellMsg
	busy := false
	for _, r := range c.st.ordered() {
		l := c.locals[r.Name]
		if r.Owner != c.self.Node && r.Heir != c.self.Node || l == nil || l.node == nil || l.mayRun {
			continue
		}
		sure := c.join.initialized && !l.node.KeepOnAdd()
		if !sure && !l.swept && l.job == nil && !c.shutdown.alone {
			c.begin(l, resource.Stop, forFarewell, noTask, "")
		}
		if sure || l.swept && !l.stuck {
			m = append(m, r.Name)
		} else if l.job != nil && !c.shutdown.alone {
			busy = true
		}
	}
	if !busy && len(m) > 0 {
		c.command("", m.encode(c.stamp()))
	}
	return !busy
}

// applyFarewell frees the services that a leaving node does not run.
func (s *state) applyFarewell(m farewellMsg) {
	n := s.sender()
	if n == nil {
		return
	}
	n.Leaving, s.cause = true, "node "+n.Name+" leaves"
	for _, name := range m {
		r := s.records[name]
		if r != nil && r.Heir == n.ID {
			r.will = will{}
		}
		if r != nil && r.Owner == n.ID {
			s.ownerStopped(r, "no longer runs on "+n.Name)
		}
	}
	s.evaluate(n.ID, false)
}
