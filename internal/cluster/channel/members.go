//go:build linux

package channel

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// TellIfMember is TellSome for a command, with an engine of its own. It returns no replies if this node is not a
// member of a running cluster. conf is the running configuration.
func TellIfMember(
	ctx context.Context, env platform.Env, conf *config.Config, hosts []string, topic string, payload []byte,
) []Reply {
	// On the embedded engine, joining would make a member of a node that is stopped.
	e, err := localnode.Observe(ctx, env, conf, corosync.Config{})
	if err != nil {
		return nil
	}
	s, err := e.Status(ctx)
	e.Close()
	if err != nil || !slices.Contains(s.Members(), s.Local) {
		return nil
	}
	var replies []Reply
	e, err = localnode.OpenEngine(ctx, env, conf, corosync.Config{})
	if err == nil {
		defer e.Close()
		replies, err = TellSome(ctx, env, e, conf, topic, payload, func(node string) bool {
			return slices.Contains(hosts, node)
		})
	}
	if err != nil {
		for _, host := range hosts {
			replies = append(replies, Reply{Node: host, Err: err})
		}
	}
	return replies
}

// AskMember is TellIfMember for one other node, with a request and a reply in JSON. The error does not name the node.
func AskMember(ctx context.Context, env platform.Env, conf *config.Config, node, topic string, in, out any) error {
	payload, err := json.Marshal(in)
	if err != nil {
		return err
	}
	replies := TellIfMember(ctx, env, conf, []string{node}, topic, payload)
	if len(replies) == 0 {
		return errors.New("this node is not a member")
	}
	if replies[0].Err != nil {
		return replies[0].Err
	}
	return json.Unmarshal(replies[0].Data, out)
}
