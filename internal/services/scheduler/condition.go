package scheduler

// refuseUnmet refuses the nodes where a required condition is false.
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

// rankByPrefer leaves the nodes where the earliest preferred conditions hold.
func rankByPrefer(p *planner, _ *Service, out *Placement) {
	p.keepPreferred(out, LessPreferred, func(s *Rating) uint32 { return s.Prefer })
}

// rankByPreferAtStart does the same for the conditions that never move a service.
func rankByPreferAtStart(p *planner, _ *Service, out *Placement) {
	p.keepPreferred(out, LessPreferredAtStart, func(s *Rating) uint32 { return s.PreferAtStart })
}

// rankByDependents leaves the nodes that suit the services whose conditions name this one.
func rankByDependents(p *planner, _ *Service, out *Placement) {
	p.keepBest(out, WorseForOthers, func(s *Rating) int64 { return int64(s.Dependents) })
}
