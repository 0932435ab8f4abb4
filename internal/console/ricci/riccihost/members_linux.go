// This file has both ends of what running members tell each other without ricci; see docs/adr/0069.

package riccihost

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// Topics of the members' channel.
const (
	// CheckTopic and SetTopic have a cluster.conf as their payload, and an Outcome as their reply.
	CheckTopic = "check-conf"
	SetTopic   = "set-conf"
	// FingerprintTopic is answered with that of the node's ricci, or with nothing if that has never run.
	FingerprintTopic = "fingerprint"
)

// Outcome is what "ricci --for-member" prints, as JSON.
type Outcome struct {
	Plan  confchange.Plan `json:"plan"`
	Error string          `json:"error,omitempty"`
}

// ConfHandler answers CheckTopic or SetTopic. The checks look at disks and run agents, so env must not be confined.
func ConfHandler(env platform.Env, topic string, infof func(format string, args ...any)) channel.Handler {
	return func(ctx context.Context, from string, file []byte) ([]byte, error) {
		if topic == SetTopic {
			infof("node %s sends a cluster.conf", from)
		}
		return forMember(ctx, env, topic, file)
	}
}

func forMember(ctx context.Context, env platform.Env, topic string, file []byte) ([]byte, error) {
	var out strings.Builder
	res, err := env.Runner.Run(ctx,
		platform.Cmd{Path: "/proc/self/exe", Args: []string{"ricci", "--for-member", topic},
			Env: env.Environ(), Stdin: bytes.NewReader(file), Stdout: &out, Stderr: &out, Limit: rollout.Limit})
	last := strings.TrimSpace(out.String())
	last = last[strings.LastIndex(last, "\n")+1:]
	if err != nil || !res.OK() {
		err = cmp.Or(err, errors.New(cmp.Or(last, "it has not ended in time")))
		return nil, fmt.Errorf("\"ricci --for-member\" has failed there: %w", err)
	}
	return []byte(last), nil
}

// FingerprintHandler answers FingerprintTopic.
func FingerprintHandler(env platform.Env) channel.Handler {
	return func(context.Context, string, []byte) ([]byte, error) {
		print, err := OwnFingerprint(env.FS)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return []byte(print), err
	}
}

// tell asks those hosts that are other members of the cluster that runs here. conf is its running configuration.
func tell(
	ctx context.Context, env platform.Env, conf *config.Config, hosts []string, topic string, payload []byte,
) []channel.Reply {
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
	var replies []channel.Reply
	e, err = localnode.OpenEngine(ctx, env, conf, corosync.Config{})
	if err == nil {
		defer e.Close()
		replies, err = channel.TellSome(ctx, env, e, conf, topic, payload, func(node string) bool {
			return slices.Contains(hosts, node)
		})
	}
	if err != nil {
		for _, host := range hosts {
			replies = append(replies, channel.Reply{Node: host, Err: err})
		}
	}
	return replies
}

// localName returns this node's name, or "". The engine knows it also where the host has another one.
func localName(ctx context.Context, env platform.Env, conf *config.Config) string {
	if name, err := localnode.LocalName(env, conf); err == nil {
		return name
	}
	e, err := localnode.Observe(ctx, env, conf, corosync.Config{})
	if err != nil {
		return ""
	}
	defer e.Close()
	if conf.Node(e.Local().Name) == nil { // the corosync of somebody else
		return ""
	}
	return e.Local().Name
}

// memberFingerprint asks a running member for the fingerprint of its ricci.
func memberFingerprint(ctx context.Context, env platform.Env, host string) (print string, said bool) {
	conf, err := localnode.ReadConfig(env, config.RunningPath, localnode.Running) // only root can
	if err != nil || conf.Node(host) == nil {
		return "", false
	}
	if r := tell(ctx, env, conf, []string{host}, FingerprintTopic, nil); len(r) == 1 && r[0].Err == nil {
		return string(r[0].Data), true
	}
	return "", false
}

// deliver gives a file to each host: directly if that is this node, through the channel if it is a
// running member, and otherwise through its ricci with viaRicci. The results are in the order of the hosts.
func (c *Client) deliver(ctx context.Context, hosts []string, topic string, file []byte,
	viaRicci func(*Session) (confchange.Plan, error)) ([]confchange.Plan, []error) {
	replies := map[string]channel.Reply{}
	if conf, err := localnode.ReadConfig(c.Env, config.RunningPath, localnode.Running); err == nil && len(hosts) > 0 {
		for _, r := range tell(ctx, c.Env, conf, hosts, topic, file) {
			replies[r.Node] = r
		}
		if local := localName(ctx, c.Env, conf); slices.Contains(hosts, local) {
			data, err := forMember(ctx, c.Env, topic, file)
			replies[local] = channel.Reply{Data: data, Err: err}
		}
	}
	return inParallel(hosts, func(host string) (confchange.Plan, error) {
		r, asked := replies[host]
		if asked && r.Err == nil {
			var o Outcome
			if err := json.Unmarshal(r.Data, &o); err != nil {
				return o.Plan, fmt.Errorf("read the answer of node %s: %w", host, err)
			} else if o.Error != "" {
				return o.Plan, fmt.Errorf("node %s: %s", host, o.Error)
			}
			return o.Plan, nil
		}
		p, err := c.plan(ctx, host, viaRicci)
		if err != nil && asked && !errors.Is(r.Err, channel.ErrNotMember) {
			err = fmt.Errorf("%w; and without ricci: %w", err, r.Err)
		}
		return p, err
	})
}
