package haobox

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/security/clustertrust"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// trust is "haobox security trust". It lists and revokes the clients, authorities and invitations that the nodes
// trust.
func (sc securityCommands) trust() *cli.Command {
	all := []*cli.Command{{
		Name: "list", Usage: "list who the nodes trust, who granted that, and when it expires",
		Flags: []cli.Flag{jsonFlag()}, Action: sc.trustAction(0, 0, sc.listTrust),
	}, {
		Name: "revoke", Usage: "revoke trusted clients or a removed node, on all nodes",
		ArgsUsage: "[ID...]",
		Flags: []cli.Flag{jsonFlag(),
			&cli.DurationFlag{Name: "after", Usage: "revoke after this delay, instead of immediately"},
			&cli.StringSliceFlag{
				Name: "node", Usage: "revoke and wipe this removed `NODE`, and rotate the cluster key",
			},
			&cli.StringFlag{Name: "keep",
				Usage: "with --node: keep trusting this `ID`, such as that of a luci on that machine"},
			&cli.BoolFlag{Name: "no-wipe", Usage: "with --node: do not contact that machine"}},
		Action: sc.trustAction(0, anyNumber, sc.revokeTrust),
	}, {
		Name: "sync", Usage: "exchange revocations with the other members, as fenced does when one joins",
		Flags: []cli.Flag{jsonFlag()}, Action: sc.trustAction(0, 0, sc.syncTrust),
	}}
	// The commands so far accept --server, and so can act on another cluster. wipe acts on this machine, and does not.
	for _, command := range all {
		sc.remote(command)
	}
	all = append(all, &cli.Command{
		Name: "wipe", Usage: "on a node that was removed: delete the cluster's secrets",
		ArgsUsage: "CLUSTER",
		Flags:     []cli.Flag{jsonFlag()}, Action: sc.trustAction(1, 1, sc.wipeHere),
	})
	return &cli.Command{Name: "trust",
		Usage:       "list and revoke trusted clients, authorities, invitations and removed nodes",
		Subcommands: all}
}

// trustAction runs a subcommand that has between least and most operands, and prints its report.
func (sc securityCommands) trustAction(least, most int, do func(*cli.Context) (trust.Report, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		name := "haobox security trust " + c.Command.Name
		if err := operands(c, least, most); err != nil {
			return err
		}
		r, err := do(c)
		if err != nil {
			return err
		}
		listing := c.Command.Name == "list"
		if err := sc.result(c, r, trustText(r, listing)); err != nil {
			return err
		}
		for _, m := range r.Missed {
			fmt.Fprintf(sc.env.Stderr, "%s: node %s could not be reached: %s\n", name, m.Node, m.Why)
		}
		for _, line := range r.Left {
			fmt.Fprintf(sc.env.Stderr, "%s: left to do: %s\n", name, line)
		}
		// A list is useful even without some nodes, but a revocation that has missed one is not complete.
		switch {
		case len(r.Missed) > 0 && !listing:
			return cmdline.Fail("%s: a node learns of revocations when it joins the cluster; "+
				"until then, repeat this command there", name)
		case len(r.Left) > 0:
			return exit.With(1)
		}
		return nil
	}
}

// trustText formats a report. For a listing, r.Trusts are those in force, and become a table. Otherwise they are those
// that the command has revoked: at once if Until is zero, and else with a delay.
func trustText(r trust.Report, listing bool) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if listing {
		fmt.Fprintln(w, "ID\tKIND\tFROM\tSINCE\tBY\tUNTIL\tNODES\tWHO")
	}
	for _, entry := range r.Trusts {
		switch {
		case listing:
			since := "-"
			if !entry.Since.IsZero() {
				since = entry.Since.Local().Format(trust.Stamp)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%q\n",
				trust.Short(entry.ID), entry.Kind, commas(entry.From), since, entry.By, entry.Term(),
				commas(entry.Nodes), entry.Who())
		case entry.Until.IsZero():
			fmt.Fprintf(w, "revoked %s %s %q\n", entry.Kind, trust.Short(entry.ID), entry.Who())
		default:
			fmt.Fprintf(w, "%s %s %q is trusted until %s\n",
				entry.Kind, trust.Short(entry.ID), entry.Who(), entry.Term())
		}
	}
	_ = w.Flush() // A Builder cannot fail.
	for _, line := range r.Done {
		b.WriteString(line + "\n")
	}
	if len(r.Change) > 0 {
		b.WriteString("change these passwords, " +
			"which a removed node had access to:\n  " + strings.Join(r.Change, "\n  ") + "\n")
	}
	return b.String()
}

func commas(list []string) string {
	if len(list) == 0 {
		return "-"
	}
	return strings.Join(list, ",")
}

// clusterTrust returns what lists and revokes trust on all nodes of this node's cluster.
func clusterTrust(env platform.Env) clustertrust.Cluster {
	return clustertrust.Cluster{Env: env, ConfigApply: assemble.ConfigApply(env)}
}

func (sc securityCommands) listTrust(c *cli.Context) (trust.Report, error) {
	return call(c, sc.connection, clustertrust.List, rpc.None{})
}

func (sc securityCommands) syncTrust(c *cli.Context) (trust.Report, error) {
	return call(c, sc.connection, clustertrust.Sync, rpc.None{})
}

func (sc securityCommands) wipeHere(c *cli.Context) (trust.Report, error) {
	r, err := call(c, sc.connection, clustertrust.Wipe,
		clustertrust.WipeRequest{Cluster: c.Args().First(), Home: sc.env.Getenv("HOME")})
	r.Trusts = nil // They are this machine's certificates, which only the members can revoke.
	return r, err
}

func (sc securityCommands) revokeTrust(c *cli.Context) (trust.Report, error) {
	return call(c, sc.connection, clustertrust.Revoke, trust.RevocationRequest{
		IDs: c.Args().Slice(), Nodes: c.StringSlice("node"), After: c.Duration("after"),
		Keep: c.String("keep"), Wipe: !c.Bool("no-wipe"),
	})
}
