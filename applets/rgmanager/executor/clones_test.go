package executor_test

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
)

// clones are the resources of instances in a scenario, by "RESOURCE NODE".
type clones struct {
	// status is what a check gives. A resource without an entry is not running.
	status map[string]int
	// follows has the primary of each standby.
	follows map[string]string
	// stalled has the nodes whose replication stands still.
	stalled map[string]bool
	// settings are those on the disk of each node, and full has the nodes that cannot write them.
	settings map[string][]state.Setting
	full     map[string]bool
	disks    map[string]*disk // data_test.go
	// cost counts the actions, messages and saves of each node.
	cost map[string]int
}

func newClones() clones {
	return clones{map[string]int{}, map[string]string{}, map[string]bool{}, map[string][]state.Setting{},
		map[string]bool{}, map[string]*disk{}, map[string]int{}}
}

// powerOff ends all resources of a node.
func (c clones) powerOff(node string) {
	for key := range c.status {
		if strings.HasSuffix(key, " "+node) {
			delete(c.status, key)
			delete(c.follows, key)
		}
	}
}

// doClones plays the lines that are about instances, and reports whether it was one:
//
//	set NODE NAME VALUE|- [forever]    an attribute; - deletes it
//	promote SERVICE NODE [accept-loss]
//	stall NODE | flow NODE             the replication to that node
//	rogue RESOURCE on NODE             somebody promotes it by hand
//	demote RESOURCE on NODE            or demotes it
//	full NODE                          its settings cannot be written
//	waits                              what the services wait for, and their data
//	remedies                           what "haobox status" advises for the services that wait
func (p *play) doClones(w []string) bool {
	switch w[0] {
	case "set":
		var q state.SetAttribute
		q.Attribute = api.Attribute{Node: w[1], Name: w[2], Value: w[3], Lifetime: api.UntilReboot}
		if q.Delete = w[3] == "-"; len(w) > 4 {
			q.Lifetime = api.Forever
		}
		p.any().Submit(q, func(r executor.Reply) {
			if r.Result != api.ResultOK {
				p.any().answered(r)
			}
		})
	case "promote":
		a := p.any()
		a.Submit(state.Promote{Service: a.Core().FullName(w[1]), Node: p.id(w[2]), AcceptLoss: len(w) > 3}, a.answered)
	case "stall", "flow":
		p.clones.stalled[w[1]] = w[0] == "stall"
	case "rogue":
		p.clones.status[w[1]+" "+w[3]] = resource.ExitPromoted
	case "demote":
		p.clones.status[w[1]+" "+w[3]] = 0
	case "full":
		p.clones.full[w[1]] = true
	case "remedies":
		status := api.Status{Quorate: true, Services: p.any().Core().Report().Services}
		for _, row := range statuspage.Judge(statuspage.Facts{Status: &status}).Services {
			if row.Remedy != "" {
				fmt.Fprintf(&p.out, "    %s (%v): %s\n", row.Name, row.Level.Grade(), row.Remedy)
			}
		}
	case "observe":
		for _, o := range p.procs[w[1]].Core().ObserveAll() {
			fmt.Fprintf(&p.out, "    %s: %s %v %q\n", o.Service, o.Condition, o.Nodes, o.Cause)
		}
	case "waits":
		for _, s := range p.any().Core().Report().Services {
			if alone, _ := p.any().Core().ReportOn(s.Name); !reflect.DeepEqual(alone, s) {
				fmt.Fprintf(&p.out, "    ReportOn has %+v, but Report %+v\n", alone, s)
			}
			if s.Wait.Text != "" {
				fmt.Fprintf(&p.out, "    %s (%s %s): %s\n", s.Name, s.Wait.For, s.Wait.On, s.Wait.Text)
			}
			if s.Replication != nil {
				fmt.Fprintf(&p.out, "    %s: %s\n", s.Name, describe(s.Replication))
			}
		}
	default:
		return false
	}
	return true
}

// runInstance plays an agent of an instance, of which the scenario expects exit. It returns the real result, and what
// to tell.
func (a *actor) runInstance(call resource.Call, exit int) (end executor.AgentEnded, detail string) {
	c, id, facts := a.p.clones, call.Node.ID(), call.Instance
	key := id + " " + a.name
	streams := func(node string) bool { return c.follows[id+" "+node] == a.name && !c.stalled[node] }
	end.Exit = exit
	switch call.Action {
	case "start", resource.ActionDemote:
		if exit == 0 {
			c.status[key], c.follows[key] = 0, ""
		}
	case "stop":
		if exit == 0 {
			delete(c.status, key)
			delete(c.follows, key)
		}
	case "status":
		if status, runs := c.status[key]; exit == 0 && runs {
			end.Exit = status
		} else if exit == 0 {
			end.Exit = resource.ExitNotRunning
		}
	case resource.ActionPromote:
		c.status[key], c.follows[key], detail = resource.ExitPromoted, "", facts.SyncStandby // also if it fails
		for _, other := range a.p.names {
			if other != a.name && c.status[id+" "+other] == resource.ExitPromoted && facts.PromotedMax == 1 {
				detail += " WHILE " + other + " IS PROMOTED"
			}
		}
	case resource.ActionFollow:
		if detail = facts.Primary; exit == 0 {
			c.follows[key] = facts.Primary
		}
	case resource.ActionFollowers:
		for _, node := range a.p.names {
			if streams(node) {
				end.Report.Followers = append(end.Report.Followers, resource.Follower{Node: node})
			}
		}
	case resource.ActionSync:
		if detail = facts.SyncStandby; detail != "" && !streams(detail) {
			end.Exit = 1
		}
	case resource.ActionNotify:
		n := facts.Notice
		detail = fmt.Sprintf("%s-%s promoted=%v demote=%v stop=%v start=%v promote=%v",
			map[bool]string{false: "pre", true: "post"}[n.Post], n.Operation, n.Promoted, n.Demote, n.Stop, n.Start,
			n.Promote)
	}
	if call.Node.Synchronous() {
		detail = a.runData(call, &end, detail)
	}
	return end, detail
}
