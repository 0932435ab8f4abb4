package haobox

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/util/exit"
)

// watchPause is the pause of "qdisk show --watch": qdiskd's default interval.
const watchPause = time.Second

// quorumCommands are "haobox quorum disk".
type quorumCommands struct{ terminal }

// qdisk is "haobox quorum disk".
func (qc quorumCommands) qdisk(conn connection) *cli.Command {
	return &cli.Command{
		Name:  "disk",
		Usage: "add, show or remove a quorum disk",
		Subcommands: append(qdiskCommands{conn}.commands(), &cli.Command{
			Name:      "show",
			Usage:     "print the blocks of a quorum disk, without changing it",
			ArgsUsage: "DEVICE",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "json", Usage: "print JSON; with --watch, one object per line"},
				&cli.BoolFlag{Name: "watch", Usage: "refresh every second until you press Ctrl-C"},
				&cli.BoolFlag{Name: "all", Usage: "include the blocks of nodes in state None"},
			},
			Action: qc.qdiskShow,
		}),
	}
}

func (qc quorumCommands) qdiskShow(c *cli.Context) error {
	if c.NArg() != 1 {
		return exit.Errorf(cmdline.ExitUsage, "haobox quorum disk show: one device at a time, not %d", c.NArg())
	}
	path := c.Args().First()
	d, done, err := device.OpenReadOnly(qc.env.FS.Path(path))
	if err != nil {
		return cmdline.Fail("haobox quorum disk show: %v", err)
	}
	defer done()
	for {
		dump, err := quorumdisk.DumpDisk(d, path, c.Bool("all"))
		if err != nil {
			return cmdline.Fail("haobox quorum disk show: read the header of %s: %v", path, err)
		}
		text, err := renderDump(c, dump)
		if err != nil {
			return cmdline.Fail("haobox quorum disk show: %v", err)
		}
		if err := cmdline.Print(qc.env.Stdout, text); err != nil {
			return err
		}
		if !c.Bool("watch") {
			return nil
		}
		if qc.env.Clock.Sleep(c.Context, watchPause) != nil {
			return nil // interrupted: that is how it ends
		}
	}
}

// renderDump formats the dump as --json and --watch ask.
func renderDump(c *cli.Context, d quorumdisk.DiskDump) (string, error) {
	switch {
	case c.Bool("json") && c.Bool("watch"):
		line, err := json.Marshal(d)
		return string(line) + "\n", err
	case c.Bool("json"):
		page, err := json.MarshalIndent(d, "", "  ")
		return string(page) + "\n", err
	case c.Bool("watch"):
		return "\x1b[H\x1b[2J" + dumpText(d), nil // ECMA-48: home, clear
	}
	return dumpText(d), nil
}

// dumpText is the dump for people.
func dumpText(d quorumdisk.DiskDump) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: label '%s', version %d, made on %s at %s",
		d.Device, d.Header.Label, d.Header.Version, d.Header.Host, d.Header.Created.Format(time.DateTime))
	fmt.Fprintf(&b, ", sectors of %d bytes", d.Sector)
	recordsSectorSize := d.Header.Version == 2
	if recordsSectorSize && d.Header.SectorSize != d.Sector {
		fmt.Fprintf(&b, " (made for %d: qdiskd refuses it)", d.Header.SectorSize)
	}
	b.WriteByte('\n')
	if len(d.Nodes) == 0 {
		b.WriteString("no node uses it\n")
		return b.String()
	}
	fmt.Fprintf(&b, "%4s %-12s %-19s %2s %-8s %4s %4s %-9s %-16s %s\n",
		"node", "state", "heartbeat (UTC)", "by", "message", "seq", "arg", "write s", "incarnation", "sees / may vote")
	for _, n := range d.Nodes {
		if n.Error != "" {
			fmt.Fprintf(&b, "%4d %s\n", n.Node, n.Error)
			continue
		}
		// Each node lists the nodes that it sees. The master also lists those that may use the disk's votes.
		masks := fmt.Sprint(n.Online)
		if n.State == quorumdisk.StateMaster.String() {
			masks += fmt.Sprint(" / ", n.MasterMask)
		}
		fmt.Fprintf(&b, "%4d %-12s %-19s %2d %-8s %4d %4d %9.6f %-16s %s\n",
			n.Node, n.State, n.Time.Format(time.DateTime), n.Updater, n.Message, n.Sequence,
			n.Argument, n.Average, n.Incarnation, masks)
	}
	return b.String()
}
