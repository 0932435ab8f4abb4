// This file is the one place that reads the attributes of a <service> or <vm> in cluster.conf. Here a Node is an
// element of the resource tree, and the services are at its top. A Set holds all resources of one cluster.conf.

package resource

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// These are the attributes of a service that commands and forms write, or that have a list of legal values.
const (
	AttrDomain     = "domain"
	AttrAutostart  = "autostart"
	AttrExclusive  = "exclusive"
	AttrRecovery   = "recovery"
	AttrDepend     = "depend"
	AttrDependMode = "depend_mode"
	AttrOnStandby  = "on_standby"

	AttrHardRecovery = "hardrecovery"
	AttrStopTimeout  = "stop_timeout"
)

// UsualStopTimeout is the stop_timeout, in seconds, that commands give a new service. systemd gives a unit as long.
const UsualStopTimeout = 90

// Recovery is what follows a failure of a service.
type Recovery string

// These are the recovery policies.
const (
	RecoverRestart        Recovery = "restart"
	RecoverRelocate       Recovery = "relocate"
	RecoverDisable        Recovery = "disable"
	RecoverRestartDisable Recovery = "restart-disable"
	RecoverFence          Recovery = "fence"
)

// Disables reports whether the policy may end with a disabled service.
func (r Recovery) Disables() bool { return r == RecoverDisable || r == RecoverRestartDisable }

// DependMode says what a service does when one that it depends on stops.
type DependMode string

// These are the modes of a dependency.
const (
	// DependHard stops the service, too.
	DependHard DependMode = "hard"
	// DependSoft lets it run on.
	DependSoft DependMode = "soft"
	// DependOrdered stops it before the other one, and keeps its node while that restarts.
	DependOrdered DependMode = "ordered"
)

// choices has the legal values of attributes, the default first.
var choices = map[string][]string{
	AttrRecovery: {string(RecoverRestart), string(RecoverRelocate), string(RecoverDisable),
		string(RecoverRestartDisable), string(RecoverFence)},
	AttrDependMode: {string(DependHard), string(DependSoft), string(DependOrdered)},
	AttrOnStandby:  {"stay", "stop"},
}

// Choices returns the legal values of an attribute of a service, the default first. It is nil if there is no list.
func Choices(attr string) []string { return slices.Clone(choices[attr]) }

// Choose returns the one of Choices that a value means, in any case. Any other value counts as the default, and is
// not legal unless it is "". attr must have choices.
func Choose(attr, value string) (choice string, legal bool) {
	if lower := strings.ToLower(value); slices.Contains(choices[attr], lower) {
		return lower, true
	}
	return choices[attr][0], value == ""
}

// ParseRecovery returns the policy that a value of recovery or __recovery means.
func ParseRecovery(value string) Recovery {
	choice, _ := Choose(AttrRecovery, value)
	return Recovery(choice)
}

// Service is what a service or virtual machine says about itself, after references and <resource-defaults>. What it
// says about nodes and other services is in Relations.
type Service struct {
	// Domain is the name of its failover domain, or "". Set.DomainOf finds the domain.
	Domain string
	// Autostart says that a new service starts without being enabled.
	Autostart bool
	// Exclusive is 0 for a service that shares its node. Any other value asks for a node of its own. If such
	// services compete for a node under central processing, the lower number wins.
	Exclusive int
	// Recovery is never "".
	Recovery Recovery
	// HardRecovery says that its node is to be fenced when its stop fails.
	HardRecovery bool
	// StopTimeout is for how many seconds the stop of one of its resources may hang. It is 0 for no limit.
	StopTimeout int
	// DependMode is never "".
	DependMode DependMode
	// MaxRestarts is how often it is restarted in place within RestartExpire. It is 0 for no limit.
	MaxRestarts int
	// RestartExpire is how many seconds a restart counts. It is 0 for forever.
	RestartExpire int
	// Priority orders the starts, the lowest number first. It is 0 if it is not set.
	Priority int
	// StopsOnStandby says that it stops on a node on standby even if no other node may run it.
	StopsOnStandby bool
}

// Service reads the attributes of a node at the top of the tree. For nil it returns the defaults.
func (n *Node) Service() Service {
	// An illegal value counts as the default here. Reporting it is left to the validation of cluster.conf.
	mode, _ := Choose(AttrDependMode, n.Get(AttrDependMode))
	standby, _ := Choose(AttrOnStandby, n.Get(AttrOnStandby))
	s := Service{
		Domain:         n.Get(AttrDomain),
		Autostart:      n.Get(AttrAutostart) == "" || IsYes(n.Get(AttrAutostart)),
		Exclusive:      max(Atoi(n.Get(AttrExclusive)), 0),
		Recovery:       ParseRecovery(n.Get(AttrRecovery)),
		HardRecovery:   IsYes(n.Get(AttrHardRecovery)),
		StopTimeout:    ParseTime(n.Get(AttrStopTimeout)),
		DependMode:     DependMode(mode),
		MaxRestarts:    max(Atoi(n.Get("max_restarts")), 0),
		RestartExpire:  ParseTime(n.Get("restart_expire_time")),
		Priority:       Atoi(n.Get("priority")),
		StopsOnStandby: standby == "stop",
	}
	if strings.EqualFold(n.Get(AttrExclusive), "yes") { // Unlike IsYes, exclusive accepts no other word.
		s.Exclusive = 1
	}
	return s
}

// Outline loads the services, virtual machines and failover domains of the root element <cluster>, without the
// resources in them. It is Load for those who only list services, or ask for Node.Service.
func Outline(cluster *xmldoc.Element) *Set {
	rules := Rules{}
	for _, program := range []string{"service.sh", "vm.sh"} {
		rule, _ := BuiltinRule(program) // Both are compiled in.
		rules.Add(rule.clone())
	}
	return Load(rules, cluster)
}

// At returns the node at the top of the tree that an element below <rm> has become, or nil if it was left out.
func (s *Set) At(e *xmldoc.Element) *Node {
	for _, n := range s.Tree {
		if n.Elem == e {
			return n
		}
	}
	return nil
}

// ByID returns the node at the top of the tree that is called "type:name", or nil.
func (s *Set) ByID(id string) *Node {
	typ, name, _ := strings.Cut(id, ":")
	return s.TopLevel(typ, name)
}

// HasApplication reports whether a tree has a resource that IsApplication. n may be nil.
func (n *Node) HasApplication() bool {
	if n == nil {
		return false
	}
	return n.IsApplication() || slices.ContainsFunc(n.Children, (*Node).HasApplication)
}

// StopMayFail reports whether a tree has an application or storage. Addresses alone can always be given up. n may be
// nil.
func (n *Node) StopMayFail() bool {
	if n == nil {
		return false
	}
	return n.IsApplication() || n.IsStorage() || slices.ContainsFunc(n.Children, (*Node).StopMayFail)
}

// IsApplication reports whether this resource may run processes, and its agent cannot tell whether they serve.
func (n *Node) IsApplication() bool {
	traits := TraitsOf(n.Elem.Name)
	return !traits.NoProcesses && !traits.ChecksServing
}
