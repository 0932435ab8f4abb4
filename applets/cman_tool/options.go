//go:build linux

package cmantool

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/version"
)

// flags returns the options of the original, RHEL 6's cman_tool. Each stores its last value in t.set. They have no
// descriptions here, because a letter's meaning depends on the command. The help text explains them.
func (t *tool) flags() []cli.Flag {
	flags := []cli.Flag{
		cmdline.HelpFlag("-h, -?", ""),
		cmdline.VersionFlag("", fmt.Sprintf("cman_tool %s (haobox %s)", protocolVersion, version.String()), "V"),
		cmdline.FingerprintFlag("", t.fingerprints.Add),
	}
	add := func(like cmdline.FuncFlag, names ...string) {
		for _, name := range names {
			f := like
			f.Name, f.Set = name, func(value string) error { return t.setOption(name, value) }
			flags = append(flags, &f)
		}
	}
	// These take no value, a mandatory value, and an optional value, in this order.
	add(cmdline.FuncFlag{}, "2", "A", "P", "S", "X", "a", "f", "q", "w", "z")
	add(cmdline.FuncFlag{Arg: "VALUE"}, "C", "F", "N", "c", "e", "i", "k", "m", "n", "o", "p", "t", "v")
	add(cmdline.FuncFlag{Optional: true}, "D", "d", "r")
	return flags
}

// setOption stores an option, and checks those that are numbers.
func (t *tool) setOption(name, value string) error {
	switch name {
	case "n":
		t.names = append(t.names, value)
	case "F":
		t.format = append(t.format, strings.Split(value, ",")...)
	case "v", "e", "p", "N", "t", "i":
		n, err := strconv.ParseInt(value, 10, 32) // The original reads it into a C int.
		if err != nil {
			return t.die("argument to %s (%s) is not an integer", name, value)
		}
		if n < 0 {
			return t.die("argument to %s cannot be negative", name)
		}
		t.numbers[name] = int(n)
	}
	t.set[name] = value
	return nil
}

// readOperands reads the words that modify the command.
func (t *tool) readOperands(c *cli.Context) error {
	if c.App.Command(c.Command.Name) != nil { // Without a command word, c.Command is the program itself.
		t.command = c.Command.Name
	}
	for _, w := range c.Args().Slice() {
		switch {
		case c.App.Command(w) != nil:
			return t.die("can't specify two operations")
		case w == "remove" && t.command == "leave":
			t.remove = true
		case w == "step" && t.command == "version":
			t.command = w // "version step" is a command of its own: one step of activating a new cluster.conf.
		case w == "check" && t.command == "leave":
			t.check = true
		case w == "force" && t.command == "leave":
			t.force = true
		default:
			return t.die("unknown option %s", w)
		}
	}
	return nil
}

// checkOptions refuses an incomplete or contradictory command line.
func (t *tool) checkOptions() error {
	// -w waits for the membership, -q waits for quorum, and -t limits that wait.
	joinsWithoutWaiting := t.command == "join" && !t.has("w") && !t.has("q")
	switch {
	case t.command == "":
		return t.die("no operation specified")
	case len(t.names) > maxList || len(t.format) > maxList:
		return t.die("at most %d nodes and fields can be given", maxList)
	case t.has("t") && joinsWithoutWaiting:
		return t.die("timeout is only appropriate with wait")
	}
	return nil
}
