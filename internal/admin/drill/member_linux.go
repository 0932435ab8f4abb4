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

// killTopic carries an api.KillRequest over the members' channel.
const killTopic = "kill"

// Member is this node's part in the drills of the cluster. fenced runs it.
type Member struct{}

// Topics passes the kill request of another member on to rgmanager.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{killTopic: func(ctx context.Context, _ string, text []byte) ([]byte, error) {
		var s api.KillRequest
		if err := json.Unmarshal(text, &s); err != nil {
			return nil, err
		}
		targets, err := api.NewClient(d.Env.FS).KillService(ctx, s)
		if err != nil {
			return nil, err
		}
		return json.Marshal(targets)
	}}
}

// Serving keeps the results of drills.
func (Member) Serving(d *daemon.Daemon, e cluster.Engine) { d.KeepDrills(e) }

// requestKill asks a node what it has of the service, and may have that killed.
func (d *drill) requestKill(ctx context.Context, node string, kill bool) (api.KillTargets, error) {
	return sendKillRequest(ctx, d.env, d.conf, node, node == d.local, api.KillRequest{Service: d.service, Kill: kill})
}

func sendKillRequest(
	ctx context.Context, env platform.Env, conf *config.Config, node string, local bool, s api.KillRequest,
) (t api.KillTargets, err error) {
	if local {
		t, err = api.NewClient(env.FS).KillService(ctx, s)
	} else {
		err = channel.AskMember(ctx, env, conf, node, killTopic, s, &t)
	}
	if err != nil {
		return t, fmt.Errorf("ask %s for the processes of %s: %w", node, status.Short(s.Service), err)
	}
	return t, nil
}

// FindURL returns where a started service answers now, or nil if it does at no address that the cluster knows.
func FindURL(ctx context.Context, env platform.Env, conf *config.Config, st *api.Status, g *api.Service) *url.URL {
	targets, err := sendKillRequest(ctx, env, conf, g.OwnerName, g.Owner == st.Local, api.KillRequest{Service: g.Name})
	if err != nil {
		return nil
	}
	return firstToAnswer(ctx, targets)
}

func firstToAnswer(ctx context.Context, t api.KillTargets) *url.URL {
	for _, u := range candidates(t) {
		if Ask(ctx, u) == nil {
			return u
		}
	}
	return nil
}
