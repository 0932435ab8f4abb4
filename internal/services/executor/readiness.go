package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// The machine keeps checking whether this node could start the services that it may have to take. This file says which
// services those are, and tells the others what is missing (docs/adr/0118).

// ReadinessChecked is the result of such a check. A world that checks first sends one with Checking set.
type ReadinessChecked state.Readiness

func (ReadinessChecked) isEvent() {}

// Config returns the configuration that the services of this node come from, or nil.
func (c *Core) Config() *config.Config {
	if c.conf.current == nil {
		return nil
	}
	return c.conf.current.Config
}

// ServicesToCheck returns the full names of the services whose readiness should be checked now.
func (c *Core) ServicesToCheck() (names []string) {
	for _, r := range c.st.OrderedRecords() {
		if c.mayHaveToTake(r) && !c.busyWith(r) {
			names = append(names, r.Name)
		}
	}
	return names
}

// mayHaveToTake reports whether a failure elsewhere can bring a service to this node. A copy never moves.
func (c *Core) mayHaveToTake(r *state.Record) bool {
	if r == nil || c.conf.tree[r.Name] == nil || r.State == api.ServiceDisabled {
		return false
	}
	p := c.st.PolicyOf(r)
	runsHere := r.Owner == c.self.Node && r.State == api.ServiceStarted
	return !runsHere && p.CopyOf == "" && c.st.Policy.Domain(p.Domain).Allows(c.self.Node)
}

// busyWith reports whether agents or a person may be working on a service here. A check would prove nothing then.
func (c *Core) busyWith(r *state.Record) bool {
	return r.Owner == c.self.Node || c.locals[r.Name].active() || c.st.LeftAlone(r)
}

// takeReadiness takes the result of a check. For a service that could not be checked, the earlier result stays.
func (c *Core) takeReadiness(ev ReadinessChecked) {
	var all []api.Shortfall
	for _, x := range ev.Shortfalls {
		if r := c.st.Records[x.Service]; x.Service == "" || c.mayHaveToTake(r) && !c.busyWith(r) {
			all = append(all, x)
		}
	}
	for _, x := range c.readiness.Shortfalls {
		if r := c.st.Records[x.Service]; c.mayHaveToTake(r) && c.busyWith(r) {
			all = append(all, x)
		}
	}
	next := state.NewReadiness(all)
	next.Checking = ev.Checking
	for _, x := range next.Shortfalls {
		if x.Text != "" && !slices.Contains(c.readiness.Of(x.Service), x) {
			c.log(platform.LevelWarning, x.Service, "%s", x.On(c.opt.Name))
		}
	}
	if len(next.Shortfalls) == 0 && len(c.readiness.Shortfalls) > 0 {
		c.log(platform.LevelNotice, "", "%s no longer lacks anything for the services that it may take", c.opt.Name)
	}
	c.readiness = next
	c.concludeValidations()
}

// concludeValidations answers the validations that wait for a fresh check. validate-all does not see all that a
// node may lack, and an old result must not refuse a move.
func (c *Core) concludeValidations() {
	for _, t := range slices.Clone(c.validation.runs) {
		switch lacks := c.readiness.Of(t.Service); {
		case t.rechecks == 0:
			continue
		case len(lacks) == 0:
			c.answerValidation(t, true, "")
		case t.rechecks == 1:
			c.answerValidation(t, false, state.OneLine(lacks[0].Cause()))
		default:
			t.rechecks--
		}
	}
}

// sendReadiness tells the others what this node lacks, unless the state has that.
func (c *Core) sendReadiness() {
	me := c.me()
	if me != nil && me.Member && c.st.Version >= state.RolesVersion && !me.Readiness.Equal(c.readiness) {
		c.broadcast(c.readiness)
	}
}

// Unready describes what the nodes lack for a service, one sentence for each shortfall.
func (c *Core) Unready(service string) []string {
	if r := c.st.Records[service]; r != nil {
		return c.st.Unready(r)
	}
	return nil
}
