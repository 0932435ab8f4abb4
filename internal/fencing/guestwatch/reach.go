package guestwatch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// ReachServers is [Driver.Reach] for the servers of one device. limit bounds the name service. A server whose
// certificate is not trusted counts as reached, because [Driver.Inspect] reports that.
func ReachServers(ctx context.Context, env platform.Env, servers []*transport.Dialer, limit time.Duration) error {
	faults := make([]error, len(servers))
	parallel.Run(len(servers), func(i int) error {
		servers[i].LookUp(ctx, agentproto.AddressBook(env, limit, nil))
		ctx, cancel := context.WithTimeout(ctx, InspectLimit)
		defer cancel()
		v, err := servers[i].Inspect(ctx)
		if v.Server == nil {
			faults[i] = err
		}
		return nil
	})
	if slices.Contains(faults, nil) {
		return nil
	}
	return cmp.Or(faults...)
}

// Reach tries the paths to the fence devices of some nodes, side by side. It returns the errors by the devices' names.
func (s Set) Reach(ctx context.Context, env platform.Env, conf *config.Config, nodes []config.Node) map[string]error {
	uses := usesOf(conf, nodes)
	faults := make([]error, len(uses))
	parallel.Run(len(uses), func(i int) error {
		for _, d := range s {
			err := d.Reach(ctx, env, uses[i].device.Agent, uses[i].input)
			if faults[i] == nil {
				faults[i] = err
			}
		}
		return nil
	})
	byName := map[string]error{}
	for i, err := range faults {
		if err != nil {
			byName[uses[i].device.Name] = err
		}
	}
	return byName
}
