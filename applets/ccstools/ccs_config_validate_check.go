package ccstools

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/fencing/runner"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// validate prints every finding and the verdict.
func (t *validateCmd) validate(c *cli.Context, doc *xmldoc.Document) error {
	rules := resource.Builtin()
	if !c.Bool("no-update") {
		rules = localnode.Rules(c.Context, t.env, doc, func(unknown []string) {
			t.say(c, "Asking the agents in "+resource.AgentDir+" for "+strings.Join(unknown, ", "))
		})
	}
	report := config.Validate(doc, config.Options{
		Rules: rules, HasAgent: func(agent string) bool { return runner.Installed(t.env, agent) },
		HasResource: t.hasResource, OCF: localnode.OCF(c.Context, t.env), Resolve: t.resolver(c.Context, doc),
	})
	for _, i := range report.Issues {
		if i.Class != config.Warning || !c.Bool("quiet") {
			fmt.Fprintln(t.env.Stderr, i)
		}
	}
	if !c.Bool("quiet") {
		t.readable(doc)
	}
	if !report.Valid() {
		fmt.Fprintln(t.env.Stdout, "Configuration fails to validate")
		return exit.With(validateExitInvalid)
	}
	if !c.Bool("quiet") {
		fmt.Fprintln(t.env.Stdout, "Configuration validates")
	}
	return nil
}

// hasResource looks for the agent of a resource type as rgmanager does.
func (t *validateCmd) hasResource(agent string) bool {
	return rollout.HasResource(t.env, resource.AgentDir, agent)
}

// resolveLimit bounds the look-ups of all names together, ours.
const resolveLimit = 3 * time.Second

// resolver finds the addresses of nodes if this machine is one of them; others
// need not know the names. A name server that does not answer proves nothing.
func (t *validateCmd) resolver(ctx context.Context, doc *xmldoc.Document) func(string) ([]netip.Addr, error) {
	host, err := t.env.Hostname()
	if err != nil || config.Decode(doc).LocalNode(host) == "" {
		return nil
	}
	end := t.env.Clock.Now().Add(resolveLimit)
	return func(name string) ([]netip.Addr, error) {
		ctx, cancel := context.WithTimeout(ctx, end.Sub(t.env.Clock.Now()))
		defer cancel()
		list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		if unknown := (*net.DNSError)(nil); err != nil && !(errors.As(err, &unknown) && unknown.IsNotFound) {
			return nil, nil
		}
		return list, err
	}
}

// readable warns of a file with passwords that everybody may read.
func (t *validateCmd) readable(doc *xmldoc.Document) {
	info, err := t.env.FS.Stat(doc.Name)
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return
	}
	if e, attr := config.Decode(doc).Password(); e != nil {
		fmt.Fprintf(t.env.Stderr, "%v: %s/@%s: warning: all users can read the passwords in this file: chmod o-r %s\n",
			e.AttrPos(attr), e.Path(), attr, doc.Name)
	}
}
