package haobox

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/internal/admin/fencedevice"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// consultAgent refuses options that the agent would ignore, and notes in spec what else it needs.
func (d *deviceCommands) consultAgent(c *cli.Context, name string, spec *fencedevice.Spec, add bool) error {
	if d.server.cluster != nil && !config.FenceAgentNamed(name).Builtin {
		return nil // Only the nodes have it.
	}
	options := spec.AgentOptions()
	agent, err := setup.Machine{Node: assemble.Rollout(d.env), Progress: d.progress}.AskAgent(c.Context, name, options)
	spec.NeedsPort = slices.ContainsFunc(agent.Params, func(p edit.Param) bool {
		return p.Required && config.FenceOptionName(name, p.Name) == "plug"
	})
	if add && setup.NeedsPassword(agent, options) {
		spec.Options = append(spec.Options, config.Arg{Name: "password"})
	}
	return err
}

// memberSecrets are the fencedevice.Secrets of the cluster of which this machine is a member.
type memberSecrets struct{ env platform.Env }

func (s memberSecrets) Value(name string) string {
	value, _ := secrets.Read(s.env.FS, name) // Change fails too if the folder cannot be read.
	return value
}

func (s memberSecrets) Change(ctx context.Context, c secrets.Change) error {
	inventory, alone, err := daemon.ChangeSecret(ctx, s.env, c)
	switch {
	case err != nil:
		return err
	case alone:
		return errors.New("only this node has it, because fenced is not running here; use another node")
	case inventory.Faults() != nil:
		return errors.New(strings.Join(inventory.Faults(), "; "))
	}
	return nil
}
