package executor

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// lacking returns the result of a check that has found one thing missing for web.
func lacking(text string) ReadinessChecked {
	return ReadinessChecked{Shortfalls: []api.Shortfall{{Service: "service:web", Text: text}}}
}

// While somebody works on a service, the earlier result stays. There is none for one that cannot come here.
func TestReadiness_WhichResultCounts(t *testing.T) {
	t.Parallel()
	const name = "service:web"
	for i, tc := range []struct {
		change func(*Core)
		want   string
	}{
		{func(*Core) {}, "new"},
		{func(c *Core) { c.st.Records[name].Owner, c.st.Records[name].State = 2, api.ServiceStarting }, "old"},
		{func(c *Core) { c.services.get(name).BeginStart() }, "old"},
		{func(c *Core) { c.st.Records[name].Flags = api.FlagFrozen }, "old"},
		{func(c *Core) { c.st.Records[name].Owner = 2 }, ""},
		{func(c *Core) { c.st.Records[name].State = api.ServiceDisabled }, ""},
		{func(c *Core) { c.st.PolicyOf(c.st.Records[name]).Domain = "only1" }, ""},
		{func(c *Core) { c.st.PolicyOf(c.st.Records[name]).InstanceOf = "service:x" }, ""},
		{func(c *Core) { delete(c.st.Records, name) }, ""},
		{func(c *Core) { delete(c.conf.tree, name) }, ""},
	} {
		c, got := newRig(t, 2, web).proc(2).Core, ""
		c.readiness.takeCheck(lacking("old"))
		tc.change(c)
		c.readiness.takeCheck(lacking("new"))
		for _, x := range c.readiness.own.Shortfalls {
			got += x.Text
		}
		if got != tc.want || c.Lacks() != (got != "") {
			t.Errorf("row %d: it lacks %q (%t), want %q", i, got, c.Lacks(), tc.want)
		}
	}
}

func TestReadiness_EachChangeIsToldOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web)
	r.send(2, ResetDue(true))
	r.send(2, ReadinessChecked{Checking: true, Firewall: api.Firewall{Running: true}})
	if got := r.proc(1).st.Node(2).Readiness; !got.ResetDue || !got.Checking || !got.Firewall.Running {
		t.Errorf("node 1 knows %+v", got)
	}
	r.send(2, ResetDue(false))
	r.wantLog(1, "until its watchdog has reset it")
	r.log = nil
	for _, text := range []string{"", "no file", "no file"} {
		r.send(2, lacking(text))
	}
	r.wantLog(1, "\n")
	r.wantLog(1, "no file")
	r.ask(1, "relocate", "web", 2)
	r.send(2, ReadinessChecked{})
	r.wantLog(1, "is ready to run its services again")
}

func TestReadiness_OnlyAMemberTells(t *testing.T) {
	t.Parallel()
	for i, leave := range []func(*Core){
		func(c *Core) { c.me().Member = false }, func(c *Core) { c.self.Node = 9 },
	} {
		c := newRig(t, 1, web).proc(1).Core
		leave(c)
		c.readiness.own.Checking, c.out = true, nil
		c.readiness.send()
		if c.sent() != nil {
			t.Errorf("row %d: it sends %v", i, c.sent())
		}
	}
}

func TestPortsToCheck(t *testing.T) {
	t.Parallel()
	c := newRig(t, 3, web+twoAgents+`<service name="x" domain="only1"/><vm name="guest"/>`).proc(2).Core
	for name, w := range c.st.Records {
		c.st.PolicyOf(w).Health.Port = 443
		if name == "service:web" {
			w.HealthCheck.Report.Ports = []uint16{80}
		}
	}
	want := func(listens bool, access api.PortAccess) {
		t.Helper()
		got := c.PortsToCheck()
		for _, x := range []ServicePort{
			{"service:web", 80, true, access}, {"service:web", 443, false, access}, {"service:data", 443, listens, ""},
		} {
			if len(got) != 3 || !slices.Contains(got, x) {
				t.Errorf("got %v, want three with %v", got, x)
			}
		}
	}
	want(false, api.PortOpen)
	c.st.RecordOn("service:data", 2).HealthCheck.Report.Ports = []uint16{443}
	n := c.st.Node(1)
	n.Readiness.Checking = true
	want(true, "")
	n.Readiness.Checking, n.Member = false, false
	want(true, "")
}
