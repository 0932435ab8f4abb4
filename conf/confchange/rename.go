// A service that gets another name keeps running (see resource.FindRenames). Until the change is active, the cluster
// knows it only by its old name. So whatever checks, forecasts or prepares a change looks at the new file under the
// old names, and there finds only what really changes.

package confchange

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// Renames returns the services that a change renames.
func Renames(old, next *config.Config) resource.Renames {
	if !hasOwnName(old, next) || !hasOwnName(next, old) {
		return nil // A rename takes one name away and adds another. This spares loading the resources.
	}
	was, is := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	return resource.FindRenames(was.Fingerprints(), is.Fingerprints())
}

// hasOwnName reports whether conf has a service that other lacks.
func hasOwnName(conf, other *config.Config) bool {
	shared := treesByID(other.Outline())
	return slices.ContainsFunc(conf.Outline().Tree, func(top *resource.Node) bool { return shared[top.ID()] == nil })
}

// UnderOldNames returns next as it would be if it renamed no service.
func UnderOldNames(old, next *config.Config) *config.Config {
	renames := Renames(old, next)
	if len(renames) == 0 {
		return next
	}
	doc := next.Doc.Clone()
	for from, to := range renames { // No name is both old and new, so the order does not matter.
		config.RenameService(doc, bareName(to), bareName(from))
	}
	return config.Decode(doc)
}

// describeRenames returns a clause for each service that a change renames.
func describeRenames(old, next *config.Config) (clauses []string) {
	renames := Renames(old, next)
	for _, from := range slices.Sorted(maps.Keys(renames)) {
		clauses = append(clauses, fmt.Sprintf("service %s is renamed to %s", bareName(from), bareName(renames[from])))
	}
	return clauses
}

// checkRenames refuses a rename that rgmanager might take for a removal and an addition. The service would then start
// under its new name while it is still running under the old one, so force does not overcome this.
func (c ServiceChange) checkRenames(active []Service) error {
	for _, s := range active {
		if c.renames[s.ID] != "" && s.KeepsName != "" {
			return fmt.Errorf("%s cannot be renamed now: %s", bareName(s.ID), s.KeepsName)
		}
		for _, to := range c.renames {
			if to == s.ID {
				return fmt.Errorf("a removed service called %s may still be running, so its name is not free: %s",
					bareName(to), cmp.Or(s.Hold, "try again when it has stopped"))
			}
		}
	}
	return nil
}

func bareName(id string) string { return strings.TrimPrefix(id, "service:") }
