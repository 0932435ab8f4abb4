//go:build linux

// This file is our fence_sbd. It has sbd(8) write a poison pill, and never touches a disk itself. A poison pill is a
// message in the victim's slot on a shared disk, which tells the victim's sbd daemon to reset or power off its node.

package fencetools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sbd"
)

// SBD also answers to the name fence_sbd. haobox installs no file and no manual page of that name, because Pacemaker
// needs those of the distribution.
var SBD = applet.Applet{
	Name: "haobox-fence-sbd", Section: 8, Class: applet.Agent,
	Summary: "fence a node with a poison pill on the disks of sbd",
	Run:     runSBD,
}

var sbdOptions = slices.Concat([]agentproto.Option{
	{Name: "action", Aliases: []string{"option"}, Long: "action", Short: "o", Arg: "action",
		Default: agentproto.Reboot, Required: true, Summary: "Action to perform"},
	{Name: "plug", Deprecated: []string{"port"}, Long: "plug", Short: "n", Arg: "slot",
		Summary: "Name of the node's slot"},
	{Name: "nodename", Internal: true, Summary: "Name of the node in cluster.conf, as fenced passes it"},
	{Name: "devices", Long: "devices", Arg: "list", Summary: "Disks, separated by commas (default SBD_DEVICE)"},
	{Name: "sbd_path", Long: "sbd-path", Arg: "path", Summary: "Path of the sbd program"},
	{Name: "delay", Long: "delay", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "How long to wait before the node is fenced"},
}, agentproto.LogOptions, agentproto.HelpOptions)

func runSBD(ctx context.Context, env platform.Env, args []string) error {
	frame := agentproto.Frame{Version: version.String(), Description: agentproto.Description{
		Name: config.AgentSBD, Short: "Fence agent for the disks of sbd and the node's own watchdog",
		Long: "fence_sbd writes a poison pill to the node's slot, and waits until the node has read it " +
			"or its watchdog has reset it.",
		URL: agentproto.URL, Options: sbdOptions,
	}}
	agent := func(ctx context.Context, env platform.Env, line *agentproto.CommandLine) int {
		return frame.Run(env, line, func(action string, v *agentproto.Values, log *agentproto.Log) int {
			return sbdAction(ctx, env, action, v, log)
		})
	}
	return agentline.Run(ctx, env, sbdOptions, args, agent)
}

// sbdAction carries out an action, and returns the exit status.
func sbdAction(ctx context.Context, env platform.Env, action string, v *agentproto.Values, log *agentproto.Log) int {
	// A slot usually has the name of its node, so each option is the default of the other.
	slot, node := cmp.Or(v.Text("plug"), v.Text("nodename")), cmp.Or(v.Text("nodename"), v.Text("plug"))
	if slot == "" && agentproto.NeedsPlug(action) {
		return log.Usage(&agentproto.UsageError{Text: "Failed: You have to enter the name of a node"})
	}
	client, devices := sbd.Client{Env: env, Program: v.Text("sbd_path")}, config.SBDDevices(v.Text("devices"))
	if len(devices) == 0 {
		devices = sbd.Configured(env.FS)
	}
	var err error
	switch {
	case action == agentproto.ValidateAll, action == agentproto.On: // sbd clears its slot when it starts.
		return agentproto.ExitOK
	case action == agentproto.Monitor:
		_, err = client.Read(ctx, devices)
	case !agentproto.NeedsPlug(action): // What is left without a target are the actions that list the nodes.
		err = errors.New(`this agent has no list of nodes; see "sbd list"`)
	case daemon.Unguarded(env.FS, node):
		err = fmt.Errorf("according to its last report, sbd does not guard %s, so a poison pill would prove nothing",
			node)
	case action == agentproto.Status: // The last message in a slot says nothing about the node, so it is never "off".
		_, err = client.Reach(ctx, devices, slot)
	default:
		err = sendPill(ctx, client, devices, slot, action, v)
	}
	if err != nil {
		log.Fail(0, fmt.Sprintf("Failed: %s: %v", action, err), "")
		return agentproto.ExitFailed
	}
	if action == agentproto.Monitor {
		return agentproto.ExitOK
	}
	const isOn, alreadyDone = true, false // This agent never reports that a node is off already.
	text, _ := agentproto.Result(action, isOn, alreadyDone)
	return agentproto.Print(env, text+"\n")
}

func sendPill(ctx context.Context, c sbd.Client, devices []string, slot, action string, v *agentproto.Values) error {
	err := c.Env.Clock.Sleep(ctx, v.Duration("delay"))
	if err != nil {
		return err
	}
	if action == agentproto.Off {
		return c.Send(ctx, devices, slot, "off")
	}
	return c.Send(ctx, devices, slot, "reset")
}
