package localnode

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Rules returns the resource types that a configuration may use. They are the built-in ones, and each other type in
// doc for which this machine has an agent. It runs the agents for their metadata only if doc has such other types.
// Before that it calls asking, which may be nil, with the names of those types.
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
		return rules // The types stay unknown, and the validation of doc reports them.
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

// resolverLimit bounds the look-ups of all names together. Our choice.
const resolverLimit = 3 * time.Second

// Resolver returns the function with which the validation looks up the names of nodes (config.Options.Resolve). It is
// nil unless this machine is one of the nodes, because other machines need not know those names. resolverLimit counts
// from this call, so the result serves for one validation.
//
// The function fails only if a name is known not to exist, because the validation warns of each error.
func Resolver(ctx context.Context, env platform.Env, doc *xmldoc.Document) func(string) ([]netip.Addr, error) {
	host, err := env.Hostname()
	if err != nil || config.Decode(doc).LocalNode(host) == "" {
		return nil
	}
	end := env.Clock.Now().Add(resolverLimit)
	return func(name string) ([]netip.Addr, error) {
		ctx, cancel := context.WithTimeout(ctx, end.Sub(env.Clock.Now()))
		defer cancel()
		list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		dnsErr, isDNS := errors.AsType[*net.DNSError](err)
		notFound := isDNS && dnsErr.IsNotFound
		if err != nil && !notFound {
			return nil, nil // A name server that does not answer proves nothing about the name.
		}
		return list, err
	}
}
