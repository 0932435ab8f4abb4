//go:build linux

// Package ccssync copies a cluster.conf to nodes without activating it, as ccs_sync(8) does. Running members get it
// through their channel, and all other machines through ricci. See docs/adr/0069.
package ccssync

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/console/ricci/identity"
	"github.com/haobox/haobox/platform"
)

// Sync sends a cluster.conf to other nodes, as ccs_sync(8).
type Sync struct {
	File string // "" is that of this node
	// Certs has the certificate to show: "" is that of this node, or if it has none,
	// of the user.
	Certs string
	Port  int
	Hosts []string // none means all nodes of the file but this one
	// Fingerprints are those of client.Dialer.
	Fingerprints client.Fingerprints
	// Strict refuses a file with warnings, not only one with faults.
	Strict, Verbose bool
	// All sends nothing unless all hosts answer.
	All bool
}

// Run sends the file to all nodes at the same time, unless the running cluster refuses it. The
// errors are joined, a line for each node that does not have it now.
func (o Sync) Run(ctx context.Context, env platform.Env) error {
	own := config.File(env.Getenv)
	if o.File == "" {
		o.File = own
	}
	text, err := config.Read(env.FS, o.File)
	if err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	doc, err := config.Parse(o.File, text)
	if err != nil {
		return err
	}
	for _, i := range config.Validate(doc, config.Options{}).Issues {
		if i.Class != config.Warning || o.Strict {
			return fmt.Errorf("nothing was sent: %v", i)
		}
	}
	if len(o.Hosts) == 0 {
		conf, local := config.Decode(doc), ""
		if o.File == own {
			local, _ = localnode.LocalName(env, conf) // it has the file; a machine that is none of the nodes has no name
		}
		for _, n := range conf.Nodes {
			if n.Name != local {
				o.Hosts = append(o.Hosts, n.Name)
			}
		}
	}
	if _, err := env.FS.Stat(path.Join(identity.NodeDir, identity.CertFile)); o.Certs == "" && err == nil {
		o.Certs = identity.NodeDir
	}
	d := &client.Dialer{Env: env, Dir: o.Certs, Port: o.Port, Fingerprints: o.Fingerprints, Cluster: doc.Root.Get("name")}
	plans, errs := deliver(ctx, d, o.Hosts, CheckTopic, text, func(s *client.Session) (confchange.Plan, error) {
		return s.Check(doc)
	})
	v := client.NewVerdict(o.Hosts, plans, errs)
	silent := errors.Join(v.Silent...)
	switch {
	case v.Refusal != nil:
		return fmt.Errorf("nothing was sent, because %w", v.Refusal)
	case silent != nil && o.All:
		return silent
	}
	reached := v.Reached(o.Hosts)
	_, errs = deliver(ctx, d, reached, SetTopic, text, func(s *client.Session) (confchange.Plan, error) {
		return confchange.Plan{}, s.SetConfig(doc, ricci.Bool(ricci.KeepNewer, true))
	})
	for i, host := range reached {
		if errs[i] == nil && o.Verbose {
			fmt.Fprintf(env.Stdout, "Sent version %s to %s\n", doc.Root.Get("config_version"), host)
		}
	}
	return errors.Join(append(v.Silent, errs...)...)
}
