package applets

import (
	"context"
	"strings"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/ccs"
	"github.com/haobox/haobox/applets/ccs/ccstools"
	fencezvm "github.com/haobox/haobox/applets/fence_zvm/cmd/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/cmd/smapictl"
	"github.com/haobox/haobox/applets/fence_zvm/cmd/smapid"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/applets/ksys/cmd/ksystools"
	"github.com/haobox/haobox/applets/ksys/cmd/phasim"
	"github.com/haobox/haobox/applets/rgmanager/cmd/rgtools"
	"github.com/haobox/haobox/platform"
)

// common lists the applets of every system, sorted by name. Those that need Linux are in table_linux.go. An applet is
// one of the programs in the haobox binary. Section is that of its manual page, and Links are the symbolic links that
// are installed for it.
func common() []applet.Entry {
	return []applet.Entry{
		{Applet: &ccs.Applet, Group: applet.Tools, Links: []string{"sbin/ccs"}},
		{Applet: &ccstools.Dump, Group: applet.Tools, Links: []string{"sbin/ccs_config_dump"}},
		{Applet: &ccstools.Validate, Group: applet.Tools, Links: []string{"sbin/ccs_config_validate"}},
		{Applet: &ccstools.Tool, Group: applet.Tools, Links: []string{"sbin/ccs_tool"}},
		agentline.WithTwoNames(&fencezvm.IUCV),
		agentline.WithTwoNames(&fencezvm.IP),
		{Applet: &applet.Applet{
			Name: haobox.Name, Section: 8, Class: applet.Tool, Summary: haobox.Summary,
			Run: func(ctx context.Context, env platform.Env, args []string) error {
				return Haobox().Run(ctx, env, args)
			},
		}, Links: []string{"sbin/haobox"}},
		ksysApplet("ksys", applet.Agent, "share/cluster/ksys.sh"),
		ksysApplet("ksysstatus", applet.Tool, "sbin/ksysstatus"),
		ksysApplet("longrunmonksys", applet.Agent, "lib/haobox/ksys/longrunmonksys"),
		ksysApplet("phaksyssetup", applet.Tool, "sbin/phaksyssetup"),
		{Applet: &applet.Applet{
			Name: "phasim", Section: 8, Class: applet.Tool, Summary: phasim.Summary,
			Run: func(ctx context.Context, env platform.Env, args []string) error {
				return phasim.Run(ctx, env, ksystools.Machine(), simulatedProgram, args)
			},
		}, Group: applet.KSYS, Aliases: phasim.Names(), Links: []string{"sbin/phasim"}},
		{Applet: &rgtools.RGTest, Group: applet.Tools, Links: []string{"sbin/rg_test"}},
		{Applet: &smapictl.Applet, Group: applet.ZVM, Links: []string{"sbin/smapictl"}},
		{Applet: &smapid.Applet, Group: applet.ZVM, Links: []string{"sbin/smapid"}},
		ksysApplet("startksys", applet.Agent, "lib/haobox/ksys/startksys"),
		ksysApplet("startupmonksys", applet.Agent, "lib/haobox/ksys/startupmonksys"),
		ksysApplet("stopksys", applet.Agent, "lib/haobox/ksys/stopksys"),
	}
}

// ksysProgram looks up one of our programs that keep KSYS, the controller of IBM VM Recovery Manager, highly
// available. program is nil for an unknown name.
func ksysProgram(name string) (summary string, program ksystools.Program) {
	script := func(summary string, run func(*ksys.Script, context.Context) int) (string, ksystools.Program) {
		return summary, ksystools.Script(name, summary, run)
	}
	switch name {
	case "startupmonksys":
		return script("tell PowerHA whether the KSYS start script has to run", (*ksys.Script).Startup)
	case "startksys":
		return script("restart the KSYS daemon on the group leader", (*ksys.Script).Start)
	case "longrunmonksys":
		return script("tell PowerHA whether KSYS is healthy on this node", (*ksys.Script).Longrun)
	case "stopksys":
		return script("stop the KSYS daemon on a node that loses the resource group", (*ksys.Script).Stop)
	case "ksys":
		return "resource agent for the KSYS daemon under rgmanager", ksystools.RunAgent
	case "ksysstatus":
		return ksystools.StatusSummary, ksystools.RunStatus
	case "phaksyssetup":
		return ksystools.SetupSummary, ksystools.RunSetup
	}
	return "", nil
}

// simulatedProgram looks up a program of ksysProgram for phasim, the simulator of PowerHA. The name may end in ".sh".
func simulatedProgram(name string) phasim.Program {
	_, program := ksysProgram(strings.TrimSuffix(name, ".sh"))
	return program
}

// ksysApplet is the row of a program for KSYS nodes. name must be one that ksysProgram knows.
func ksysApplet(name string, class applet.Class, link string) applet.Entry {
	summary, program := ksysProgram(name)
	e := applet.Entry{
		Applet: &applet.Applet{Name: name, Section: 8, Class: class, Summary: summary, Run: program.Run},
		Group:  applet.KSYS,
		Links:  []string{link},
	}
	// All but ksysstatus take the place of a shell script, and so also answer to its name.
	if name != "ksysstatus" {
		e.Aliases = []string{name + ".sh"}
	}
	return e
}
