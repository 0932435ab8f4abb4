package haobox

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/sharedstorage"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// storage is "haobox storage": the steps of the units for shared storage.
func (hc hostCommands) storage() *cli.Command {
	step := func(name, usage string, do func(context.Context, platform.Env, *config.Config) error) *cli.Command {
		return &cli.Command{Name: name, Usage: usage,
			Action: func(c *cli.Context) error {
				if c.NArg() > 0 {
					return exit.Errorf(cmdline.ExitUsage, "haobox storage %s: unexpected argument '%s'",
						name, c.Args().First())
				}
				conf, err := localnode.RunningConfig(hc.env)
				if err == nil {
					err = do(c.Context, hc.env, conf)
				}
				if err != nil {
					return cmdline.Fail("haobox storage %s: %v", name, err)
				}
				return nil
			}}
	}
	return &cli.Command{
		Name:            "storage",
		Usage:           "prepare DLM and shared LVM; haobox-dlm.service and haobox-clvmd.service call this",
		HideHelpCommand: true,
		Subcommands: []*cli.Command{
			step("dlm-conf", "write "+sharedstorage.DLMConf+", so that dlm_controld leaves fencing to fenced",
				sharedstorage.WriteDLMConf),
			step("wait", "wait until this node is in the fence domain and no node is left to fence",
				sharedstorage.WaitForDomain),
			step("lvm-conf", "make LVM use lvmlockd, in "+sharedstorage.LVMConf, sharedstorage.WriteLVMConf),
			step("activate", "activate the shared logical volumes that no lvm resource manages",
				sharedstorage.ActivateShared),
		},
		Action: func(*cli.Context) error {
			return exit.Errorf(cmdline.ExitUsage,
				"haobox storage: name one of the steps that 'haobox storage --help' lists")
		},
	}
}
