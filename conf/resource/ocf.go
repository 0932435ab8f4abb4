package resource

import (
	"context"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

const (
	// OCFRoot is where OCF agents are, by the resource agent API.
	OCFRoot = "/usr/lib/ocf"
	// OCFPrefix in front of an attribute of <ocf> hands the rest of its name to the agent:
	// param_name is the agent's parameter "name".
	OCFPrefix = "param_"
)

// cloneCheckSeconds is the default interval of the checks of an <ocf> in a clone. Our choice: agents
// set their promotion scores in a check, and nothing is promoted before that.
const cloneCheckSeconds = 10

// checkOftenInClone gives an <ocf> in a clone the interval cloneCheckSeconds, unless an <action> sets one. It leaves
// other resources alone.
func (n *Node) checkOftenInClone() {
	if n.Resource.Rule.Type != "ocf" {
		return
	}
	top := n
	for top.Parent != nil {
		top = top.Parent
	}
	if top.Instances() == 0 { // The service is not a clone.
		return
	}
	actions := slices.Clone(n.Actions) // The table is shared.
	if a := findAction(actions, "status", 0); a != nil {
		a.Interval = cloneCheckSeconds
	}
	// The <action> elements are applied once more, so that they override the new default.
	for _, e := range n.Resource.Elem.ChildrenNamed("action") {
		parseOverride(e).apply(actions)
	}
	n.Actions = actions
}

// OCFAgent names an OCF agent.
type OCFAgent struct{ Provider, Type string }

// ParseOCFAgent reads "PROVIDER:TYPE", with or without "ocf:" in front. Both parts must be plain file names, because
// they become a part of the agent's path.
func ParseOCFAgent(name string) (a OCFAgent, ok bool) {
	a.Provider, a.Type, _ = strings.Cut(strings.TrimPrefix(name, "ocf:"), ":")
	plain := func(s string) bool {
		if s == "" || s[0] == '.' {
			return false
		}
		return strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789-_.") == ""
	}
	return a, plain(a.Provider) && plain(a.Type)
}

// File is the agent's program.
func (a OCFAgent) File() string { return OCFRoot + "/resource.d/" + a.Provider + "/" + a.Type }

// Environ is what the API promises an agent in every call.
func (a OCFAgent) Environ() []string {
	return []string{"OCF_ROOT=" + OCFRoot, "OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=0",
		"OCF_RESOURCE_TYPE=" + a.Type, "OCF_RESOURCE_PROVIDER=" + a.Provider}
}

// Rule asks the agent for its metadata. It returns nil if the agent is not there, or has none.
func (a OCFAgent) Rule(ctx context.Context, fsys platform.FS, runner platform.Runner) *Rule {
	env := append(a.Environ(), "PATH=/bin:/sbin:/usr/bin:/usr/sbin", "LC_ALL=C", "HOME=/")
	r, _, err := ParseRule(a.Type, metadata(ctx, fsys, runner, a.File(), env))
	if err != nil {
		return nil
	}
	return r
}
