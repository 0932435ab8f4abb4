package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// strikeTopic carries an api.Strike over the members' channel.
const strikeTopic = "strike"

// Member is this node's part in the drills of the cluster. fenced runs it.
type Member struct{}

// Topics passes the strike of another member on to rgmanager.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{strikeTopic: func(ctx context.Context, _ string, text []byte) ([]byte, error) {
		var s api.Strike
		if err := json.Unmarshal(text, &s); err != nil {
			return nil, err
		}
		targets, err := api.NewClient(d.Env.FS).Strike(ctx, s)
		if err != nil {
			return nil, err
		}
		return json.Marshal(targets)
	}}
}

// Serving keeps the results of drills.
func (Member) Serving(d *daemon.Daemon, e cluster.Engine) { d.KeepDrills(e) }

// strike asks a node what it has of the service, and may have that killed.
func (d *drill) strike(ctx context.Context, node string, kill bool) (api.Targets, error) {
	return strike(ctx, d.env, d.conf, node, node == d.local, api.Strike{Service: d.service, Kill: kill})
}

func strike(
	ctx context.Context, env platform.Env, conf *config.Config, node string, local bool, s api.Strike,
) (t api.Targets, err error) {
	if local {
		t, err = api.NewClient(env.FS).Strike(ctx, s)
	} else {
		err = channel.AskMember(ctx, env, conf, node, strikeTopic, s, &t)
	}
	if err != nil {
		return t, fmt.Errorf("ask %s for the processes of %s: %w", node, status.Short(s.Service), err)
	}
	return t, nil
}

// FindURL returns where a started service answers now, or nil if it does at no address that the cluster knows.
func FindURL(ctx context.Context, env platform.Env, conf *config.Config, st *api.Status, g *api.Service) *url.URL {
	targets, err := strike(ctx, env, conf, g.OwnerName, g.Owner == st.Local, api.Strike{Service: g.Name})
	if err != nil {
		return nil
	}
	return firstToAnswer(ctx, targets)
}

func firstToAnswer(ctx context.Context, t api.Targets) *url.URL {
	for _, u := range candidates(t) {
		if Ask(ctx, u) == nil {
			return u
		}
	}
	return nil
}
