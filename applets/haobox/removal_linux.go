package haobox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/platform"
)

// removal says what to do about nodes that have left cluster.conf.
type removal struct {
	nodes []string
	// ids are whole IDs of further certificates of those machines, and keep is one that stays trusted.
	ids  []string
	keep string
	wipe bool
}

// dismissNodes wipes removed nodes, changes the key and revokes them on all members. It goes
// on after a step that fails, and may be repeated. An error means that the trust has not ended.
func (t tool) dismissNodes(ctx context.Context, o removal) (r trust.Report, err error) {
	s, err := t.surveyTrust(ctx)
	if err != nil {
		return r, err
	}
	if s.conf == nil {
		return r, errors.New("this machine has no cluster.conf: run this on a node that stays in the cluster")
	}
	if o.keep != "" && !trust.IsID(o.keep) {
		if o.keep, err = s.find(o.keep); err != nil {
			return r, err
		}
	}
	if i := slices.IndexFunc(o.ids, func(id string) bool { return !trust.IsID(id) }); i >= 0 {
		return r, misuse(fmt.Sprintf("%q is not a whole ID: revoke it without --node", o.ids[i]))
	}
	var ends []trust.End
	for _, node := range o.nodes {
		addresses := t.addressesOf(ctx, node)
		if err := t.isRemoved(ctx, s.conf, node, addresses); err != nil {
			return r, err
		}
		ends = append(ends, trust.OfNode(node, addresses, o.keep))
	}
	var steps trust.Report
	if o.wipe { // first: the old key may be how that machine knows this one
		for _, node := range o.nodes {
			o.ids = append(o.ids, t.wipeNode(ctx, s.conf.Name, node, &steps)...)
		}
	}
	for _, id := range o.ids {
		// A removed machine names its own certificates, so it must not get to name an authority.
		if id != o.keep &&
			!slices.ContainsFunc(s.Trusts, func(x trust.Trust) bool { return x.ID == id && x.Kind != trust.Client }) {
			ends = append(ends, trust.End{ID: id})
		}
	}
	t.changeKey(ctx, &steps)
	if s, err = t.surveyTrust(ctx); err != nil { // a cluster that had no secret has a channel now
		return r, err
	}
	if r, err = t.endTrust(ctx, s, ends, 0); err != nil {
		return r, err
	}
	r.Done, r.Left = steps.Done, steps.Left
	for _, x := range s.Trusts {
		switch ended := slices.ContainsFunc(r.Trusts, func(o trust.Trust) bool { return o.ID == x.ID }); {
		case ended || x.Kind != trust.Client:
		case x.ID == o.keep &&
			slices.ContainsFunc(r.Ends, func(e trust.End) bool { e.Keep = ""; return e.Concerns(x) }):
			r.Left = append(r.Left,
				fmt.Sprintf("%q runs on a removed node and is still trusted; "+
					"move it, then run \"haobox trust revoke %s\"",
					x.Who(), trust.Short(x.ID)))
		case x.Machine == "" && len(x.From) == 0:
			r.Done = append(r.Done,
				fmt.Sprintf("kept client %s, whose machine is unknown: revoke it unless you know it",
					trust.Short(x.ID)))
		}
	}
	r.Change = trust.Passwords(s.conf.Doc)
	named, _ := t.env.FS.ReadDir(secrets.Dir) // most clusters have none
	for _, f := range named {
		if !strings.HasPrefix(f.Name(), ".") {
			r.Change = append(r.Change, "secret "+f.Name())
		}
	}
	r.Change = append(r.Change, "user ricci on the nodes, if that password was typed or used there")
	return r, nil
}

// isRemoved refuses a machine that is still a node, also under another of its names.
func (t tool) isRemoved(ctx context.Context, file *config.Config, node string, addresses []string) error {
	nodes := file.Nodes
	if running, err := t.runningCluster(); err == nil {
		nodes = slices.Concat(nodes, running.Nodes)
	}
	for _, n := range nodes {
		for _, name := range namesOf(&n) {
			if trust.SameMachine(name, node) || len(addresses) > 0 &&
				slices.ContainsFunc(t.addressesOf(ctx, name), func(a string) bool {
					return slices.Contains(addresses, a)
				}) {
				return fmt.Errorf(
					"%s is still a node of cluster %s: stop it, and run \"ccs --rmnode %s --sync --activate\" first",
					node, file.Name, n.Name)
			}
		}
	}
	return nil
}

// wipeNode has ricci on a removed node delete its copies, and returns the IDs of that machine's certificates.
func (t tool) wipeNode(ctx context.Context, cluster, node string, r *trust.Report) (ids []string) {
	const most = 3 // its own, and those of root's ccs
	var theirs trust.Report
	var own string
	err := (&client.Dialer{Env: t.env, Cluster: cluster}).Each(ctx, []string{node},
		func(s *client.Session) error {
			own = s.ID()
			vars, err := s.CallLast(client.Module, "wipe",
				ricci.String("nodename", node), ricci.String("cluster", cluster), ricci.String("keep", own))
			if err != nil {
				return err
			}
			return json.Unmarshal([]byte(vars.String(client.Result)), &theirs)
		})[0]
	if err != nil {
		r.Left = append(r.Left,
			fmt.Sprintf("node %s was not wiped; do not start the cluster there, but run \"haobox trust wipe %s\": %v",
				node, cluster, err))
		return nil
	}
	for _, line := range theirs.Left {
		r.Left = append(r.Left, fmt.Sprintf("on %s: %q", node, line))
	}
	if len(theirs.Left) == 0 {
		r.Done = append(r.Done, "node "+node+" no longer has a copy of the cluster's secrets")
	}
	for _, x := range theirs.Trusts[:min(len(theirs.Trusts), most)] {
		if trust.IsID(x.ID) && x.ID != own {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// changeKey runs "haobox key" if that is safe, and otherwise says why not.
func (t tool) changeKey(ctx context.Context, r *trust.Report) {
	var out bytes.Buffer
	conf, err := t.runningCluster()
	switch {
	case err != nil:
	case localnode.OnCorosync(t.env):
		t.env.Stdout = &out
		err = t.runKey(ctx, false)
	default:
		file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		if _, err := t.env.FS.Stat(file); err != nil {
			return // the embedded engine needs no key
		}
		err = errors.New("only corosync can change it while it runs")
	}
	if err != nil {
		r.Left = append(r.Left,
			fmt.Sprintf("the cluster keeps its key (%s), and who has it is root on all nodes; "+
				"mend that, then run \"haobox key\"",
				strings.TrimPrefix(err.Error(), "haobox key: ")))
		return
	}
	r.Done = append(r.Done, strings.TrimSpace(out.String()))
}

// wipeHere is "haobox trust wipe".
func (t tool) wipeHere(c *cli.Context) (trust.Report, error) {
	if t.daemonRuns("fenced") || t.daemonRuns("rgmanager") {
		return trust.Report{}, server.ErrRunning
	}
	found := false
	r, err := server.Wipe(t.env, c.Args().First(), "", func() error {
		found = true
		// Without cluster.conf nothing starts at boot, so a failure does no harm.
		_, _ = t.env.Runner.Run(c.Context, platform.Cmd{Path: "systemctl",
			Args: []string{"systemctl", "disable", "--now", "haobox-cluster.target"}, Limit: startLimit})
		return nil
	})
	r.Trusts, r.Done = nil, []string{"this machine has no cluster.conf of " + c.Args().First()}
	if found {
		r.Done[0] = "removed this machine's copies of the configuration, the key and the secrets, and its clients"
	}
	return r, err
}
