package ksystools

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/ksys"
)

// gatherer asks the system's commands for an observation.
type gatherer struct {
	*ksys.Script
	local    bool
	limit    time.Duration
	deadline time.Time
}

// ask runs a command within the query limit and the time that is left.
func (g *gatherer) ask(ctx context.Context, argv ...string) (ksys.Output, error) {
	limit := max(min(ksys.QueryLimit, g.deadline.Sub(g.Env.Clock.Now())), 100*time.Millisecond)
	return g.Commands.Run(ctx, limit, argv...)
}

// viewOf returns the entry for a node, and adds one if there is none.
func viewOf(o *ksys.Observation, node string) *ksys.NodeView {
	for i, v := range o.Nodes {
		if ksys.SameHost(v.Name, node) {
			return &o.Nodes[i]
		}
	}
	o.Nodes = append(o.Nodes, ksys.NodeView{Name: node})
	return &o.Nodes[len(o.Nodes)-1]
}

// report gathers and judges. installed says that PowerHA is there at all.
func (g *gatherer) report(ctx context.Context, preconfig bool) (r ksys.Report, installed bool) {
	now := g.Env.Clock.Now()
	g.deadline = now.Add(g.limit)
	o := ksys.Observation{Time: now, Local: g.Node()}
	flag := g.Flag(ctx)
	o.Flag, o.FlagKnown = flag.Verdict, flag.Err == nil
	installed = g.askCluster(ctx, &o)
	if !g.local {
		g.askAllNodes(ctx, &o)
	}
	if !o.Reached {
		g.askThisNode(ctx, viewOf(&o, g.Node()))
	}
	return ksys.Judge(o, preconfig), installed
}

// askCluster asks PowerHA and KSYS about the cluster.
func (g *gatherer) askCluster(ctx context.Context, o *ksys.Observation) bool {
	installed := false
	if out, err := g.ask(ctx, "clmgr", "query", "cluster"); !errors.Is(err, fs.ErrNotExist) {
		installed = true
		if err == nil && out.Code == 0 {
			attrs := ksys.ParseAttributes(out.Stdout)
			o.ClusterName, _ = ksys.Attr(attrs, "CLUSTER_NAME")
			o.ClusterType, _ = ksys.Attr(attrs, "TYPE")
			if nodes, ok := ksys.Attr(attrs, "NODES"); ok && !g.local {
				o.Defined = ksys.SplitList(nodes)
			}
		}
	}
	if out, err := g.ask(ctx, "clRGinfo"); !errors.Is(err, fs.ErrNotExist) {
		installed = true
		if err == nil && out.Code == 0 {
			o.Groups, o.GroupsKnown = ksys.ParseGroups(out.Stdout), true
		}
	}
	out, err := g.ask(ctx, "ksysmgr", "query", "cluster")
	switch {
	case err != nil:
		o.KsysWhy = err.Error()
	case out.Code == 2: // ksysmgr's "not found"
		o.KsysWhy = "no cluster"
	case out.Code != 0:
		o.KsysWhy = cmp.Or(ksys.FirstLine(out.Text()), "failed")
	default:
		if o.Ksys, err = ksys.ParseKsysmgr(out.Stdout); err != nil {
			o.KsysWhy = "no cluster"
		}
	}
	return installed
}

// nodeQuestions are what each node is asked.
var nodeQuestions = []nodeQuestion{
	{[]string{"lssrc", "-ls", "clstrmgrES"}, takeManager},
	{[]string{"lssrc", "-ls", "IBM.ConfigRM"}, takeLeader},
	{[]string{"lssrc", "-s", ksys.DaemonName}, takeDaemon},
}

type nodeQuestion struct {
	argv []string
	take func(v *ksys.NodeView, text string)
}

// askAllNodes asks all nodes through clcmd, and sets o.Reached if that works.
func (g *gatherer) askAllNodes(ctx context.Context, o *ksys.Observation) {
	for _, q := range nodeQuestions {
		out, err := g.ask(ctx, append([]string{"clcmd"}, q.argv...)...)
		if err != nil {
			continue
		}
		for _, n := range ksys.ParseClcmd(out.Stdout) {
			o.Reached = true
			q.take(viewOf(o, n.Node), n.Text)
		}
	}
}

// askThisNode asks this node alone.
func (g *gatherer) askThisNode(ctx context.Context, v *ksys.NodeView) {
	for _, q := range nodeQuestions {
		if out, err := g.ask(ctx, q.argv...); err == nil {
			q.take(v, out.Text())
		}
	}
}

func takeManager(v *ksys.NodeView, text string) { v.Manager = ksys.ClusterManagerState(text) }

func takeLeader(v *ksys.NodeView, text string) {
	if name, _, err := ksys.ParseLeader(text); err == nil {
		v.Leader = name
	}
}

func takeDaemon(v *ksys.NodeView, text string) { v.Daemon = ksys.ParseDaemon(text) }
