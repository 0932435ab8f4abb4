package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/history"
)

// history returns the history of fenced or rgmanager. conf may be nil.
func (t tool) history(d api.Daemon, conf *config.Config) history.Source {
	return history.Source{Daemon: d, Client: t.daemons().WithLimit(daemonLimit), Files: t.env.FS, Conf: conf}
}

// configuredNode returns the name that a node has in conf, or "". Case and domain may be
// left out. conf may be nil.
func configuredNode(conf *config.Config, name string) string {
	if conf == nil {
		return ""
	}
	if conf.Node(name) != nil {
		return name
	}
	for _, n := range conf.Nodes {
		if short, _, _ := strings.Cut(n.Name, "."); strings.EqualFold(n.Name, name) || strings.EqualFold(short, name) {
			return n.Name
		}
	}
	return ""
}

// whyNode tells the story of a node. One that has left the configuration has to be in the
// history; otherwise the result is unknown.
func (t tool) whyNode(c *cli.Context, conf *config.Config, name string, unknown error) error {
	fenced, rgmanager := t.history(api.Fenced, conf), t.history(api.RGManager, conf)
	story := history.Story{Node: configuredNode(conf, name), State: api.NodeUnknown}
	configured := story.Node != ""
	if !configured {
		story.Node, story.Notes = name, []string{"It is not in cluster.conf."}
	}
	events, err := fenced.Events(c.Context, api.EventQuery{})
	var nodes []api.FenceNode
	if err == nil {
		nodes, err = fenced.Client.FenceNodes(c.Context)
	}
	switch {
	case err != nil && events == nil && (configured || conf == nil):
		return cmdline.Fail("haobox why: ask fenced: %v", err)
	case err != nil:
		story.Notes = append(story.Notes, fmt.Sprintf("Other nodes may know more than this one has saved: %v", err))
	}
	for _, n := range nodes {
		if n.Name == story.Node {
			story.State = n.State
		}
	}
	moves, err := rgmanager.Events(c.Context, api.EventQuery{Kind: api.EventMoved, Node: story.Node})
	if err != nil && nodes != nil {
		story.Notes = append(story.Notes, fmt.Sprintf("Moves of services may be missing: %v", err))
	}
	story.Lines = history.Narrate(story.Node, append(events, moves...))
	if len(story.Lines) == 0 && !configured {
		return unknown
	}
	return t.printWhy(c, &story)
}
