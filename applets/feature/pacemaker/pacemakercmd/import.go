package pacemakercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature/pacemaker/compare"
	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// importCommand is "haobox config import", which converts the configuration of Pacemaker and may adopt its services.
type importCommand struct{ haobox.Session }

// importCIB converts the configuration of a Pacemaker cluster.
func importCIB(s haobox.Session) *cli.Command {
	return &cli.Command{
		Name:      "import",
		Usage:     "convert the CIB of a Pacemaker cluster to a cluster.conf",
		ArgsUsage: "[FILE]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "corosync",
				Usage: "read addresses and quorum settings from this corosync.conf `FILE`"},
			&cli.BoolFlag{Name: "native", Usage: "use haobox's own agents where they do the same job"},
			&cli.BoolFlag{Name: "check", Usage: "compare haobox's decisions with those of crm_simulate"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write the result to this new `FILE`"},
			&cli.BoolFlag{Name: "adopt", Usage: "take over the running cluster; run it on all nodes at the same time"},
			&cli.BoolFlag{Name: "undo",
				Usage: "hand the cluster back to Pacemaker while still in maintenance mode; run it on all nodes"},
			haobox.JSONFlag(),
		},
		Action: importCommand{s}.runImport,
	}
}

// imported is what "haobox config import --json" prints.
type imported struct {
	Conf  string          `json:"cluster_conf"`
	Rows  []convert.Row   `json:"rows"`
	Check *compare.Report `json:"check,omitempty"`
}

// runImport prints the result even if the conversion is incomplete, and fails only afterwards. A cluster that is busy
// or lacks a node (Unsettled), and agents that are missing here, are only warnings.
func (ic importCommand) runImport(c *cli.Context) error {
	if c.Bool("adopt") || c.Bool("undo") {
		return ic.runAdoption(c)
	}
	if c.NArg() > 1 {
		return exit.Errorf(cmdline.ExitUsage,
			"haobox config import: unexpected argument '%s'; see 'haobox config import --help'", c.Args().Get(1))
	}
	source, err := ic.readCIB(c.Args().First())
	if err != nil {
		return cmdline.Fail("haobox config import: %v", err)
	}
	result, err := ic.convert(c.Context, source, c.String("corosync"), c.Bool("native"))
	if err != nil {
		return cmdline.Fail("haobox config import: %v", err)
	}
	out := imported{Conf: string(result.Conf), Rows: result.Rows}
	if c.Bool("check") {
		out.Check, err = compare.Check(c.Context, ic.Env, source, result)
		if err != nil {
			return cmdline.Fail("haobox config import --check: %v", err)
		}
	}
	err = ic.printImport(c, out, result)
	if err != nil {
		return err
	}
	if err := source.Unsettled(); err != nil {
		fmt.Fprintf(ic.Env.Stderr, "haobox config import: this cluster cannot be adopted yet: %v\n", err)
	}
	if len(result.Missing) > 0 {
		fmt.Fprintf(ic.Env.Stderr, "haobox config import: these agents are not installed here, so their parameters "+
			"were not checked: %s\n", strings.Join(result.Missing, ", "))
	}
	switch {
	case result.Refused():
		return cmdline.Fail("haobox config import: the cluster.conf is incomplete: fix the refused items, " +
			"and import again")
	case out.Check != nil && !out.Check.Clean():
		return cmdline.Fail("haobox config import: haobox would decide differently: see the differences in the table")
	}
	return nil
}

// printImport writes the cluster.conf to the file of --output, if there is one. Standard output gets the first of
// these that applies: the JSON, the table of --check, or a cluster.conf that has no file. Without --json, standard
// error lists what was converted as it is, what differs, and what was refused.
func (ic importCommand) printImport(c *cli.Context, out imported, result *convert.Result) error {
	if name := c.String("output"); name != "" {
		if _, err := ic.Env.FS.Lstat(name); err == nil {
			return cmdline.Fail("haobox config import: %s already exists: remove it, or choose another name", name)
		}
		err := ic.Env.FS.WriteFile(name, result.Conf, 0o600)
		if err != nil {
			return cmdline.Fail("haobox config import: cannot write the cluster.conf: %v", err)
		}
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(ic.Env.Stdout, out)
	}
	fmt.Fprint(ic.Env.Stderr, result.Text())
	switch {
	case out.Check != nil:
		return cmdline.Print(ic.Env.Stdout, out.Check.Text())
	case c.String("output") == "":
		return cmdline.Print(ic.Env.Stdout, out.Conf)
	}
	return nil
}

// readCIB reads a file, or for "" and "-" standard input.
func (ic importCommand) readCIB(name string) (*cib.CIB, error) {
	var text []byte
	var err error
	if name == "" || name == "-" {
		name = "standard input"
		text, err = sizelimit.XML.Read(ic.Env.Stdin)
	} else {
		text, err = platform.ReadFileAtMost(ic.Env.FS, name, sizelimit.XML)
	}
	if err != nil {
		return nil, fmt.Errorf(`cannot read the CIB: %w; save one with "cibadmin -Q >FILE"`, err)
	}
	return cib.Parse(name, text)
}

// convert imports a CIB with the agents of this machine. corosync names the corosync.conf, or is "".
func (ic importCommand) convert(
	ctx context.Context, source *cib.CIB, corosync string, native bool,
) (*convert.Result, error) {
	options := convert.Options{Native: native, OCF: localnode.OCF(ctx, ic.Env)}
	options.Script = func(a resource.OCFAgent) []byte {
		text, _ := ic.Env.FS.ReadFile(a.File()) // Result.Missing names an agent that is not there.
		return text
	}
	if corosync != "" {
		text, err := platform.ReadFileAtMost(ic.Env.FS, corosync, sizelimit.Settings)
		if err != nil {
			return nil, fmt.Errorf("cannot read corosync.conf: %w", err)
		}
		options.Corosync = append([]byte{}, text...) // an empty file is not the same as none
	}
	return convert.Import(source, options), nil
}
