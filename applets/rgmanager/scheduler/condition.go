// This file has the scheduler's rules for conditions, such as "runs with service:db", which a service requires or
// prefers. Each rule narrows down the candidate nodes in out, by the Rating that was computed for each of them. A rule
// that ranks keeps the best candidates, and gives the others the verdict that it names.

package scheduler

// refuseUnmet refuses the nodes where a required condition is false, and notes the number of that condition. It also
// refuses those that are ruled out because another service would have to give way there.
func refuseUnmet(p *planner, _ *Service, out *Placement) {
	for rating, c := range p.rated(out) {
		switch {
		case rating.Unmet != 0:
			c.refuse(ConditionFalse)
			c.Condition = rating.Unmet
		case rating.Crowded:
			c.refuse(MustGiveWay)
		}
	}
}

// rankByPrefer keeps the nodes where the preferred conditions hold. An earlier condition outweighs all later ones.
func rankByPrefer(p *planner, _ *Service, out *Placement) {
	p.keepPreferred(out, LessPreferred, func(r *Rating) uint32 { return r.Prefer })
}

// rankByPreferAtStart does the same for the conditions that count only at a start, and never move a running service.
func rankByPreferAtStart(p *planner, _ *Service, out *Placement) {
	p.keepPreferred(out, LessPreferredAtStart, func(r *Rating) uint32 { return r.PreferAtStart })
}

// rankByDependents keeps the nodes that best suit the other services whose conditions name this one.
func rankByDependents(p *planner, _ *Service, out *Placement) {
	p.keepBest(out, WorseForOthers, func(r *Rating) int64 { return int64(r.Dependents) })
}
