// This file has the page Node Logs, which merges the logs of all nodes into one list.

package luci

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/internal/util/parallel"
)

// logLine is a line of the merged log.
type logLine struct {
	client.LogLine
	Node string
}

// logLines returns what the nodes have logged within age, newest first. words must all be in a line, and node is ""
// for all nodes. The notices say what is missing.
func (r *clusterScope) logLines(age time.Duration, words, node string) (lines []logLine, missing []notice) {
	peers := slices.DeleteFunc(slices.Clone(r.state.peers), func(p *peer) bool { return node != "" && p.Name != node })
	logs := make([]client.Log, len(peers))
	errs := parallel.Run(len(peers), func(i int) (err error) {
		logs[i], err = ask(r, peers[i], func(c *client.Client, ctx context.Context) (client.Log, error) {
			return c.Log(ctx, age, words)
		})
		return err
	})
	// Only the first node that fails gets a notice with its error. The others are just named, in silent.
	var silent []string
	// A node that answers may give reasons why it has left out lines. Each reason gets one notice for all its nodes.
	var reasons []string
	nodesOfReason := map[string][]string{}
	for i, log := range logs {
		name := peers[i].Name
		if errs[i] != nil && missing == nil {
			missing = []notice{{unknown, sentence(errs[i])}}
		} else if errs[i] != nil {
			silent = append(silent, name)
		}
		for _, text := range log.LeftOut {
			if nodesOfReason[text] == nil {
				reasons = append(reasons, text)
			}
			nodesOfReason[text] = append(nodesOfReason[text], name)
		}
		for _, l := range slices.Backward(log.Lines) {
			l.Text = r.redact(l.Text)
			// Search again here: an old ricci ignores the words, and a search must not find a masked secret.
			if matches(words, l.Program, l.Text) {
				lines = append(lines, logLine{l, name})
			}
		}
	}
	if silent != nil {
		missing = append(missing, notice{unknown, "Lines from " + list(silent) + " are missing too."})
	}
	for _, text := range reasons {
		who := "Node"
		if len(nodesOfReason[text]) > 1 {
			who = "Nodes"
		}
		missing = append(missing,
			notice{busy, fmt.Sprintf("%s %s: %s.", who, list(nodesOfReason[text]), r.redact(text))})
	}
	slices.SortStableFunc(lines, func(a, b logLine) int { return b.Time.Compare(a.Time) })
	return lines, missing
}

// tints is the number of colours that luci.css has for the names of nodes.
const tints = 6

func (r overviewPages) logsPage() error {
	ages := []option{{"10m", "10 Minutes"}, {"1h", "1 Hour"}, {"5h", "5 Hours"}, {"24h", "1 Day"}}
	age, words, node := r.FormValue("age"), r.FormValue("q"), r.FormValue("node")
	if labelOf(ages, age) == "" {
		age = "1h"
	}
	p := &page{
		Title: "Node Logs", Lead: "All nodes in one list, newest first. Click a node to see only its lines.",
		Tab: "logs", Buttons: tabs("", age, ages), template: "logs",
		Search: "Search the logs", SearchKeeps: map[string]string{"age": age, "node": node},
	}
	for i, o := range ages { // tabs has made one button for each age. Their links must keep the search and the node.
		p.Buttons[i].Href = r.scope.url("logs", "age", o.Value, "q", words, "node", node)
	}
	if node != "" {
		if r.scope.state.peer(node) == nil {
			return errNotFound
		}
		p.Lead = "The lines of " + node + ", newest first."
		p.Buttons = append(p.Buttons,
			button{Label: "Show All Nodes", Href: r.scope.url("logs", "age", age, "q", words)})
	}
	type row struct {
		logLine
		Href string
		Tint int
	}
	lines, missing := r.scope.logLines(must(time.ParseDuration(age)), words, node) // age is one of ages.
	var rows []row
	for _, l := range paginate(r.request, p, lines) {
		href := r.scope.url("logs", "age", age, "q", words, "node", l.Node)
		tint := slices.Index(r.scope.state.peers, r.scope.state.peer(l.Node)) % tints
		rows = append(rows, row{logLine: l, Href: href, Tint: tint})
	}
	p.Notices, p.Data = missing, rows
	return r.show(p)
}
