//go:build linux

// This file is fence_qdisk, the agent that fences a node through the quorum disk. It only passes the request to this
// node's qdiskd, which does the work. The method depends on the victim's "watchdog guarantee": the victim's qdiskd has
// announced that a hardware watchdog resets the node if it does not react.

package fencetools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Qdisk is fence_qdisk.
var Qdisk = applet.Applet{
	Name: config.AgentQdisk, Section: 8, Class: applet.Agent,
	Summary: "fence a node through the quorum disk and its own watchdog",
	Run:     runQdisk,
}

const (
	// longestWatchdog is the longest timeout of diag288_wdt, the watchdog of IBM Z. qdiskd ends each fencing by
	// itself, so this only bounds the wait for a qdiskd that hangs.
	longestWatchdog = time.Hour
	// qdiskStartPause is the pause before the action status asks a starting qdiskd again. Our choice.
	qdiskStartPause = 500 * time.Millisecond
)

var qdiskOptions = slices.Concat([]agentproto.Option{
	{Name: "action", Aliases: []string{"option"}, Long: "action", Short: "o", Arg: "action", Default: agentproto.Off,
		Required: true, Summary: "Action to perform"},
	{Name: "plug", Deprecated: []string{"port"}, Long: "plug", Short: "n", Arg: "node",
		Summary: "Name of the node in cluster.conf"},
	{Name: "nodename", Internal: true, Summary: "The same, as fenced passes it"},
	// A qdiskd gives its watchdog guarantee about five cycles after its start, and fenced asks as soon as a node has
	// joined.
	{Name: "status_timeout", Long: "status-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "20",
		Summary: "How long the status action waits for a qdiskd that is starting"},
}, agentproto.LogOptions, agentproto.HelpOptions)

func runQdisk(ctx context.Context, env platform.Env, args []string) error {
	frame := agentproto.Frame{Version: version.String(), Description: agentproto.Description{
		Name: config.AgentQdisk, Short: "Fence agent for the quorum disk and the node's own watchdog",
		Long: "fence_qdisk asks qdiskd to write a notice to the quorum disk. The node reboots when it reads the " +
			"notice. Otherwise its hardware watchdog resets it, and the agent waits until that is certain.",
		URL: agentproto.URL, Options: qdiskOptions,
	}}
	agent := func(ctx context.Context, env platform.Env, line *agentproto.CommandLine) int {
		return frame.Run(env, line, func(action string, v *agentproto.Values, log *agentproto.Log) int {
			return qdiskAction(ctx, env, action, v, log)
		})
	}
	return agentline.Run(ctx, env, qdiskOptions, args, agent)
}

// qdiskAction carries out an action, and returns the exit status.
func qdiskAction(ctx context.Context, env platform.Env, action string, v *agentproto.Values, log *agentproto.Log) int {
	node, client := cmp.Or(v.Text("plug"), v.Text("nodename")), api.NewClient(env.FS)
	if node == "" && agentproto.NeedsPlug(action) {
		return log.Usage(&agentproto.UsageError{Text: "Failed: You have to enter the name of a node"})
	}
	var err error
	attempt := "fence " + node
	switch action {
	case agentproto.ValidateAll, agentproto.On: // The node boots by itself, or a person boots it.
		return agentproto.ExitOK
	case agentproto.Monitor:
		attempt = "ask qdiskd"
		_, err = api.GetDiskStatus.Call(ctx, client)
	case agentproto.Status:
		attempt = "check that " + node + " can be fenced"
		err = awaitGuarantee(ctx, env.Clock, client, node, v.Duration("status_timeout"))
	case agentproto.Off, agentproto.Reboot:
		err = api.FenceByDisk.Call(ctx, client.WithLimit(config.QdiskFenceLimit(longestWatchdog)),
			api.DiskFence{Node: node})
	default: // The remaining actions list the nodes.
		attempt, err = action, errors.New("this agent has no list of nodes; see cman_tool nodes")
	}
	if err != nil {
		log.Fail(0, fmt.Sprintf("Failed: %s: %v", attempt, err), "")
		return agentproto.ExitFailed
	}
	if action == agentproto.Monitor {
		return agentproto.ExitOK
	}
	const isOn, alreadyDone = true, false                   // This agent never reports that a node is off already.
	text, _ := agentproto.Result(action, isOn, alreadyDone) // With isOn, its exit status is always ExitOK.
	return agentproto.Print(env, text+"\n")
}

// awaitGuarantee returns nil if a node could be fenced now. It gives daemons that are starting some time.
func awaitGuarantee(ctx context.Context, clock platform.Clock, c api.Client, node string, limit time.Duration) error {
	var err error
	for range platform.Poll(ctx, clock, qdiskStartPause, limit) {
		err = api.CheckFenceByDisk.Call(ctx, c, api.DiskFence{Node: node})
		var answer *unixhttp.Error
		notReady := errors.As(err, &answer) && answer.Status == http.StatusServiceUnavailable
		starting := api.IsNotRunning(err) || notReady
		if !starting {
			break
		}
	}
	return err
}
