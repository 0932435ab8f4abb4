package localnode

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Rules returns the resource types that a configuration may use: our choice, and of
// those that it has besides, the ones that agents of this machine know. Agents
// are asked only if there are such; asking is called with their names before.
func Rules(ctx context.Context, env platform.Env, doc *xmldoc.Document, asking func(unknown []string)) resource.Rules {
	rules := resource.Builtin()
	unknown := config.UnknownTypes(doc, rules)
	if len(unknown) == 0 {
		return rules
	}
	if asking != nil {
		asking(unknown)
	}
	more, err := resource.LoadRules(ctx, env.FS, env.Runner, resource.AgentDir, nil)
	if err != nil {
		return rules // the grammar says what it does not know
	}
	for _, r := range more {
		if slices.Contains(unknown, r.Type) {
			rules.Add(r)
		}
	}
	return rules
}

// OCF returns the config.Options.OCF that asks the agents of this machine.
func OCF(ctx context.Context, env platform.Env) func(resource.OCFAgent) *resource.Rule {
	return func(a resource.OCFAgent) *resource.Rule { return a.Rule(ctx, env.FS, env.Runner) }
}
