package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
)

// System says whether the cluster would survive the loss of a z/VM system or another host now, with all its guests.
type System struct {
	// Hypervisor is its kind. It is empty for z/VM.
	Hypervisor string `json:"hypervisor,omitempty"`
	// Name is the address of its server. A member of an SSI cluster has the name of its LPAR, or all
	// addresses of the cluster if a node does not say where it runs.
	Name string `json:"name"`
	// Nodes are the members of our cluster that run on it.
	Nodes []string `json:"nodes"`
	// CannotLose says why the cluster would not survive. It is empty if it would.
	CannotLose string `json:"cannot_lose,omitempty"`
	// Condition completes "it survives if". It is empty if the way in which the system fails does not matter.
	Condition string `json:"condition,omitempty"`
}

// judgeSystems groups the members by the machines that run them, and judges the loss of each. It follows judgeLosses.
func (p *Page) judgeSystems(f Facts) {
	p.Systems, p.Hosts = p.systemsBy(f, f.systemOf), p.systemsBy(f, f.hostOf)
}

// systemsBy judges the systems on which locate finds members. doubt says why a name may stand for several systems.
func (p *Page) systemsBy(f Facts, locate func(node string) (name, doubt string)) (all []System) {
	for _, row := range p.Nodes {
		name, doubt := locate(row.Name)
		if name == "" || row.State != "online" {
			continue
		}
		i := slices.IndexFunc(all, func(s System) bool { return s.Name == name })
		if i < 0 {
			i, all = len(all), append(all, System{Name: name})
		}
		s := &all[i]
		condition, why := hostProof(f.proofOf(row.Name))
		why = cmp.Or(doubt, why)
		if proof := f.proofOf(row.Name); !onZVM(proof) {
			s.Hypervisor = proof.Hypervisor
		}
		s.Nodes = append(s.Nodes, row.Name)
		s.CannotLose, s.Condition = cmp.Or(s.CannotLose, row.CannotLose, why), cmp.Or(s.Condition, condition)
	}
	unplaced := slices.IndexFunc(all, func(s System) bool { return strings.Contains(s.Name, ",") })
	for i := range all {
		s := &all[i]
		switch {
		case unplaced >= 0: // That node may run on any of the systems.
			s.CannotLose = all[unplaced].CannotLose
		case f.othersOf(s.Nodes) == 0:
			s.CannotLose = "all nodes run on it"
		default:
			s.CannotLose = cmp.Or(f.quorumWithout(s.Nodes), s.CannotLose)
		}
		if s.CannotLose != "" {
			s.Condition = ""
		}
	}
	return all
}

// proofOf returns fenced's word on the fencing of a node, or the zero value.
func (f Facts) proofOf(node string) api.ProofStatus {
	if i := slices.IndexFunc(f.Proofs, func(s api.ProofStatus) bool { return s.Name == node }); i >= 0 {
		return f.Proofs[i]
	}
	return api.ProofStatus{}
}

func onZVM(s api.ProofStatus) bool { return s.Hypervisor == string(config.ZVM) }

// systemOf names the z/VM system of a node, "" if it has none. There is a doubt if that is a whole SSI cluster.
func (f Facts) systemOf(node string) (name, doubt string) {
	s := f.proofOf(node)
	if !onZVM(s) {
		return "", ""
	}
	if len(s.Hosts) < 2 {
		return strings.Join(s.Hosts, ""), ""
	}
	for _, r := range f.Reports {
		if r.Node == node && r.LPAR != "" {
			return r.LPAR, ""
		}
	}
	return strings.Join(s.Hosts, ","), node + " does not say on which member of the SSI cluster it runs"
}

// hostOf is systemOf for the guests of other hypervisors, which cannot tell where they run.
func (f Facts) hostOf(node string) (name, doubt string) {
	s := f.proofOf(node)
	if onZVM(s) {
		return "", ""
	}
	if len(s.Hosts) > 1 {
		doubt = "any of these hosts may run all nodes"
	}
	return strings.Join(s.Hosts, ","), doubt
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

// SystemLosses says in sentences which systems and hosts the cluster can lose, and why not the others. It says
// nothing while the cluster cannot even lose a node.
func (p *Page) SystemLosses() (lines []string) {
	if len(p.CanLose) == 0 {
		return nil
	}
	all := slices.Concat(p.Systems, p.Hosts)
	for i, s := range all {
		same := func(o System) bool {
			return o.Hypervisor == s.Hypervisor && o.CannotLose == s.CannotLose && o.Condition == s.Condition
		}
		if slices.ContainsFunc(all[:i], same) {
			continue
		}
		var names []string
		for _, o := range all {
			if same(o) {
				names = append(names, o.Name)
			}
		}
		kind := "z/VM"
		if s.Hypervisor != "" {
			kind = "the " + s.Hypervisor + " host"
		}
		what := "the loss of " + kind + " " + strings.Join(names, " or ")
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
