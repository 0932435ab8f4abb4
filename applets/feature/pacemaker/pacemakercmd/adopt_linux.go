package pacemakercmd

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature/pacemaker/adopt"
	"github.com/haobox/haobox/applets/feature/pacemaker/compare"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// runAdoption is "haobox config import" with --adopt or --undo. An adoption takes over a running Pacemaker cluster,
// and leaves it in maintenance mode.
func (ic importCommand) runAdoption(c *cli.Context) error {
	hasConversionOptions := c.IsSet("corosync") || c.IsSet("output") || c.Bool("check")
	switch {
	case c.Bool("adopt") && c.Bool("undo"):
		return haobox.Usage(c, "use either --adopt or --undo")
	case c.Bool("native"):
		return haobox.Usage(c,
			"--native cannot be used here: resources must be adopted with the agents that started them")
	case c.NArg() > 0 || hasConversionOptions:
		return haobox.Usage(c,
			"--adopt and --undo work on the running cluster; they take no file, and no option except --json")
	case localnode.CheckRoot(ic.Env) != nil:
		return haobox.Failed(c, localnode.ErrNotRoot)
	case c.Bool("undo"):
		return ic.undoAdoption(c)
	}
	return ic.adopt(c)
}

// importer returns the function that converts the CIB of the running cluster. With review, that prints the result,
// and a report that compares it with the CIB. A difference there does not stop the adoption: the person sees it before
// ending maintenance mode.
func (ic importCommand) importer(c *cli.Context) adopt.Importer {
	return func(source *cib.CIB, review bool) (adopt.Plan, error) {
		const native = false // The resources keep the agents that have started them.
		result, err := ic.convert(c.Context, source, corosyncconf.Path, native)
		if err != nil {
			return adopt.Plan{}, err
		}
		if review {
			fmt.Fprint(ic.Env.Stderr, result.Text())
		}
		if result.Refused() {
			return adopt.Plan{}, errors.New("the cluster.conf would be incomplete: fix the refused items")
		}
		if review {
			report, err := compare.Check(c.Context, ic.Env, source, result)
			if err != nil {
				return adopt.Plan{}, fmt.Errorf("check the import: %w", err)
			}
			fmt.Fprint(ic.Env.Stderr, report.Text())
		}
		return adopt.Plan{Conf: result.Conf, Frozen: result.Frozen, Standby: result.Standby}, nil
	}
}

// adopt is "haobox config import --adopt".
func (ic importCommand) adopt(c *cli.Context) error {
	m := setup.Machine{Node: assemble.ConfigApply(ic.Env), Progress: ic.Progress}
	plan, err := adopt.Take(c.Context, m, ic.importer(c))
	if err != nil {
		return cmdline.Fail("haobox config import --adopt: %v", err)
	}
	const next = `Nothing is recovered or fenced until "haobox cluster maintenance off". Until then, ` +
		`"haobox config import --undo" returns the cluster to Pacemaker.`
	// plan is what the end of maintenance mode would do, and After has the services that it would change.
	if len(plan.After) == 0 {
		return ic.Result(c, plan, plan.Text()+"Adopted. "+next+"\n")
	}
	err = ic.Result(c, plan, plan.Text()+next+"\n")
	if err != nil {
		return err
	}
	return cmdline.Fail("haobox config import --adopt: leaving maintenance mode would start or stop services; " +
		"read the plan first")
}

// undoAdoption is "haobox config import --undo".
func (ic importCommand) undoAdoption(c *cli.Context) error {
	err := adopt.Undo(c.Context, setup.Machine{Node: assemble.ConfigApply(ic.Env), Progress: ic.Progress})
	if err != nil {
		return cmdline.Fail("haobox config import --undo: %v", err)
	}
	return ic.Result(c, map[string]bool{"undone": true},
		"Pacemaker manages the cluster, and no adoption is in progress.\n")
}
