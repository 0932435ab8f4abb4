//go:build linux && (integration || system)

package commandtest

import (
	"strings"
	"testing"
)

// A plan assumes that every start succeeds. That is no reason to wait for a service that was already down.
func TestStandby_BesideAServiceThatIsDown(t *testing.T) {
	t.Parallel()
	c := startThree(t, `<service name="off" autostart="0"/>`,
		`<service name="broken"><script name="broken" file="/fails"/></service>`)
	c.n1.Await("fail", "haobox", "why", "broken")
	c.n1.Await("stopped", "clustat", "-s", "broken")
	c.n1.run(0, "", "node standby n2 --wait 1m", "n2 is on standby and runs no services")
	if !strings.Contains(c.n1.Must("clustat", "-s", "web"), "started") {
		t.Error("web is not running")
	}
}

func TestStandby_ServiceDoesNotStop(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n2.Write("/good", "#!/bin/sh\n[ $1 != stop ]\n")
	for range 2 { // The second time, the plan has nothing to move.
		c.n1.run(1, "", "node standby n2", "n2 is on standby, but web has failed there", "haobox service stop web")
	}
}

func TestStandby_ServiceFailsOnArrival(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n3.Write("/good", "#!/bin/sh\nexit 1\n")
	c.n1.run(1, "", "node standby n2", "n2 is on standby, but web is failed: n3: ", "haobox why web")
}

func TestStandby_WarnsWithShortNames(t *testing.T) {
	t.Parallel()
	c := startThree(t, `<service name="off" autostart="0"/>`,
		`<service name="batch" require="#uname=n2" on_standby="stop"/>`)
	c.n1.Await("started", "clustat", "-s", "batch")
	c.n1.run(1, "n\n", "node standby n2", "no other node may run batch")
}

// Standard input is empty, so a question would fail.
func TestStandby_WarnsAboutQuorum(t *testing.T) {
	t.Parallel()
	const warning = "shutting down n2 and n3 would stop all services, because the others have only 1 of the 2 votes"
	c := startThree(t)
	if out := c.n1.run(0, "", "node standby n3"); out != "n3 is on standby and runs no services.\n" {
		t.Errorf("the first standby prints %q", out)
	}
	c.n1.run(0, "", "node standby n2 --dry-run", warning)
	c.n1.run(0, "", "node standby n2", warning)
	c.n1.Await(warning, "haobox", "status")
}

func TestMaintenance_AcceptsYes(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n1.run(0, "", "cluster maintenance on -y", "mode is on")
	c.n1.run(0, "", "cluster maintenance off --dry-run --yes", "Nothing was done")
	c.n1.run(1, "", "drill web --dry-run", "in maintenance mode", "(requested by ")
	c.n1.run(0, "", "cluster maintenance off --yes", "mode is off")
}
