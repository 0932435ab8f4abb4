package haobox

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// corosyncConf is "haobox config corosync": the corosync.conf that cman_tool join
// makes of a cluster.conf, printed or compared with the one that is there.
func (fc fileCommands) corosyncConf() *cli.Command {
	return &cli.Command{
		Name:      "corosync",
		Usage:     "print or check the corosync.conf that is generated from cluster.conf",
		UsageText: "haobox config corosync [--check] [--config FILE]",
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name: "check", Usage: "print nothing; fail if " + corosyncconf.Path + " differs or cannot work",
			},
			&cli.StringFlag{Name: "config", Usage: "read this `FILE` instead of " + config.Path},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errors.New("config corosync takes no arguments"))
			}
			return fc.runCorosyncConf(c.Context, c.Bool("check"), c.String("config"))
		},
	}
}

// runCorosyncConf prints the generated corosync.conf, or with check compares it with this machine's. file is the
// cluster.conf to read, or "" for this machine's.
func (fc fileCommands) runCorosyncConf(ctx context.Context, check bool, file string) error {
	var o corosyncconf.Options
	// A file that is only printed may be for another cluster, so it does not inherit this machine's encryption.
	forThisMachine := check || file == ""
	if forThisMachine {
		o.Crypto = localnode.Crypto(fc.env)
	}
	file = cmp.Or(file, config.File(fc.env.Getenv))
	doc, err := fc.readConf("haobox", file)
	if err != nil {
		return err
	}
	cfg := config.Decode(doc)
	// ForCorosync completes o from this machine's key and corosync. Its error is reported together with those of the
	// translation. FailAll ignores a nil.
	faults := []error{localnode.ForCorosync(ctx, fc.env, cfg, &o)}
	conf, notes := corosyncconf.Translate(cfg, o)
	for _, n := range notes {
		if n.Fatal {
			faults = append(faults, errors.New(n.String()))
		} else {
			fmt.Fprintln(fc.env.Stderr, n)
		}
	}
	if err := cmdline.FailAll(faults); err != nil {
		return err
	}
	if !check {
		return cmdline.Print(fc.env.Stdout, string(conf))
	}
	switch have, err := fc.env.FS.ReadFile(corosyncconf.Path); {
	case err != nil:
		return cmdline.Fail("haobox: read corosync's configuration: %v", err)
	case !bytes.Equal(have, conf):
		return cmdline.Fail("haobox: %s does not match %s; 'cman_tool join' or 'cman_tool version -r' regenerates it",
			corosyncconf.Path, file)
	}
	return nil
}
