package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/daemon"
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
func (d *drill) strike(ctx context.Context, node string, kill bool) (t api.Targets, err error) {
	s := api.Strike{Service: d.service, Kill: kill}
	if node == d.local {
		t, err = d.daemons.Strike(ctx, s)
	} else {
		text, _ := json.Marshal(s) // A string and a truth value cannot fail.
		switch replies := channel.TellIfMember(ctx, d.env, d.conf, []string{node}, strikeTopic, text); {
		case len(replies) == 0:
			err = errors.New("this node is not a member")
		case replies[0].Err != nil:
			err = replies[0].Err
		default:
			err = json.Unmarshal(replies[0].Data, &t)
		}
	}
	if err != nil {
		return t, fmt.Errorf("ask %s for the processes of %s: %w", node, d.Service, err)
	}
	return t, nil
}
