// This file has the questions that a console puts to ricci, the management agent of one node: its cluster.conf, log,
// daemons and resource types. A question names a module of ricci and a function, and the answer is a list of named
// variables. Its size is checked against limits, so that one node cannot exhaust the console's memory.

package client

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Config returns the node's cluster.conf, or nil if it has none.
func (c *Client) Config(ctx context.Context) (*xmldoc.Document, error) {
	// c.ask and c.call have separate queues. This uses the one for changes, so that an edit does not have to wait
	// behind the questions that fill the console's pages.
	vars, err := c.call(ctx, askLimit, ricci.Run("cluster", "get_cluster.conf"))
	if hasCode(err, ricci.CodeNoConfig) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	e := vars.XML("cluster.conf")
	if e == nil {
		return nil, c.withAddress(errors.New("its answer has no cluster.conf"))
	}
	nodes := 0
	for _, list := range e.ChildrenNamed("clusternodes") {
		nodes += len(list.Elements())
	}
	// Refuse the file of another cluster, and one with too many nodes.
	if err := c.checkCluster(e.Get("name"), nodes); err != nil {
		return nil, c.withAddress(err)
	}
	return parseConfig("cluster.conf", e)
}

// hasCode reports whether err is the failure of a function with that code.
func hasCode(err error, code ricci.ErrorCode) bool {
	failed, ok := errors.AsType[*ricci.FunctionError](err)
	return ok && failed.Code == code
}

// parseConfig reads the cluster.conf of an answer as a file with this name, so that its elements have line numbers.
func parseConfig(name string, root *xmldoc.Element) (*xmldoc.Document, error) {
	return config.Parse(name, xmldoc.New("", root.Clone()).Bytes())
}

// LogLine is a line that a cluster daemon logged.
type LogLine struct {
	Time          time.Time
	Program, Text string
}

// Log is what the cluster daemons of a node have logged.
type Log struct {
	// Lines are in the order of time.
	Lines []LogLine
	// LeftOut says which lines are missing, in one clause for each reason.
	LeftOut []string
}

// These are the variables that haobox adds to the function get of ricci's module log.
const (
	// LogWords is an argument. It has the words that each line must contain.
	LogWords = "haobox_words"
	// LogLeftOut is a result, which becomes Log.LeftOut.
	LogLeftOut = "haobox_left_out"
)

// Log returns the lines that are at most age old and contain all of the words. The ricci of RHEL 6 ignores the words,
// and its times have only whole seconds.
func (c *Client) Log(ctx context.Context, age time.Duration, words string) (log Log, err error) {
	const (
		maxReasons   = 32 // in Log.LeftOut
		maxTextBytes = 300
	)
	vars, err := c.ask(ctx, "log", "get", ricci.Int("age", int(age.Seconds())), ricci.Strings("tags", "cluster"),
		ricci.String(LogWords, fold.Short(words, maxTextBytes)))
	if err != nil {
		return log, err
	}
	// This shortens long lines in place, and fails if all lines together still take too much memory.
	if err := c.budget("log").fit(vars.Elements("log_entries")); err != nil {
		return log, c.withAddress(err)
	}
	for _, text := range vars.Strings(LogLeftOut) {
		if len(log.LeftOut) < maxReasons {
			log.LeftOut = append(log.LeftOut, fold.Short(text, maxTextBytes))
		}
	}
	now := c.Clock.Now()
	for _, e := range vars.Elements("log_entries") {
		at, err := time.Parse(time.RFC3339Nano, e.Get("haobox_time"))
		if err != nil { // The ricci of RHEL 6 sends only the age. A line without either gets the present time.
			seconds, _ := strconv.Atoi(e.Get("age"))
			at = now.Add(-time.Duration(seconds) * time.Second).Truncate(time.Second)
		}
		log.Lines = append(log.Lines, LogLine{Time: at, Program: e.Get("domain"), Text: e.Get("msg")})
	}
	return log, nil
}

// Daemon is an installed daemon, by the name of its old init script. Enabled means
// that it starts at boot.
type Daemon struct {
	Name             string
	Running, Enabled bool
}

// Daemons lists the cluster daemons of the node.
func (c *Client) Daemons(ctx context.Context) (all []Daemon, err error) {
	vars, err := c.ask(ctx, "service", "list", ricci.Bool("description", true))
	if err != nil {
		return nil, err
	}
	for _, e := range vars.Elements("services") {
		// The description is the systemd unit. It is empty for an init script that no daemon has replaced.
		if e.Name == "service" && e.Get("description") != "" {
			all = append(all, Daemon{
				Name: e.Get("name"), Running: e.Get("running") == "true", Enabled: e.Get("enabled") == "true",
			})
		}
	}
	return all, nil
}

// Rules returns the built-in resource types, and those that are installed on the node. It leaves out an agent whose
// metadata is invalid or too large. From a node that is too old to list its agents, it returns only the built-in
// types.
func (c *Client) Rules(ctx context.Context) (resource.Rules, error) {
	metadata, err := Ask(ctx, c, nodeview.ResourceAgents, rpc.None{})
	if err != nil && !errors.Is(err, ErrUnsupported) {
		return nil, err
	}
	rules := resource.Builtin()
	for program, text := range metadata {
		if len(text) > maxMetadata || len(rules) >= maxRules {
			continue // its resources are edited like those of an unknown type
		}
		r, _, err := resource.ParseRule(program, []byte(text)) // The console does not show the parser's messages.
		if err == nil && len(r.Params)+len(r.Actions)+len(r.Children) <= maxRuleEntries {
			rules.Add(r)
		}
	}
	return rules, nil
}
