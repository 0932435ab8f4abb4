package haobox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/corosync"
)

// trust is "haobox trust": who has power over this cluster, and how that ends.
func (t tool) trust() *cli.Command {
	asJSON := func() cli.Flag { return &cli.BoolFlag{Name: "json", Usage: "print the result as JSON"} }
	all := []*cli.Command{{
		Name: "list", Usage: "print whom the nodes trust, since when, by whom and until when",
		Flags: []cli.Flag{asJSON()}, Action: t.trustAction(0, 0, t.listTrust),
	}, {
		Name: "revoke", Usage: "end a trust on all nodes, or all trust in a node that was removed",
		ArgsUsage: "[ID...]",
		Flags: []cli.Flag{asJSON(),
			&cli.DurationFlag{Name: "after", Usage: "end it after this time, not at once"},
			&cli.StringSliceFlag{
				Name: "node", Usage: "revoke and wipe this removed node, and change the cluster's key",
			},
			&cli.StringFlag{Name: "keep", Usage: "with --node: keep this ID, such as that of a luci on that machine"},
			&cli.BoolFlag{Name: "no-wipe", Usage: "with --node: do not contact that machine"}},
		Action: t.trustAction(0, -1, t.revokeTrust),
	}, {
		Name: "sync", Usage: "exchange revocations with the other members, as fenced does when one joins",
		Action: t.trustAction(0, 0, func(c *cli.Context) (trust.Report, error) {
			s, err := t.surveyTrust(c.Context)
			if err != nil {
				return trust.Report{}, err
			}
			return trust.Report{Missed: s.Missed}, s.clients.Take(s.conf, t.env.Clock.Now(), s.Ends...)
		}),
	}, {
		Name: "wipe", Usage: "on a node that was removed: delete its copies of the cluster's secrets",
		ArgsUsage: "CLUSTER",
		Action:    t.trustAction(1, 1, t.wipeHere),
	}}
	for _, c := range all {
		c.OnUsageError, c.HideHelpCommand = cmdline.UsageError, true
	}
	return &cli.Command{Name: "trust",
		Usage:       "list and end the trust in clients, authorities, invitations and removed nodes",
		Subcommands: all, HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exit.Errorf(cmdline.ExitUsage, "haobox trust: there is no '%s'; see 'haobox trust --help'",
					c.Args().First())
			}
			return cli.ShowSubcommandHelp(c)
		}}
}

// misuse is a fault of the command line.
type misuse string

func (m misuse) Error() string { return string(m) }

// trustAction runs a subcommand with least to most operands, or any number for -1, and prints its report.
func (t tool) trustAction(least, most int, do func(*cli.Context) (trust.Report, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		name := "haobox trust " + c.Command.Name
		r, err := trust.Report{}, error(misuse("wrong number of arguments"))
		if c.NArg() >= least && (most < 0 || c.NArg() <= most) {
			r, err = do(c)
		}
		if errors.As(err, new(misuse)) {
			return exit.Errorf(cmdline.ExitUsage, "%s: %v; see '%[1]s --help'", name, err)
		} else if err != nil {
			return cmdline.Fail("%s: %v", name, err)
		}
		listing := c.Command.Name == "list"
		text := trustText(r, listing)
		if c.Bool("json") {
			b, _ := json.MarshalIndent(r, "", "  ") // texts and times
			text = string(b) + "\n"
		}
		if err := cmdline.Print(t.env.Stdout, text); err != nil {
			return err
		}
		for _, m := range r.Missed {
			fmt.Fprintf(t.env.Stderr, "%s: node %s was not reached: %s\n", name, m.Node, m.Why)
		}
		for _, line := range r.Left {
			fmt.Fprintf(t.env.Stderr, "%s: left to do: %s\n", name, line)
		}
		switch {
		case len(r.Missed) > 0 && !listing:
			return cmdline.Fail("%s: a node learns of revocations when it joins the cluster; "+
				"until then, repeat this command there", name)
		case len(r.Left) > 0:
			return exit.With(1)
		}
		return nil
	}
}

func trustText(r trust.Report, listing bool) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if listing {
		fmt.Fprintln(w, "ID\tKIND\tFROM\tSINCE\tBY\tUNTIL\tNODES\tWHO")
	}
	for _, x := range r.Trusts {
		switch since := "-"; {
		case listing:
			if !x.Since.IsZero() {
				since = x.Since.Local().Format(trust.Stamp)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%q\n",
				trust.Short(x.ID), x.Kind, commas(x.From), since, x.By, x.Term(), commas(x.Nodes), x.Who())
		case x.Until.IsZero():
			fmt.Fprintf(w, "revoked %s %s %q\n", x.Kind, trust.Short(x.ID), x.Who())
		default:
			fmt.Fprintf(w, "%s %s %q is trusted until %s\n", x.Kind, trust.Short(x.ID), x.Who(), x.Term())
		}
	}
	w.Flush()
	for _, line := range r.Done {
		b.WriteString(line + "\n")
	}
	if len(r.Change) > 0 {
		b.WriteString("change these passwords, which a removed node has known:\n  " +
			strings.Join(r.Change, "\n  ") + "\n")
	}
	return b.String()
}

func commas(list []string) string {
	if len(list) == 0 {
		return "-"
	}
	return strings.Join(list, ",")
}

// survey is what this node and the members that answer know.
type survey struct {
	trust.Report
	clients *server.Clients
	// conf is nil on a machine without a cluster.
	conf  *config.Config
	local string
}

// surveyTrust gives this node's revocations to the other members, and collects the records of all.
func (t tool) surveyTrust(ctx context.Context) (*survey, error) {
	s := &survey{clients: &server.Clients{FS: t.env.FS}}
	conf, err := t.clusterConf(config.File(t.env.Getenv))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	s.conf = conf
	if conf != nil {
		s.local, _ = localnode.LocalName(t.env, conf)
	}
	if s.local == "" {
		s.local, _ = t.env.Hostname()
	}
	own, err := s.clients.Records(conf, t.env.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("read whom this node trusts: %w", err)
	}
	s.Trusts, s.Ends = trust.Merge(nil, s.local, own.Trusts), own.Ends
	if conf == nil {
		return s, nil
	}
	request, _ := json.Marshal(trust.Records{Ends: own.Ends}) // texts and times
	replies, silent := t.tellTrust(ctx, conf, request)
	for _, n := range conf.Nodes {
		var theirs trust.Records
		why := silent
		if i := slices.IndexFunc(replies, func(r channel.Reply) bool { return r.Node == n.Name }); i >= 0 {
			why = replies[i].Err
			if why == nil {
				why = json.Unmarshal(replies[i].Data, &theirs)
			}
		}
		if why != nil && n.Name != s.local {
			s.Missed = append(s.Missed, trust.Missed{Node: n.Name, Why: why.Error()})
		}
		s.Trusts, s.Ends = trust.Merge(s.Trusts, n.Name, theirs.Trusts), append(s.Ends, theirs.Ends...)
	}
	return s, nil
}

// tellTrust returns the replies of the other members. The error is that of a node without a reply.
func (t tool) tellTrust(ctx context.Context, file *config.Config, request []byte) ([]channel.Reply, error) {
	conf, err := t.runningCluster()
	if err != nil || len(file.Nodes) < 2 {
		return nil, err
	}
	e, err := localnode.OpenEngine(ctx, t.env, conf, corosync.Config{})
	if err != nil {
		return nil, err
	}
	defer e.Close()
	replies, err := channel.Tell(ctx, t.env, e, conf, trust.Topic, request)
	if err == nil {
		err = errors.New("it is not in the running configuration")
	}
	return replies, err
}

// runningCluster returns the configuration of the cluster that runs on this node.
func (t tool) runningCluster() (*config.Config, error) {
	if !t.daemonRuns("fenced") {
		return nil, errors.New("the cluster is not running on this node")
	}
	return localnode.RunningConfig(t.env)
}

// daemonRuns reports whether a process holds the lock of a daemon.
func (t tool) daemonRuns(name string) bool { return daemon.LockHolder(t.env, name) != 0 }

func (t tool) listTrust(c *cli.Context) (trust.Report, error) {
	s, err := t.surveyTrust(c.Context)
	if err != nil {
		return trust.Report{}, err
	}
	return trust.Report{Records: trust.Records{Trusts: s.Trusts}, Missed: s.Missed}, nil
}

// find returns the whole ID that begins so. A whole one need not be known if not all nodes have answered.
func (s *survey) find(start string) (string, error) {
	var all []string
	for _, x := range s.Trusts {
		all = append(all, x.ID)
	}
	for _, e := range s.Ends {
		if e.Node == "" {
			all = append(all, e.ID)
		}
	}
	if trust.IsID(start) && len(s.Missed) > 0 {
		all = append(all, start)
	}
	id, err := server.Select(all, start)
	if err == nil && id == "" {
		err = fmt.Errorf("no node that answers has a trust with the ID %s: \"haobox trust list\" shows them", start)
	}
	return id, err
}

func (t tool) revokeTrust(c *cli.Context) (r trust.Report, err error) {
	nodes, after := c.StringSlice("node"), c.Duration("after")
	switch {
	case len(nodes) == 0 && c.NArg() == 0:
		return r, misuse("give an ID of \"haobox trust list\", or --node")
	case slices.Contains(nodes, ""):
		return r, misuse("--node needs the name of a node")
	case after < 0, after > 0 && len(nodes) > 0:
		return r, misuse("--after takes a time that is not negative, and does not go with --node")
	case len(nodes) > 0:
		return t.dismissNodes(c.Context,
			removal{nodes: nodes, ids: c.Args().Slice(), keep: c.String("keep"), wipe: !c.Bool("no-wipe")})
	}
	s, err := t.surveyTrust(c.Context)
	if err != nil {
		return r, err
	}
	var ends []trust.End
	var key bool
	for _, start := range c.Args().Slice() {
		id, err := s.find(start)
		switch {
		case err != nil:
			return r, err
		case !slices.ContainsFunc(s.Trusts, func(x trust.Trust) bool { return x.ID == id && x.Kind == trust.Key }):
			ends = append(ends, trust.End{ID: id})
		case after > 0:
			return r, misuse("the key has no end: revoke it without --after to change it now")
		default:
			key = true
		}
	}
	if len(ends) > 0 {
		if r, err = t.endTrust(c.Context, s, ends, after); err != nil {
			return r, err
		}
	}
	if key {
		t.changeKey(c.Context, &r)
	}
	return r, nil
}

// endTrust carries out ends on this node and on the other members, at once or after a time.
func (t tool) endTrust(
	ctx context.Context, s *survey, ends []trust.End, after time.Duration,
) (r trust.Report, err error) {
	now := t.env.Clock.Now()
	for _, e := range ends {
		e.At = trust.After(now, s.Trusts, s.Ends)
		if after > 0 {
			e.Until = now.Add(after)
		}
		if s.conf != nil {
			e.Cluster = s.conf.Name
		}
		r.Ends = append(r.Ends, e)
	}
	for _, x := range s.Trusts {
		if i := slices.IndexFunc(r.Ends, func(e trust.End) bool { return e.Concerns(x) }); i >= 0 {
			x.Until, x.Renews = r.Ends[i].Until, false
			r.Trusts = append(r.Trusts, x)
		}
	}
	if err := s.clients.Take(s.conf, now, r.Ends...); err != nil {
		return r, err
	}
	told, err := t.surveyTrust(ctx)
	if err == nil {
		r.Missed = told.Missed
	}
	return r, err
}
