package haobox

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/maintenance"
)

// idle is "haobox idle NODE": a person confirms that a member of the cluster
// without rgmanager runs no services.
func (mc maintenanceCommands) idle() *cli.Command {
	return &cli.Command{
		Name:      "idle",
		Usage:     "confirm that a node without rgmanager runs no services",
		ArgsUsage: "NODE",
		Description: "Services that may run on NODE, because its rgmanager is not there to say so, " +
			"are not started elsewhere. This\n" +
			"confirms that none of them runs there. If one does, it will run twice and may destroy its data. " +
			"Check first.\n" +
			"Without -y the name of the node has to be typed again. If it is off: haobox fence confirm.",
		Flags:  []cli.Flag{yesFlag()},
		Action: mc.assumeIdle,
	}
}

// maxAnswer bounds what is read of an answer, ours: a node's name with room.
const maxAnswer = 1024

func (mc maintenanceCommands) assumeIdle(c *cli.Context) error {
	n, err := mc.namedNode(c)
	if err != nil {
		return err
	}
	awaited, err := maintenance.AssumeIdle(c.Context, mc.env, n, mc.requester(), func() error {
		if c.Bool("yes") {
			return nil
		}
		return mc.confirmIdle(n.Name)
	})
	if err != nil {
		return cmdline.Fail("haobox idle: %v", err)
	}
	if !awaited {
		return cmdline.Print(mc.env.Stdout, fmt.Sprintf("Nothing waits for %s.\n", n.Name))
	}
	return cmdline.Print(mc.env.Stdout,
		fmt.Sprintf("%s runs no services, as you confirmed. Services that waited for it are started.\n", n.Name))
}

// confirmIdle has the person type the node's name.
func (mc maintenanceCommands) confirmIdle(name string) error {
	question := fmt.Sprintf("If part of a service runs on %[1]s, it will run twice and may destroy its data.\n"+
		"Did you look on %[1]s, and nothing runs there? Then type its name: ", name)
	if err := cmdline.Print(mc.env.Stdout, question); err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(mc.env.Stdin, maxAnswer)).ReadString('\n')
	if err != nil && err != io.EOF {
		return fmt.Errorf("read the answer: %w", err)
	}
	if strings.TrimSpace(line) != name {
		return fmt.Errorf("that is not '%s'; nothing was sent to rgmanager", name)
	}
	return nil
}
