package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// ZVMSystem says whether the cluster would survive the loss of a z/VM system now, with all its guests.
type ZVMSystem struct {
	// Name is the address of its SMAPI server. A member of an SSI cluster has the name of its LPAR, or all
	// addresses of the cluster if a node does not say where it runs.
	Name string `json:"name"`
	// Nodes are the members of our cluster that run on it.
	Nodes []string `json:"nodes"`
	// CannotLose says why the cluster would not survive. It is empty if it would.
	CannotLose string `json:"cannot_lose,omitempty"`
	// Condition completes "it survives if". It is empty if the way in which the system fails does not matter.
	Condition string `json:"condition,omitempty"`
}

// judgeSystems groups the members by their z/VM systems, and judges the loss of each. It follows judgeLosses.
func (p *Page) judgeSystems(f Facts) {
	for _, row := range p.Nodes {
		name, placed := f.systemOf(row.Name)
		if name == "" || row.State != "online" {
			continue
		}
		i := slices.IndexFunc(p.Systems, func(s ZVMSystem) bool { return s.Name == name })
		if i < 0 {
			i, p.Systems = len(p.Systems), append(p.Systems, ZVMSystem{Name: name})
		}
		s := &p.Systems[i]
		condition, why := hostProof(f.proofOf(row.Name))
		if !placed {
			why = row.Name + " does not say on which member of the SSI cluster it runs"
		}
		s.Nodes = append(s.Nodes, row.Name)
		s.CannotLose, s.Condition = cmp.Or(s.CannotLose, row.CannotLose, why), cmp.Or(s.Condition, condition)
	}
	unplaced := slices.IndexFunc(p.Systems, func(s ZVMSystem) bool { return strings.Contains(s.Name, ",") })
	for i := range p.Systems {
		s := &p.Systems[i]
		switch {
		case unplaced >= 0: // That node may run on any of the systems.
			s.CannotLose = p.Systems[unplaced].CannotLose
		case f.othersOf(s.Nodes) == 0:
			s.CannotLose = "all nodes run on it"
		default:
			s.CannotLose = cmp.Or(f.quorumWithout(s.Nodes), s.CannotLose)
		}
		if s.CannotLose != "" {
			s.Condition = ""
		}
	}
}

// proofOf returns fenced's word on the fencing of a node, or the zero value.
func (f Facts) proofOf(node string) api.ProofStatus {
	if i := slices.IndexFunc(f.Proofs, func(s api.ProofStatus) bool { return s.Name == node }); i >= 0 {
		return f.Proofs[i]
	}
	return api.ProofStatus{}
}

// systemOf names the z/VM system of a node, "" if it has none. placed is false if that is a whole SSI cluster.
func (f Facts) systemOf(node string) (name string, placed bool) {
	addresses := f.proofOf(node).ZVM
	if len(addresses) < 2 {
		return strings.Join(addresses, ""), true
	}
	for _, r := range f.Reports {
		if r.Node == node && r.LPAR != "" {
			return r.LPAR, true
		}
	}
	return strings.Join(addresses, ","), false
}

// hostProof returns the condition of the best method that was seen to work and does not need the node's z/VM
// system, or why there is none.
func hostProof(s api.ProofStatus) (condition, why string) {
	for _, x := range s.HostProofs {
		if s.Proven() && s.Proof.MethodWorks(x.Method) {
			return x.Condition, ""
		}
	}
	if len(s.HostProofs) > 0 {
		return "", fmt.Sprintf("the fence method %s of %s is not proven", s.HostProofs[0].Method, s.Name)
	}
	return "", "only that system can prove that its nodes are off"
}

// SystemLosses says in sentences which z/VM systems the cluster can lose, and why not the others. It says nothing
// while the cluster cannot even lose a node.
func (p *Page) SystemLosses() (lines []string) {
	if len(p.CanLose) == 0 {
		return nil
	}
	for i, s := range p.Systems {
		same := func(o ZVMSystem) bool { return o.CannotLose == s.CannotLose && o.Condition == s.Condition }
		if slices.ContainsFunc(p.Systems[:i], same) {
			continue
		}
		var names []string
		for _, o := range p.Systems {
			if same(o) {
				names = append(names, o.Name)
			}
		}
		what := "the loss of z/VM " + strings.Join(names, " or ")
		switch {
		case s.CannotLose != "":
			lines = append(lines, "Does not survive "+what+": "+s.CannotLose+".")
		case s.Condition != "":
			lines = append(lines, "Survives "+what+", if "+s.Condition+".")
		default:
			lines = append(lines, "Survives "+what+".")
		}
	}
	return lines
}
