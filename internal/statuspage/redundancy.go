// This file reports a cluster that runs well now, but would not survive the loss of a node. There are two cases. A
// service may have failed before on the nodes that would take it over, which are its "suspects". Or fencing or votes
// may not work as cluster.conf provides. A weakness that cluster.conf itself has is the administrator's choice, and is
// not reported here.
//
// A "gap" is one reason why the cluster would not survive a loss. Bad asks for a person, while Warning is
// expected to pass by itself.

package statuspage

import (
	"slices"
	"time"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// KindNoRedundancy is the problem of a service that has failed on the nodes that would take it over, or of a node that
// cannot be lost for a reason that no other problem names.
const KindNoRedundancy finding.Kind = "no-redundancy"

// provingTime is how long the first proofs of fencing and the votes of a quorum device may take after a start or a
// change. Our choice: they take seconds.
const provingTime = time.Minute

// judgeSuspects adds a problem for each serving service that has failed on another node. It is only a note if a
// further node would take the service. losses says for the name of each member what would follow from its loss.
func (p *Page) judgeSuspects(f Facts, losses map[string]whatif.Answer) {
	for _, g := range f.Status.Services {
		if len(g.Suspects) == 0 {
			continue
		}
		if g.State != api.ServiceStarted || ServingOf(&g).InDoubt() {
			continue
		}
		x := finding.Finding{Kind: KindNoRedundancy, Object: shortName(g.Name)}
		x.Text, x.Remedy = api.DescribeSuspects(x.Object, g.Suspects...)
		for _, gap := range losses[f.Status.NodeName(g.Owner)].Gaps {
			switch {
			case gap.Service == g.Name && gap.Suspect != "": // It would go to a node where it has failed before.
				x.Level = finding.Bad
			case gap.Service == g.Name || gap.Service == "": // It is not known whether a further node would take it.
				x.Level = max(x.Level, finding.Warning)
			}
		}
		p.add(x)
		if i := slices.IndexFunc(p.Services, func(row ServiceRow) bool { return row.Name == x.Object }); i >= 0 {
			p.Services[i].Level = max(p.Services[i].Level, x.Level)
		}
	}
}

// judgeUnexplained adds a problem for each member whose loss the cluster would not survive, because of fencing or
// votes, although cluster.conf provides for that loss. It is a last resort, and adds nothing if the cluster has a
// known obstacle to any recovery, or if another problem already asks for a person.
func (p *Page) judgeUnexplained(f Facts, c whatif.Cluster, losses map[string]whatif.Answer) {
	isBad := func(x finding.Finding) bool { return x.Level == finding.Bad && x.Kind != KindDiskFull }
	if c.Obstacle != "" || slices.ContainsFunc(p.Problems, isBad) {
		return
	}
	// Without the states of the nodes and the services, this is the cluster as cluster.conf describes it.
	configured := c
	configured.States, configured.Schedule = nil, nil
	for _, n := range p.Nodes {
		gap := losses[n.Name].Gap(whatif.OfFencing, whatif.OfQuorum)
		switch {
		case gap == nil:
			continue
		case gap.Topic == whatif.OfFencing && f.excusesProof(n.Name):
			continue
		case whatif.Ask(configured, losses[n.Name].Event).Gap(gap.Topic) != nil:
			continue // cluster.conf does not provide for that loss.
		}
		x := finding.Finding{
			Level: finding.Warning, Kind: KindNoRedundancy, Object: n.Name,
			Text: "the cluster cannot lose " + n.Name + ": " + gap.Text, Remedy: gap.Remedy,
		}
		if x.Remedy == "" {
			x.Remedy = `if this persists, "haobox fence check" and "haobox doctor" show the cause`
		}
		// Memory knows when a problem was first seen. Abs keeps a clock that was set back from extending the wait.
		since := f.Memory.since(x)
		if !since.IsZero() && f.Now.Sub(since).Abs() >= provingTime {
			x.Level = finding.Bad
		}
		p.add(x)
	}
}

// excusesProof reports whether a node's fencing is not proven because of a setting or an agent that somebody has
// chosen, or because its first check is still to come.
func (f Facts) excusesProof(node string) bool {
	s := f.proofOf(node)
	unprovable := s.Proof != nil && slices.ContainsFunc(s.Proof.Answers, func(a api.DeviceAnswer) bool {
		return a.Outcome == api.OutcomeUnknown
	})
	chosen := unprovable || !s.HasMethods
	if chosen || s.WaitReason != "" {
		return true
	}
	if s.Proven() {
		return false
	}
	since := f.Memory.since(unproven(s))
	return since.IsZero() || f.Now.Sub(since).Abs() < provingTime
}
