// This file keeps a hostile or broken node from using up the memory of a console that serves many clusters.
//   - A meter bounds the bytes of one answer while it is read.
//   - An Allowance bounds how many large answers the nodes of one cluster may send at a time. Each holds a turn.
//   - A budget bounds the weight of a result, which is an estimate of the memory that it takes after decoding.

package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These limits bound the memory that a node can make a console use. The sizes are in bytes, and our choice. Without
// them, one hostile node could take the console away from all clusters.
const (
	// maxGreeting bounds the TLS handshake, and also the first message of a node.
	maxGreeting = 32 << 10
	// An answer of more than smallAnswer waits for a turn. A cluster has maxLarge turns,
	// so one node that freezes in the middle of an answer holds up nobody.
	smallAnswer = 16 << 10
	maxLarge    = 2
	// maxText is where a text for people is cut.
	maxText = 2000
	// itemSize is what an entry of a list takes in memory beside its texts. escapeSize
	// is that of an escaped character, which may become a line of a page.
	itemSize   = 160
	escapeSize = 32
)

var maxAnswer = sizelimit.LuciAnswer.Max()

// Allowance is shared by the clients of one cluster, so that its nodes together take no
// more memory than a few of them could. It is safe for concurrent use.
type Allowance struct {
	large chan struct{}
	nodes atomic.Int64
}

// NewAllowance returns the Allowance of a cluster.
func NewAllowance() *Allowance { return &Allowance{large: make(chan struct{}, maxLarge)} }

// Share says how many nodes share the allowance.
func (a *Allowance) Share(nodes int) { a.nodes.Store(int64(nodes)) }

// budget says how much the result of a function may weigh in memory.
type budget struct {
	// perNode is for the answer of one node, in bytes.
	perNode int
	// perCluster is for the nodes of a cluster together. It is 0 if only one is asked.
	perCluster int
	// cutTexts means that only people read the texts, so long ones are cut.
	cutTexts bool
}

// plainBudget is for the functions that budgets does not name.
var plainBudget = budget{perNode: 1 << 20}

// budgets has the budget of each remote function, by its name.
var budgets = map[string]budget{
	nodeview.Watch.Name:          {perNode: 2 << 20, perCluster: 48 << 20, cutTexts: true},
	"logs.get":                   {perNode: 4 << 20, cutTexts: true},
	"log":                        {perNode: 4 << 20, perCluster: 24 << 20, cutTexts: true},
	nodeview.Doctor.Name:         {perNode: 1 << 20, perCluster: 8 << 20, cutTexts: true},
	clusterops.PlanConfig.Name:   {perNode: 1 << 20, perCluster: 4 << 20, cutTexts: true},
	clusterops.GetPlan.Name:      {perNode: 4 << 20, cutTexts: true},
	"drill.last":                 {perNode: 256 << 10, cutTexts: true},
	nodeview.Timeline.Name:       {perNode: 1 << 20, cutTexts: true},
	clusterops.GetWhy.Name:       {perNode: 1 << 20, cutTexts: true},
	nodeview.FenceHistory.Name:   {perNode: 1 << 20, cutTexts: true},
	clusterops.GetFences.Name:    {perNode: 1 << 20, cutTexts: true},
	clusterops.GetProofs.Name:    {perNode: 1 << 20, cutTexts: true},
	clusterops.GetHistory.Name:   {perNode: 1 << 20, cutTexts: true},
	nodeview.FenceAgent.Name:     {perNode: 256 << 10, cutTexts: true},
	nodeview.ResourceAgents.Name: {perNode: 4 << 20},

	clusterops.GetConfig.Name:   {perNode: maxAnswer},
	clusterops.ApplyConfig.Name: {perNode: maxAnswer},
	clusterops.GetStatus.Name:   {perNode: maxAnswer},
	clusterops.GetHealth.Name:   {perNode: maxAnswer},
	"service.list":              {perNode: maxAnswer},
}

// budget returns the budget for this node's answer to a function. It is at most the node's equal share of perCluster.
func (c *Client) budget(function string) budget {
	b, named := budgets[function]
	if !named {
		return plainBudget
	}
	if b.perCluster > 0 && c.Allowance != nil {
		b.perNode = min(b.perNode, b.perCluster/max(1, int(c.Allowance.nodes.Load())))
	}
	return b
}

func tooLarge(limit int) error {
	return fmt.Errorf("%w: it would take more than %d KiB; ask for less, or look on the node itself",
		ricci.ErrLimit, limit>>10)
}

// measure scans a JSON text without decoding it. It returns the text, with long strings cut if b.cutTexts is set, and
// its weight. It stops as soon as the weight exceeds b.perNode; out is then incomplete, and the caller must refuse it.
func (b budget) measure(text string) (out []byte, weight int) {
	// length is that of the present string so far, with an escape counted as one. Between strings, it is outside.
	const outside = -1
	length := outside
	var open []byte // These brackets have not been closed yet.
	names := nodeNames{}
	for i := 0; i < len(text) && weight+len(out) <= b.perNode; i++ {
		if length == outside {
			if n, cost := names.weighList(out, text[i:], b.perNode); n > 0 {
				out = append(out, text[i:i+n]...)
				weight += cost - n // The bytes of out are added at the end, and cost has those that count.
				i += n - 1
				continue
			}
		}
		c := text[i]
		switch {
		case length == outside && c == '"': // A string begins.
			length = 0
		case length == outside:
			var cost int
			open, cost = weighPunctuation(open, c)
			weight += cost
		case c == '"': // The string ends.
			length = outside
		case b.cuts(length) && utf8.RuneStart(c): // Replace the rest of the string by dots, and close it.
			i = closingQuote(text, i)
			out = append(out, "…"...)
			c, length = '"', outside
		case c == '\\': // Copy an escape as a whole, so that no cut can split it.
			end := min(i+len(`\n`), len(text))
			if strings.HasPrefix(text[i:], `\u`) {
				end = min(i+len(`\u0000`), len(text))
			}
			out = append(out, text[i:end]...)
			weight += escapeSize
			length++
			i = end - 1
			continue
		default:
			length++
		}
		out = append(out, c)
	}
	return out, weight + len(out)
}

// weighPunctuation takes a byte of JSON outside a string, and the brackets that are open before it. It returns those
// that are open after it, and the weight that the byte adds.
func weighPunctuation(open []byte, c byte) (stillOpen []byte, weight int) {
	switch c {
	case '[': // This charges for the first element of the list.
		return append(open, c), itemSize
	case '{':
		return append(open, c), 0
	case ']', '}':
		return open[:max(0, len(open)-1)], 0
	case ',':
		// Charge for each further element of a list. The fields of a nested object cost nothing, because a struct has
		// memory for them anyway. The outermost object may be decoded into a map, so its entries are charged.
		if len(open) <= 1 || open[len(open)-1] == '[' {
			return open, itemSize
		}
	}
	return open, 0
}

// closingQuote returns the index of the quote that ends the JSON string in which text[i] lies. If the string does not
// end, the result is len(text) or more.
func closingQuote(text string, i int) int {
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// cuts reports whether a text that has reached this length ends there.
func (b budget) cuts(length int) bool { return b.cutTexts && length >= maxText }

// fit cuts the long values of elements, and refuses elements that weigh too much. It does not look at their children.
func (b budget) fit(all []*xmldoc.Element) error {
	weight := 0
	for _, e := range all {
		weight += itemSize
		for i := range e.Attrs {
			e.Attrs[i].Value = shorten(e.Attrs[i].Value)
			weight += len(e.Attrs[i].Value)
		}
	}
	if weight > b.perNode {
		return tooLarge(b.perNode)
	}
	return nil
}

// shorten cuts a text at maxText. The result does not keep the rest in memory.
func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}

// shortenError replaces an error that quotes too much of what a node has sent.
func shortenError(err error) error {
	if err != nil && len(err.Error()) > maxText {
		return errors.New(shorten(err.Error()))
	}
	return err
}

// shortenReasons cuts all that can become the text of an error.
func shortenReasons(b *ricci.Batch) {
	for i := range b.Modules {
		m := &b.Modules[i]
		m.Name = shorten(m.Name)
		for j := range m.Responses {
			r := &m.Responses[j]
			r.Function, r.APIError = shorten(r.Function), shorten(r.APIError)
			for k, v := range r.Vars {
				if v.Name == "error_description" {
					r.Vars[k].Value = shorten(v.Value)
				}
			}
		}
	}
}

// meter counts the bytes of each answer on a connection.
type meter struct {
	net.Conn
	// turns is Allowance.large, or nil without an Allowance. A send takes a turn, and a receive gives it back.
	turns chan struct{}

	// These describe the answer that is being read. ctx ends the wait for a turn.
	ctx         context.Context
	read, limit int
	hasTurn     bool
	// exceeded is set once an answer has been cut off at the limit.
	exceeded atomic.Bool
}

// begin counts one answer of at most limit bytes, until end is called.
func (m *meter) begin(ctx context.Context, limit int) (end func()) {
	m.ctx, m.read, m.limit = ctx, 0, limit
	return func() {
		if m.hasTurn {
			m.hasTurn = false
			<-m.turns
		}
	}
}

func (m *meter) Read(p []byte) (int, error) {
	if m.read >= m.limit {
		m.exceeded.Store(true)
		return 0, tooLarge(m.limit)
	}
	needsTurn := m.turns != nil && m.read >= smallAnswer
	if needsTurn && !m.hasTurn {
		select {
		case m.turns <- struct{}{}:
			m.hasTurn = true
		case <-m.ctx.Done():
			return 0, os.ErrDeadlineExceeded
		}
	}
	// TLS reads ahead as far as its buffer has grown, which could be past the limit.
	n, err := m.Conn.Read(p[:min(len(p), m.limit-m.read)])
	m.read += n
	return n, err
}

// These limits are for the metadata of a resource agent. A page has each entry once for
// each resource. No agent of Debian or Red Hat comes near them.
const (
	maxMetadata    = 64 << 10 // bytes
	maxRuleEntries = 100      // parameters, actions and child types together
	maxRules       = 250      // agents
)
