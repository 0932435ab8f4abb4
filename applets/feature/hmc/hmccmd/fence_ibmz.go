// Package hmccmd is the feature "hmc", with the command lines of its fence agents.
package hmccmd

import (
	"context"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/feature/hmc"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Feature fences partitions of IBM Z.
var Feature = feature.Feature{
	Applets: []applet.Entry{
		agentline.WithTwoNames(&ibmz),
		{Applet: &ibmzHost, Group: applet.FenceAgents, Links: []string{"sbin/fence_ibmz_host"}},
	},
	Drivers: []driver.Driver{hmc.Driver{}},
}

// ibmz and ibmzHost are the fence agents that speak to an HMC.
var (
	ibmz = applet.Applet{Name: hmc.Power, Section: 8, Class: applet.Agent, Run: runIBMZ,
		Summary: "fence partitions of IBM Z through the HMC"}
	ibmzHost = applet.Applet{Name: hmc.Host, Section: 8, Class: applet.Agent, Run: runIBMZHost,
		Summary: "ask the HMC whether the partition of a z/VM system is off"}
)

func runIBMZ(ctx context.Context, env platform.Env, args []string) error {
	return runHMC(ctx, env, hmc.Power, args)
}

func runIBMZHost(ctx context.Context, env platform.Env, args []string) error {
	return runHMC(ctx, env, hmc.Host, args)
}

// runHMC runs one of the agents. Without arguments, it reads its options from standard input.
func runHMC(ctx context.Context, env platform.Env, name string, args []string) error {
	a := hmc.Agent{Name: name, CalledAs: args[0], Version: version.String()}
	return agentline.Run(ctx, env, hmc.Options(name), args, a.Run)
}
