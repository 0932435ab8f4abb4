//go:build linux

package ccssync

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// Topics of the members' channel.
const (
	// CheckTopic and SetTopic have a cluster.conf as their payload, and an Outcome as their reply.
	CheckTopic = "check-conf"
	SetTopic   = "set-conf"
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

// deliver gives a file to each host: directly if that is this node, through the channel if it is a
// running member, and otherwise through its ricci with viaRicci. The results are in the order of the hosts.
func deliver(
	ctx context.Context, d *client.Dialer, hosts []string, topic string, file []byte,
	viaRicci func(*client.Session) (confchange.Plan, error),
) ([]confchange.Plan, []error) {
	replies := askMembers(ctx, d.Env, hosts, topic, file)
	plans, errs := make([]confchange.Plan, len(hosts)), make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		r, asked := replies[host]
		if asked && r.Err == nil {
			plans[i], errs[i] = readOutcome(host, r.Data)
			continue
		}
		all.Go(func() {
			errs[i] = d.With(ctx, host, func(s *client.Session) (err error) {
				plans[i], err = viaRicci(s)
				return err
			})
			if errs[i] != nil && asked && !errors.Is(r.Err, channel.ErrNotMember) {
				errs[i] = fmt.Errorf("%w; and without ricci: %w", errs[i], r.Err)
			}
		})
	}
	all.Wait()
	return plans, errs
}

// askMembers returns the replies of those hosts that are nodes of the cluster that runs here, by their names.
func askMembers(
	ctx context.Context, env platform.Env, hosts []string, topic string, file []byte,
) map[string]channel.Reply {
	conf, err := localnode.ReadConfig(env, config.RunningPath, localnode.Running)
	if err != nil || len(hosts) == 0 {
		return nil
	}
	replies := map[string]channel.Reply{}
	for _, r := range channel.TellIfMember(ctx, env, conf, hosts, topic, file) {
		replies[r.Node] = r
	}
	if local := localName(ctx, env, conf); slices.Contains(hosts, local) {
		data, err := forMember(ctx, env, topic, file)
		replies[local] = channel.Reply{Data: data, Err: err}
	}
	return replies
}

func readOutcome(host string, reply []byte) (confchange.Plan, error) {
	var o Outcome
	if err := json.Unmarshal(reply, &o); err != nil {
		return o.Plan, fmt.Errorf("read the answer of node %s: %w", host, err)
	}
	if o.Error != "" {
		return o.Plan, fmt.Errorf("node %s: %s", host, o.Error)
	}
	return o.Plan, nil
}
