//go:build linux

package mkqdisk

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// maxVerbosity is the severity of debug lines in syslog(3).
const maxVerbosity = 7

// request is what the command line asks for.
type request struct {
	device, label       string
	hasDevice, hasLabel bool
	list, find          bool // -L and -f; the last one wins
	verbosity           int  // the highest syslog severity that is printed
	yes, force          bool
}

// parse reads a command line as the original did, and then calls action. It warns about
// unknown letters, and ignores them and all operands. The long options and -y are ours.
func parse(ctx context.Context, env platform.Env, args []string, action func(request) error) error {
	r := request{verbosity: 1}
	var complaints string
	var hasUnknownLong bool
	dialect := cmdline.Dialect{Syntax: getopt.POSIX, SkipFault: func(fault *getopt.SyntaxError) {
		complaints += args[0] + ": " + cmdline.GlibcWording(fault) + "\n"
		hasUnknownLong = hasUnknownLong || fault.Spelling == "--"
	}}
	afterBanner := func(next cli.ActionFunc) cli.ActionFunc {
		return func(c *cli.Context) error {
			if hasUnknownLong { // It was read letter by letter, so --dry-run would mean -y.
				return exit.Errorf(exitUsage, "mkqdisk: unknown long option; see 'mkqdisk --help'")
			}
			io.WriteString(env.Stderr, complaints+complaints) // the original read its command line twice
			_, err := fmt.Fprintf(env.Stdout, "mkqdisk v%s\n\n", strings.TrimPrefix(version.String(), "v"))
			if err != nil {
				return failed("write the output: %v", err)
			}
			return next(c)
		}
	}
	shortHelp := func(*cli.Context) error { return cmdline.Print(env.Stdout, usage+" [-d]\n") }
	return dialect.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: usage + " [-d]\n\n{{options .Flags 3 13}}",
		Flags: append(r.flags(),
			&cmdline.FuncFlag{Name: "h", Usage: "print the usage", Instead: afterBanner(shortHelp)},
			&cmdline.FuncFlag{Name: "help", Usage: "show help", Instead: afterBanner(cmdline.ShowHelp)}),
		Action: afterBanner(func(*cli.Context) error { return action(r) }),
	}, args)
}

func (r *request) flags() []cli.Flag {
	option := func(name, arg, usage string, set func(value string)) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Arg: arg, Usage: usage, Set: cmdline.NeverFails(set)}
	}
	return []cli.Flag{
		option("c", "DEVICE", "format DEVICE as a quorum disk; needs -l", func(v string) {
			r.device, r.hasDevice = v, true
		}),
		option("l", "LABEL", "the label of the new disk, up to 118 characters",
			func(v string) { r.label, r.hasLabel = v, true }),
		option("L", "", "list all quorum disks", func(string) { r.list, r.find = true, false }),
		option("f", "LABEL", "list the quorum disks with this label", func(v string) {
			r.label, r.hasLabel = v, true
			r.list, r.find = false, true
		}),
		option("d", "", "print more detail; -ddddd shows each node's block", func(string) {
			r.verbosity = min(r.verbosity+1, maxVerbosity)
		}),
		&cli.BoolFlag{
			Name: "y", Aliases: []string{"yes"}, Usage: "do not ask before overwriting DEVICE", Destination: &r.yes,
		},
		&cli.BoolFlag{
			Name: "force", Usage: "overwrite DEVICE even if it is mounted, in use, part of LVM or RAID, or a file",
			Destination: &r.force,
		},
	}
}
