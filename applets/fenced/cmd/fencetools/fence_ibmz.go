package fencetools

import (
	"context"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/feature/hmc"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// IBMZ and IBMZHost are the fence agents that speak to an HMC.
var (
	IBMZ = applet.Applet{Name: hmc.Power, Section: 8, Class: applet.Agent, Run: runIBMZ,
		Summary: "fence partitions of IBM Z through the HMC"}
	IBMZHost = applet.Applet{Name: hmc.Host, Section: 8, Class: applet.Agent, Run: runIBMZHost,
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
	return runAgent(ctx, env, hmc.Options(name), args, a.Run)
}
