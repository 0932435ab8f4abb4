// This file collects the facts for ksysstatus by running the commands of PowerHA, RSCT and KSYS. clcmd runs a command
// on all nodes. A command that fails leaves its facts unknown, and Judge reports them as such.

package ksys

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"
)

// noCluster is the KsysWhy of a machine on which KSYS has no cluster.
const noCluster = "no cluster"

// Gatherer asks the system's commands for an observation.
type Gatherer struct {
	*Script
	// Local restricts the questions to this node.
	Local bool
	// Limit bounds one call of Report.
	Limit time.Duration

	deadline time.Time // of the current call of Report
}

// ask runs a command within the query limit and the time that is left.
func (g *Gatherer) ask(ctx context.Context, argv ...string) (Output, error) {
	return g.Commands.Run(ctx, g.queryLimit(), argv...)
}

// minQueryLimit is the time that a command still gets when the time for the report is over.
const minQueryLimit = 100 * time.Millisecond

func (g *Gatherer) queryLimit() time.Duration {
	return max(min(QueryLimit, g.deadline.Sub(g.Env.Clock.Now())), minQueryLimit)
}

// viewOf returns the entry for a node, and adds one if there is none.
func viewOf(o *Observation, node string) *NodeView {
	for i, v := range o.Nodes {
		if SameHost(v.Name, node) {
			return &o.Nodes[i]
		}
	}
	o.Nodes = append(o.Nodes, NodeView{Name: node})
	return &o.Nodes[len(o.Nodes)-1]
}

// Report collects the facts, and has [Judge] make a report of them. preconfig asks whether KSYS may be configured now,
// so a standby node without an active daemon is then a failure. installed says whether PowerHA is installed.
func (g *Gatherer) Report(ctx context.Context, preconfig bool) (r Report, installed bool) {
	now := g.Env.Clock.Now()
	g.deadline = now.Add(g.Limit)
	o := Observation{Time: now, Local: g.Node()}
	flag := g.Flag(ctx)
	o.Flag, o.FlagKnown = flag.Verdict, flag.Err == nil
	installed = g.askCluster(ctx, &o)
	// Without an answer, Judge matches nodes and hosts by their names.
	o.Members, _ = AskMembers(func(argv ...string) (Output, error) { return g.ask(ctx, argv...) })
	if !g.Local {
		for _, m := range o.Members {
			o.Defined = append(o.Defined, m.Name)
		}
		g.askAllNodes(ctx, &o)
	}
	if !o.Reached { // clcmd was not tried, or has brought no answer.
		g.askThisNode(ctx, viewOf(&o, g.Node()))
	}
	for i, v := range o.Nodes {
		if g.Config.DeepProbe && v.Daemon.State == DaemonActive {
			g.askDaemon(ctx, &o.Nodes[i])
		}
	}
	for i := range o.Nodes {
		g.askFaults(ctx, &o.Nodes[i])
	}
	return Judge(o, preconfig), installed
}

// askDaemon checks that the KSYS daemon of one node answers. It does not use clcmd, because one daemon that hangs
// would then hide the answers of all.
func (g *Gatherer) askDaemon(ctx context.Context, v *NodeView) {
	limit := min(g.queryLimit(), lookupLimit)
	err := g.Commands.On(g.otherHost(v.Name)).DaemonAnswers(ctx, limit)
	hadFullTime := limit == lookupLimit // A timeout proves nothing if the report's deadline has shortened the limit.
	v.Silent = errors.Is(err, errSilent) && hadFullTime
	if err != nil {
		v.ProbeWhy = err.Error()
	}
}

// otherHost returns host, or "" if that is this node, which is asked without cl_rsh.
func (g *Gatherer) otherHost(host string) string {
	const noNodeID = 0 // Without an RSCT node id, Is compares the names.
	if g.Self.Is(host, noNodeID) {
		return ""
	}
	return host
}

// askFaults finds out what is wrong with the files of one node.
func (g *Gatherer) askFaults(ctx context.Context, v *NodeView) {
	if g.otherHost(v.Name) == "" {
		v.Faults = g.ownFaults()
		return
	}
	var err error
	if v.Faults, err = g.faultsOf(ctx, min(g.queryLimit(), lookupLimit), v.Name); err != nil {
		v.FaultsWhy = err.Error()
	}
}

// askCluster asks PowerHA and KSYS about the cluster. It reports whether PowerHA is installed, which it is if clmgr or
// clRGinfo exists, even if that command fails.
func (g *Gatherer) askCluster(ctx context.Context, o *Observation) bool {
	installed := false
	if out, err := g.ask(ctx, "clmgr", "query", "cluster"); !errors.Is(err, fs.ErrNotExist) {
		installed = true
		if err == nil && out.Code == 0 {
			attrs := ParseAttributes(out.Stdout)
			o.ClusterName, _ = Attr(attrs, "CLUSTER_NAME")
			o.ClusterType, _ = Attr(attrs, "TYPE")
		}
	}
	if out, err := g.ask(ctx, "clRGinfo", "-c"); !errors.Is(err, fs.ErrNotExist) {
		installed = true
		if err == nil && out.Code == 0 {
			o.Groups, o.GroupsKnown = ParseGroups(out.Stdout), true
		}
	}
	out, err := g.ask(ctx, "ksysmgr", "query", "cluster")
	switch {
	case err != nil:
		o.KsysWhy = err.Error()
	case out.Code == 2: // ksysmgr's "not found"
		o.KsysWhy = noCluster
	case out.Code != 0:
		o.KsysWhy = cmp.Or(FirstLine(out.Text()), "failed")
	default:
		if o.Ksys, err = ParseKsysmgr(out.Stdout); err != nil { // The only error is ErrNoKsysCluster.
			o.KsysWhy = noCluster
		}
	}
	return installed
}

// nodeQuestions are what each node is asked.
var nodeQuestions = []nodeQuestion{
	{[]string{"lssrc", "-ls", "clstrmgrES"}, parseManagerInto},
	{[]string{"lssrc", "-ls", "IBM.ConfigRM"}, parseLeaderInto},
	{[]string{"lsrpdomain"}, parseDomainInto},
	{[]string{"lssrc", "-s", DaemonName}, parseDaemonInto},
}

type nodeQuestion struct {
	argv  []string
	parse func(v *NodeView, text string)
}

// askAllNodes asks all nodes through clcmd, and sets o.Reached if that works.
func (g *Gatherer) askAllNodes(ctx context.Context, o *Observation) {
	for _, q := range nodeQuestions {
		out, err := g.ask(ctx, append([]string{"clcmd"}, q.argv...)...)
		if err != nil {
			continue
		}
		for _, n := range ParseClcmd(out.Stdout) {
			o.Reached = true
			q.parse(viewOf(o, n.Node), n.Text)
		}
	}
}

// askThisNode asks this node alone.
func (g *Gatherer) askThisNode(ctx context.Context, v *NodeView) {
	for _, q := range nodeQuestions {
		if out, err := g.ask(ctx, q.argv...); err == nil {
			q.parse(v, out.Text())
		}
	}
}

func parseManagerInto(v *NodeView, text string) {
	v.Manager, v.ForcedDown = ClusterManagerState(text), ForcedDown(text)
}

func parseLeaderInto(v *NodeView, text string) {
	if name, _, err := ParseLeader(text); err == nil {
		v.Leader = name
	}
}

func parseDomainInto(v *NodeView, text string) { v.DomainOffline = allOffline(ParseDomains(text)) }

func parseDaemonInto(v *NodeView, text string) { v.Daemon = ParseDaemon(text) }
