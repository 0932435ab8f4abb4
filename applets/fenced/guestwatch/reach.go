package guestwatch

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// SomeDownError has the indexes of a device's servers that take no connection, while others do.
type SomeDownError []int

func (e SomeDownError) Error() string {
	return fmt.Sprintf("the servers %v take no connection", []int(e))
}

// ReachServers implements [Driver.Reach] for the servers of one fence device. limit bounds the lookup of each name.
// A server whose certificate is not trusted counts as reached, because [Driver.Inspect] reports that.
func ReachServers(ctx context.Context, env platform.Env, servers []*transport.Dialer, limit time.Duration) error {
	faults := parallel.Run(len(servers), func(i int) error {
		servers[i].LookUp(ctx, agentproto.AddressBook(env, limit, nil))
		ctx, cancel := context.WithTimeout(ctx, InspectLimit)
		defer cancel()
		verdict, err := servers[i].Inspect(ctx)
		if verdict.Server != nil {
			return nil // The server has shown a certificate, so it was reached.
		}
		return err
	})
	var down SomeDownError
	for i, err := range faults {
		if err != nil {
			down = append(down, i)
		}
	}
	if down != nil && len(down) < len(servers) {
		return down
	}
	return cmp.Or(faults...)
}

// Reach connects to the fence devices of some nodes, all at the same time. It returns the errors of those that cannot
// be reached, by the devices' names.
func (s Set) Reach(ctx context.Context, env platform.Env, conf *config.Config, nodes []config.Node) map[string]error {
	uses := usesOf(conf, nodes)
	faults := parallel.Run(len(uses), func(i int) (fault error) {
		// Every driver is asked. One that does not know the device's agent returns nil.
		for _, d := range s {
			err := d.Reach(ctx, env, uses[i].device.Agent, uses[i].input)
			if fault == nil {
				fault = err
			}
		}
		return fault
	})
	byName := map[string]error{}
	for i, err := range faults {
		if err != nil {
			byName[uses[i].device.Name] = err
		}
	}
	return byName
}

// SendsInClear reports whether the password of one of a node's fence devices would cross a network unencrypted.
func (s Set) SendsInClear(env platform.Env, conf *config.Config, n config.Node) bool {
	for _, use := range usesOf(conf, []config.Node{n}) {
		for _, d := range s {
			if d.SendsInClear(env, use.device.Agent, use.input) {
				return true
			}
		}
	}
	return false
}
