package localnode

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Rules returns the resource types that a configuration may use: the built-in ones, and those of its other types
// that agents of this machine know. It asks agents only if there are other types. Before that it calls asking,
// which may be nil, with their names.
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

// resolverLimit bounds the look-ups of all names together. Our choice.
const resolverLimit = 3 * time.Second

// Resolver returns the config.Options.Resolve of this machine. It is nil unless the machine is one of the nodes:
// others need not know the names. A name server that does not answer proves nothing.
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
			return nil, nil
		}
		return list, err
	}
}
