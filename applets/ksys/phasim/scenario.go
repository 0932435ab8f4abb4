// This file has the built-in scenarios for the scripts that keep KSYS available. KSYS is the daemon of IBM VM Recovery
// Manager, called "vmr" in faults. The cluster manager PowerHA runs it in a resource group, "the group", which belongs
// on the group leader: the node that the peer domain (the cluster of IBM's RSCT) has elected.
//
// PowerHA calls four scripts. Their exit status is 0 for success, and otherwise means:
//   - startupmonksys, the check before and after a start: 1 it found no flag file, 2 it found a stale one. Both make
//     PowerHA run the start script.
//   - startksys: 1 this node is not the leader, 4 the leader is unknown.
//   - longrunmonksys, the regular check: 1 this node is not the leader, 2 the daemon is not active, 3 it does not
//     answer, 4 something is unknown.
//   - stopksys never fails in these scenarios.

package phasim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
)

// Scenario is a story with its expected end.
type Scenario struct {
	Name, About string
	// Steps are the faults to inject.
	Steps []ScenarioStep
	// Until is its length in seconds.
	Until int
	// Want are the scripts' calls in order, each as "NODE SCRIPT STATUS". Equal ones in a row count once.
	Want []string
	// Owner is where the group is at the end, "" for nowhere, and Result the
	// final judgement of the command ksysstatus. Its zero value is ksys.HealthOK.
	Owner  string
	Result ksys.Health
}

// ScenarioStep injects the fault What on Node, At seconds after the start. The node "*" stands for all.
type ScenarioStep struct {
	At         int
	Node, What string
}

const (
	n1 = "ksys7001"
	n2 = "ksys7002"
)

// initialCalls is how every scenario begins: the group comes online on the first
// node, which is the group leader.
func initialCalls(more ...string) []string {
	return append([]string{n1 + " startupmonksys 1", n1 + " startksys 0", n1 + " startupmonksys 0",
		n1 + " longrunmonksys 0"}, more...)
}

// failoverCalls is how the group comes online on the second node.
func failoverCalls() []string {
	return []string{n2 + " startupmonksys 1", n2 + " startksys 0", n2 + " startupmonksys 0", n2 + " longrunmonksys 0"}
}

// Scenarios returns the built-in scenarios, which have two nodes. Those about the setup are in the tests of
// phaksyssetup.
func Scenarios() []Scenario {
	return []Scenario{
		{Name: "normal", About: "the group comes online on the group leader and stays", Until: 500,
			Want: initialCalls(), Owner: n1},
		{Name: "daemon-crash", About: "the daemon dies once and is restarted on its node", Until: 800,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "vmr crash"}},
			Want:  initialCalls(n1+" longrunmonksys 2", n1+" stopksys 0", n1+" startksys 0", n1+" longrunmonksys 0"),
			Owner: n1},
		{Name: "daemon-crash-twice", About: "the daemon dies twice; the second time, the monitor restarts it",
			Until: 1000,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "vmr crash"}, {At: 520, Node: n1, What: "vmr crash"}},
			Want:  initialCalls(n1+" longrunmonksys 2", n1+" stopksys 0", n1+" startksys 0", n1+" longrunmonksys 0"),
			Owner: n1},
		{Name: "daemon-hang", About: "the daemon hangs and is restarted on its node", Until: 800,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "vmr hang"}},
			Want:  initialCalls(n1+" longrunmonksys 3", n1+" stopksys 0", n1+" startksys 0", n1+" longrunmonksys 0"),
			Owner: n1},
		{Name: "daemon-busy", About: "the daemon is too busy to answer, and is left alone", Until: 900,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "vmr busy"}},
			Want:  initialCalls(), Owner: n1, Result: ksys.HealthWarn},
		{Name: "node-crash", About: "the node crashes and returns; the group moves and stays there", Until: 1200,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "node reboot 300"}},
			Want:  append(initialCalls(), failoverCalls()...), Owner: n2},
		{Name: "leader-move", About: "group leadership moves without a failure; the group follows", Until: 1200,
			Steps: []ScenarioStep{{At: 300, Node: n1, What: "leader move " + n2}},
			Want: append(
				initialCalls(n1+" longrunmonksys 1", n1+" stopksys 0", n1+" startksys 1", n1+" longrunmonksys 1",
					n1+" stopksys 0"),
				failoverCalls()...),
			Owner: n2},
		{Name: "vm-failure-during-move", About: "the node crashes while it recovers a virtual machine; " +
			"the restart elsewhere resumes it", Until: 900,
			Steps: []ScenarioStep{{At: 330, Node: n1, What: "node reboot 200"}},
			Want:  append(initialCalls(), failoverCalls()...), Owner: n2},
		{Name: "full-disk", About: "the standby takes over although its /var is full, and repairs a hang", Until: 1300,
			Steps: []ScenarioStep{{At: 200, Node: n2, What: "fs full"}, {At: 300, Node: n1, What: "node reboot 200"},
				{At: 600, Node: n2, What: "vmr hang"}},
			Want:  initialCalls(n2+" startupmonksys 0", n2+" longrunmonksys 0"),
			Owner: n2, Result: ksys.HealthWarn},
		{Name: "stuck-stopping", About: "the daemon never leaves stopping", Until: 600,
			Steps: []ScenarioStep{{At: 0, Node: n1, What: "vmr stuck-stopping"}},
			Want:  initialCalls(), Owner: n1, Result: ksys.HealthFail},
		{Name: "stale-flag-after-reboot", About: "a node crashes before the first long-running call; " +
			"its flag file must not count later", Until: 1400,
			Steps: []ScenarioStep{{At: 60, Node: n1, What: "node reboot 120"},
				{At: 700, Node: n2, What: "node reboot 200"}},
			Want: append(
				append([]string{n1 + " startupmonksys 1", n1 + " startksys 0", n1 + " startupmonksys 0"},
					failoverCalls()...),
				n1+" startupmonksys 2", n1+" startksys 0", n1+" startupmonksys 0", n1+" longrunmonksys 0"),
			Owner: n1},
		{Name: "leader-unknown", About: "no node can name the leader; the group stays where it is", Until: 1200,
			Steps: []ScenarioStep{{At: 300, Node: "*", What: "leader unknown"}},
			Want:  initialCalls(n1+" longrunmonksys 4", n1+" stopksys 0", n1+" startksys 4", n1+" longrunmonksys 0"),
			Owner: n1, Result: ksys.HealthUnknown},
		{Name: "split", About: "the peer domain splits; both halves name a leader", Until: 700,
			Steps: []ScenarioStep{{At: 300, Node: "*", What: "split " + n1 + "|" + n2}},
			Want:  initialCalls(), Owner: n1, Result: ksys.HealthFail},
	}
}

// FindScenario returns the scenario of that name.
func FindScenario(name string) (Scenario, error) {
	var names []string
	for _, sc := range Scenarios() {
		if sc.Name == name {
			return sc, nil
		}
		names = append(names, sc.Name)
	}
	return Scenario{}, fmt.Errorf("scenario %q: unknown; there are %s", name, strings.Join(names, ", "))
}

// Prepare schedules the scenario's injections.
func (sc Scenario) Prepare(w *World) error {
	if sc.Name != "" && w.PowerHA.Epoch > 0 {
		return fmt.Errorf("scenario %s: PowerHA has already run here; use a new simulation", sc.Name)
	}
	for _, st := range sc.Steps {
		const noTimeLimit = 0
		injection, err := w.ParseInjection(st.Node, strings.Fields(st.What), time.Duration(st.At)*time.Second,
			noTimeLimit)
		if err != nil {
			return err
		}
		w.Inject(injection)
	}
	return nil
}

// Check compares the calls with the expected ones.
func (sc Scenario) Check(calls []string) error {
	got := slices.Compact(slices.Clone(calls))
	if !slices.Equal(got, sc.Want) {
		return fmt.Errorf("scenario %s: calls\n  %s\nwant\n  %s",
			sc.Name, strings.Join(got, "\n  "), strings.Join(sc.Want, "\n  "))
	}
	return nil
}
