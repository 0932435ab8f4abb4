// Package why answers "haobox why". For a service, it shows the decisions that put the service where it is. For a
// node, it shows the node's story, which is the list of what has happened to it. It asks the daemons of this node, and
// reads their history files if they do not answer.
package why

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// historyLimit bounds each question about the history. Our choice.
const historyLimit = 5 * time.Second

// linkedEvents is how many events of fenced are searched for the requests behind the decisions about a service. Our
// choice: several rolling updates of 16 nodes.
const linkedEvents = 500

// errUnknownNode means that neither cluster.conf nor the history has a node.
var errUnknownNode = errors.New("unknown node")

// Answer is an *api.Why for a service, or a *history.Story for a node. Both have a JSON form.
type Answer interface {
	// Text is the answer for people, with its times in zone.
	Text(zone *time.Location) string
}

// Explanation is an Answer in a form that can be read from JSON. One of Service and Node is set.
type Explanation struct {
	Service *api.Why       `json:"service,omitempty"`
	Node    *history.Story `json:"node,omitempty"`
	// Hint says that the name of the service is also that of a node.
	Hint string `json:"hint,omitempty"`
}

// Answer returns the part that is set.
func (e Explanation) Answer() Answer {
	if e.Node != nil {
		return e.Node
	}
	return cmp.Or(e.Service, &api.Why{})
}

// Withhold implements api.OutputHolder. api.Why.Withhold accepts a nil Service.
func (e Explanation) Withhold(may api.Reader) { e.Service.Withhold(may) }

// Asker asks on one node, at one moment: it fetches only once what several answers share. It is safe for concurrent
// use.
type Asker struct {
	// env is the node. If a name is ambiguous, a hint goes to env.Stderr.
	env platform.Env
	// conf returns the node's cluster.conf, or nil.
	conf func() *config.Config
	// fenced and rgmanager return the histories of these daemons.
	fenced, rgmanager func() history.Source
	// status returns that of rgmanager.
	status func() (*api.Status, error)
	// requests returns what administrators have asked for, at least up to a time.
	requests func(until time.Time) history.Linked
}

// NewAsker returns an Asker for a few questions within ctx. load returns the node's cluster.conf, or nil.
func NewAsker(ctx context.Context, env platform.Env, load func() *config.Config) Asker {
	a := Asker{env: env, conf: sync.OnceValue(load)}
	client := api.NewClient(env.FS).WithLimit(historyLimit)
	source := func(d api.Daemon) func() history.Source {
		return sync.OnceValue(func() history.Source {
			return history.Source{Daemon: d, Client: client, Files: env.FS, Conf: a.conf()}.ReadingOnce()
		})
	}
	a.fenced, a.rgmanager = source(api.Fenced), source(api.RGManager)
	a.status = sync.OnceValues(func() (*api.Status, error) { return api.GetStatus.Call(ctx, client) })
	a.requests = func(until time.Time) history.Linked {
		return a.link(ctx, api.EventQuery{Until: until, Last: linkedEvents})
	}
	return a
}

// NewAskerOfAll is NewAsker for questions about all services. It gets the whole history of fenced once, and not a
// part of it for each.
func NewAskerOfAll(ctx context.Context, env platform.Env, load func() *config.Config) Asker {
	a := NewAsker(ctx, env, load)
	all := sync.OnceValue(func() history.Linked { return a.link(ctx, api.EventQuery{}) })
	a.requests = func(time.Time) history.Linked { return all() }
	return a
}

// link finds the requests among some events of fenced.
func (a Asker) link(ctx context.Context, q api.EventQuery) history.Linked {
	events, _ := a.fenced().Events(ctx, q) // An answer is useful without them.
	return history.Link(events)
}

// Explain answers for a service or a node. "node:NAME" always means the node. A plain name means the service if
// there are both.
func (a Asker) Explain(ctx context.Context, subject string) (Answer, error) {
	name, isNode := strings.CutPrefix(subject, "node:")
	if isNode {
		story, err := a.node(ctx, name)
		if errors.Is(err, errUnknownNode) {
			err = fmt.Errorf(`'%s' is not a node of the cluster; "haobox node list" shows them`, name)
		}
		return story, err
	}
	if conf := a.conf(); !strings.HasPrefix(name, "service:") && configuredNode(conf, name) != "" {
		if !configuredService(conf, name) {
			return a.node(ctx, name)
		}
		fmt.Fprintf(a.env.Stderr, "haobox why: '%s' is also a node; \"haobox why node:%s\" shows its history\n",
			name, shell.Word(name))
	}
	return a.service(ctx, name)
}

// service asks rgmanager. If that does not know the service now, the history may. If there is no such service, the
// name may be that of a node that has left the configuration.
func (a Asker) service(ctx context.Context, name string) (Answer, error) {
	why, askErr := api.GetWhy.Call(ctx, api.NewClient(a.env.FS), name)
	if askErr == nil {
		a.addRequests(&why)
		return &why, nil
	}
	past := a.rgmanager()
	decisions := func(service string) []api.Decision {
		// askErr says already that rgmanager does not answer.
		events, _ := past.Events(ctx, api.EventQuery{Kind: api.EventDecided, Service: service})
		return history.Decisions(events, nil)
	}
	why.Service.Name = config.FullName(name, func(service string) bool { return len(decisions(service)) > 0 })
	why.Decisions, why.Error = decisions(why.Service.Name), askErr.Error()
	if len(why.Decisions) > 0 {
		// As for the decisions, the file stands in for rgmanager, and why.Error has the error.
		outputs, _ := past.Events(ctx, api.EventQuery{Kind: api.EventOutput, Service: why.Service.Name})
		why.Outputs = api.LastOutputs(outputs)
		a.addRequests(&why)
		return &why, nil
	}
	// If rgmanager has answered, it says whether the service exists. Otherwise cluster.conf does.
	conf := a.conf()
	unknown := conf != nil && !configuredService(conf, name)
	refusal, refused := errors.AsType[*unixhttp.Error](askErr)
	if refused {
		unknown = refusal.Status == http.StatusNotFound
	}
	if !unknown {
		return nil, fmt.Errorf("ask rgmanager: %w", askErr)
	}
	story, err := a.node(ctx, name)
	if errors.Is(err, errUnknownNode) {
		err = fmt.Errorf(`there is no service or node '%s'; "haobox status" shows them`, name)
	}
	return story, err
}

// addRequests adds who has brought about the causes of the last decisions.
func (a Asker) addRequests(why *api.Why) {
	if len(why.Decisions) > 0 {
		why.Complete(a.requests(why.Decisions[len(why.Decisions)-1].Time.Add(time.Minute)).Origin)
	}
}

// node returns the story of a node. A node that has left the configuration has to be in the history.
func (a Asker) node(ctx context.Context, name string) (Answer, error) {
	conf, fenced := a.conf(), a.fenced()
	story := history.Story{Node: configuredNode(conf, name), State: api.NodeUnknown}
	configured := story.Node != ""
	if !configured {
		story.Node, story.Notes = name, []string{"It is not in cluster.conf."}
	}
	events, err := eventsAround(ctx, fenced, story.Node) // With an error, these are the events in the file, if any.
	var nodes []api.FenceNode
	if err == nil {
		nodes, err = api.GetFenceNodes.Call(ctx, fenced.Client)
	}
	mayBeNode := configured || conf == nil
	noHistory := err != nil && events == nil
	switch {
	case noHistory && mayBeNode:
		return nil, fmt.Errorf("ask fenced: %w", err)
	case err != nil:
		story.Notes = append(story.Notes, fmt.Sprintf("Other nodes may know more than this one has saved: %v", err))
	}
	for _, n := range nodes {
		if n.Name == story.Node {
			story.State = n.State
		}
	}
	moves, err := a.rgmanager().Events(ctx, api.EventQuery{Kind: api.EventMoved, Node: story.Node})
	fencedAnswered := nodes != nil // Otherwise the story already has a note that it may be incomplete.
	if err != nil && fencedAnswered {
		story.Notes = append(story.Notes, fmt.Sprintf("Service moves may be missing: %v", err))
	}
	// The note above also covers an error here.
	decided, _ := a.rgmanager().Events(ctx, api.EventQuery{Kind: api.EventDecided, Node: story.Node})
	if st, err := a.status(); err == nil && st.Node(story.Node) != nil {
		story.Standby = st.Node(story.Node).Standby
	}
	story.Lines = history.Narrate(story.Node, slices.Concat(events, moves, decided))
	if len(story.Lines) == 0 && !configured {
		return nil, errUnknownNode
	}
	return &story, nil
}

// eventsAround returns what history.Narrate needs of fenced: all events of a node, and the fencings and joins of its
// witnesses, if any of those was fenced.
func eventsAround(ctx context.Context, fenced history.Source, node string) ([]api.Event, error) {
	events, err := fenced.Events(ctx, api.EventQuery{Node: node})
	if events == nil {
		return nil, err
	}
	witnesses := map[string]bool{}
	for _, e := range events {
		if e.Kind == api.EventLost && e.By != node {
			witnesses[e.By] = true
		}
	}
	for witness := range witnesses {
		// err has told of a daemon that does not answer.
		fencings, _ := fenced.Events(ctx, api.EventQuery{Kind: api.EventFenced, Node: witness})
		if len(fencings) > 0 {
			joins, _ := fenced.Events(ctx, api.EventQuery{Kind: api.EventJoined, Node: witness})
			events = slices.Concat(events, fencings, joins)
		}
	}
	return events, err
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

// configuredService reports whether conf has a service or virtual machine of this name.
func configuredService(conf *config.Config, name string) bool {
	return slices.ContainsFunc(conf.Outline().Tree, func(n *resource.Node) bool {
		return n.Resource.Name() == name || n.ID() == name
	})
}
