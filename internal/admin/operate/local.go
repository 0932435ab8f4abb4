package operate

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Local is the Cluster of which this machine is a member.
type Local struct {
	*rollout.Node
	// Transport reaches the nodes that the members' channel does not.
	Transport rollout.TransportFactory
}

func (l Local) daemons() api.Client { return api.NewClient(l.Env.FS) }

// Status implements Cluster.
func (l Local) Status(ctx context.Context) (*api.Status, error) { return l.daemons().Status(ctx) }

// Page implements Cluster.
func (l Local) Page(ctx context.Context) (*health.Page, error) { return status.Page(ctx, l.Env, true) }

// Request implements Cluster.
func (l Local) Request(ctx context.Context, r api.Request) (api.Answer, error) {
	return l.daemons().Request(ctx, r)
}

// Config implements Cluster.
func (l Local) Config(context.Context) (*xmldoc.Document, error) {
	conf, err := localnode.RunningConfig(l.Env)
	if err != nil {
		return nil, fmt.Errorf("read the configuration in force: %w", err)
	}
	return conf.Doc, nil
}

// Apply implements Cluster.
func (l Local) Apply(ctx context.Context, doc *xmldoc.Document, o api.ApplyOptions) (api.Change, error) {
	release, err := rollout.Lock(ctx, l.Env, config.Path)
	if err != nil {
		return api.Change{}, err
	}
	defer release()
	old, err := l.Config(ctx)
	if err != nil {
		return api.Change{}, err
	}
	change := api.Change{Version: versionOf(old)}
	if o.Base != 0 && o.Base != change.Version {
		return change, ErrOutdated
	}
	doc = doc.Clone()
	doc.Root.SetAttr("config_version", strconv.Itoa(change.Version))
	if confchange.Same(old, doc) {
		return change, nil
	}
	change.Changed = true
	change.Version++
	doc.Root.SetAttr("config_version", strconv.Itoa(change.Version))
	plan, err := l.Plan(ctx, doc)
	change.Differences = plan.Differences
	change.Interruptions = l.Interruptions(config.Decode(old), config.Decode(doc))
	err = cmp.Or(err, plan.Err())
	if err != nil || o.Check {
		return change, err
	}
	err = l.Store(ctx, doc, rollout.StoreOptions{})
	if err != nil {
		return change, err
	}
	return change, l.Activate(ctx, rollout.ActivateOptions{SendWith: l.Transport})
}

func versionOf(doc *xmldoc.Document) int { return config.Decode(doc).Version }
