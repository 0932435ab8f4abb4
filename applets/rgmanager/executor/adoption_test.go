package executor_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// found is what Pacemaker has left in a scenario. All resources are then in clones.status.
type found struct{ attributes []api.Attribute }

// doAdoption plays the lines that are about an adoption, and reports whether it was one:
//
//	adoption                         all nodes have the files of "haobox config import --adopt"
//	runs NODE RESOURCE... | gone NODE RESOURCE...   somebody else has started or stopped them
//	saved NODE NAME VALUE            an attribute of Pacemaker
//	alone NODE                       what that node leaves alone
func (p *play) doAdoption(w []string) bool {
	switch w[0] {
	case "adoption":
		p.found = &found{}
		for _, name := range p.names {
			p.clones.settings[name] = []state.Setting{
				{What: state.SettingMaintenance, On: true, MadeAt: 1, Until: api.AdoptionEnd, By: "adoption"},
			}
		}
	case "runs", "gone":
		for _, id := range w[2:] {
			p.clones.status[id+" "+w[1]] = 0
			if w[0] == "gone" {
				delete(p.clones.status, id+" "+w[1])
			}
		}
	case "saved":
		p.found.attributes = append(p.found.attributes,
			api.Attribute{Node: w[1], Name: w[2], Value: w[3], Lifetime: api.UntilReboot})
	case "alone":
		for _, s := range p.procs[w[1]].Core().Report().Services {
			if s.Wait.For == api.WaitForCleanup {
				fmt.Fprintf(&p.out, "    %s %s\n", s.Name, s.Wait.Text)
			}
		}
	default:
		return false
	}
	return true
}

// runFound plays an agent that remembers where its resource runs. After an adoption, no resource may start while it
// runs elsewhere. Without one, only probes use that memory.
func (a *actor) runFound(call resource.Call) (exit int) {
	id, status := call.Node.ID(), a.p.clones.status
	runsOn := func(node string) bool {
		_, runs := status[id+" "+node]
		return runs
	}
	switch {
	case strings.HasPrefix(id, "service:"), a.p.found == nil && strings.HasPrefix(id, "vm:"):
		return 0
	case call.Action == "start":
		elsewhere := slices.ContainsFunc(a.p.names, func(node string) bool { return node != a.name && runsOn(node) })
		if elsewhere && a.p.found != nil {
			a.p.t.Errorf("safety rule: %s starts on %s while it runs on another node", id, a.name)
		}
		status[id+" "+a.name] = 0
	case call.Action == "stop":
		delete(status, id+" "+a.name)
	case call.Action == "status" && !runsOn(a.name) && (call.Probe || a.p.found != nil):
		return resource.ExitNotRunning
	}
	return 0
}
