package demo

import (
	"bytes"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ksys/phasim"
)

// demoKsys is "haobox demo ksys". It prints a failover of the KSYS daemon, which is simulated in virtual time.
func (t tool) demoKsys() *cli.Command {
	return &cli.Command{
		Name:  "ksys",
		Usage: "fail a KSYS node under a simulated PowerHA in the middle of a VM's recovery",
		Action: func(*cli.Context) error {
			var story bytes.Buffer
			if err := phasim.PrintStory(&story); err != nil {
				return cmdline.Fail("haobox demo: %v", err)
			}
			return cmdline.Print(t.env.Stdout, story.String())
		},
	}
}
