// This file has --server: the commands then act on a cluster behind luci, and never on this machine.

package haobox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/remote"
	"github.com/haobox/haobox/platform"
)

// remoteCommands reach the cluster through tool.cluster only. A command that is not named here or in
// machineFreeCommands refuses --server.
var remoteCommands = []string{
	"status", "why", "logs", "plan", "service", "node list", "node standby", "standby", "fence", "config", "apply",
	"disarm", "arm", "drill", "promote",
}

// machineFreeCommands have nothing to do with a real cluster, so HAOBOX_SERVER does not hinder them.
var machineFreeCommands = []string{"help", "version", "demo", "simulate"}

// server is what the options before the command say about luci.
type server struct {
	// given has the values of the options by their names.
	given map[string]string
	// cluster is nil unless the command runs with a server. It has not been contacted until opened is true.
	cluster *remote.Cluster
	opened  bool
}

// serverOptions are name, variable of the environment, and usage.
var serverOptions = [][3]string{
	{"server", "HAOBOX_SERVER", "`URL` act through luci there, with the token in HAOBOX_TOKEN"},
	{"cluster", "HAOBOX_CLUSTER", "`NAME` with --server: the cluster, if luci has several"},
	{"token-file", "HAOBOX_TOKEN_FILE", "`FILE` with --server: read the token from it"},
	{"fingerprint", "HAOBOX_FINGERPRINT", "`SHA256` with --server: trust this certificate"},
	{"ca-file", "HAOBOX_CA_FILE", "`FILE` with --server: trust only these authorities"},
}

// offerServer adds the options for luci to app, and makes each command obey or refuse them.
func (t tool) offerServer(app *cli.App) {
	for _, o := range serverOptions {
		app.Flags = append(app.Flags, &cli.StringFlag{Name: o[0], Usage: o[2],
			Action: func(_ *cli.Context, value string) error { t.server.given[o[0]] = value; return nil }})
	}
	var guard func(above string, commands []*cli.Command)
	guard = func(above string, commands []*cli.Command) {
		for _, command := range commands {
			name, action := above+command.Name, command.Action
			guard(name+" ", command.Subcommands)
			if action == nil {
				continue
			}
			command.Action = func(c *cli.Context) error {
				if err := t.chooseServer(name); err != nil {
					return usage(c, "%w", err)
				}
				if t.server.cluster != nil {
					defer t.server.cluster.Close()
				}
				return action(c)
			}
		}
	}
	guard("", app.Commands)
}

// chooseServer sets t.server.cluster if the options or the environment name a server.
func (t tool) chooseServer(command string) error {
	within := func(name string) bool { return command == name || strings.HasPrefix(command, name+" ") }
	values := map[string]string{}
	for _, o := range serverOptions {
		value, given := t.server.given[o[0]]
		if given && value == "" { // A script with an empty variable must not act on its own machine.
			return fmt.Errorf("--%s is empty", o[0])
		}
		values[o[0]] = cmp.Or(value, t.env.Getenv(o[1]))
	}
	switch {
	case values["server"] == "" && len(t.server.given) > 0:
		return errors.New("the options before the command need --server URL")
	case values["server"] == "" || slices.ContainsFunc(machineFreeCommands, within):
		return nil
	case !slices.ContainsFunc(remoteCommands, within):
		return errors.New("this does not work through luci; run it on a node, without --server and HAOBOX_SERVER")
	}
	token, err := t.readOption(values["token-file"])
	if err != nil {
		return fmt.Errorf("read the token: %w", err)
	}
	o := remote.Options{URL: values["server"], Cluster: values["cluster"], Fingerprint: values["fingerprint"]}
	if token == nil {
		token = []byte(t.env.Getenv("HAOBOX_TOKEN"))
	}
	o.Token = strings.TrimSpace(string(token))
	if o.Token == "" {
		return errors.New("--server needs a token in HAOBOX_TOKEN or --token-file; make one on luci's page Tokens")
	}
	if o.CA, err = t.readOption(values["ca-file"]); err != nil {
		return fmt.Errorf("read the authorities: %w", err)
	}
	t.server.cluster, err = remote.New(o)
	return err
}

// readOption returns the content of the file that an option names, or nil if it names none.
func (t tool) readOption(file string) ([]byte, error) {
	if file == "" {
		return nil, nil
	}
	file, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	text, err := t.env.FS.ReadFile(file)
	return append([]byte{}, text...), err
}

// cluster returns the cluster on which the command acts.
func (t tool) cluster(c *cli.Context) (operate.Cluster, error) {
	s := t.server
	if s.cluster == nil {
		return t.local(), nil
	}
	if !s.opened {
		if err := s.cluster.Open(c.Context); err != nil {
			return nil, failed(c, err)
		}
		s.opened = true
	}
	return s.cluster, nil
}

// drillLeader leads drills: this node, or one that luci chooses.
type drillLeader interface {
	PrepareDrill(ctx context.Context, r api.DrillRequest) (api.Drill, error)
	RunDrill(ctx context.Context, clock platform.Clock, r api.DrillRequest, news func(api.Drill)) (api.Drill, error)
	ForgetDrills(ctx context.Context, service string) error
}

func (t tool) drillLeader(c *cli.Context) (drillLeader, error) {
	if t.server.cluster == nil {
		return localLeader{t.daemons(), t.env}, nil
	}
	_, err := t.cluster(c)
	return t.server.cluster, err
}

type localLeader struct {
	api.Client
	env platform.Env
}

func (l localLeader) PrepareDrill(ctx context.Context, r api.DrillRequest) (api.Drill, error) {
	return drill.Prepare(ctx, l.env, r)
}

func (l localLeader) RunDrill(
	ctx context.Context, _ platform.Clock, r api.DrillRequest, news func(api.Drill),
) (api.Drill, error) {
	return drill.Run(ctx, l.env, r, news)
}
