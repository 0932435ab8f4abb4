package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/health"
)

// fenceCommands are "haobox fence". Its subcommands that change fence devices are deviceCommands.
type fenceCommands struct{ connection }

// fence is "haobox fence": how nodes are switched off, and whether that works.
func (fc fenceCommands) fence() *cli.Command {
	return &cli.Command{
		Name: "fence", Usage: "add, change and prove fence devices, or confirm that a node is off",
		Subcommands: slices.Insert([]*cli.Command{{
			Name: "list", Usage: "print each node's methods and devices, and the age of their proofs",
			Flags: []cli.Flag{jsonFlag()}, Action: fc.listFences,
		}, {
			Name: "check", Usage: "prove now that the nodes could be fenced; none is switched off",
			ArgsUsage: "[NODE]",
			Flags: []cli.Flag{jsonFlag(), &cli.BoolFlag{
				Name: "retry-password", Usage: "send a password again although the device has refused it twice",
			}},
			Action: fc.checkFences,
		}, {
			Name: "confirm", Usage: "say that you have switched off a node that cannot be fenced", ArgsUsage: "NODE",
			Description: "The cluster takes your word, and starts the node's services elsewhere.\n" +
				"If the node still runs, they run twice and destroy their data.",
			Flags: []cli.Flag{jsonFlag(), yesFlag()}, Action: fc.confirmFence,
		}}, 1, (&deviceCommands{connection: fc.connection}).commands()...),
	}
}

func (fc fenceCommands) listFences(c *cli.Context) error {
	cluster, conf, err := fc.clusterOfNode(c, 0, 0)
	if err != nil {
		return err
	}
	proofs, err := cluster.Proofs(c.Context)
	if err != nil {
		return failed(c, err)
	}
	return fc.printFences(c, operate.FenceRows(conf, proofs, ""))
}

func (fc fenceCommands) checkFences(c *cli.Context) error {
	cluster, conf, err := fc.clusterOfNode(c, 0, 1)
	if err != nil {
		return err
	}
	node := c.Args().First()
	fc.progress("Asking the fence devices about " + cmp.Or(node, "all nodes") + ". No node is switched off.")
	proofs, err := cluster.ProveFencing(c.Context, node, c.Bool("retry-password"))
	if err != nil {
		return failed(c, err)
	}
	rows := operate.FenceRows(conf, proofs, node)
	remedy := ""
	for i, row := range rows {
		why, known := api.Diagnose(row.Device, row.Detail)
		rows[i].Detail, remedy = why, cmp.Or(remedy, known)
	}
	err = fc.printFences(c, rows)
	if err != nil {
		return err
	}
	var faulty []string
	for _, row := range rows {
		works := slices.ContainsFunc(proofs, func(s api.ProofStatus) bool {
			s.SelfChecked = false // No other member runs that could ask.
			return s.Name == row.Node && s.Proven()
		})
		if !works || row.State == operate.FenceFailed {
			faulty = append(faulty, row.Node)
		}
	}
	if faulty != nil {
		return failed(c, fmt.Errorf("the fencing of %s is not in order: %s",
			strings.Join(slices.Compact(faulty), ", "),
			cmp.Or(remedy, `fix the device, or its entry with "haobox fence set"`)))
	}
	return nil
}

func (fc fenceCommands) printFences(c *cli.Context, rows []operate.FenceRow) error {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tMETHOD\tDEVICE\tAGENT\tPORT\tCHECKED\tRESULT")
	for _, r := range rows {
		checked, result := "never", r.State
		if !r.CheckedAt.IsZero() {
			checked = roughly(fc.env.Clock.Now().Sub(r.CheckedAt)) + " ago by " + r.CheckedBy
		}
		if r.Detail != "" {
			result += ": " + r.Detail
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Node, cmp.Or(r.Method, "-"), cmp.Or(r.Device, "-"),
			cmp.Or(r.Agent, "-"), cmp.Or(r.Port, "-"), checked, result)
	}
	_ = w.Flush()
	return fc.result(c, map[string]any{"devices": rows}, b.String())
}

// roughly returns a time in one unit.
func roughly(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", max(0, d/time.Second))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

func (fc fenceCommands) confirmFence(c *cli.Context) error {
	cluster, _, err := fc.clusterOfNode(c, 1, 1)
	if err != nil {
		return err
	}
	node := c.Args().First()
	page, err := cluster.Page(c.Context)
	if err != nil {
		return failed(c, err)
	}
	var state api.FenceState
	i := slices.IndexFunc(page.Nodes, func(n health.Node) bool { return n.Name == node })
	if i >= 0 {
		state = api.FenceState(page.Nodes[i].Fencing)
	}
	answer := map[string]any{"node": node, "changed": state != api.NodeOff}
	switch {
	case state == api.NodeOff:
		return fc.result(c, answer, node+" is known to be off already.\n")
	case state != api.NodeVictim:
		return failed(c, fmt.Errorf(`no fencing of %s is pending, so there is nothing to confirm; `+
			`"haobox status" says what the cluster waits for`, node))
	case !page.Quorate:
		return failed(c, errors.New(`without quorum no confirmation counts: start the other nodes, `+
			`or go on without them with "haobox start --alone"`))
	}
	fc.progress(fmt.Sprintf("The cluster will take your word, and start the services of %s elsewhere. If %[1]s still "+
		"runs,\nthey run twice and destroy their data. A node that does not answer may still be running.", node))
	err = fc.confirm(c, fmt.Sprintf("Have you switched %s off, or seen that it is off?", node))
	if err == nil {
		err = cluster.ConfirmOff(c.Context, node)
	}
	if err != nil {
		return failed(c, err)
	}
	return fc.result(c, answer, node+" counts as off. The other nodes take its services over.\n")
}
