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

// parse reads a command line as the mkqdisk of RHEL 6 did, and then calls action. It warns about unknown letters, and
// ignores them and all operands. The long options and -y are our additions.
func parse(ctx context.Context, env platform.Env, args []string, action func(request) error) error {
	r := request{verbosity: 1}
	p := &preamble{env: env}
	dialect := cmdline.Dialect{Syntax: getopt.POSIX, SkipFault: func(fault *getopt.SyntaxError) {
		p.warnings += args[0] + ": " + cmdline.GlibcWording(fault) + "\n"
		p.hasUnknownLong = p.hasUnknownLong || fault.Spelling == "--"
	}}
	shortHelp := func(*cli.Context) error { return cmdline.Print(env.Stdout, usage+" [-d]\n") }
	return dialect.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: usage + " [-d]\n\n{{options .Flags 3 13}}",
		Flags: append(r.flags(),
			&cmdline.FuncFlag{Name: "h", Usage: "print the usage", Instead: p.before(shortHelp)},
			&cmdline.FuncFlag{Name: "help", Usage: "show help", Instead: p.before(cmdline.ShowHelp)}),
		Action: p.before(func(*cli.Context) error { return action(r) }),
	}, args)
}

// preamble is what mkqdisk prints first: the warnings about unknown options, and then its version.
type preamble struct {
	env      platform.Env
	warnings string
	// hasUnknownLong says that an unknown long option was given. The parser reads that letter by letter, beginning
	// with the unknown option "-". It must be refused, because --dry-run would otherwise mean -y.
	hasUnknownLong bool
}

// before returns an action that prints the preamble, and then runs next.
func (p *preamble) before(next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if p.hasUnknownLong {
			return exit.Errorf(exitUsage, "mkqdisk: unknown long option; see 'mkqdisk --help'")
		}
		// The original read its command line twice, and so printed the warnings twice.
		io.WriteString(p.env.Stderr, p.warnings+p.warnings)
		_, err := fmt.Fprintf(p.env.Stdout, "mkqdisk v%s\n\n", strings.TrimPrefix(version.String(), "v"))
		if err != nil {
			return failed("write the output: %v", err)
		}
		return next(c)
	}
}

// flags returns the options, which store their values in r.
func (r *request) flags() []cli.Flag {
	option := func(name, arg, help string, set func(value string)) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Arg: arg, Usage: help, Set: cmdline.NeverFails(set)}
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
