// This file has two of the rules that choose a node for a service. Each rule narrows the candidates in out. These two
// apply to a service that promotes the instance of a clone on its node, such as a replicated database. They go by the
// ratings of the nodes, which an earlier rule has made.

package scheduler

// refuseNotPromotable refuses the nodes whose instance must not be promoted, because it may lack data.
func refuseNotPromotable(p *planner, _ *Service, out *Placement) {
	for rating, candidate := range p.rated(out) {
		if rating.NotPromotable {
			candidate.refuse(NotPromotable)
		}
	}
}

// rankByPromotionScore keeps the nodes whose instances have the highest promotion score, which their agents set. The
// others get the verdict LowerScore.
func rankByPromotionScore(p *planner, _ *Service, out *Placement) {
	p.keepBest(out, LowerScore, func(rating *Rating) int64 { return rating.Score })
}
