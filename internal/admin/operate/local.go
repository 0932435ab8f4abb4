package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Local is the Cluster of which this machine is a member.
type Local struct {
	*rollout.Node
}

func (l Local) daemons() api.Client { return api.NewClient(l.Env.FS) }

// Status implements Cluster.
func (l Local) Status(ctx context.Context) (*api.Status, error) { return l.daemons().Status(ctx) }

// Page implements Cluster.
func (l Local) Page(ctx context.Context) (*health.Page, error) { return status.Page(ctx, l.Env, true) }

// requestLimit bounds a request whose caller has no shorter limit. Our choice: longer than any agent may run.
const requestLimit = 12 * time.Hour

// Request implements Cluster.
func (l Local) Request(ctx context.Context, r api.Request) (api.Answer, error) {
	return l.daemons().WithLimit(requestLimit).Request(ctx, r)
}

// Promote implements Cluster.
func (l Local) Promote(ctx context.Context, p api.Promote) (api.Answer, error) {
	return l.daemons().WithLimit(requestLimit).Promote(ctx, p)
}

// Config implements Cluster.
func (l Local) Config(context.Context) (*xmldoc.Document, error) {
	conf, err := localnode.RunningConfig(l.Env)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`this machine is in no cluster: %w; run "haobox init" or "haobox join", `+
			"or reach one with --server", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read the configuration in force: %w", err)
	}
	return conf.Doc, nil
}

// luci and ccs store a file first, and then activate it. Apply gives them pendingAttempts pauses for that, before it
// takes their file for an edit that somebody has left. Both are our choice.
const (
	pendingAttempts = 3
	pendingPause    = 500 * time.Millisecond
)

// maxReason bounds a name or a command in the history, in bytes. Our choice.
const maxReason = 200

// Apply implements Cluster. With a refusal, the Change still says what was asked for.
func (l Local) Apply(ctx context.Context, doc *xmldoc.Document, o api.ApplyOptions) (api.Change, error) {
	now, err := l.Config(ctx)
	if err != nil {
		return api.Change{}, err
	}
	if where := config.Hidden(doc, now); where != "" {
		return api.Change{}, fmt.Errorf(`%s has "***" in place of a secret: write the secret there, `+
			`or begin with "haobox config show --secrets"`, where)
	}
	options := rollout.ApplyOptions{Base: o.Base, Check: o.Check, Origin: confchange.Origin{
		By: fold.Short(o.By, maxReason), Command: fold.Short(config.RedactorOf(doc).Text(o.Reason), maxReason),
	}}
	if o.Progress != nil {
		options.Progress = func(n rollout.Notice) { o.Progress(n.Text) }
	}
	var notes []string
	if o.TryServices {
		options.Accepted = func(ctx context.Context, conf *config.Config) (err error) {
			notes, err = l.tryServices(ctx, conf.Doc, o)
			return err
		}
	}
	applied, err := l.Node.Apply(ctx, doc, options)
	for attempt := 0; errors.Is(err, rollout.ErrPendingEdit) && attempt < pendingAttempts; attempt++ {
		if l.Env.Clock.Sleep(ctx, pendingPause) != nil {
			break
		}
		applied, err = l.Node.Apply(ctx, doc, options)
	}
	incomplete, begun := errors.AsType[*rollout.IncompleteError](err)
	if begun {
		err = fmt.Errorf(`version %d is activated, but not in use everywhere: %w; see "haobox status"`,
			incomplete.Version, incomplete.Reason)
	}
	change := l.describe(applied)
	change.Notes = append(change.Notes, notes...)
	return change, err
}

// tryServices has the nodes check the new resources of doc. Unless o says Check, they also take their units over.
// It returns what a person should know of that.
func (l Local) tryServices(ctx context.Context, doc *xmldoc.Document, o api.ApplyOptions) ([]string, error) {
	if o.Progress != nil && !o.Check {
		o.Progress("checking new resources on all nodes, and taking their units over")
	}
	trial := api.Trial{Config: string(doc.Bytes()), TakeOver: !o.Check, Force: o.Force}
	result, err := l.daemons().TryServices(ctx, trial)
	if api.IsNotRunning(err) {
		return []string{"warning: no resource is checked, because rgmanager does not run on this node"}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check the new resources: %w", err)
	}
	var notes []string
	for _, line := range result.Warnings {
		notes = append(notes, "warning: "+line)
	}
	for _, line := range result.Steps {
		if o.Check {
			notes = append(notes, "this will "+line)
		} else {
			notes = append(notes, "done: "+line)
		}
	}
	return notes, result.Err()
}

func (l Local) describe(a rollout.Applied) (change api.Change) {
	if a.New == nil {
		return change
	}
	change.Version = a.New.Version
	if !a.Changed() {
		return change
	}
	change.Changed, change.Differences, change.Notes = true, a.Plan.Differences, a.Plan.Notes()
	for _, w := range edit.NewIssues(a.Old.Doc, a.New.Doc, config.Options{}).Warnings {
		change.Notes = append(change.Notes, a.New.Redactor().Text(w.String()))
	}
	change.Diff = Diff(a.Old.Doc, a.New.Doc)
	if l.Interruptions != nil {
		change.Interruptions = l.Interruptions(a.Old, a.New)
	}
	return change
}

// Diff returns the lines of api.Change.Diff. They have no passwords and no comments, and ignore config_version.
func Diff(old, next *xmldoc.Document) (lines []string) {
	old, next = old.Clone(), next.Clone()
	old.Root.RemoveAttr("config_version")
	next.Root.RemoveAttr("config_version")
	for _, l := range confchange.Diff(old, next) {
		lines = append(lines, cmp.Or(l.Mark, " ")+l.Text)
	}
	return lines
}

// History implements Cluster.
func (l Local) History(ctx context.Context) ([]api.Revision, error) {
	doc, err := l.Config(ctx)
	if err != nil {
		return nil, err
	}
	all, err := revision.List(l.Env.FS, doc.Root.Get("name"))
	// The other nodes have told fenced who made the changes that this node has missed.
	events, _ := l.daemons().Events(ctx, api.Fenced, api.EventQuery{Kind: api.EventConfigured})
	for _, e := range events {
		i := slices.IndexFunc(all, func(r api.Revision) bool { return r.Version == e.Version && r.Command == "" })
		if i >= 0 && e.Detail != "" {
			all[i].Origin = confchange.Origin{Time: e.Time, By: e.By, Node: e.Node, Command: e.Detail}
		}
	}
	return all, err
}

// Revision implements Cluster.
func (l Local) Revision(_ context.Context, version int) (*xmldoc.Document, error) {
	doc, err := revision.Read(l.Env.FS, version)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`this node does not have version %d: "haobox config history" lists those that it has`,
			version)
	}
	return doc, err
}

func versionOf(doc *xmldoc.Document) int { return config.Decode(doc).Version }
