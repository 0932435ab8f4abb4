package fencetools

import (
	"context"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/feature/libvirt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Libvirt is the fence agent for KVM guests.
var Libvirt = applet.Applet{Name: libvirt.AgentName, Section: 8, Class: applet.Agent, Run: runLibvirt,
	Summary: "fence KVM guests through libvirt"}

// runLibvirt runs the agent. Without arguments, it reads its options from standard input.
func runLibvirt(ctx context.Context, env platform.Env, args []string) error {
	a := libvirt.Agent{Version: version.String()}
	return runAgent(ctx, env, libvirt.Options(), args, a.Run)
}
