package scheduler

// refuseNotPromotable applies to a service that promotes the instance of a clone, such as a database, on its node. It
// refuses the nodes whose instance may lack data.
func refuseNotPromotable(p *planner, _ *Service, out *Placement) {
	for rating, c := range p.rated(out) {
		if rating.NotPromotable {
			c.refuse(NotPromotable)
		}
	}
}

// rankByPromotionScore leaves the nodes whose instances the agents rate best.
func rankByPromotionScore(p *planner, _ *Service, out *Placement) {
	p.keepBest(out, LowerScore, func(s *Rating) int64 { return s.Score })
}
