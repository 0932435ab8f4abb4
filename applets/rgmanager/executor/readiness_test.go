package executor_test

import (
	"fmt"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
)

// doReadiness plays the lines about readiness, and reports whether w is one:
//
//	checked NODE [SERVICE... | space]   a check there ends, and has found that these lack something
//	checking NODE                       its first check is under way
//	reset NODE due | off                its watchdog is about to reset it, or no longer
//	losses                              prints what each node would check, and what its loss would strand
//	whatif node|leave|standby NODE...   prints the forecast for that departure
//	stalls                              prints for whose fencing commits wait, as status says it
func (p *play) doReadiness(w []string) bool {
	switch w[0] {
	case "checked":
		var found []api.Shortfall
		for _, service := range w[2:] {
			x := api.Shortfall{Service: service, Resource: "script:s", Text: "it is missing"}
			if service == "space" {
				x = api.Shortfall{Text: "the disk is full"}
			}
			found = append(found, x)
		}
		p.procs[w[1]].Step(executor.ReadinessChecked{Shortfalls: found})
	case "checking":
		p.procs[w[1]].Step(executor.ReadinessChecked{Checking: true})
	case "reset":
		p.procs[w[1]].Step(executor.ResetDue(w[2] == "due"))
	case "whatif":
		f := p.any().Core().DepartNow(whatif.Departure{Kind: whatif.Kind(w[1]), Nodes: w[2:]})
		fmt.Fprintf(&p.out, "    %q; gap: %q\n", f.Effects, whatif.Answer{Gaps: f.Gaps}.Why())
	case "stalls":
		status := api.Status{Quorate: true, Services: p.any().Core().Report().Services}
		for name := range p.procs {
			status.Nodes = append(status.Nodes, api.Node{ID: p.id(name), Name: name, Online: true})
		}
		for _, x := range statuspage.Judge(statuspage.Facts{Status: &status}).Problems {
			if x.Kind == resource.ProblemCommitsWait {
				fmt.Fprintf(&p.out, "    %s\n", x.Text)
			}
		}
	case "losses":
		for _, n := range p.any().Core().Report().Nodes {
			if a := p.procs[n.Name]; a != nil {
				fmt.Fprintf(&p.out, "    %s checks %v; its loss: %q\n", n.Name, a.Core().ServicesToCheck(),
					p.any().Core().GapOfLoss(n.Name))
			}
		}
	default:
		return false
	}
	return true
}
