package hmc

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/hypervisor/driver"
	"github.com/haobox/haobox/platform"
)

// Agents implements [driver.Driver]. luci makes their forms from the options.
func (Driver) Agents() []driver.Agent {
	return []driver.Agent{{Name: Power, Options: Options(Power)}, {Name: Host, Options: Options(Host)}}
}

// Identify has nothing to add to what a partition says about itself.
func (Driver) Identify(context.Context, platform.Env, config.FenceOptions) (machineid.Reply, error) {
	return machineid.Reply{}, nil
}

// Checks returns none.
func (Driver) Checks() []driver.Check { return nil }
