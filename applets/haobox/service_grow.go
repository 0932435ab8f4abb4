package haobox

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
)

func (sc serviceCommands) serviceGrow() *cli.Command {
	return &cli.Command{
		Name: "grow", Usage: "grow a file system of a running service, after its disk has been enlarged",
		ArgsUsage: "NAME [DIR]",
		Description: "All nodes that may run the service read the new size of the disk. If they agree, the file " +
			"system at DIR grows to fill it, while the service keeps running. It must be ext3, ext4 or XFS. " +
			"DIR may be left out if the service has only one disk.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "size", Usage: "extend the logical volume to this `SIZE`, such as 20G, +5G or all"},
			&cli.BoolFlag{Name: "force", Usage: "continue without the nodes that cannot be asked"},
			dryRunFlag(), yesFlag(), jsonFlag(),
		},
		Action: action(1, 2, func(c *cli.Context) error {
			grown, err := call(c, sc.connection, service.Grow, service.Growth{
				Name: serviceName(c), Dir: c.Args().Get(1), Size: c.String("size"), Check: c.Bool("dry-run"),
				Force: c.Bool("force"),
			})
			if err != nil {
				return err
			}
			if c.Bool("dry-run") {
				plan := strings.Join(grown.Plan, "\n  ")
				return sc.result(c, grown, "This would:\n  "+plan+"\nNothing was changed.\n")
			}
			return sc.result(c, grown, grown.Summary+"\n")
		}),
	}
}

// diskText says how full a disk of a service is. It is "" until that has been measured.
func diskText(name string, d api.ServiceDisk) string {
	switch {
	case d.Size == 0:
		return ""
	case d.AlmostFull:
		return d.Dir + " is almost full, and uses " + d.Usage() + "; " + statuspage.DiskRemedy(name, d)
	}
	return d.Dir + " uses " + d.Usage()
}
