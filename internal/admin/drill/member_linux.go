package drill

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/daemon"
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
func (d *drill) requestKill(ctx context.Context, node string, kill bool) (t api.KillTargets, err error) {
	s := api.KillRequest{Service: d.service, Kill: kill}
	if node == d.local {
		t, err = d.daemons.KillService(ctx, s)
	} else {
		err = channel.AskMember(ctx, d.env, d.conf, node, killTopic, s, &t)
	}
	if err != nil {
		return t, fmt.Errorf("ask %s for the processes of %s: %w", node, d.Service, err)
	}
	return t, nil
}
