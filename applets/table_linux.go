package applets

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/ccs/ccstools"
	cmantool "github.com/haobox/haobox/applets/cman_tool"
	"github.com/haobox/haobox/applets/fenced/cmd/fenced"
	"github.com/haobox/haobox/applets/fenced/cmd/fencetools"
	"github.com/haobox/haobox/applets/luci/cmd/luci"
	"github.com/haobox/haobox/applets/qdiskd/cmd/mkqdisk"
	"github.com/haobox/haobox/applets/qdiskd/cmd/qdiskd"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	haoboxcrm "github.com/haobox/haobox/applets/rgmanager/cmd/haobox-crm"
	"github.com/haobox/haobox/applets/rgmanager/cmd/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/cmd/rgtools"
	"github.com/haobox/haobox/applets/ricci/cmd/modclusterd"
	"github.com/haobox/haobox/applets/ricci/cmd/ricci"
	"github.com/haobox/haobox/platform"
)

// native lists the applets that need Linux: the resource agents, and then the others by name. An applet is a program
// within the haobox binary, which chooses it by the name that it is called by. Aliases are further such names, and
// Links are the symbolic links that an installation creates, relative to its prefix.
func native() []applet.Entry {
	return slices.Concat(resourceAgents(), []applet.Entry{
		{Applet: &ccstools.Sync, Group: applet.Tools, Links: []string{"sbin/ccs_sync"}},
		{Applet: &rgtools.FindHostname, Group: applet.Tools, Links: []string{"sbin/clufindhostname"}},
		{Applet: &rgtools.Clulog, Group: applet.Tools, Links: []string{"sbin/clulog"}},
		{Applet: &rgtools.Clustat, Group: applet.Tools, Links: []string{"sbin/clustat"}},
		{Applet: &rgtools.Clusvcadm, Group: applet.Tools, Links: []string{"sbin/clusvcadm"}},
		{Applet: &cmantool.Applet, Group: applet.Tools, Links: []string{"sbin/cman_tool"}},
		// OCF agents find these stand-ins for Pacemaker's commands by links in ocf.CommandFolder.
		{Applet: &haoboxcrm.Applet, Group: applet.ResourceAgents, Aliases: ocf.PacemakerCommands()},
		{Applet: &fencetools.AckManual, Group: applet.Tools, Links: []string{"sbin/fence_ack_manual"}},
		{Applet: &fencetools.Check, Group: applet.Tools, Links: []string{"sbin/fence_check"}},
		{Applet: &fencetools.Domain, Group: applet.FenceAgents, Links: []string{"sbin/fence_domain"},
			Aliases: []string{ocf.DLMFenceCommand}},
		{Applet: &fencetools.History, Group: applet.Tools, Links: []string{"sbin/fence_history"}},
		{Applet: &fencetools.Node, Group: applet.Tools, Links: []string{"sbin/fence_node"}},
		{Applet: &fencetools.Qdisk, Group: applet.FenceAgents, Links: []string{"sbin/fence_qdisk"}},
		// This one has no link, which would replace the fence_sbd that Pacemaker uses.
		{Applet: &fencetools.SBD, Group: applet.FenceAgents, Aliases: []string{"fence_sbd"}},
		{Applet: &fencetools.Tool, Group: applet.Tools, Links: []string{"sbin/fence_tool"}},
		{Applet: &fenced.Applet, Group: applet.Daemons, Links: []string{"sbin/fenced"}},
		{Applet: &luci.Applet, Group: applet.Daemons, Links: []string{"sbin/luci"}},
		{Applet: &mkqdisk.Applet, Group: applet.Tools, Links: []string{"sbin/mkqdisk"}},
		{Applet: &modclusterd.Applet, Group: applet.Daemons, Links: []string{"sbin/modclusterd"}},
		{Applet: &qdiskd.Applet, Group: applet.Daemons, Aliases: []string{"qdisk"},
			Links: []string{"sbin/qdiskd", "sbin/qdisk"}},
		{Applet: &rgmanager.Applet, Group: applet.Daemons, Aliases: []string{"clurgmgrd"},
			Links: []string{"sbin/rgmanager", "sbin/clurgmgrd"}},
		{Applet: &ricci.Applet, Group: applet.Daemons, Links: []string{"sbin/ricci"}},
	})
}

// resourceAgents returns an applet for each built-in resource agent. rgmanager calls it as NAME.sh and Pacemaker as
// NAME, and by that name the agent knows whose conventions to follow.
func resourceAgents() []applet.Entry {
	out := make([]applet.Entry, len(catalog.Kinds()))
	for i, k := range catalog.Kinds() {
		name := k.Type + ".sh"
		out[i] = applet.Entry{
			Applet: &applet.Applet{
				Name: name, Section: 8, Class: applet.Agent, Summary: "resource agent: " + k.Summary,
				Run: func(ctx context.Context, env platform.Env, args []string) error {
					return rgtools.RunAgent(ctx, env, k, args)
				},
			},
			Group:   applet.ResourceAgents,
			Aliases: []string{k.Type},
			Links:   []string{"share/cluster/" + name, "lib/ocf/resource.d/haobox/" + k.Type},
		}
	}
	return out
}
