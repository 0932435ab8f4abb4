// Package fencezvm is the command line of fence_zvm and fence_zvmip.
package fencezvm

import (
	"context"

	"github.com/haobox/haobox/applets/applet"
	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/internal/agentproto/permit"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// IUCV is fence_zvm, and IP is fence_zvmip.
var (
	IUCV = agent(zvm.IUCV, "fence z/VM guests through SMAPI over IUCV")
	IP   = agent(zvm.IP, "fence z/VM guests through SMAPI over TCP/IP")
)

func agent(name, summary string) applet.Applet {
	return applet.Applet{
		Name: name, Section: 8, Class: applet.Agent, Summary: summary,
		Run: func(ctx context.Context, env platform.Env, args []string) error {
			a := zvm.Agent{
				Name: name, CalledAs: args[0], Version: version.String(), Dial: zvm.Dial,
				AwaitPermit: permit.AwaitInRace,
			}
			connectToCluster(&a, env.FS)
			return agentline.Run(ctx, env, zvm.Options(name), args, a.Run)
		},
	}
}
