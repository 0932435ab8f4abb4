package executor_test

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/executor"
)

// doReadiness plays the lines about readiness, and reports whether w is one:
//
//	checked NODE [SERVICE... | space]   a check there ends, and has found that these lack something
//	checking NODE                       its first check is under way
//	reset NODE due | off                its watchdog is about to reset it, or no longer
//	losses                              prints what each node would check, and what its loss would strand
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
